//! Terminal output: colors, verbosity, timeline and summary; and the behaviour on signals and full
//! disks.

use std::fs::{self, File};
use std::process::Stdio;

use crate::folder::Folder;
#[cfg(unix)]
use crate::support::signals::{Signal, send_signal};

const CUT: &str = "protocol = \"raft\"\nnodes = 3\nduration = \"2s\"\n\
    [[faults]]\nkind = \"partition\"\nisolate = \"leader\"\nat = \"600ms\"\nfor = \"400ms\"\n";
/// Simulates 20 days, so the run is still active when it is interrupted.
const ENDLESS: &str =
    "protocol = \"raft\"\nnodes = 3\nduration = \"20d\"\n[limits]\nevents = 100000000000\n";

/// The run ends in the middle of the last column.
#[test]
fn throughput_does_not_drop_in_the_last_column() {
    let folder = Folder::new("last-column");
    folder.write(
        "a.toml",
        "protocol = 'raft'
         nodes = 1
         duration = '3050ms'
         clients = { count = 1, rate = 200, arrivals = 'constant', cas = 0 }",
    );

    let out = folder.atropos("run a.toml").with(0).out;
    let row = out.lines().find(|line| line.starts_with("  throughput"));
    let heights: Vec<char> = row.unwrap().chars().rev().take(2).collect();
    assert_eq!(heights[0], heights[1], "{out}");
}

#[test]
fn color_follows_the_flag_and_the_environment() {
    let folder = Folder::new("colour");
    folder.write("cut.toml", CUT);
    let plain = folder.atropos("run cut.toml").with(0);
    assert!(
        !plain.out.contains('\x1b') && plain.out.contains("\nverdict  valid\n"),
        "{}",
        plain.out
    );

    let coloured = folder.atropos("run cut.toml --color always").with(0);
    let verdict = "\x1b[2mverdict  \x1b[0m\x1b[32mvalid\x1b[0m\n";
    assert!(coloured.out.contains(verdict), "{:?}", coloured.out);

    let stripped = anstream::adapter::strip_str(&coloured.out).to_string();
    let untimed = |text: &str| {
        text.lines()
            .filter(|line| !line.starts_with("run "))
            .collect::<Vec<_>>()
            .join("\n")
    };

    assert_eq!(untimed(&stripped), untimed(&plain.out));

    let json = folder.atropos("--color=always run cut.toml --json").with(0);
    assert!(
        !json.out.contains('\x1b') && json.err.contains(verdict),
        "{json:?}"
    );
    assert!(
        folder
            .atropos("run --help --color always")
            .with(0)
            .out
            .contains('\x1b')
    );

    for (name, value, colour) in [
        ("CLICOLOR_FORCE", "1", true),
        ("NO_COLOR", "1", false),
        ("TERM", "dumb", false),
    ] {
        let forced = folder
            .command("run cut.toml")
            .env(name, value)
            .output()
            .unwrap();
        assert_eq!(forced.stdout.contains(&0x1b), colour, "{name}");
    }

    assert!(
        folder
            .atropos("run cut.toml --color blue")
            .with(2)
            .err
            .contains("always, never")
    );
}

#[test]
fn run_prints_timeline_summary_and_verdict() {
    let folder = Folder::new("glance");
    folder.write("cut.toml", CUT);
    let run = folder.atropos("run cut.toml --verbose").with(0);
    let rows: Vec<&str> = run
        .out
        .lines()
        .skip_while(|line| !line.starts_with("timeline"))
        .collect();
    assert!(
        rows[0].starts_with("timeline      1 column = 50ms, █ = "),
        "{}",
        rows[0]
    );
    assert!(
        run.out
            .contains(" successful operations a simulated second\n"),
        "{}",
        run.out
    );

    // There is no throughput while the leader is isolated and before the next election.
    assert!(
        rows[1].starts_with("  throughput  ") && rows[1].chars().count() == 14 + 40,
        "{}",
        rows[1]
    );
    assert_eq!(
        rows[2],
        format!("  partition   {}{}", " ".repeat(12), "━".repeat(8))
    );
    assert_eq!(
        rows[4..7],
        ["", "To see the run in timeline.html, add --timeline.", ""]
    );
    assert_eq!(rows[7], "verdict  valid");

    let answer = run.out.lines().next().unwrap();
    assert!(
        answer.starts_with("No violation in ") && answer.contains(", 1 partition, "),
        "{answer}"
    );

    let sweep = folder
        .atropos("run cut.toml --seeds 0..3 --verbose")
        .with(0);
    assert!(
        sweep.out.contains(
            "\n\nNo violation in 3 seeds. Longest outage of a key: 447.435ms (2 of 2 keys); \
             of a client: 447.435ms (5 of 5 clients).\n\nverdict  valid\n"
        ),
        "{}",
        sweep.out
    );
}

