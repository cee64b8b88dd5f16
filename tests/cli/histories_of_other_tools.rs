//! Histories in the formats of other tools. `atropos check` returns the correct verdict, or an
//! error message with the cause and the option that resolves it.

use crate::folder::Folder;

/// A history file. Each case has the options, the exit code and the texts that the output must
/// contain.
struct Row {
    name: &'static str,
    content: String,
    cases: &'static [(&'static str, i32, &'static [&'static str])],
}

fn row(
    name: &'static str,
    content: impl Into<String>,
    cases: &'static [(&'static str, i32, &'static [&'static str])],
) -> Row {
    Row {
        name,
        content: content.into(),
        cases,
    }
}

fn check(rows: Vec<Row>) {
    let folder = Folder::new(rows[0].name);
    for Row {
        name,
        content,
        cases,
    } in rows
    {
        folder.write(name, content);
        for (options, code, expected) in cases {
            let ended = folder
                .atropos(&format!("check {name} {options}"))
                .with(*code);
            let output = format!("{}{}", ended.out, ended.err);
            for text in *expected {
                assert!(
                    output.contains(text),
                    "{name} {options}: no `{text}` in\n{output}"
                );
            }
        }
    }
}

/// Converts events of the form `process type f value [@time]`, separated by semicolons, to JSON
/// Lines.
fn lines(events: &str) -> String {
    let line = |event: &str| {
        let (event, time) = event.trim().split_once('@').unwrap_or((event.trim(), ""));
        let fields: Vec<&str> = event.split_whitespace().collect();
        let time = if time.is_empty() {
            String::new()
        } else {
            format!(",\"time\":{time}")
        };

        let [process, kind, f, value] = fields[..] else {
            panic!("{event}")
        };

        format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}{time}}}\n"
        )
    };

    events.split(';').map(line).collect()
}

const STALE: &str = "\"a\" invoke write 3; \"a\" ok write 3; \"b\" invoke write 8; \"b\" ok \
     write 8; \"a\" invoke read null; \"a\" ok read 3";

#[test]
fn named_processes_are_checked() {
    check(vec![
        row(
            "named.jsonl",
            lines(STALE),
            &[(
                "",
                1,
                &["read 3 by process a, completed in line 6", "<- impossible"],
            )],
        ),
        row(
            "quoted.jsonl",
            lines(&STALE.replace("\"a\"", "\"0\"").replace("\"b\"", "1")),
            &[("", 1, &["process 0"])],
        ),
        row(
            "keywords.edn",
            "{:process :c1 :type :invoke :f :read} {:process :c1 :type :ok :f :read :value 1}\n\
             {:process :nemesis :type :info :f :start}",
            &[(
                "",
                1,
                &[
                    "process c1",
                    "note: ignored 1 event of process `nemesis`, which invokes no operation",
                ],
            )],
        ),
        row(
            "misnamed.jsonl",
            lines("\"a\" invoke reed null; \"a\" ok reed 3"),
            &[("", 2, &["has no `reed`", "did you mean `read`?"])],
        ),
    ]);
}

#[test]
fn decreasing_timestamps_are_reported() {
    check(vec![row(
        "logs.jsonl",
        lines(
            "0 invoke read null @9000; 0 ok read null @9500; 1 invoke write 4 @1000; 1 ok write \
             4 @2000; 1 invoke write 5 @3000; 1 ok write 5 @4000",
        ),
        &[
            (
                "",
                0,
                &[
                    "note: times go backwards once, first in line 3, by up to 8.5us",
                    "--by-time",
                ],
            ),
            (
                "--by-time",
                1,
                &["read null by process 0, completed in line 2"],
            ),
            ("--json", 0, &["\"remarks\":[\"times go backwards once"]),
        ],
    )]);
}

#[test]
fn independent_keys_are_detected_or_set_by_option() {
    let keyed = "{:process 0 :type :invoke :f :write :value [11 2]} {:process 0 :type :ok :f \
         :write :value [11 2]}\n\
         {:process 1 :type :invoke :f :read :value [12 nil]} {:process 1 :type :ok :f :read \
         :value [12 nil]}";
    check(vec![
        row(
            "keyed.edn",
            keyed,
            &[
                (
                    "",
                    0,
                    &[
                        "keys: 2",
                        "values are read as [key value]",
                        "--no-independent",
                    ],
                ),
                ("--no-independent", 1, &["keys: 1"]),
                ("--independent", 0, &["keys: 2"]),
                (
                    "--independent --no-independent",
                    2,
                    &["cannot be used with"],
                ),
            ],
        ),
        row(
            "cas-alone.edn",
            "{:process 0 :type :invoke :f :cas :value [5 [nil 1]]} {:process 0 :type :ok :f :cas \
             :value [5 [nil 1]]}",
            &[
                (
                    "",
                    1,
                    &["every value is a pair: if its first part is a key, add --independent"],
                ),
                ("--independent", 0, &[]),
            ],
        ),
        row(
            "error-pair.edn",
            "{:process 0 :type :invoke :f :write :value [11 2]} {:process 0 :type :info :f \
             :write :value [:timeout \"node 3\"]}\n\
             {:process 1 :type :invoke :f :read :value [11 nil]} {:process 1 :type :ok :f :read \
             :value [11 2]}",
            &[("--independent", 0, &["keys: 1"])],
        ),
    ]);
}

