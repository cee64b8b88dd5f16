//! Scenario files on the command line: `validate`, `extends` and `--set`.

use std::fs;

use crate::folder::{Ended, Folder};
use serde_json::Value;

const CALM: &str = "protocol = \"raft\"\nnodes = 3\nduration = \"1s\"\nseed = 7\n";

/// Runs `atropos`. Returns the exit code, stdout and stderr.
fn atropos(folder: &Folder, arguments: &[&str]) -> (i32, String, String) {
    let output = folder.command("").args(arguments).output().unwrap();
    let Ended { code, out, err } = Ended::new(output);
    (code.unwrap(), out, err)
}

#[test]
fn validate_checks_all_files_and_writes_no_results() {
    let folder = Folder::new("validate");
    folder.write("scenarios/raft/calm.toml", CALM);
    folder.write("broken.toml", "protocol = \"raft\"\nnodes = 0\nlos = 1\n");
    folder.write(
        "child.toml",
        "extends = \"scenarios/raft/../raft/calm.toml\"\n",
    );

    let (code, out, err) = atropos(
        &folder,
        &[
            "validate",
            "raft/calm",
            "broken.toml",
            "child.toml",
            "gone.toml",
        ],
    );
    assert_eq!(code, 2);
    assert_eq!(out, "raft/calm: valid\nchild.toml: valid\n");
    assert!(
        err.contains("broken.toml:2:9") && err.contains("broken.toml:3:1"),
        "{err}"
    );
    assert!(
        err.contains("cannot read the scenario `gone.toml`: there is no such file"),
        "{err}"
    );

    let (code, out, err) = atropos(&folder, &["validate", "raft/calm", "child.toml"]);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(!folder.0.join("results").exists());
    assert_eq!(atropos(&folder, &["validate"]).0, 2);
}

#[test]
fn validate_json_reports_line_and_column() {
    let folder = Folder::new("json");
    folder.write("calm.toml", CALM);
    folder.write("broken.toml", "protocol = \"raft\"\nnodes = 0\n");

    let (code, out, err) = atropos(
        &folder,
        &[
            "validate",
            "--json",
            "calm.toml",
            "broken.toml",
            "gone.toml",
            "scenarios",
        ],
    );
    assert_eq!((code, err.matches("error: ").count()), (2, 3), "{err}");

    let lines: Vec<Value> = out
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 4);
    assert_eq!(
        (&lines[0]["valid"], &lines[0]["problems"]),
        (&Value::from(true), &Value::Array(Vec::new()))
    );

    let problem = &lines[1]["problems"][0];
    let place = [&problem["path"], &problem["line"], &problem["column"]];
    assert_eq!(
        place,
        [
            &Value::from("broken.toml"),
            &Value::from(2),
            &Value::from(9)
        ]
    );
    assert_eq!(
        (&lines[2]["valid"], &lines[2]["problems"][0]["line"]),
        (&Value::from(false), &Value::Null)
    );
    assert!(
        lines[3]["problems"][0]["message"]
            .as_str()
            .unwrap()
            .contains("it is a folder"),
        "{}",
        lines[3]
    );
}

#[test]
fn missing_scenario_suggests_the_nearest_path() {
    let folder = Folder::new("nearest");
    folder.write("scenarios/raft/steady.toml", CALM);

    for (path, nearest) in [
        ("scenarios/raft/stedy.toml", "scenarios/raft/steady.toml"),
        ("raft/steaddy", "scenarios/raft/steady.toml"),
    ] {
        let (code, _, err) = atropos(&folder, &["run", path]);
        assert_eq!(code, 2);
        assert!(err.contains(&format!("did you mean `{nearest}`?")), "{err}");
    }

    folder.write("child.toml", "extends = \"scenarios/raft/steadi.toml\"\n");
    let (code, _, err) = atropos(&folder, &["run", "child.toml"]);
    assert_eq!(code, 2);
    assert!(
        err.contains("child.toml:1:11")
            && err.contains("did you mean `scenarios/raft/steady.toml`?"),
        "{err}"
    );
}

#[test]
fn cyclic_extends_is_rejected() {
    let folder = Folder::new("round");
    folder.write("a.toml", "extends = \"b.toml\"\n");
    folder.write("b.toml", "extends = \"./scenarios/../a.toml\"\n");
    let (code, _, err) = atropos(&folder, &["validate", "a.toml"]);
    assert_eq!(code, 2);
    assert!(
        err.contains("b.toml:1:11") && err.contains("a scenario cannot extend itself"),
        "{err}"
    );
}

