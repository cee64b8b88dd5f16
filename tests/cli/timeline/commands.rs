//! When `run`, `replay`, `sweep` and `check` write a page and print an explanation.

use super::{list_sentences, read_summary};
use crate::folder::Folder;

const PAGE: &str = "results/a/0x1/timeline.html";
const VALID: &str = "protocol = 'abd'\nduration = '2s'\nseed = 1\n";

/// The node forgot its term long before the violation.
#[test]
fn suggested_replay_begins_before_the_cause() {
    let folder = Folder::new("replay-cause");
    let scenario = include_str!("../../shrunk/raft-term-not-persisted.toml");
    let (scenario, _) = scenario.split_once("[expect]").unwrap();
    folder.write("a.toml", scenario);

    for command in ["run a.toml", "sweep a.toml --seeds 0x505..0x506"] {
        let out = folder.atropos(command).with(1).out;
        let (_, rest) = out.split_once("\nreplay   atropos ").unwrap();
        let replay = rest.lines().next().unwrap();
        assert!(replay.contains(" --from "), "{out}");

        let trace = folder.atropos(&format!("{replay} --kind message")).out;
        let (trace, _) = trace.split_once("\n\n").unwrap();
        assert!(
            trace.contains("0.237200000s  message       n1 -> n4"),
            "{trace}"
        );
    }
}

/// Returns the `--from` of each suggested replay.
fn list_replay_starts(out: &str) -> Vec<Option<&str>> {
    let commands = out.lines().filter(|line| line.contains("atropos replay "));
    commands
        .map(|command| command.split_once(" --from ")?.1.split(' ').next())
        .collect()
}

/// The partition at 1s lets a node get ahead in its term, and `liveness` fails at 8.2s.
#[test]
fn replay_of_a_stall_begins_before_its_fault() {
    let folder = Folder::new("replay-stall");
    let scenario = include_str!("../../../scenarios/bugs/raft/drops-lower-terms.toml");
    folder.write("a.toml", scenario);

    let out = folder.atropos("run a.toml").with(1).out;
    assert_eq!(list_replay_starts(&out), [Some("900ms")], "{out}");

    for sentence in [
        "The last successful write ended at 1.068201s.",
        "A fault had begun at 1s: partition: n2 cut off from n0, n1.",
        "History of the stall:",
        "n2 received the admin command `Campaign`, and became candidate in term 3.",
    ] {
        assert!(out.contains(sentence), "{sentence}\n{out}");
    }
}

/// The restart at 550ms skips entry 1, which the first leader has created before 400ms.
#[test]
fn only_recorded_failures_get_a_late_replay() {
    let folder = Folder::new("replay-further");
    let scenario = "protocol = 'raft'\nduration = '1s'\nclients.count = 1
        faults = [{ kind = 'crash', target = 'all', at = '500ms', for = '50ms' }]\n";
    let bug = "bugs = ['raft/skips-applying-at-restart']\n";
    let contestants = format!("[[contestant]]\nname = 'a'\n[[contestant]]\nname = 'b'\n{bug}");
    folder.write("sweep.toml", format!("{scenario}{bug}"));
    folder.write("compare.toml", format!("{scenario}{contestants}"));

    for command in [
        "sweep sweep.toml --verbose",
        "compare compare.toml --verbose",
    ] {
        let out = folder
            .atropos(&format!("{command} --seeds 0..2"))
            .with(1)
            .out;
        let [Some(first), None, ..] = list_replay_starts(&out)[..] else {
            panic!("{out}");
        };

        let milliseconds: f64 = first.strip_suffix("ms").unwrap().parse().unwrap();
        assert!(milliseconds < 300.0, "{out}");
    }
}

#[test]
fn valid_run_has_a_page_only_on_request() {
    let folder = Folder::new("valid-page");
    folder.write("a.toml", VALID);
    let has_page = || folder.0.join(PAGE).exists();
    let out = folder.atropos("run a.toml --timeline").with(0).out;
    assert!(
        out.contains(&format!("open {PAGE}")) && !out.contains("explanation"),
        "{out}"
    );

    let page = folder.read(PAGE);

    folder.atropos("run a.toml").with(0);
    assert!(has_page(), "the page of the same run stays");

    // The page of another run is out of date.
    assert!(
        folder
            .atropos("run a.toml --verbose --set network.loss=0.001")
            .with(0)
            .out
            .contains("add --timeline")
            && !has_page()
    );
    folder.atropos("replay a.toml --quiet").with(0);
    assert!(folder.read(PAGE) == page, "a seed has one page");
    assert!(
        !page.contains("http:") && !page.contains("https:") && page.contains("default-src 'none'")
    );
}