#[test]
fn quiet_and_verbose_change_the_text_but_not_the_json() {
    let folder = Folder::new("verbosity");
    folder.write("cut.toml", CUT);
    folder.write(
        "unmet.toml",
        format!("{CUT}[expect]\nverdict = \"invalid\"\n"),
    );
    folder.write(
        "stale.jsonl",
        "{\"process\":1,\"type\":\"invoke\",\"f\":\"read\"}\n\
        {\"process\":1,\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n",
    );
    assert_eq!(
        folder.atropos("run cut.toml --quiet").with(0).out,
        "verdict  valid\n"
    );
    assert_eq!(
        folder.atropos("-q run cut.toml --seeds 0..3").with(0).out,
        "verdict  valid\n"
    );
    assert_eq!(
        folder.atropos("replay cut.toml -q").with(0).out,
        "verdict  valid\n"
    );

    let unmet = "valid, but invalid was expected\nreplay   atropos replay unmet.toml --seed 0x0\n";
    assert_eq!(
        folder.atropos("run unmet.toml -q").with(1).out,
        format!("verdict  {unmet}")
    );

    let sweep = folder.atropos("run unmet.toml -q --seeds 0..2").with(1).out;
    assert_eq!(sweep.lines().count(), 3, "{sweep}");

    let last = "\n\
         2 seeds failed in this way, first 0x0\n\
         verdict  valid, but invalid was expected in every run: 2 of 2 are not\n";
    assert!(sweep.ends_with(last), "{sweep}");

    let stale = folder.atropos("check stale.jsonl -q").with(1).out;
    assert_eq!(
        stale,
        "first impossible operation: read 1 by process 1, completed in line 2\nverdict  invalid\n"
    );

    let verbose = folder.atropos("run cut.toml -v --seed 2").with(0).out;
    for text in [
        "\n  writes torn  ",
        "\n  seed = 2\n",
        "\n  [network]\n",
        "\n  isolate = \"leader\"\n",
        "\n  heartbeat_interval = \"50ms\"  # default\n",
    ] {
        assert!(verbose.contains(text), "no {text:?} in {verbose}");
    }

    let sweep = folder.atropos("run cut.toml -v --seeds 0..3").with(0).out;
    assert_eq!(
        sweep
            .lines()
            .filter(|line| line.starts_with("seed 0x") && line.contains("  valid  "))
            .count(),
        3
    );
    assert!(sweep.contains("bytes sent"), "{sweep}");

    let json = |arguments: &str| {
        let run = folder.atropos(arguments).with(0);
        let line: serde_json::Value = serde_json::from_str(&run.out).unwrap();
        (
            line["digest"].clone(),
            line["faults"].clone(),
            run.out.lines().count(),
        )
    };

    assert_eq!(
        json("run cut.toml --json -q"),
        json("run cut.toml --json -v")
    );
    folder.atropos("run cut.toml -q -v").with(2);
}

#[test]
fn failed_write_to_stdout_is_an_error() {
    let folder = Folder::new("full");
    folder.write("cut.toml", CUT);
    let Ok(full) = File::options().write(true).open("/dev/full") else {
        return;
    };

    for arguments in [
        "run cut.toml",
        "run cut.toml --json",
        "run cut.toml --seeds 0..2",
        "replay cut.toml",
    ] {
        let mut command = folder.command(arguments);
        let ended = command
            .stdout(full.try_clone().unwrap())
            .stderr(Stdio::piped())
            .output()
            .unwrap();
        let err = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(2), "{arguments}: {err}");
        assert!(
            err.contains("error: cannot write to stdout: "),
            "{arguments}: {err}"
        );
    }

    assert!(
        folder
            .files("results")
            .iter()
            .all(|name| !name.ends_with("partial"))
    );
}

