//! The first words of a report, which are one sentence or two.

use std::fmt;

/// Each part is a clause without a full stop. The verdict always begins a sentence.
pub(crate) struct Headline {
    leads: Vec<String>,
    verdict: String,
    notes: Vec<String>,
}

impl Headline {
    /// `verdict` is one sentence. It can lack the full stop, if it quotes a message.
    pub(crate) fn new(verdict: String) -> Self {
        Headline {
            leads: Vec::new(),
            verdict,
            notes: Vec::new(),
        }
    }

    /// Puts a clause before all others.
    pub(crate) fn begin_with(&mut self, clause: Option<String>) {
        self.leads.splice(..0, clause);
    }

    pub(crate) fn add_notes(&mut self, clauses: impl IntoIterator<Item = Option<String>>) {
        self.notes.extend(clauses.into_iter().flatten());
    }
}

impl fmt::Display for Headline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = &self.verdict;

        match (&self.leads[..], &self.notes[..]) {
            ([], []) => f.write_str(verdict),
            ([], notes) => write!(f, "{verdict} {}", format_sentence(notes)),
            (leads, []) => write!(f, "{} {verdict}", format_sentence(leads)),
            (leads, notes) => write!(
                f,
                "{} {}; {}.",
                format_sentence(leads),
                verdict.trim_end_matches('.'),
                notes.join("; ")
            ),
        }
    }
}

fn format_sentence(clauses: &[String]) -> String {
    let text = clauses.join("; ");
    let mut letters = text.chars();

    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_clauses_gives_at_most_two_sentences() {
        for (leads, notes, expected) in [
            ("", "", "No violation."),
            ("", "cd", "No violation. C; d."),
            ("ba", "", "A; b. No violation."),
            ("ba", "cd", "A; b. No violation; c; d."),
        ] {
            let mut headline = Headline::new("No violation.".to_owned());
            for lead in leads.chars() {
                headline.begin_with(Some(lead.into()));
            }
            headline.add_notes(notes.chars().map(|note| Some(note.into())));

            assert_eq!(headline.to_string(), expected);
        }
    }
}
