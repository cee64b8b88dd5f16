//! Finds the cycle at the end of a sequence of states, and one place in it.

/// Returns the number of steps from the last state to the place at which the smallest rotation of the
/// cycle begins. That place does not depend on where `states` begin or end.
///
/// A cycle counts once it has occurred twice, and has begun a third time. The second round has then
/// written what the first one wrote, so the third one begins with the same memory as the second.
pub(super) fn count_steps_to_stop<T: Ord>(states: &[T]) -> Option<usize> {
    let recent = || states.iter().rev();
    let repeats = |period: &usize| {
        let earlier = recent().skip(*period);
        earlier.take(period + 1).eq(recent().take(period + 1))
    };
    let period = (1..=states.len().saturating_sub(1) / 2).find(repeats)?;

    // These begin with the last state, and have each rotation.
    let rounds = &states[states.len() - 1 - 2 * period..];
    (0..period).min_by_key(|start| &rounds[*start..start + period])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_does_not_depend_on_the_start_or_the_end_of_the_search() {
        // The smallest state occurs three times in a round. The smallest rotation begins at 3.
        let cycle = [0, 2, 1, 0, 1, 3, 0, 4];
        let prelude = [9, 8, 7];
        let run: Vec<u8> = prelude
            .iter()
            .chain(cycle.iter().cycle())
            .take(60)
            .copied()
            .collect();

        for start in 0..20 {
            for end in 40..60 {
                let steps = count_steps_to_stop(&run[start..=end]).unwrap();
                assert_eq!(
                    (end + steps - prelude.len()) % cycle.len(),
                    3,
                    "{start}..={end}"
                );
            }
        }
    }

    #[test]
    fn cycle_needs_two_rounds_and_a_further_state() {
        assert_eq!(count_steps_to_stop::<u8>(&[]), None);
        assert_eq!(count_steps_to_stop(&[5, 5]), None);
        assert_eq!(count_steps_to_stop(&[5, 5, 5]), Some(0));
        assert_eq!(count_steps_to_stop(&[2, 1, 2, 1]), None);
        assert_eq!(count_steps_to_stop(&[2, 1, 2, 1, 2]), Some(1));
        assert_eq!(count_steps_to_stop(&[1, 2, 1, 3, 1, 4, 1]), None);
    }
}
