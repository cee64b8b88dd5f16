//! The text of a command begins with its answer, and fits a terminal.

use crate::folder::Folder;

#[track_caller]
fn assert_lines_fit(text: &str) {
    // People copy commands, so those are never wrapped.
    for line in text.lines().filter(|line| !line.contains("atropos ")) {
        assert!(line.chars().count() <= 100, "{line}");
    }
}

#[test]
fn valid_run_takes_few_lines_with_the_figures_of_json() {
    let folder = Folder::new("brief-run");
    let command = "run raft/leader-partition --set duration=15s";
    let text = folder.atropos(command).with(0).out;

    assert!(text.starts_with("No violation in "), "{text}");
    assert!(text.lines().count() <= 17, "{text}");
    assert_lines_fit(&text);

    let json = folder.read("results/raft/leader-partition/0x1/results.json");
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let read = |path: &str| json.pointer(path).unwrap().as_f64().unwrap();
    for figure in [
        "checks        10 valid (among them linearizability, liveness)".to_owned(),
        format!(
            "operations    {} ok, {} fail",
            read("/operations/ok"),
            read("/operations/fail")
        ),
        format!(
            "p50 {:.3}ms, p99 {:.3}ms",
            read("/latency_ms/p50"),
            read("/latency_ms/p99")
        ),
        format!("losses        0 of {} ", read("/losses/acknowledged")),
        format!(
            "longest: writes {}.",
            read("/outages/writes/longest_ms").floor()
        ),
        format!("a client {}.", read("/outages/client/longest_ms").floor()),
        format!("digest {}\n", json["digest"].as_str().unwrap()),
    ] {
        assert!(text.contains(&figure), "{figure}\n{text}");
    }

    let verbose = folder.atropos(&format!("{command} --verbose")).with(0).out;
    for table in ["log-matching", "outages of writes", "fault counters"] {
        assert!(verbose.contains(table) && !text.contains(table), "{table}");
    }
}

#[test]
fn failure_begins_with_the_violation_and_its_cause() {
    let folder = Folder::new("brief-failure");
    let text = folder
        .atropos("run canary/raft-forgets-vote --seed 9")
        .with(1)
        .out;

    let start = "Violation: election-safety: at 17.696118753s: term 72 has two leaders: n1 and n3\n\
                 \n\
                 explanation\n  1. n1 reported";
    assert!(text.starts_with(start), "{text}");
    assert_eq!(text.matches("two leaders").count(), 1, "{text}");
    assert!(text.contains("crash of n0; crash of n2."), "{text}");
    assert_lines_fit(&text);

    let history = "results/canary/raft-forgets-vote/0x9/history.jsonl";
    let checked = folder.atropos(&format!("check {history}")).with(0).out;
    assert!(checked.starts_with("No violation in 95 "), "{checked}");
}

#[test]
#[ignore = "slow tier"]
fn equal_states_and_remarks_are_said_once() {
    let folder = Folder::new("brief-repetitions");
    let text = folder
        .atropos("run canary/raft-snapshot-loop")
        .with(0)
        .unwrapped();

    for said in ["follows n2 in term 1", "not judged, because"] {
        assert_eq!(text.matches(said).count(), 1, "{said}: {text}");
    }
    assert!(
        text.contains("stability-after-heal, cost-after-heal"),
        "{text}"
    );
}

#[test]
fn silent_nodes_are_explained_by_their_last_timers() {
    let folder = Folder::new("brief-silence");
    let text = folder
        .atropos("run canary/raft-stands-once --seed 1")
        .with(1)
        .out;
    assert!(
        text.contains("no timer of their node fired:\n    At 9.583546s, n2 handled the timer"),
        "{text}"
    );
    assert!(text.lines().count() <= 52, "{text}");
}

#[test]
fn long_explanations_keep_to_a_screen() {
    let folder = Folder::new("brief-explanations");

    for bug in [
        "two-phase-commit/abandons-transactions",
        "two-phase-commit/votes-before-logging",
        "epaxos/pre-accepts-tentatively",
        "raft/lease-ignores-drift",
    ] {
        let text = folder.atropos(&format!("run bugs/{bug}")).with(1).out;
        let (_, rest) = text.split_once("\nexplanation\n").unwrap();
        let lines = rest.lines().take_while(|line| !line.is_empty());
        assert!(lines.count() <= 33, "{text}");
    }
}

#[test]
fn manual_page_of_maelstrom_has_its_flags() {
    let page = Folder::new("man-maelstrom")
        .atropos("man maelstrom")
        .with(0)
        .out;
    assert!(page.contains("concurrency"), "{page}");
}

#[test]
fn help_groups_the_commands_and_fits_a_terminal() {
    let folder = Folder::new("grouped-help");
    let help = folder.atropos("--help").with(0).out;

    for text in ["\nStart:\n  run ", "\nFind bugs:\n  sweep ", "real servers"] {
        assert!(help.contains(text), "{text}\n{help}");
    }

    for command in ["", "run", "sweep", "compare", "check", "maelstrom test"] {
        assert_lines_fit(&folder.atropos(&format!("{command} --help")).with(0).out);
    }
}

