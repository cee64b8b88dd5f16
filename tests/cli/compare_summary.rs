//! A comparison begins with its answer, and its rankings name unequal guarantees.

use serde_json::{Value, json};

use crate::folder::Folder;
use crate::golden;
use crate::support::read_file;

/// On this network, a follower often applies a write after its client has the response.
const STALE_READS: &str = "--set duration=2s --set clients.keys=1 --set disk.sync=0.1ms \
     --set network.latency={uniform=['0.1ms','5ms']}";

fn open_case() -> Folder {
    create_folder(&read_file(
        "tests/cases/comparisons/ranks-unequal-levels.toml",
    ))
}

fn create_folder(scenario: &str) -> Folder {
    let folder = Folder::new("summary");
    folder.write("a.toml", scenario);
    folder
}

/// Returns the cell of the first table in the row `name` and the column `title`.
#[track_caller]
pub(crate) fn find_cell<'a>(out: &'a str, name: &str, title: &str) -> &'a str {
    let split = |line: &'a str| -> Vec<&'a str> {
        let cells = line.split("  ").map(str::trim);
        cells.filter(|cell| !cell.is_empty()).collect()
    };

    // A wide table continues in the next paragraph.
    for paragraph in out.split("\n\n").skip(1).take(2) {
        let table: Vec<_> = paragraph.lines().map(split).collect();
        if let Some(column) = table[0].iter().position(|cell| *cell == title) {
            return table.iter().find(|row| row[0] == name).expect(out)[column];
        }
    }

    panic!("no column {title} in {out}")
}

/// Returns the first paragraph as one line.
pub(crate) fn find_answer(out: &str) -> String {
    let (answer, _) = out.split_once("\n\n").expect(out);
    answer.replace('\n', " ")
}

fn list_sentences<'a>(out: &'a str, title: &str) -> Vec<&'a str> {
    let (_, rest) = out.split_once(&format!("\n{title}\n")).expect(out);
    let lines = rest.lines().take_while(|line| !line.is_empty());
    lines.map(str::trim).collect()
}

const RANKINGS: [&str; 3] = [
    "mean latency",
    "99th percentile of the latency",
    "throughput",
];

#[test]
fn ranking_says_that_reads_can_be_stale() {
    const CAVEAT: &str = "the reads of zookeeper can be stale";
    let folder = open_case();
    let command = "compare a.toml --seeds 0..5 --threads 1";

    let sentence = find_answer(&folder.atropos(command).with(0).out);
    assert!(
        sentence.starts_with("In mean latency, zookeeper ran "),
        "{sentence}"
    );
    assert!(
        sentence.ends_with(&format!("than raft, but {CAVEAT}.")),
        "{sentence}"
    );

    // The caveat does not depend on the winner.
    let out = folder.atropos(&format!("{command} --verbose")).with(0).out;
    for title in RANKINGS {
        assert!(list_sentences(&out, title)[0].ends_with(CAVEAT), "{out}");
    }
}

#[test]
fn ranking_knows_guarantees_that_no_check_asks_for() {
    let folder = open_case();
    let command = "compare a.toml --seeds 0..5 --set duration=1s";

    let weak_check = r#"--set check.levels=["linearizable-writes"]"#;
    let out = folder
        .atropos(&format!("{command} {weak_check}"))
        .with(0)
        .out;
    assert_eq!(
        find_cell(&out, "raft", "consistency"),
        "linearizable-writes"
    );
    assert!(
        find_answer(&out).contains("the reads of zookeeper can be stale"),
        "{out}"
    );

    let equal = "--set zookeeper.reads=write";
    let out = folder.atropos(&format!("{command} {equal}")).with(0).out;
    assert!(out.contains(" times faster than zookeeper.\n"), "{out}");
}

#[test]
fn ranking_names_possible_losses_without_a_fault() {
    let folder = create_folder(
        "protocol = 'primary-secondary'\nnodes = 6\nduration = '2s'\n\
         [[contestant]]\nname = 'safe'\n\
         [[contestant]]\nname = 'hasty'\nprimary-secondary.form = 'asynchronous'\n",
    );

    let out = folder.atropos("compare a.toml --seeds 0..5").with(0).out;
    assert!(out.contains("0 in every run: lost writes"), "{out}");
    assert_eq!(find_cell(&out, "hasty", "consistency"), "can lose writes");
    assert!(
        find_answer(&out).ends_with(" than safe, but hasty can lose acknowledged writes."),
        "{out}"
    );
}

