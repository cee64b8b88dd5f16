//! Explains names in the output, such as counters and JSON fields, with the tables in `docs/`.

const PAGES: [&str; 8] = [
    include_str!("../../docs/results.md"),
    include_str!("../../docs/sweeps.md"),
    include_str!("../../docs/histories.md"),
    include_str!("../../docs/compare.md"),
    include_str!("../../docs/systems/two-phase-commit.md"),
    include_str!("../../docs/systems/zookeeper.md"),
    include_str!("../../docs/systems/zookeeper-recipes.md"),
    include_str!("../../docs/systems/zookeeper-failover.md"),
];

/// The beginnings of the tables in `docs/` that describe names in the output.
const HEADINGS: [&str; 7] = [
    "| counter |",
    "| file |",
    "| field",
    "| column",
    "| measure |",
    "| kind |",
    "| text |",
];

/// Skips tables that do not describe the output, such as the table of consistency levels.
pub(super) fn list_output_name_rows() -> Vec<&'static str> {
    let lines: Vec<&str> = PAGES.into_iter().flat_map(str::lines).collect();

    let mut rows = Vec::new();
    for table in lines.split(|line| !line.starts_with('|')) {
        let describes_output = table
            .first()
            .is_some_and(|head| HEADINGS.iter().any(|heading| head.starts_with(*heading)));
        if !describes_output {
            continue;
        }

        // The rows follow the heading and the rule below it.
        for &row in &table[2..] {
            let (names, _) = parse_documentation_table_row(row);
            if !names.is_empty() {
                rows.push(row);
            }
        }
    }

    rows
}

/// Splits a table row into the names in backquotes and the last cell, which describes the names.
pub(super) fn parse_documentation_table_row(
    row: &'static str,
) -> (Vec<&'static str>, &'static str) {
    let (names, description) = row.trim_matches('|').rsplit_once(" | ").unwrap_or_default();
    (
        names.split('`').skip(1).step_by(2).collect(),
        description.trim(),
    )
}

/// Markdown writes a link as `[text](address)`.
pub(super) fn remove_link_addresses(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("](") {
        let (start, link) = before.rsplit_once('[').unwrap_or(("", before));
        plain.extend([start, link]);
        rest = after.split_once(')').map_or(after, |(_, after)| after);
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_row_has_names_and_a_description() {
        let row =
            "| `faults`: `misses` (`faults_skipped`) † | the [counters](#counters) of `faults` |";
        let (names, text) = parse_documentation_table_row(row);
        assert_eq!(names, ["faults", "misses", "faults_skipped"]);
        assert_eq!(remove_link_addresses(text), "the counters of `faults`");
        assert_eq!(
            parse_documentation_table_row("| | `lost` | lost writes |"),
            (vec!["lost"], "lost writes")
        );
        assert_eq!(
            parse_documentation_table_row("| `ending` | `passed` or `failed` |"),
            (vec!["ending"], "`passed` or `failed`")
        );

        let row = "| `process` | a number from 0, or a name | The client. |";
        assert_eq!(
            parse_documentation_table_row(row),
            (vec!["process"], "The client.")
        );
        assert_eq!(parse_documentation_table_row("| --- | --- |").0, [""; 0]);
    }

    #[test]
    fn only_tables_of_output_names_are_listed() {
        let names: Vec<&str> = list_output_name_rows()
            .into_iter()
            .flat_map(|row| parse_documentation_table_row(row).0)
            .collect();
        for name in [
            "results.json",
            "verdict",
            "seen",
            "outage",
            "settle",
            "k_least",
            "by_seed",
        ] {
            assert!(names.contains(&name), "{name}");
        }

        for name in ["linearizable", "drain", ":x", "edn", "--json"] {
            assert!(!names.contains(&name), "{name}");
        }
    }
}