#[test]
fn narrowed_replay_keeps_its_trace_on_the_screen() {
    let folder = Folder::new("brief-replay");
    let command = "replay bugs/raft/reads-unconfirmed --seed 0 --from 2.18s";

    let whole = folder.atropos(command).with(1).out;
    assert!(whole.contains("\nexplanation\n"), "{whole}");

    let text = folder
        .atropos(&format!("{command} --until 2.185s"))
        .with(1)
        .out;
    let (trace, report) = text.split_once("\n\n").expect(&text);
    assert!(trace.contains("Done(Value(Some(133)))"), "{text}");
    assert!(
        report.starts_with("Violation: linearizability: at 2.184770086s: "),
        "{text}"
    );
    assert!(report.lines().count() <= 10, "{text}");
}

#[test]
fn headline_is_one_or_two_sentences() {
    let folder = Folder::new("headlines");
    folder.write(
        "dead.toml",
        "protocol = 'raft'\nduration = '3s'\nclients = { reads = 0, cas = 0 }\n\
         faults = [{ kind = 'crash', target = 'all', at = '1s' }]",
    );

    for (command, parts) in [
        ("run dead.toml", ["read was judged", "an outage"]),
        (
            "sweep dead.toml --seeds 0..2",
            ["read was judged", "an outage"],
        ),
        ("run canary/write-skew", ["Violation", "precedes itself"]),
    ] {
        let out = folder.atropos(command).out;
        let lines = out.lines();
        let lines = lines.take_while(|line| !line.is_empty() && !line.contains(": raft, "));
        let headline = Vec::from_iter(lines).join(" ");

        assert!(parts.iter().all(|part| headline.contains(part)), "{out}");
        assert!(headline.split(". ").count() <= 2, "{out}");
    }
}

/// A command that is executed twice undoes the writes between. Often no client reads one of them.
const REPEATS_COMMANDS: &str = "protocol = 'raft'
    nodes = 3
    duration = '8s'
    bugs = ['raft/repeats-commands']
    network.latency = { uniform = ['1ms', '8ms'] }
    clients = { count = 3, keys = 2, think = '30ms' }
    faults = [{ kind = 'crash', target = 'leader', every = '2s', for = '500ms' }]";

#[test]
fn loss_that_no_read_shows_leads_to_its_write() {
    let folder = Folder::new("unread-loss");
    folder.write("a.toml", REPEATS_COMMANDS);

    let sweep = folder.atropos("sweep a.toml --seeds 0..8").with(1);
    let answer =
        "Violations in 1 of 8 seeds; first at seed 0x6. Seed 0x0 lost writes without a violation;";
    assert!(sweep.out.starts_with(answer), "{}", sweep.out);

    let setting = r#"check.levels=["durability"]"#;
    let run = folder.atropos("run a.toml --seed 0").with(0).out;
    assert!(run.contains(&format!("add --set '{setting}'")), "{run}");

    let explained = folder
        .atropos(&format!("run a.toml --seed 0 --set {setting}"))
        .with(1);
    for text in [
        "write 80 on key 1 by process 2",
        "This write is lost.",
        "changed key 1 from `80` to `75`",
    ] {
        assert!(explained.unwrapped().contains(text), "{}", explained.out);
    }
    assert_eq!(
        explained
            .unwrapped()
            .matches("no read shows the loss")
            .count(),
        1
    );
}

#[test]
fn sweep_of_a_swarm_counts_its_rare_faults() {
    let folder = Folder::new("brief-swarm");
    let out = folder.atropos("sweep deep/raft --seeds 0..30").with(0).out;

    let row = out
        .lines()
        .skip_while(|line| !line.starts_with("  faults "));
    let row: Vec<&str> = row
        .take_while(|line| !line.starts_with("  pairs "))
        .collect();
    assert!((1..=2).contains(&row.len()), "{out}");
    assert!(row.concat().ends_with(" kinds"), "{out}");
}

#[test]
fn answer_says_that_no_fault_has_caused_a_failover() {
    let folder = Folder::new("answer");
    folder.write(
        "a.toml",
        "protocol = 'primary-secondary'\nnodes = 6\nduration = '10s'\n\
         primary-secondary.form = 'asynchronous'\n\
         faults = [{ kind = 'partition', isolate = 'leader', at = '2s', for = '4s' }]",
    );

    for command in ["run a.toml", "sweep a.toml --seeds 0..2"] {
        let lacks_failover = |grace: &str| {
            let ended = folder.atropos(&format!("{command} --set primary-secondary.grace={grace}"));
            ended
                .unwrapped()
                .to_lowercase()
                .contains("no fault caused a failover")
        };
        assert!(lacks_failover("15s"), "{command}");
        assert!(!lacks_failover("2s"), "{command}");
    }
}
