//! `atropos sweep` and `atropos merge`: results do not depend on threads, shards or interruptions,
//! and `merge` rejects shards of different sweeps.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use crate::folder::{Ended, Folder};
#[cfg(unix)]
use crate::support::signals::{Signal, send_signal};
use serde_json::Value;

const CUT: &str = "protocol = \"raft\"\nnodes = 3\nduration = \"1s\"\n[network]\nloss = 0.01\n\
    [[faults]]\nkind = \"partition\"\nisolate = \"leader\"\nat = \"600ms\"\nfor = \"200ms\"\n";

/// A bug that needs crashes and fails in some seeds.
const BROKEN: &str = "protocol = \"raft\"\n\
     nodes = 3\n\
     duration = \"9s\"\n\
     bugs = [\"raft/vote-not-persisted\"]\n\
     [network]\n\
     loss = 0.2\n\
     latency = { uniform = [\"1ms\", \"80ms\"] }\n\
     [[faults]]\n\
     kind = \"crash\"\n\
     target = \"random\"\n\
     every = \"130ms\"\n\
     for = \"20ms\"\n";

/// The output of a sweep without its duration and the regression seeds that it saved.
fn stable_output(ended: &Ended) -> String {
    ended
        .out
        .lines()
        .filter(|line| !line.starts_with("took ") && !line.starts_with("added "))
        .fold(String::new(), |text, line| text + line + "\n")
        .replace(" --regressions one", "")
        .replace(" --regressions two", "")
}

/// The table and the summary of `scenario`.
fn results(folder: &Folder, scenario: &str) -> [String; 2] {
    ["sweep.csv", "sweep.json"].map(|name| folder.read(&format!("results/{scenario}/{name}")))
}

#[test]
fn results_do_not_depend_on_threads_or_shards() {
    let folder = Folder::new("shards");
    folder.write("broken.toml", BROKEN);
    let one = folder
        .atropos("sweep broken.toml --seeds 5..=64 --threads 1 --regressions one")
        .with(1);
    let expected = (stable_output(&one), results(&folder, "broken"));
    assert!(
        one.out.contains("\nbroken: raft, seeds 5..65\n"),
        "{}",
        one.out
    );
    assert!(
        one.out.contains("\nelection-safety/two-leaders in "),
        "{}",
        one.out
    );

    // The replay command starts shortly before the cause.
    let replay = one.out.lines().last().unwrap();
    assert!(
        replay.contains("atropos replay broken.toml --seed 0x") && replay.contains(" --from "),
        "{replay}"
    );
    assert_eq!(expected.1[0].lines().count(), 61);

    let two = folder
        .atropos("sweep broken.toml --seeds 5..=64 --threads 2 --regressions two")
        .with(1);
    assert_eq!((stable_output(&two), results(&folder, "broken")), expected);
    fs::remove_dir_all(folder.0.join("results")).unwrap();

    for shard in [6, 0, 3, 1, 5, 2, 4] {
        let ended = folder.atropos(&format!(
            "sweep broken.toml --seeds 5..=64 --shard {shard}/7"
        ));
        assert!(matches!(ended.code, Some(0 | 1)), "{ended:#?}");
        assert!(
            ended
                .out
                .contains(&format!("results/broken/shards/{shard}-of-7.shard\n")),
            "{}",
            ended.out
        );

        // Running a shard again produces the same file.
        if shard == 3 {
            let name = "results/broken/shards/3-of-7.shard";
            let before = folder.read(name);
            folder.atropos("sweep broken.toml --seeds 5..=64 --shard 3/7 --threads 1");
            assert_eq!(folder.read(name), before);
        }
    }

    assert!(!folder.0.join("results/broken/sweep.csv").exists());

    let merged = folder.atropos("merge results").with(1);
    assert_eq!(
        (stable_output(&merged), results(&folder, "broken")),
        expected
    );

    let json = folder.atropos("merge results/broken --json").with(1);
    let json: Value = serde_json::from_str(&json.out).unwrap();
    assert_eq!(json, serde_json::from_str::<Value>(&expected.1[1]).unwrap());
    assert_eq!(
        (&json["seeds"], &json["verdict"]),
        (&"5..65".into(), &"invalid".into())
    );
    assert_eq!(json["kinds"][0]["count"], json["failures"]);
}