#[test]
fn summary_names_a_level_that_was_violated() {
    let folder = open_case();
    let expectation = "[check]\nlevels = ['linearizable']\n\
         [[expect]]\ncontestants = ['zookeeper']\ncheck = 'linearizability'\nverdict = 'invalid'\n";
    folder.write("a.toml", folder.read("a.toml") + expectation);

    let command = format!("compare a.toml --seeds 0..1 {STALE_READS} --set duration=4s");
    let out = folder.atropos(&command).with(0).out;
    assert_eq!(find_cell(&out, "raft", "consistency"), "linearizable");
    assert_eq!(
        find_cell(&out, "zookeeper", "consistency"),
        "violates linearizable"
    );
    assert!(
        find_answer(&out).ends_with("; zookeeper had invalid runs, as expected."),
        "{out}"
    );
}

#[test]
#[ignore = "slow tier"]
fn queueing_at_a_slow_server_is_ranked() {
    let folder = Folder::new("balancing");
    let command =
        "compare compare/balancing --seeds 0..5 --set duration=15s --latency-parts=0 --verbose";
    let out = folder.atropos(command).with(0).out;

    // Such a latency would be a stall if a fault had caused it.
    let p99 = find_cell(&out, "random", "p99").trim_end_matches("ms");
    assert!(p99.parse::<f64>().unwrap() > 100.0, "{out}");

    for title in &RANKINGS[..2] {
        let sentences = list_sentences(&out, title);
        assert_eq!(sentences.len(), 6, "{out}");
        assert!(
            sentences
                .iter()
                .all(|line| line.contains(" times faster than ")),
            "{out}"
        );
    }
}

#[test]
fn summary_has_the_figures_of_the_json() {
    let folder = open_case();
    let out = folder
        .atropos(&format!("compare a.toml --seeds 0..2 -v {STALE_READS}"))
        .with(0)
        .out;
    let json: Value = serde_json::from_str(&folder.read("results/a/compare.json")).unwrap();
    let zookeeper = &json["contestants"][1];

    for (title, measure, unit) in [
        ("mean", "latency_mean_ms", "ms"),
        ("p99", "latency_p99_ms", "ms"),
        ("throughput", "throughput_per_s", "/s"),
        ("stale reads", "stale_reads_share", " %"),
    ] {
        let mut measures = zookeeper["measures"].as_array().unwrap().iter();
        let exact = &measures.find(|one| one["name"] == measure).unwrap()["mean"];

        let cell = find_cell(&out, "zookeeper", title);
        let shown: f64 = cell.strip_suffix(unit).expect(cell).parse().unwrap();
        assert!(
            (shown / exact.as_f64().unwrap() - 1.0).abs() < 0.006,
            "{cell}, {exact}"
        );
    }

    assert_eq!(find_cell(&out, "zookeeper", "consistency"), "sequential");
    assert_eq!(
        zookeeper["consistency"]["held"],
        json!(["sequential", "linearizable-writes"])
    );

    for title in ["lost writes", "stale reads", "outage"] {
        assert_eq!(find_cell(&out, "raft", title), "0");
    }
}

#[test]
fn summary_judges_no_reads_if_clients_only_write() {
    let command = "compare a.toml --seeds 0..1 --set duration=1s \
         --set clients.reads=0 --set clients.cas=0";
    let out = open_case().atropos(command).with(0).out;

    assert_eq!(find_cell(&out, "raft", "consistency"), "not judged");
    assert_eq!(find_cell(&out, "raft", "stale reads"), "not judged");
}

#[test]
fn only_verbose_output_has_the_details() {
    let folder = open_case();
    let command = "compare a.toml --seeds 0..1 --set duration=2s";
    let short = folder.atropos(command).with(0).out;
    let long = folder.atropos(&format!("{command} --verbose")).with(0).out;

    for part in [
        "\noutages: none in any run\n",
        "\nmerged latency in ms ",
        "\nwork ",
        "\nwhere the time goes",
        "\nprotocol counters ",
    ] {
        assert!(
            long.contains(part) && !short.contains(part),
            "{part}\n{long}\n{short}"
        );
    }
}

