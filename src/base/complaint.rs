//! Compares the lines that users' programs log, apart from their numbers.

use super::Digest;

/// The lines with which a program has named its failure. Many bugs share the kind `exit`, and only
/// these lines tell them apart. Each number is the hash of a form.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Complaint(Vec<u64>);

impl<'a> FromIterator<&'a str> for Complaint {
    fn from_iter<I: IntoIterator<Item = &'a str>>(lines: I) -> Self {
        let forms = lines.into_iter().map(find_form);
        Complaint(forms.map(|form| Digest::of(&form)).collect())
    }
}

impl Complaint {
    /// The last lines are often the same for all failures, and a smaller run can lack the first ones.
    pub(crate) fn is_like(&self, other: &Complaint) -> bool {
        match self.0.first().zip(other.0.first()) {
            Some((own, first)) => other.0.contains(own) || self.0.contains(first),
            None => self == other,
        }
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
    fn complaints_are_alike_if_one_has_the_first_line_of_the_other() {
        let hole = Complaint::from_iter(["bad digest 7", "entry 4 follows 2", "exiting"]);

        for (lines, is_like) in [
            (&["bad digest 9"][..], true),
            (&["entry 9 follows 5", "exiting"], true),
            (&["no snapshot", "exiting"], false),
            (&[], false),
        ] {
            let other = Complaint::from_iter(lines.iter().copied());
            assert_eq!([hole.is_like(&other), other.is_like(&hole)], [is_like; 2]);
        }
        assert!(Complaint::default().is_like(&Complaint::default()));
    }
}
