//! Compares the lines that users' programs log, apart from their numbers.

use std::collections::BTreeSet;

use super::Digest;

/// The lines with which a program has named its failure. Many bugs share the kind `exit`, and only
/// these lines tell them apart. Each number is the hash of a form.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Complaint(BTreeSet<u64>);

impl<'a> FromIterator<&'a str> for Complaint {
    fn from_iter<I: IntoIterator<Item = &'a str>>(lines: I) -> Self {
        let forms = lines.into_iter().map(find_form);
        Complaint(forms.map(|form| Digest::of(&form)).collect())
    }
}

impl Complaint {
    /// A heading and the last lines are often the same for all failures, so one common line is no
    /// evidence. But one of the runs can also name damage that the program has survived.
    pub(crate) fn is_like(&self, other: &Complaint) -> bool {
        let is_nested = self.0.is_subset(&other.0) || other.0.is_subset(&self.0);
        is_nested && self.0.is_empty() == other.0.is_empty()
    }
}

/// Words with digits are times, ids and addresses. A line of JSON has few spaces.
pub(crate) fn find_form(line: &str) -> String {
    let words = line.split(|c: char| c.is_whitespace() || c == '"');
    words
        .filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complaints_are_alike_if_one_has_all_lines_of_the_other() {
        let hole = Complaint::from_iter(["bad digest 7", "entry 4 follows 2", "exiting"]);

        for (lines, is_like) in [
            (&["bad digest 9"][..], true),
            (&["entry 9 follows 5", "exiting"], true),
            (&["bad digest 1", "bad digest 2", "exiting"], true),
            (&["no snapshot", "exiting"], false),
            (&["bad digest 7", "no snapshot", "exiting"], false),
            (&[], false),
        ] {
            let other = Complaint::from_iter(lines.iter().copied());
            assert_eq!([hole.is_like(&other), other.is_like(&hole)], [is_like; 2]);
        }
        assert!(Complaint::default().is_like(&Complaint::default()));
    }
}
