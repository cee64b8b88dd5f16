//! The tables that list protocols, scenarios and reference results follow the program.
//!
//! Most tables are generated. Some have a description in each row, which the page keeps: for those,
//! the program determines which rows exist, and their order.

use std::collections::BTreeSet;
use std::fs;

use atropos::reference::Reference;
use atropos::registry;

use crate::golden;
use crate::support::{read_file, root, shipped};

const RESULTS_PAGE: &str = "results/reference/README.md";

#[test]
fn index_lists_all_protocols() {
    let mut rows = String::new();
    for spec in registry::specs() {
        let name = spec.name;
        let page = find_protocol_page(name);
        let bugs = match spec.bugs.len() {
            0 => "none".to_owned(),
            count => format!("[{count}](studies/bugs/{name}.md)"),
        };
        rows += &format!("| [`{name}`]({page}) | {} | {bugs} |\n", spec.doc);
    }
    golden::check_rows("docs/README.md", "| protocol | content |", &rows);
}

/// The pages of the sharded service and of the database models only link to their bugs.
#[test]
fn pages_of_protocols_name_all_planted_bugs() {
    for spec in registry::specs() {
        let path = format!("docs/{}", find_protocol_page(spec.name));
        let page = read_file(&path);
        let Some((_, section)) = page.split_once("## Planted bugs") else {
            continue;
        };

        for bug in spec.bugs {
            let (_, name) = bug.name.split_once('/').unwrap();
            assert!(
                section.contains(&format!("`{name}`")),
                "{path} does not name the planted bug `{name}`"
            );
        }
    }
}

#[test]
fn liveness_page_describes_each_protocol() {
    let header = "| protocol | recovery |";
    check_described_rows("docs/reference/liveness.md", header, &list_protocols());
}

#[test]
fn results_page_describes_each_protocol() {
    for header in [
        "| protocol | counted |",
        "| protocol | surviving state |",
        "| protocol | shards |",
    ] {
        check_described_rows("docs/reference/results.md", header, &list_protocols());
    }
}

#[test]
fn tables_of_figures_and_output_names_are_current() {
    for (page, comment, table) in Reference::format_output_tables() {
        golden::check_block(
            page,
            &comment,
            "<!-- up to here -->",
            &format!("\n{table}\n"),
        );
    }
}

#[test]
fn compare_page_lists_all_shipped_comparisons() {
    let mut rows = String::new();
    for name in shipped::names() {
        if !name.starts_with("compare/") {
            continue;
        }

        let contestants = shipped::contestants(&name, &[]);
        let mut names = Vec::new();
        for contestant in &contestants {
            names.push(format!("`{}`", contestant.name.as_ref().unwrap()));
        }

        let folder = format!("results/reference/{name}");
        let results = if root().join(&folder).is_dir() {
            format!("[measured](../../{folder})")
        } else {
            "none".to_owned()
        };

        rows += &format!("| `{name}` | {} | {results} |\n", names.join(", "));
    }

    golden::check_rows(
        "docs/reference/compare.md",
        "| scenario | contestants |",
        &rows,
    );
}

#[test]
fn reference_page_lists_and_summarizes_its_files() {
    let mut files = list_folder("results/reference");
    files.retain(|file| file != "README.md");
    check_described_rows(RESULTS_PAGE, "| file | measured |", &files);

    let mut searches = String::new();
    let mut models = String::new();
    for spec in list_protocols_with_bugs() {
        let protocol = spec.name;
        let table = BugTable::read(protocol);
        let link = format!("[`{protocol}`]({protocol}-bugs.csv)");
        let bugs = table.rows.len();

        if table.has_repeated_searches() {
            searches += &format!("| {link} | {bugs} | {} |\n", table.summarize_searches());
        } else {
            models += &format!("| {link} | {bugs} | {} |\n", table.count_found_bugs());
        }
    }

    golden::check_rows(RESULTS_PAGE, "| protocol | bugs |", &searches);
    golden::check_rows(RESULTS_PAGE, "| model | bugs |", &models);
}

#[test]
fn readme_counts_the_bugs_that_random_faults_find() {
    let table = BugTable::read_file("deep.csv");
    let mut bugs = Vec::new();
    for spec in list_protocols_with_bugs() {
        bugs.extend(spec.bugs.iter().map(|bug| bug.name));
    }
    assert_eq!(table.cells("bug").collect::<Vec<_>>(), bugs);

    let planted = bugs.len();
    let medians = table.cells("median_cpu_seconds");
    let found = medians.filter(|median| *median != "missed").count();
    let claim = format!("{found} of {planted} planted bugs");
    assert!(
        read_file("README.md").contains(&claim),
        "README.md must say `{claim}`"
    );
}