/// `--help` and `--version` report write errors like other commands.
#[test]
fn failed_write_of_help_is_an_error() {
    let folder = Folder::new("full-help");
    let Ok(full) = File::options().write(true).open("/dev/full") else {
        return;
    };

    for arguments in ["--help", "--version", "run --help"] {
        let mut command = folder.command(arguments);
        let ended = command
            .stdout(full.try_clone().unwrap())
            .stderr(Stdio::piped())
            .output()
            .unwrap();
        let err = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(2), "{arguments}: {err}");
        assert!(
            err.contains("error: cannot write to stdout: "),
            "{arguments}: {err}"
        );
    }
}

/// The description in a file must not send control sequences to the terminal.
#[test]
fn description_is_one_line_without_control_characters() {
    let folder = Folder::new("control");
    folder.write(
        "scenarios/raft/odd.toml",
        format!("description = \"\\u001b[31mred\\u0007\\nand more\"\n{CUT}"),
    );

    for arguments in [
        "run raft/odd --verbose --color always",
        "list scenarios --color always",
    ] {
        let shown = folder.atropos(arguments).with(0).out;
        assert!(
            shown.contains("\\u{1b}[31mred\\u{7} and more\n"),
            "{shown:?}"
        );
        assert!(
            !shown.contains("\x1b[31m") && !shown.contains('\x07'),
            "{shown:?}"
        );
    }
}

/// U+009B starts a control sequence, like ESC [. U+202E reverses the direction of the following
/// text.
#[test]
fn control_sequences_in_files_are_not_printed() {
    let folder = Folder::new("deceptive");
    let odd = "\u{9b}31m\u{202e}";
    folder.write("odd.toml", format!("description = \"{odd}\"\n{CUT}"));
    folder.write("bad.toml", format!("{odd} = 1\nprotocol = \"{odd}\"\n"));

    let event = |kind: &str, value: &str| {
        format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"read\",\"value\":{value}}}\n")
    };
    folder.write(
        "h.jsonl",
        event("invoke", "null") + &event("ok", &format!("\"{odd}\"")),
    );

    for (arguments, code) in [
        ("run odd.toml", 0),
        ("validate bad.toml", 2),
        ("check h.jsonl", 1),
        ("check h.jsonl --model nothing", 2),
        (&format!("explain {odd}"), 2),
    ] {
        let ended = folder.atropos(arguments).with(code);
        let shown = ended.out + &ended.err;
        assert!(
            !shown.contains(['\u{9b}', '\u{202e}']),
            "{arguments}: {shown:?}"
        );
    }

    // Programs that read the escape sequences get the same characters.
    for (arguments, code) in [
        ("check h.jsonl --json", 1),
        ("export h.jsonl --to jsonl", 0),
        ("export h.jsonl --to edn", 0),
    ] {
        let printed = folder.atropos(arguments).with(code).out;
        assert!(
            printed.contains("\\u009b31m\\u202e") && !printed.contains(['\u{9b}', '\u{202e}']),
            "{printed}"
        );

        if arguments.contains("export") {
            folder.write("again", &printed);
            let again = folder
                .atropos(&arguments.replace("h.jsonl", "again"))
                .with(0)
                .out;
            assert_eq!(again, printed, "{arguments}");
        }
    }
}

/// All runs are expected to be invalid, so the sweep reports the first valid one.
#[test]
fn sweep_reports_the_first_unexpected_verdict() {
    let folder = Folder::new("wording");
    let bug = "protocol = \"raft\"\n\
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
         for = \"20ms\"\n\
         [expect]\n\
         verdict = \"invalid\"\n";

    folder.write("bug.toml", bug);
    let sweep = folder.atropos("run bug.toml --seeds 0..60 -v").with(1).out;
    let valid = sweep
        .matches("valid, not as expected  atropos replay")
        .count();
    assert!(valid > 0 && valid < 60, "{sweep}");

    let verdict =
        format!("verdict  invalid, but invalid was expected in every run: {valid} of 60 are not\n");
    assert!(sweep.contains(&verdict), "{sweep}");

    let first = sweep
        .lines()
        .find(|line| line.contains("valid, not as expected"))
        .unwrap();
    let seed = first.split_whitespace().nth(1).unwrap();
    assert!(
        sweep.contains(&format!(
            ", but invalid was expected in every run; first unexpected result at seed {seed}.\n"
        )),
        "{sweep}"
    );
}