#[test]
fn valid_sweep_has_its_answer_and_the_evidence() {
    let folder = Folder::new("short");
    folder.write("cut.toml", CUT);
    let short = folder.atropos("sweep cut.toml --seeds 0..4").with(0);
    let summary: Value = serde_json::from_str(&results(&folder, "cut")[1]).unwrap();
    let out = &short.out;

    assert!(out.starts_with("No violation in 4 seeds."), "{out}");
    assert!(out.lines().count() <= 15, "{out}");
    assert!(out.lines().all(|line| line.len() <= 100), "{out}");

    let median = |name: &str| &summary["coverage"][name]["median"];
    let acknowledged = &summary["losses"]["acknowledged"]["total"];
    let worst_seed = summary["outages"]["writes"]["longest_seed"]
        .as_str()
        .unwrap();
    for evidence in [
        "4 seeds: 4 valid (100.0 %)".to_owned(),
        format!("operations ok {}, ", median("operations_ok")),
        format!("leader terms {}, ", median("leader_terms")),
        format!("messages lost {},", median("messages_lost")),
        "liveness checked in 4 runs".to_owned(),
        format!("losses 0 of {acknowledged} acknowledged writes lost"),
        format!("(seed {worst_seed}), of reads "),
    ] {
        assert!(short.unwrapped().contains(&evidence), "{evidence}\n{out}");
    }

    let long = folder.atropos("sweep cut.toml --seeds 0..4 -v").with(0).out;
    for table in ["\nprotocol events ", "\nfault counters ", "\nsplit votes "] {
        assert!(long.contains(table) && !out.contains(table), "{long}{out}");
    }
}

#[test]
fn inconclusive_sweep_says_so_first() {
    let folder = Folder::new("inconclusive");
    folder.write("cut.toml", CUT);
    let command = "sweep cut.toml --seeds 3..5 --set limits.events=50";
    let out = folder.atropos(command).with(3).out;

    assert!(out.starts_with("Inconclusive. "), "{out}");
    assert!(out.contains("  unknown    2 seeds, first 0x3: "), "{out}");
}

const UNMET: &str = "protocol = 'raft'\nlimits.events = 50\nexpect.verdict = 'valid'\n";

#[test]
fn failed_sweep_begins_with_each_kind_once() {
    let folder = Folder::new("kinds");
    folder.write("unmet.toml", UNMET);

    for start in [
        "3 seeds\n  seed",
        "3 seeds and 3 regression seeds\n  regression seed",
    ] {
        let out = folder.atropos("sweep unmet.toml --seeds 0..3").with(1).out;
        let paragraphs: Vec<&str> = out.split("\n\n").collect();
        let kind = format!("unexpected/unknown in {start} 0x0  unknown, not as expected");

        assert_eq!(paragraphs[1], kind, "{out}");
        assert!(paragraphs[2].starts_with("unmet: raft, "), "{out}");
    }
}

#[test]
fn long_sweep_shows_a_failure_at_once() {
    let folder = Folder::new("announced");
    folder.write("unmet.toml", UNMET);

    let command = "sweep unmet.toml --seeds 0..100000000 --max-failures 3";
    assert_eq!(
        folder.atropos(command).with(1).err,
        "found unexpected/unknown in seed 0x0\n"
    );
}

/// The search for the cause records the run, which takes far longer than the sweep.
#[test]
fn failure_of_long_run_is_told_before_its_cause_is_known() {
    let folder = Folder::new("announced");
    folder.write(
        "stale.toml",
        "protocol = 'raft'\nduration = '20s'\nraft.reads = 'stale'\ncheck.levels = ['linearizable']",
    );

    let ended = folder.atropos("sweep stale.toml --seeds 0..1").with(1);
    assert!(ended.err.starts_with("found linearizab"), "{}", ended.err);
}

#[test]
fn failed_scenarios_are_reported_first() {
    let folder = Folder::new("order");
    folder.write("cut.toml", CUT);
    folder.write("unmet.toml", UNMET);

    let out = folder
        .atropos("sweep cut.toml unmet.toml --seeds 0..2 --shard 0/1")
        .with(1)
        .out;
    assert!(
        out.starts_with("Failures in 1 of 2 scenarios: unmet.\n\nunmet: "),
        "{out}"
    );

    let out = folder.atropos("merge results").with(1).out;
    assert!(
        out.starts_with("unmet: ") && out.contains("\n\ncut: No violation"),
        "{out}"
    );
}