/// The suggested path can replace the path in `extends` without changes.
#[test]
fn extends_suggestion_is_relative_to_the_scenario() {
    let folder = Folder::new("suggested");
    fs::create_dir_all(folder.0.join("ext")).unwrap();
    folder.write("ext/base.toml", CALM);
    folder.write("ext/home.toml", CALM);

    for (extended, suggested) in [
        ("bse.toml", Some("base.toml")),
        ("base", Some("base.toml")),
        ("../ext/bas.toml", Some("../ext/base.toml")),
        // The extending file itself is never suggested.
        ("nope.toml", None),
        ("childs.toml", None),
    ] {
        folder.write("ext/child.toml", format!("extends = \"{extended}\"\n"));
        let (code, _, err) = atropos(&folder, &["validate", "ext/child.toml"]);
        assert_eq!(code, 2);

        match suggested {
            Some(suggested) => assert!(
                err.contains(&format!("did you mean `{suggested}`?")),
                "{err}"
            ),
            None => assert!(err.contains("there is no such file\n"), "{err}"),
        }
    }
}

/// The suggested replay command works for a file name that looks like an option.
#[test]
fn replay_command_escapes_a_leading_dash() {
    let folder = Folder::new("dash");
    folder.write("-x.toml", CALM);
    let (code, out, _) = atropos(&folder, &["run", "--out=-dir", "--", "-x.toml"]);
    assert_eq!(code, 0, "{out}");

    let replay = out
        .lines()
        .last()
        .unwrap()
        .strip_prefix("replay   atropos ")
        .unwrap();
    assert_eq!(replay, "replay ./-x.toml --seed 0x7 --out=-dir");

    let words: Vec<&str> = replay.split(' ').collect();
    assert_eq!(atropos(&folder, &words).0, 0);
}

/// The size of a device is unknown before it is read.
#[cfg(unix)]
#[test]
fn endless_device_is_rejected_as_too_large() {
    let folder = Folder::new("zero");
    let (code, _, err) = atropos(&folder, &["validate", "/dev/zero"]);
    assert_eq!(code, 2);
    assert!(
        err.contains("67108864 bytes or more are too large for a scenario"),
        "{err}"
    );
}

/// Reading a pipe may block, and reading a device may never end.
#[cfg(unix)]
#[test]
fn extends_rejects_devices() {
    let folder = Folder::new("device");
    folder.write("child.toml", "extends = \"/dev/null\"\n");
    let (code, _, err) = atropos(&folder, &["validate", "child.toml"]);
    assert_eq!(code, 2);
    assert!(
        err.contains("child.toml:1:11") && err.contains("neither a file nor a folder"),
        "{err}"
    );
}

#[test]
fn set_options_are_recorded_and_replayed() {
    let folder = Folder::new("set");
    folder.write("calm.toml", CALM);
    let latency = "network.latency={ uniform = [\"2ms\", \"4ms\"] }";
    let (code, out, _) = atropos(
        &folder,
        &[
            "run",
            "calm.toml",
            "--set",
            "network.loss=0.05",
            "--set",
            latency,
        ],
    );

    assert_eq!(code, 0, "{out}");

    let replay =
        format!("atropos replay calm.toml --set network.loss=0.05 --set '{latency}' --seed 0x7\n");
    assert!(out.ends_with(&replay), "{out}");

    let results = folder.0.join("results/calm/0x7/results.json");
    let json: Value = serde_json::from_slice(&fs::read(&results).unwrap()).unwrap();
    assert_eq!(
        json["set"],
        serde_json::json!(["network.loss=0.05", latency])
    );
    assert!(json["faults"]["messages_lost"].as_u64().unwrap() > 0);

    // Without `--set` the settings differ, so the second replay is not compared with the recorded
    // run.
    let (code, ..) = atropos(
        &folder,
        &[
            "replay",
            "calm.toml",
            "--json",
            "--set",
            "network.loss=0.05",
            "--set",
            latency,
        ],
    );
    assert_eq!(code, 0);

    let (code, ..) = atropos(&folder, &["replay", "calm.toml", "--json"]);
    assert_eq!(code, 0);

    let json: Value = serde_json::from_slice(&fs::read(&results).unwrap()).unwrap();
    assert_eq!(
        (&json["set"], &json["faults"]["messages_lost"]),
        (&Value::Null, &Value::from(0))
    );
}

#[test]
fn invalid_set_option_is_rejected_before_any_output() {
    let folder = Folder::new("slip");
    folder.write("calm.toml", CALM);

    for command in ["run", "replay", "validate"] {
        let (code, out, err) = atropos(
            &folder,
            &[command, "calm.toml", "--set", "network.loss=1.7"],
        );
        assert_eq!((code, out.as_str()), (2, ""), "{err}");
        assert!(
            err.contains("--set:1:14") && err.contains("a number from 0 to 1"),
            "{err}"
        );
    }

    assert!(!folder.0.join("results").exists());
}