/// The file `results/reference/PROTOCOL-bugs.csv`, without the rows that count false alarms.
struct BugTable {
    columns: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl BugTable {
    fn read(protocol: &str) -> BugTable {
        BugTable::read_file(&format!("{protocol}-bugs.csv"))
    }

    fn read_file(name: &str) -> BugTable {
        let text = read_file(&format!("results/reference/{name}"));
        let split = |line: &str| line.split(',').map(str::to_owned).collect::<Vec<_>>();
        let mut lines = text.lines().map(split);

        BugTable {
            columns: lines.next().unwrap(),
            rows: lines.filter(|row| row[0] != "sound").collect(),
        }
    }

    /// The database models have one search for each bug, and other columns.
    fn has_repeated_searches(&self) -> bool {
        self.columns.iter().any(|column| column == "hunts")
    }

    /// Counts the bugs that each unguided search with random faults has found.
    fn count_found_bugs(&self) -> usize {
        if self.has_repeated_searches() {
            self.count_always_found_bugs("")
        } else {
            let medians = self.cells("hunt_median");
            medians.filter(|median| !median.is_empty()).count()
        }
    }

    /// `prefix` selects the columns of the unguided or of the guided searches.
    fn count_always_found_bugs(&self, prefix: &str) -> usize {
        let searches = self.cells(&format!("{prefix}hunts"));
        let found = self.cells(&format!("{prefix}found"));
        searches
            .zip(found)
            .filter(|(all, some)| all == some)
            .count()
    }

    /// Each cell has the value of the unguided searches, and then that of the guided searches.
    fn summarize_searches(&self) -> String {
        let unguided = self.list_figures("");
        let guided = self.list_figures("guided_");

        let mut cells = Vec::new();
        for (unguided, guided) in unguided.iter().zip(&guided) {
            cells.push(format!("{unguided} / {guided}"));
        }
        cells.join(" | ")
    }

    fn list_figures(&self, prefix: &str) -> [String; 4] {
        let seeds = self.numbers(&format!("{prefix}median_seeds"));
        let seconds = self.numbers(&format!("{prefix}median_cpu_seconds"));
        let max_seconds = seconds.iter().copied().fold(0.0, f64::max);

        [
            self.count_always_found_bugs(prefix).to_string(),
            seeds.iter().sum::<f64>().to_string(),
            format!("{:.2}", seconds.iter().sum::<f64>()),
            format!("{max_seconds:.2}"),
        ]
    }

    fn numbers(&self, column: &str) -> Vec<f64> {
        let cells = self.cells(column);
        cells.map(|cell| cell.parse().expect(column)).collect()
    }

    fn cells<'a>(&'a self, column: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let index = self.columns.iter().position(|name| name == column);
        let index = index.expect(column);
        self.rows.iter().map(move |row| row[index].as_str())
    }
}

/// Asserts that the table with `header` has exactly one row for each of `names`, in this order.
/// The name of a row is its first text in backquotes.
#[track_caller]
fn check_described_rows(page: &str, header: &str, names: &[String]) {
    let text = read_file(page);
    let (_, table) = text.split_once(header).expect(header);
    let lines = table.lines().skip(2);
    let committed: Vec<&str> = lines.take_while(|line| line.starts_with('|')).collect();

    let mut rows = String::new();
    for name in names {
        let has_name = |row: &&&str| row.split('`').nth(1) == Some(name.as_str());
        let Some(row) = committed.iter().find(has_name) else {
            panic!("{page}: add a row for `{name}` to the table `{header}`");
        };
        rows += &format!("{row}\n");
    }

    golden::check_rows(page, header, &rows);
}

fn list_protocols() -> Vec<String> {
    let specs = registry::specs();
    specs.iter().map(|spec| spec.name.to_owned()).collect()
}

fn list_protocols_with_bugs() -> Vec<atropos::scenario::ProtocolSpec> {
    let mut specs = registry::specs();
    specs.retain(|spec| !spec.bugs.is_empty());
    specs
}

/// Returns the path of the page in `docs/`.
fn find_protocol_page(protocol: &str) -> String {
    match protocol {
        "multi-paxos" => "studies/paxos.md".to_owned(),
        "program" => "reference/programs/maelstrom.md".to_owned(),
        "servers" => "tutorials/server.md".to_owned(),
        _ => format!("studies/{protocol}.md"),
    }
}

/// Returns the sorted names in `folder`, without hidden files. The name of a folder ends in `/`.
fn list_folder(folder: &str) -> Vec<String> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(root().join(folder)).unwrap() {
        let entry = entry.unwrap();
        let mut name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() {
            name.push('/');
        }

        if !name.starts_with('.') {
            names.insert(name);
        }
    }

    names.into_iter().collect()
}

#[test]
fn profiles_list_their_options() {
    let reference = Reference::new(registry::specs());

    for name in ["etcd", "zookeeper"] {
        golden::check_block(
            "docs/reference/profiles.md",
            &format!("<!-- generated from src/reference/profiles.rs: {name} -->"),
            &format!("<!-- end of {name} -->"),
            &format!("\n{}\n", reference.format_options_of_profile(name).unwrap()),
        );
    }
}