#[test]
fn page_begins_with_the_answer_and_the_summary() {
    let folder = open_case();
    let command = "compare a.toml --seeds 0..1 --set duration=1s";
    let answer = find_answer(&folder.atropos(command).with(0).out);

    // One seed shows no winner.
    assert!(
        answer.starts_with("The mean latency ranges from "),
        "{answer}"
    );

    let page = folder.read("results/a/compare.html");
    let overview = folder.read("results/a/overview.svg");
    assert!(page.contains(&format!(
        "</h1>\n<p><strong>{answer}</strong></p>\n<div class=\"table\">"
    )));
    assert!(page.contains(&format!("</table></div>\n<figure>\n{overview}")));
    assert!(overview.contains(">sequential<") && overview.contains(">linearizable<"));
}

#[test]
#[ignore = "slow tier"]
fn guide_shows_the_output_of_its_comparison() {
    const COMMAND: &str = "compare compare/wan3 --seeds 0..5";
    let out = Folder::new("guide").atropos(COMMAND).with(0).out;

    let paragraphs: Vec<&str> = out.split("\n\n").collect();
    let excerpt = format!("{}\n…\n", paragraphs[..3].join("\n\n"));
    golden::check_block(
        "docs/guides/compare.md",
        &format!("$ atropos {COMMAND}"),
        "```",
        &excerpt,
    );
}

#[test]
#[ignore = "slow tier"]
fn outages_below_the_limit_make_the_mean_a_bound() {
    let folder = create_folder(
        "protocol = 'raft'\nduration = '3s'\nnetwork.latency = '1ms'\n\
         faults = [{ kind = 'kill', target = 'leader', at = '1s' }]",
    );
    let compare = |limit: &str| {
        let command = format!(
            "compare a.toml --protocols raft,multi-paxos --seeds 0..20 --set check.min_outage={limit}"
        );
        folder.atropos(&command).with(0).out
    };

    let out = compare("50ms");
    assert!(
        !out.contains("at least") && !out.contains("A wait"),
        "{out}"
    );

    let out = compare("200ms");
    let outage = find_cell(&out, "raft", "outage");
    assert!(outage.starts_with("at least"), "{out}");
    assert!(out.contains("A wait below 200ms"), "{out}");
}

#[test]
fn answer_says_that_a_ratio_includes_timeouts() {
    let folder = create_folder(
        "protocol = 'raft'\nnodes = 3\nduration = '3s'\nclients.timeout = '50ms'\n\
         network.latency = '1ms'\n\
         contestant = [{ name = 'near' }, { name = 'far', network.latency = '3ms' }]",
    );

    for (loss, start) in [
        (0.0005, "In mean latency with timeouts included, near ran "),
        (0.0, "In mean latency, near ran "),
    ] {
        let command = format!("compare a.toml --seeds 0..5 --set network.loss={loss}");
        let out = folder.atropos(&command).with(0).out;
        assert!(out.starts_with(start), "{out}");
    }
}

#[test]
fn answer_is_about_outages_if_most_runs_have_one() {
    let folder = create_folder(
        "protocol = 'raft'\nnodes = 3\nduration = '3s'\nclients.timeout = '500ms'\n\
         [[contestant]]\nname = 'all-nodes-pause-for-one-second'\n\
         faults = [{ kind = 'pause', target = 'all', at = '1s', for = '1s' }]\n\
         [[contestant]]\nname = 'calm'\n",
    );
    let out = folder.atropos("compare a.toml --seeds 0..5").with(0).out;

    let name = "all-nodes-pause-for-one-second";
    let outage = find_cell(&out, name, "outage");
    assert_eq!(
        find_answer(&out),
        format!(
            "The longest outage of an average run ranges from 0 for calm to {outage} for {name}."
        )
    );
    assert!(
        out.contains(&format!("{name}: stalls and timeouts")),
        "{out}"
    );

    // The columns continue in a second table.
    assert_eq!(out.matches("\ncontestant ").count(), 2, "{out}");
    assert!(out.lines().all(|line| line.len() <= 100), "{out}");
}