#[test]
fn merge_lists_missing_shards() {
    let folder = Folder::new("missing");
    folder.write("cut.toml", CUT);

    for shard in [0, 2] {
        folder
            .atropos(&format!("sweep cut.toml --seeds 0..9 --shard {shard}/4"))
            .with(0);
    }

    let ended = folder.atropos("merge results").with(3);
    assert!(
        ended
            .out
            .contains("missing  shard 1/4\nmissing  shard 3/4\n"),
        "{}",
        ended.out
    );
    assert!(
        ended
            .out
            .contains("\nverdict  unknown; shards are missing: these are 4 of 9 seeds\n"),
        "{}",
        ended.out
    );
    assert!(!folder.0.join("results/cut/sweep.csv").exists());

    for shard in [1, 3] {
        folder
            .atropos(&format!("sweep cut.toml --seeds 0..9 --shard {shard}/4"))
            .with(0);
    }

    folder.atropos("merge results").with(0);
    assert_eq!(folder.read("results/cut/sweep.csv").lines().count(), 10);
}

#[test]
fn merge_rejects_shards_with_different_settings() {
    let folder = Folder::new("mixed");
    folder.write("cut.toml", CUT);
    folder.write("other.toml", CUT);

    let make = |arguments: &str| {
        folder.atropos(&format!("sweep {arguments}")).with(0);
    };
    make("cut.toml --seeds 0..6 --shard 0/2");
    make("cut.toml --seeds 0..6 --shard 1/2");

    let path = |shard| format!("results/cut/shards/{shard}.shard");
    let whole = folder.read(&path("1-of-2"));
    let rejects = |message: &str| {
        let ended = folder.atropos("merge results/cut").with(2);
        assert!(ended.err.contains(message), "{message}: {ended:#?}");
        assert!(!folder.0.join("results/cut/sweep.csv").exists());
        folder.write(&path("1-of-2"), &whole);
    };

    make("cut.toml --seeds 0..8 --shard 1/2");
    rejects("have different ranges of seeds");
    make("cut.toml --seeds 0..6 --shard 1/2 --set network.loss=0.02");
    rejects("have different settings of the scenario");
    make("cut.toml --seeds 0..6 --shard 1/2 --check-determinism");
    rejects("have different uses of --check-determinism");
    make("other.toml --seeds 0..6 --shard 1/2 --out elsewhere");
    folder.write(
        &path("1-of-2"),
        folder.read("elsewhere/other/shards/1-of-2.shard"),
    );
    rejects("have different scenarios");
    folder.write(&path("2-of-3"), folder.read(&path("1-of-2")));

    let ended = folder.atropos("merge results/cut").with(2);
    assert!(ended.err.contains("it contains shard 1/2"), "{ended:#?}");
    fs::remove_file(folder.0.join(path("2-of-3"))).unwrap();
    folder.write(&path("1-of-2"), whole.replacen(",valid,", ",unknown,", 1));
    rejects("its checksum is wrong");
    folder.write(&path("1-of-2"), &whole[..whole.len() / 2]);
    rejects("is not a valid shard");
    folder.write("cut.toml", CUT.replace("0.01", "0.03"));
    rejects("the scenario `cut.toml` has changed since the shard");
    folder.write(
        "cut.toml",
        format!("{CUT}[[expect]]\nsometimes = \"crashes\"\n"),
    );
    rejects("the scenario `cut.toml` has changed since the shard");

    let ended = folder.atropos("merge scenarios").with(2);
    assert!(
        ended.err.contains("`scenarios` contains no shards"),
        "{ended:#?}"
    );
}

#[test]
fn merge_rejects_shards_of_a_later_format() {
    use std::hash::Hasher;
    let folder = Folder::new("version");
    folder.write("cut.toml", CUT);
    folder
        .atropos("sweep cut.toml --seeds 0..2 --shard 0/1")
        .with(0);

    let path = "results/cut/shards/0-of-1.shard";
    let text = folder.read(path).replacen("format 2", "format 3", 1);
    let rows: Vec<&str> = text.lines().collect();
    let (_, rows) = rows.split_last().unwrap();
    let mut digest = atropos::base::Digest::new();

    for row in rows.iter() {
        digest.write(row.as_bytes());
    }

    folder.write(path, format!("{}\nend,2,{digest}\n", rows.join("\n")));
    let ended = folder.atropos("merge results").with(2);
    assert!(ended.err.contains("later release"), "{ended:#?}");
}