/// Jepsen clients may log an error in place of the value of a failed or timed-out operation.
#[test]
fn error_values_of_failed_operations_are_not_parsed() {
    for error in [
        "5.25",
        "#object[java.net.SocketTimeoutException 0x1f3a \"Read timed out\"]",
        "[:a 1/2]",
        "#{1 1}",
    ] {
        let content = format!(
            "{{:process 0 :type :invoke :f :write :value 2}} {{:process 0 :value {error} :type \
             :info :f :write}}\n\
             {{:process 1 :type :invoke :f :read :value nil}} {{:process 1 :type :ok :f :read \
             :value 2}}"
        );
        check(vec![row("error.edn", content, &[("", 0, &["1 info"])])]);
    }

    let json = "[{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":2,\"time\":-1},\n\
        {\"process\":0,\"value\":5.5,\"type\":\"fail\",\"f\":\"write\",\"time\":1e400}]";
    check(vec![row("error.json", json, &[("", 3, &["1 fail"])])]);
}

/// Logs that were edited in a word processor may contain other Unicode spaces.
#[test]
fn plain_logs_allow_unicode_spaces_and_process_names() {
    let log = "c1\u{2003}:invoke :write 1\n\
         c1 :ok :write 1\n\
         c2 :invoke :read nil\n\
         c2\u{2009}:ok\u{2009}:read\u{2009}3\n";
    check(vec![
        row(
            "names.txt",
            log,
            &[("", 1, &["2 operations", "no operation had written 3"])],
        ),
        row(
            "numbers.log",
            log.replace('c', ""),
            &[("", 1, &["no operation had written 3"])],
        ),
    ]);
}

/// If a failed write has the value of an impossible read, the failed write probably took effect.
/// The value is then unlikely to be the initial value.
#[test]
fn initial_value_is_not_suggested_for_a_failed_write() {
    let history = |failed_write: &str| {
        format!(
            "{failed_write}{{:process 1 :type :invoke :f :read :value nil}} {{:process 1 :type \
             :ok :f :read :value 7}}"
        )
    };

    let failed_write =
        "{:process 0 :type :invoke :f :write :value 7} {:process 0 :type :fail :f :write :value 7}";
    let folder = Folder::new("proposed");
    folder.write("fails.edn", history(failed_write));
    folder.write("first.edn", history(""));
    assert!(
        !folder
            .atropos("check fails.edn")
            .with(1)
            .out
            .contains("--initial")
    );
    assert!(
        folder
            .atropos("check first.edn")
            .with(1)
            .out
            .contains("--initial 7")
    );
}

#[test]
fn complete_jepsen_log_is_parsed() {
    let log = "2026-03-04 10:11:12,113{GMT}\tINFO\t[jepsen worker 0] jepsen.util: \
         0\t:invoke\t:add\t1\n\
         2026-03-04 10:11:12,118{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:ok\t:add\t1\n\
         2026-03-04 10:11:13,113{GMT}\tINFO\t[jepsen worker 1] jepsen.util: \
         1\t:invoke\t:read\tnil\n\
         2026-03-04 10:11:13,118{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:ok\t:read\t#{1}\n\
         2026-03-04 10:11:14,000{GMT}\tINFO\t[jepsen test runner] jepsen.core: {:set {:valid? \
         true,\n\
         \x20      :ok \"#{1}\",\n       :recovered-count 0},\n :valid? true}\n\
         \n\
         \n\
         Everything looks good! ヽ(‘ー`)ノ\n";
    check(vec![row(
        "jepsen.log",
        log,
        &[
            ("--model set", 0, &["2 operations"]),
            ("", 2, &["has no `add`", "--model counter or --model set"]),
        ],
    )]);
}

#[test]
fn porcupine_operations_are_parsed_from_json() {
    let operations = "[{\"ClientId\":0,\"Input\":{\"Op\":1,\"Key\":\"x\",\"Value\":\"a\"},\"Call\":100,\"Output\":{\"Value\":\"\"},\"Return\":200},\n\
         {\"ClientId\":1,\"Input\":{\"Op\":0,\"Key\":\"x\",\"Value\":\"\"},\"Call\":300,\"Output\":{\"Value\":\"a\"},\"Return\":400}]";
    check(vec![
        row(
            "porcupine.json",
            operations,
            &[("--model kv", 0, &["2 operations"])],
        ),
        row(
            "stale.json",
            operations.replace("\"Value\":\"a\"},\"Return", "\"Value\":\"\"},\"Return"),
            &[("--model kv", 1, &["completed in line 2"])],
        ),
    ]);
}