#[test]
fn failed_sweep_reports_its_progress() {
    let folder = Folder::new("lost");
    folder.write(
        "unmet.toml",
        format!("{CUT}[expect]\nverdict = \"invalid\"\n"),
    );
    fs::create_dir_all(folder.0.join("results/unmet")).unwrap();

    // A file blocks the result folder of seed 1.
    folder.write("results/unmet/0x1", "");
    let ended = folder.atropos("run unmet.toml --seeds 0..3").with(2);
    assert!(
        ended.err.contains("cannot write `results/unmet/0x1`"),
        "{}",
        ended.err
    );
    assert!(
        ended.err.contains("of 3 seeds were finished"),
        "{}",
        ended.err
    );

    let verdict = "verdict  valid, but invalid was expected in every run: ";
    assert!(
        ended.out.contains(verdict) && ended.out.contains("; given up after "),
        "{}",
        ended.out
    );

    // The files are those of seed 0, the file that blocks seed 1, the table and the journal.
    assert_eq!(
        folder.files("results/unmet").len(),
        8,
        "{:?}",
        folder.files("results/unmet")
    );
    assert_eq!(
        folder.read("results/unmet/sweep.csv").lines().count(),
        1 + 2
    );
}

#[cfg(unix)]
#[test]
fn interrupted_sweep_saves_complete_rows() {
    use std::io::{BufRead, BufReader, Read};
    let folder = Folder::new("interrupt");
    folder.write("cut.toml", CUT);

    let mut sweep = folder.command("run cut.toml --seeds 0..1000000 --json");
    let mut sweep = sweep
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut out = BufReader::new(sweep.stdout.take().unwrap());
    let mut first = String::new();
    out.read_line(&mut first).unwrap();
    assert!(first.starts_with("{\"scenario\":\"cut\""), "{first}");

    // Like `timeout`, which signals the process and then its group.
    // A stopped process receives all signals at once, however slow this test is.
    for signal in [Signal::STOP, Signal::TERM, Signal::INT, Signal::CONT] {
        send_signal(&sweep, signal);
    }

    let mut rest = String::new();
    let mut err = String::new();
    out.read_to_string(&mut rest).unwrap();
    sweep
        .stderr
        .take()
        .unwrap()
        .read_to_string(&mut err)
        .unwrap();

    // If two signals are pending, either can arrive first.
    assert!(matches!(signal(sweep), Some(2 | 15)), "{err}");

    let rows = 1 + rest.lines().count();
    assert!(
        err.contains(&format!("\ninterrupted after {rows} of 1000000 seeds\n")),
        "{err}"
    );
    assert_eq!(
        folder.files("results"),
        [
            "results/cut/sweep.csv",
            "results/cut/sweep.journal",
            "results/cut/sweep.json"
        ]
    );

    let table = folder.read("results/cut/sweep.csv");
    assert_eq!(table.lines().count(), 1 + rows);

    let commas = |line: &str| line.matches(',').count();
    assert!(
        table.ends_with('\n')
            && table
                .lines()
                .all(|line| commas(line) == commas(&table[..table.find('\n').unwrap()]))
    );
}

/// The process must end by the signal: only then does a shell end the loop around the command.
#[cfg(unix)]
#[test]
fn interrupted_run_ends_by_signal_and_saves_nothing() {
    use std::io::{BufRead, BufReader, Read};
    let folder = Folder::new("interrupted");
    folder.write("endless.toml", ENDLESS);

    for sent in [Signal::TERM, Signal::INT, Signal::HUP] {
        let mut replay = folder.command("replay endless.toml");
        let mut replay = replay
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut out = BufReader::new(replay.stdout.take().unwrap());
        out.read_line(&mut String::new()).unwrap();
        send_signal(&replay, sent);
        std::io::copy(&mut out, &mut std::io::sink()).unwrap();

        let mut err = String::new();
        replay
            .stderr
            .take()
            .unwrap()
            .read_to_string(&mut err)
            .unwrap();
        assert_eq!(signal(replay), Some(sent.as_raw()), "{err}");
        assert_eq!(err, "interrupted: nothing was saved\n");
        assert!(!folder.0.join("results").exists());
    }
}

/// The number of the signal that ended `process`.
#[cfg(unix)]
fn signal(mut process: std::process::Child) -> Option<i32> {
    std::os::unix::process::ExitStatusExt::signal(&process.wait().unwrap())
}