#[test]
fn folders_and_oversized_files_are_rejected() {
    let folder = Folder::new("none");
    folder.write("huge.toml", " ".repeat(3 << 20));
    folder.write("endless.toml", "# x\n".repeat(17 << 20));

    for (file, why) in [
        ("scenarios", "it is a folder"),
        ("huge.toml", "too large for a scenario"),
        ("endless.toml", "too large for a scenario"),
        ("", "no such file"),
        ("\u{1b}[31m", "no such file"),
    ] {
        let (code, out, err) = atropos(&folder, &["run", file]);
        assert_eq!((code, out.as_str()), (2, ""), "{file}");
        assert!(
            err.starts_with("error: ") && err.contains(why),
            "{file}: {err}"
        );
    }

    assert!(!folder.0.join("results").exists());
}

/// A planted bug that only some crashes expose.
const BROKEN: &str = "protocol = \"raft\"\n\
     nodes = 3\n\
     duration = \"5s\"\n\
     bugs = [\"raft/vote-not-persisted\"]\n\
     [network]\n\
     loss = 0.2\n\
     latency = { uniform = [\"1ms\", \"80ms\"] }\n\
     [[faults]]\n\
     kind = \"crash\"\n\
     target = \"random\"\n\
     every = \"130ms\"\n\
     for = \"20ms\"\n";

#[test]
fn sweep_fails_if_an_expected_event_never_occurs() {
    let folder = Folder::new("sometimes");
    let scenario = |observations: &[&str]| {
        let expect = observations
            .iter()
            .map(|observation| format!("[[expect]]\nsometimes = {observation}\n"));
        format!("{BROKEN}{}", expect.collect::<String>())
    };

    folder.write(
        "seen.toml",
        scenario(&["\"crashes\"", "\"invalid\"\ncheck = \"election-safety\""]),
    );
    folder.write("never.toml", scenario(&["\"invalid\"", "\"pauses\""]));
    folder.write("unasked.toml", scenario(&["\"crashes\""]));

    let (code, out, _) = atropos(&folder, &["run", "seen.toml", "--seeds", "0..60"]);
    assert_eq!(code, 0, "{out}");
    assert!(
        out.contains("verdict  invalid, as expected\n")
            && out.contains("`invalid` of `election-safety` in "),
        "{out}"
    );

    // Expected violations are not reported as failures.
    assert!(!out.contains("atropos replay"), "{out}");

    let (code, out, _) = atropos(&folder, &["run", "never.toml", "--seeds", "0..60"]);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains("but never observed: `pauses`\n"), "{out}");
    assert!(
        out.contains(", but `pauses` was never observed.\n"),
        "{out}"
    );

    let (code, out, _) = atropos(&folder, &["run", "unasked.toml", "--seeds", "0..60"]);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains("atropos replay unasked.toml"), "{out}");

    // `sometimes` applies to sweeps. A single run only reports its observations.
    let (_, out, _) = atropos(&folder, &["run", "never.toml", "--json"]);
    let json: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        json["sometimes"][1],
        serde_json::json!({"sight": "pauses", "check": null, "seen": false})
    );
}

/// The command adds a node that does not exist, or one that is already a voter.
#[test]
fn impossible_admin_command_is_rejected_before_the_run() {
    let folder = Folder::new("in-vain");
    let scenario = |command: &str| {
        format!(
            "protocol = \"raft\"\nnodes = 5\n[raft]\nvoters = 3\n[[faults]]\nkind = \"admin\"\n\
             command = \"{command}\"\ntarget = \"leader\"\nat = \"1s\"\n"
        )
    };

    for (command, expected) in [
        ("add 5", "a node id from 0 to 4"),
        ("add 2", "node 2 is already a voter"),
    ] {
        folder.write("order.toml", scenario(command));
        for subcommand in ["validate", "run", "sweep", "replay"] {
            let (code, out, err) = atropos(&folder, &[subcommand, "order.toml"]);
            assert_eq!(
                (code, out.as_str()),
                (2, ""),
                "{subcommand} {command}: {err}"
            );
            assert!(
                err.contains("order.toml:7:") && err.contains(expected),
                "{subcommand} {command}: {err}"
            );
        }
    }

    folder.write("order.toml", scenario("add 4"));
    assert_eq!(atropos(&folder, &["validate", "order.toml"]).0, 0);
}
