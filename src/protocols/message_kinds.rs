//! Lists the kinds of message of a protocol that contains other protocols.

use crate::base::keys::are_equal;

/// Concatenates constant lists of kinds. A kind that several protocols have keeps its first place.
macro_rules! merge_kinds {
    ($($list:expr),+ $(,)?) => {{
        use crate::protocols::message_kinds::remove_repeats;

        const ALL: &[&str] = crate::concat_slices![$($list),+];
        const MERGED: &([&str; ALL.len()], usize) = &remove_repeats(ALL);
        MERGED.0.split_at(MERGED.1).0
    }};
}

pub(super) use merge_kinds;

/// Returns an array that starts with the distinct kinds, and their number.
pub(super) const fn remove_repeats<const N: usize>(
    all: &[&'static str],
) -> ([&'static str; N], usize) {
    let mut distinct = [""; N];
    let mut count = 0;

    let mut next = 0;
    while next < all.len() {
        let mut place = 0;
        while place < count && !are_equal(distinct[place], all[next]) {
            place += 1;
        }

        if place == count {
            distinct[count] = all[next];
            count += 1;
        }
        next += 1;
    }

    (distinct, count)
}

#[cfg(test)]
mod tests {
    #[test]
    fn repeated_kind_keeps_its_first_place() {
        let merged = merge_kinds![&["Vote", "Fetch"], &["Nack", "Vote", "Piece", "Fetch"]];
        assert_eq!(merged, ["Vote", "Fetch", "Nack", "Piece"]);
    }
}