#[test]
fn initial_value_is_suggested_for_a_read_before_writes() {
    check(vec![
        row(
            "zero.jsonl",
            lines("0 invoke read null; 0 ok read 0; 0 invoke write 4; 0 ok write 4"),
            &[
                ("", 1, &["0 is read before any write", "add --initial 0"]),
                ("--initial 0", 0, &[]),
            ],
        ),
        row(
            "later.jsonl",
            lines("0 invoke write 4; 0 ok write 4; 0 invoke read null; 0 ok read 0"),
            &[("", 1, &["read 0 by process 0"])],
        ),
    ]);
}

#[test]
fn long_values_are_truncated_in_text_but_not_json() {
    let long = "x".repeat(70_000);
    let stale = lines(&format!(
        "0 invoke write \"{long}\"; 0 ok write \"{long}\"; 1 invoke read null; 1 ok read \
         \"y{long}\""
    ));
    let folder = Folder::new("long");
    folder.write("long.jsonl", stale);

    for options in [
        "",
        "--level causal",
        "--strongest",
        "--staleness",
        "--durability",
        "--quiet",
    ] {
        let checked = folder
            .atropos(&format!("check long.jsonl {options}"))
            .with(1);
        assert!(
            checked.out.len() < 4000,
            "{options}: {} bytes",
            checked.out.len()
        );
    }

    let json = folder.atropos("check long.jsonl --json").with(1).out;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(
        json["first_impossible"]["value"].as_str().map(str::len),
        Some(70_001)
    );
}

/// PowerShell redirects output to files in UTF-16. Windows editors add a byte order mark.
#[test]
fn utf16_and_byte_order_marks_are_decoded() {
    let folder = Folder::new("encodings");
    let text = lines(STALE).replace('\n', "\r\n");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(bytes)
            .collect()
    };

    folder.write("little.jsonl", utf16(u16::to_le_bytes));
    folder.write("big.jsonl", utf16(u16::to_be_bytes));
    folder.write("mark.jsonl", format!("\u{feff}{text}"));

    for file in ["little", "big", "mark"] {
        let output = folder.atropos(&format!("check {file}.jsonl")).with(1).out;
        assert!(
            output.contains("read 3 by process a, completed in line 6"),
            "{file}: {output}"
        );
    }

    let cut = utf16(u16::to_le_bytes);
    folder.write("cut.jsonl", &cut[..cut.len() - 1]);
    assert!(
        folder
            .atropos("check cut.jsonl")
            .with(2)
            .err
            .contains("this file contains invalid UTF-16")
    );
}

/// Python's `time.time()` returns seconds with a fraction.
#[test]
fn timestamps_in_fractional_seconds_keep_their_order() {
    let second = |event: &str, hundredths: u32| format!("{event} @1766300000.{hundredths:02}");
    let events = [
        ("1 invoke read null", 40),
        ("1 ok read 1", 45),
        ("0 invoke write 1", 10),
        ("0 ok write 1", 15),
        ("0 invoke write 2", 20),
        ("0 ok write 2", 25),
    ];
    let events: Vec<String> = events
        .iter()
        .map(|(event, hundredths)| second(event, *hundredths))
        .collect();

    check(vec![row(
        "seconds.jsonl",
        lines(&events.join("; ")),
        &[
            (
                "",
                1,
                &[
                    "times have fractions and are read as seconds",
                    "times go backwards once, first in line 3",
                ],
            ),
            (
                "--by-time",
                1,
                &["1 had been overwritten by write 2", "completed in line 2"],
            ),
        ],
    )]);
}

#[test]
fn write_value_may_appear_only_in_the_completion() {
    let events = lines("0 invoke write null; 0 ok write 5; 1 invoke read null; 1 ok read 5");
    check(vec![row(
        "chosen.jsonl",
        events,
        &[("", 0, &["2 operations"])],
    )]);
}

#[test]
fn error_messages_truncate_long_values() {
    let folder = Folder::new("short-errors");
    let long = "x".repeat(100_000);
    folder.write("function.jsonl", lines(&format!("0 invoke {long} 1")));
    folder.write(
        "return.jsonl",
        lines(&format!("0 invoke read 1; 0 ok {long} 1")),
    );
    folder.write("argument.jsonl", lines(&format!("0 invoke add \"{long}\"")));

    for arguments in [
        "function.jsonl",
        "return.jsonl",
        "argument.jsonl --model counter",
    ] {
        let rejected = folder.atropos(&format!("check {arguments}")).with(2);
        assert!(
            rejected.err.len() < 1_200,
            "{arguments}: {} bytes",
            rejected.err.len()
        );
    }
}
