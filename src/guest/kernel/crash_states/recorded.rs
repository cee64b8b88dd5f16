//! Compares the model with the states that real file systems have left.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::programs::{list_states, prepare};
use crate::base::Probability;
use crate::guest::kernel::file_system::FileSystemKind;

const EXT4: &str = include_str!("../../../../tests/file_systems/ext4.txt");
const XFS: &str = include_str!("../../../../tests/file_systems/xfs.txt");
const BTRFS: &str = include_str!("../../../../tests/file_systems/btrfs.txt");
/// The states of the model that `EXT4` lacks, below their reasons.
const UNSEEN: &str = include_str!("../../../../tests/file_systems/unseen.txt");

/// No sample of background work reaches all states of a long program.
const MIN_PERCENT_SEEN: usize = 90;

/// What `tests/file_systems/record.py` has printed for one program.
#[derive(Default)]
struct Recording {
    /// The states of a cut after the last call has returned, and those of a cut before.
    after: BTreeSet<String>,
    during: BTreeSet<String>,
}

#[derive(Default)]
struct Comparison {
    programs: usize,
    real_states: usize,
    model_states: usize,
    /// The states that only the real file system has left, each with its program.
    missing: Vec<String>,
    /// The states that only the model has, by their programs.
    unseen: BTreeMap<String, BTreeSet<String>>,
}

/// Several recordings of one program add up.
fn parse_recordings(text: &str) -> BTreeMap<&str, Recording> {
    let mut recordings: BTreeMap<&str, Recording> = BTreeMap::new();
    let mut program = "";

    for line in text.lines().filter(|line| !line.starts_with('#')) {
        if let Some(state) = line.strip_prefix("  after ") {
            recordings
                .entry(program)
                .or_default()
                .after
                .insert(state.to_owned());
        } else if let Some(state) = line.strip_prefix("  during ") {
            recordings
                .entry(program)
                .or_default()
                .during
                .insert(state.to_owned());
        } else {
            program = line;
        }
    }
    recordings
}

fn compare(text: &str, kind: FileSystemKind) -> Comparison {
    let list = |program: &str| list_states(&prepare(program, kind, Probability::NEVER));
    let mut comparison = Comparison::default();

    for (program, Recording { after, during }) in parse_recordings(text) {
        let model = list(program);
        let name = |state: &String| format!("{program} -> {state}");

        comparison.programs += 1;
        comparison.real_states += after.len() + during.len();
        comparison.model_states += model.len();
        comparison
            .missing
            .extend(after.difference(&model).map(name));
        for state in model.difference(&after) {
            let unseen = comparison.unseen.entry(program.to_owned()).or_default();
            unseen.insert(state.clone());
        }

        if !during.is_subset(&model) {
            let unfinished = list(&leave_unfinished(program));
            let missing = during
                .difference(&model)
                .filter(|state| !unfinished.contains(*state));
            comparison
                .missing
                .extend(missing.map(|state| name(state) + " (during)"));
        }
    }
    comparison
}

/// While the last call runs, a write has no more than dirtied its pages, and another call has done nothing.
fn leave_unfinished(program: &str) -> String {
    let (earlier, last) = program.split_at(program.rfind([';', '|']).unwrap() + 1);
    let words = Vec::from_iter(last.split_whitespace());

    match words[0] {
        "write" => format!("{earlier} {}", words[..5].join(" ")),
        _ => earlier.to_owned(),
    }
}

impl Comparison {
    fn count_unseen(&self) -> usize {
        self.unseen.values().map(BTreeSet::len).sum()
    }

    fn summarize(&self) -> String {
        format!(
            "{} programs; {} real states, {} of them missing in the model; {} states of the model, {} of them unseen",
            self.programs,
            self.real_states,
            self.missing.len(),
            self.model_states,
            self.count_unseen()
        )
    }

    fn demand_agreement(&self) {
        assert!(self.missing.is_empty(), "{:#?}", self.missing);

        let percent_seen = 100 * (self.model_states - self.count_unseen()) / self.model_states;
        assert!(percent_seen >= MIN_PERCENT_SEEN, "{}", self.summarize());
    }
}

#[test]
fn model_has_exactly_the_states_of_known_idioms() {
    let (idioms, _) = EXT4.split_once("# Generated").unwrap();
    let comparison = compare(idioms, FileSystemKind::Ext4);

    assert!(comparison.programs >= 20, "{}", comparison.summarize());
    assert_eq!(comparison.missing, [""; 0]);
    assert_eq!(comparison.unseen, BTreeMap::new());
}

#[test]
#[ignore = "slow tier"]
fn model_agrees_with_recorded_ext4() {
    let comparison = compare(EXT4, FileSystemKind::Ext4);
    comparison.demand_agreement();

    let explained = parse_recordings(UNSEEN).into_iter();
    let explained = explained.map(|(program, states)| (program.to_owned(), states.after));
    assert_eq!(comparison.unseen, explained.collect());
}

#[test]
fn model_with_other_rules_is_noticed() {
    let (idioms, _) = EXT4.split_once("# Generated").unwrap();
    let with_syncs = idioms.replace(" dsync", " sync");

    assert!(
        !compare(&with_syncs, FileSystemKind::Ext4)
            .missing
            .is_empty()
    );
    assert!(!compare(idioms, FileSystemKind::Strict).unseen.is_empty());
}

#[test]
#[ignore = "slow tier"]
fn strict_rules_cover_the_recordings_of_xfs_and_btrfs() {
    for recordings in [XFS, BTRFS] {
        let comparison = compare(recordings, FileSystemKind::Strict);

        assert!(comparison.programs >= 100);
        assert!(comparison.missing.is_empty(), "{:#?}", comparison.missing);
    }
}

/// `tests/file_systems/compare.sh` records the files of this folder.
#[test]
#[ignore = "takes new recordings"]
#[expect(clippy::disallowed_methods, reason = "the recordings need root")]
fn model_agrees_with_new_recordings() {
    let Ok(folder) = std::env::var("ATROPOS_RECORDINGS") else {
        return println!("skipped: it needs a folder in ATROPOS_RECORDINGS");
    };

    let compare_with = |name: &str, kind| {
        let text = fs::read_to_string(format!("{folder}/{name}.txt")).ok()?;
        let comparison = compare(&text, kind);

        for state in &comparison.missing {
            println!("missing of {name}: {state}");
        }
        println!("{name}: {}", comparison.summarize());
        Some(comparison)
    };

    let others = ["xfs", "btrfs"].map(|name| compare_with(name, FileSystemKind::Strict));
    if let Some(ext4) = compare_with("ext4", FileSystemKind::Ext4) {
        for (program, states) in ext4.unseen.clone() {
            println!(
                "unseen: {program} -> {}",
                Vec::from_iter(states).join(" -> ")
            );
        }
        ext4.demand_agreement();
    }
    assert!(others.iter().flatten().all(|one| one.missing.is_empty()));
}