#[test]
fn fact_about_all_contestants_is_said_once() {
    let folder = create_folder(
        "duration = '1s'\nclients.cas = 0\n\
         faults = [{ kind = 'crash', target = 'leader', at = '1ms' }]",
    );
    let command = "compare a.toml --protocols raft,abd --seeds 0..2";
    let out = folder.atropos(command).with(0).out;

    assert!(out.contains("in all rows: 2 of 2 runs skipped a "), "{out}");
    assert_eq!(out.matches("skipped").count(), 1, "{out}");
}

#[test]
fn answer_names_the_contestant_that_lost_writes() {
    let folder = create_folder(
        "protocol = 'arangodb'\nduration = '45s'\nclients.think = '500ms'\n\
         arangodb = { dbservers = 2, shards = 1 }\n\
         faults = [{ kind = 'crash', target = 6, at = '5s' }, \
         { kind = 'replace', target = 5, at = '44s', for = '500ms' }]\n\
         contestant = [{ name = 'wc1', arangodb.write_concern = 1 }, \
         { name = 'wc2', arangodb.write_concern = 2 }]",
    );
    let out = folder.atropos("compare a.toml --seeds 0..1").with(0).out;

    assert!(
        find_answer(&out).ends_with("; wc1 lost acknowledged writes."),
        "{out}"
    );
    assert!(
        out.contains("wc1: where writes were lost, the level checked was "),
        "{out}"
    );
}

#[test]
fn level_that_was_not_judged_keeps_the_first_rank() {
    let folder = create_folder(
        "duration = '3s'\nclients = { reads = 0, cas = 0, until = '2.5s' }\ncontestant = [\
         { protocol = 'multi-paxos', network.latency = '20ms', clients.read_back = true }, \
         { protocol = 'raft' }, { protocol = 'abd' }]",
    );
    let out = folder.atropos("compare a.toml --seeds 0..5 -v").with(0).out;
    assert_eq!(find_cell(&out, "raft", "consistency"), "not judged");

    let sentences = list_sentences(&out, "mean latency");
    assert!(sentences.iter().all(|one| one.contains("raft")), "{out}");
}

/// ABD has neither a leader nor compare-and-set.
#[test]
fn answer_names_what_spares_only_one_contestant() {
    const SPARED: &str = "in most runs of abd, a fault found no target";
    const CONFLICTS: &str = "raft: the throughput omits conflicts";
    let folder = create_folder(
        "protocol = 'raft'
        duration = '4s'
        faults = [{ kind = 'partition', isolate = 'leader', at = '2s', for = '1s' }]",
    );
    let command = "compare a.toml --seeds 0..2 --protocols";

    let out = folder.atropos(&format!("{command} raft,abd")).with(0).out;
    assert!(
        find_answer(&out).ends_with(&format!("; {SPARED}.")),
        "{out}"
    );
    assert!(out.contains(CONFLICTS), "{out}");

    let out = folder.atropos(&format!("{command} raft,multi-paxos")).out;
    assert!(!out.contains("no target"), "{out}");
    assert!(!out.contains("omits conflicts"), "{out}");
}

#[test]
fn contestants_share_a_warning_and_a_note_on_the_baseline() {
    let folder = create_folder(
        "protocol = 'raft'
        duration = '2s'
        faults = [{ kind = 'restart', target = 0, at = '1s' }, { kind = 'crash', target = 0, at = '1.5s' }]",
    );
    let command = "compare a.toml --seeds 0..2 --protocols raft,multi-paxos";

    let err = folder.atropos(&format!("{command} --out before")).err;
    assert_eq!(err.matches("had no effect").count(), 1, "{err}");
    assert!(err.contains("raft, multi-paxos: this `restart`"), "{err}");

    let files: Value = serde_json::from_str(&folder.read("before/a/compare.json")).unwrap();
    assert_eq!(files["warnings"].as_array().unwrap().len(), 2);

    let changed = "--set disk.sync=3ms --baseline before/a/compare.json";
    let out = folder.atropos(&format!("{command} {changed}")).out;
    assert!(out.contains("  raft, multi-paxos: other settings"), "{out}");
}