/// A killed sweep or merge leaves complete files or none. Running it again gives the same results
/// as an uninterrupted run.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test needs to kill the process at different times"
)]
fn killed_sweeps_leave_complete_files_and_can_be_rerun() {
    let folder = Folder::new("killed");
    folder.write("broken.toml", BROKEN);
    folder
        .atropos("sweep broken.toml --seeds 0..45 --out calm")
        .with(1);

    let calm = ["sweep.csv", "sweep.json"].map(|name| folder.read(&format!("calm/broken/{name}")));
    let kill = |arguments: &str, after: u64| {
        let mut command = folder.command(arguments);
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(Duration::from_millis(after));
        child.kill().unwrap();
        child.wait().unwrap();
    };

    let sweep = |shard| format!("sweep broken.toml --seeds 0..45 --shard {shard}/3");
    for (attempt, after) in [0, 3, 10, 25, 60, 120, 250, 500, 5, 40]
        .into_iter()
        .enumerate()
    {
        kill(&sweep(attempt % 3), after);
        // Existing shards are complete.
        let merged = folder.atropos("merge results");
        let none = merged.err.contains("contains no shards")
            || merged.err.contains("cannot read the folder");
        assert!(
            none || matches!(merged.code, Some(0 | 1 | 3)),
            "{merged:#?}"
        );
    }

    for shard in 0..3 {
        folder.atropos(&sweep(shard));
    }

    for after in [0, 1, 2, 4, 6, 8, 12, 20] {
        kill("merge results", after);
        let table = fs::read_to_string(folder.0.join("results/broken/sweep.csv"));
        assert!(table.is_err() || table.unwrap() == calm[0]);
    }

    folder.atropos("merge results").with(1);
    assert_eq!(results(&folder, "broken"), calm);
}

#[test]
fn sweep_interleaves_scenarios_and_reports_each() {
    let folder = Folder::new("several");
    folder.write("scenarios/raft/cut.toml", CUT);
    folder.write("scenarios/raft/broken.toml", BROKEN);
    folder.write(
        "scenarios/idle.toml",
        format!("{CUT}[clients]\ncount = 0\n"),
    );

    let ended = folder.atropos("sweep scenarios/raft --seeds 0..30").with(1);
    assert!(
        ended.out.contains("\nraft/broken: raft, seeds 0..30\n"),
        "{}",
        ended.out
    );
    assert!(
        ended.out.contains("\nraft/cut: raft, seeds 0..30\n"),
        "{}",
        ended.out
    );

    let last = ended.out.lines().last().unwrap();
    assert!(
        last.starts_with("together 2 scenarios, 60 runs in "),
        "{last}"
    );
    assert!(
        last.ends_with(" s: 1 scenario not valid or not as expected"),
        "{last}"
    );
    assert!(!ended.out.contains("seeds a second"), "{}", ended.out);

    for scenario in ["raft/cut", "raft/broken"] {
        assert_eq!(results(&folder, scenario)[0].lines().count(), 31);
    }

    let json = folder
        .atropos("sweep raft/cut scenarios/idle.toml --seeds 0..2 --json")
        .with(3);
    let lines: Vec<Value> = json
        .out
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let order: Vec<_> = lines
        .iter()
        .map(|line| (line["scenario"].as_str().unwrap(), &line["seed"]))
        .collect();

    let seeds = ["0x0", "0x1"].map(Value::from);
    let expected = [
        ("raft/cut", &seeds[0]),
        ("idle", &seeds[0]),
        ("raft/cut", &seeds[1]),
        ("idle", &seeds[1]),
    ];
    assert_eq!(order, expected);
    folder.write("cut.toml", CUT);

    let twice = folder
        .atropos("sweep raft/cut scenarios/raft/cut.toml")
        .with(2);
    assert!(
        twice.err.contains("both have the name raft/cut"),
        "{}",
        twice.err
    );

    let none = folder.atropos("sweep results").with(2);
    assert!(
        none.err
            .contains("there is no scenario in the folder `results`"),
        "{}",
        none.err
    );
}