#[test]
fn invalid_run_has_a_page_except_in_a_sweep() {
    let folder = Folder::new("invalid-page");
    folder.write(
        "a.toml",
        format!("{VALID}bugs = ['abd/tags-without-writer']"),
    );
    folder.atropos("sweep a.toml --seeds 1..2").with(1);
    assert!(folder.0.join("results/a/0x1/results.json").exists() && !folder.0.join(PAGE).exists());
    assert!(
        !folder
            .atropos("run a.toml --quiet")
            .with(1)
            .out
            .contains("reported")
    );

    let sentences = list_sentences(&folder.read(PAGE));
    let text = folder.atropos("replay a.toml --verbose").with(1);
    let json = folder.atropos("run a.toml --json --verbose").with(1);
    assert!(sentences.len() > 4 && json.out.lines().count() == 1);

    for sentence in sentences {
        assert!(
            text.out.contains(&sentence) && json.err.contains(&sentence),
            "{sentence}"
        );
    }

    // A sweep removes the folder of a failure that is fixed.
    folder.write("a.toml", VALID);
    folder.atropos("sweep a.toml --seeds 1..2").with(0);
    assert!(!folder.0.join("results/a/0x1").exists());
}

#[test]
fn check_draws_a_history_without_times() {
    let folder = Folder::new("history-page");
    let operations = [
        (0, "write", 1),
        (1, "write", 2),
        (1, "read", 2),
        (0, "write", 3),
        (0, "read", 1),
    ];
    let events = operations.iter().flat_map(|(process, f, value)| {
        ["invoke", "ok"]
            .map(|kind| format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n"))
    });

    folder.write("h.edn", events.collect::<String>());
    assert!(
        folder
            .atropos("check h.edn --html")
            .with(1)
            .out
            .contains("open timeline.html")
    );

    let expected = [
        "`linearizability` is violated: 3 operations contradict each other, whatever the other \
         operations did.",
        "`write 1`, from event 1 to event 2 (process 0, line 2).",
        "`write 2`, from event 3 to event 4 (process 1, line 4).",
        "`read → 1`, from event 9 to event 10 (process 0, line 10). This result is impossible.",
    ];
    assert_eq!(list_sentences(&folder.read("timeline.html")), expected);
    folder
        .atropos("check h.edn --level read-your-writes --html=pages/weak.html --json")
        .with(1);

    let summary = read_summary(&folder.read("pages/weak.html"));
    assert!(
        summary["sentences"][0]["text"]
            .as_str()
            .unwrap()
            .starts_with("`read-your-writes` is violated")
    );
    assert_eq!(
        summary["contradicting"].as_array().unwrap().last().unwrap(),
        4
    );
}

#[test]
fn check_rejects_a_page_that_cannot_be_written() {
    let folder = Folder::new("history-errors");
    folder.write("h.jsonl", r#"{"process":0,"type":"invoke","f":"read"}"#);
    folder.write("empty.jsonl", "");

    for options in [
        "=./h.jsonl",
        "=scenarios",
        "=h.jsonl/page.html",
        " --verdict-only",
    ] {
        assert_eq!(
            folder
                .atropos(&format!("check h.jsonl --html{options}"))
                .with(2)
                .out,
            ""
        );
    }

    assert_eq!(folder.files(""), ["empty.jsonl", "h.jsonl"]);
    assert!(folder.read("h.jsonl").starts_with('{'));
    folder.atropos("check h.jsonl --html").with(3);
    folder.atropos("check empty.jsonl --html").with(3);
}

#[test]
fn page_ends_soon_after_an_impossible_operation() {
    let folder = Folder::new("page-end");
    let scenario = "protocol = 'raft'\nduration = '3s'\nseed = 1\nraft.reads = 'stale'\n\
                    clients.think = '1ms'\ncheck.levels = ['linearizable']";
    folder.write("a.toml", scenario);

    let [short, whole] = ["", "--timeline"].map(|flag| {
        folder.atropos(&format!("run a.toml {flag}")).with(1);
        read_summary(&folder.read(PAGE))
    });

    assert_eq!(short["sentences"], whole["sentences"]);
    assert!(short["failedAt"].as_u64() < short["end"].as_u64());
    assert!(
        short["end"].as_u64() < Some(1_500_000_000),
        "{}",
        short["end"]
    );
    assert_eq!(whole["end"], 3_000_000_000_u64);
}