#[test]
#[ignore = "slow tier"]
fn sweep_stops_at_max_failures_or_time_limit() {
    let folder = Folder::new("ends");
    folder.write("broken.toml", BROKEN);
    folder.write("cut.toml", CUT);

    for threads in [1, 2] {
        let ended = folder.atropos(&format!(
            "sweep broken.toml --seeds 0..1000000 --max-failures 2 --threads {threads}"
        ));
        let ended = ended.with(1);
        let row = ended
            .out
            .lines()
            .find(|line| line.starts_with("election-safety/"))
            .unwrap();

        assert_eq!(row.split_whitespace().nth(2), Some("2"), "{}", ended.out);
        assert!(
            ended.out.contains("; ended by --max-failures after "),
            "{}",
            ended.out
        );

        // The sweep stops directly after the last failure.
        let table = folder.read("results/broken/sweep.csv");
        assert!(
            table
                .lines()
                .last()
                .unwrap()
                .contains(",invalid,election-safety,"),
            "{table}"
        );
    }

    let ended = folder
        .atropos("sweep cut.toml --for 1s --seeds 7..900000")
        .with(0);
    let table = folder.read("results/cut/sweep.csv");
    let seeds: Vec<&str> = table
        .lines()
        .skip(1)
        .map(|row| row.split(',').next().unwrap())
        .collect();
    let expected: Vec<String> = (7..7 + seeds.len())
        .map(|seed| format!("{seed:#x}"))
        .collect();

    assert_eq!(seeds, expected);

    let range = format!("cut: raft, seeds 7..{}\n", 7 + seeds.len());
    assert!(
        !seeds.is_empty() && ended.out.contains(&range),
        "{range}{}",
        ended.out
    );

    for arguments in [
        "--shard 0/2 --for 1s",
        "--shard 2/2",
        "--max-failures 0",
        "--seeds 0..3 --shard 1/4",
    ] {
        folder
            .atropos(&format!("sweep cut.toml {arguments}"))
            .with(2);
    }
}

/// `merge` lists an interrupted shard as missing. The interrupted shard never replaces a complete
/// one.
#[cfg(unix)]
#[test]
fn interrupted_shard_does_not_replace_a_complete_one() {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::ExitStatusExt;
    let folder = Folder::new("interrupted-shard");
    folder.write("cut.toml", CUT);

    let interrupted = |arguments: &str| {
        let mut command = folder.command(arguments);
        let mut sweep = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut out = BufReader::new(sweep.stdout.take().unwrap());
        out.read_line(&mut String::new()).unwrap();

        send_signal(&sweep, Signal::TERM);
        std::io::copy(&mut out, &mut std::io::sink()).unwrap();

        sweep.wait().unwrap().signal()
    };

    let signal = interrupted("sweep cut.toml --seeds 0..1000000 --shard 0/2 --json --threads 1");
    assert_eq!(signal, Some(15));

    let path = "results/cut/shards/0-of-2.shard";
    let text = folder.read(path);
    let rows: u64 = text
        .lines()
        .last()
        .unwrap()
        .split(',')
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();

    let merged = folder.atropos("merge results").with(3);
    let message = format!(
        "missing  shard 0/2: interrupted after {rows} of 500000 seeds\nmissing  shard 1/2\n"
    );
    assert!(
        rows > 0 && merged.out.contains(&message),
        "{message}{}",
        merged.out
    );

    folder
        .atropos("sweep cut.toml --seeds 0..120 --shard 0/2 --out whole")
        .with(0);

    let whole = folder.read("whole/cut/shards/0-of-2.shard");

    // The sweep may finish before the signal arrives. The shard is then complete as well.
    let signal =
        interrupted("sweep cut.toml --seeds 0..120 --shard 0/2 --json --threads 1 --out whole");
    assert!(matches!(signal, None | Some(15)), "{signal:?}");
    assert_eq!(folder.read("whole/cut/shards/0-of-2.shard"), whole);
}

#[cfg(target_os = "linux")]
#[test]
fn sweep_names_the_memory_limit_once() {
    let folder = Folder::new("memory-limit");
    let clients = "clients = { count = 50, think = \"1ms\" }";
    folder.write(
        "long.toml",
        format!("protocol = \"raft\"\nduration = \"1h\"\nlimits.memory_bytes = 1\n{clients}\n"),
    );

    let swept = folder
        .atropos("sweep long.toml --seeds 0..2 --threads 1")
        .with(3);

    assert_eq!(
        swept.err.matches("`limits.memory_bytes`").count(),
        1,
        "{}",
        swept.err
    );
    assert!(swept.err.contains("cut seed 0x0 short"), "{}", swept.err);
}
