//! `atropos check` with compressed files, and with reports in place of histories.

use std::fs::{self, File};
use std::io::Write;

use flate2::{Compression, GzBuilder};
use serde_json::Value;

use crate::folder::{Ended, Folder};
use crate::support::{read_file, root};

fn compress(content: &[u8]) -> Vec<u8> {
    compress_with(GzBuilder::new(), Compression::fast(), content)
}

fn compress_with(header: GzBuilder, level: Compression, content: &[u8]) -> Vec<u8> {
    let mut encoder = header.write(Vec::new(), level);
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

fn check(name: &str, content: &[u8], options: &str) -> Ended {
    let folder = Folder::new("history-file");
    folder.write(name, content);
    folder.atropos(&format!("check {name} {options}"))
}

fn summarize(ended: &Ended) -> (Option<i32>, Value) {
    let json: Value = serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{ended:#?}"));
    (ended.code, json["operations"].clone())
}

/// Returns JSON Lines that fill several blocks of the reader.
fn create_large_history() -> String {
    let create_events = |value| {
        ["invoke", "ok"]
            .map(|kind| format!(r#"{{"process":0,"type":"{kind}","f":"write","value":{value}}}"#))
    };

    Vec::from_iter((0..8_000).flat_map(create_events)).join("\n")
}

#[test]
fn history_from_gzip_is_valid() {
    let content = fs::read(root().join("tests/cases/check/history.edn.gz")).unwrap();
    let out = check("history.edn.gz", &content, "").with(0).out;
    assert!(out.contains("No violation in 2 operations"), "{out}");
}

#[test]
fn gzipped_history_is_read_in_every_format() {
    let read = |extension| read_file(&format!("tests/histories/register.{extension}"));
    let utf16 = format!("\u{feff}{}", read("edn"));

    let mut files = Vec::from(["edn", "json", "jsonl", "log"].map(|one| (read(one).into(), "")));
    files.extend([
        (read("txt").into_bytes(), "--model kv"),
        (b"w(1,1,0,0)\nr(1,1,1,1)\n".to_vec(), "--model rw-register"),
        (
            read_file("tests/cases/check/two-puts-of-one-version.json").into(),
            "--model kv",
        ),
        (
            utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            "",
        ),
        (create_large_history().into(), ""),
    ]);

    for (content, model) in files {
        let options = format!("{model} --json");
        let plain = summarize(&check("history", &content, &options));
        let packed = summarize(&check("history", &compress(&content), &options));

        assert!(plain.1["ok"].as_u64() > Some(0), "{plain:?}");
        assert_eq!(packed, plain);
    }
}

/// The content `[]` does not reveal its format, and is no event of JSON Lines.
#[test]
fn inner_name_decides_the_format() {
    let named = compress_with(
        GzBuilder::new().filename("a.edn"),
        Compression::fast(),
        b"[]",
    );

    check("a.edn.gz", &compress(b"[]"), "").with(3);
    check("a", &named, "").with(3);
    check("a.jsonl.gz", &named, "").with(2);
}

#[test]
fn all_members_are_read_from_stdin() {
    let history = read_file("tests/histories/register.jsonl");
    let (first, second) = history.as_bytes().split_at(history.len() / 2);

    let folder = Folder::new("members");
    folder.write("members", [first, b"", second].map(compress).concat());

    let mut command = folder.command("check - --json");
    command.stdin(File::open(folder.0.join("members")).unwrap());
    assert_eq!(
        summarize(&Ended::new(command.output().unwrap())),
        summarize(&check("plain", history.as_bytes(), "--json"))
    );
}

#[test]
fn truncated_or_damaged_gzip_has_no_verdict() {
    for history in [
        read_file("tests/histories/register.edn"),
        create_large_history(),
    ] {
        // Without compression, a changed byte changes one character, and then fails the checksum.
        let whole = compress_with(GzBuilder::new(), Compression::none(), history.as_bytes());

        for length in [5, whole.len() / 2, whole.len() - 1] {
            let err = check("a.gz", &whole[..length], "").with(2).err;
            assert!(err.contains("the gzip data is truncated"), "{err}");
        }

        let mut changed = whole.clone();
        changed[whole.iter().position(|byte| *byte == b'{').unwrap() + 1] = b'!';
        let with_garbage = [&whole[..], b"these bytes are no member"].concat();

        for content in [changed, with_garbage] {
            let err = check("a.gz", &content, "").with(2).err;
            assert!(err.contains("the gzip data is damaged"), "{err}");
        }
    }
}

#[test]
fn damage_in_any_block_is_no_syntax_error() {
    let history = create_large_history();
    let whole = compress_with(GzBuilder::new(), Compression::none(), history.as_bytes());
    let folder = Folder::new("history-file");

    for tenth in [1, 5, 9] {
        let mut changed = whole.clone();
        let mut rest = changed[whole.len() * tenth / 10..].iter_mut();
        *rest.find(|byte| **byte == b'{').unwrap() = b'!';
        folder.write("a.gz", changed);

        for command in ["check a.gz", "export a.gz --to edn"] {
            let err = folder.atropos(command).with(2).err;
            assert!(err.contains("the gzip data is damaged"), "{err}");
        }
    }
}

#[test]
fn only_zeros_may_follow_gzip_data() {
    let whole = compress(read_file("tests/histories/register.jsonl").as_bytes());
    let check_with = |end: &[u8]| check("a.gz", &[&whole, end].concat(), "");

    for zeros in [1, 100_000] {
        let out = check_with(&vec![0; zeros]).with(0).out;
        assert!(out.contains("No violation in 6 operations"), "{out}");
    }

    for end in [&b"junk"[..], b"\0\0\0x"] {
        let err = check_with(end).with(2).err;
        assert!(err.contains("other bytes follow its end"), "{err}");
    }
}

#[test]
fn process_that_writes_a_value_twice_is_named_once() {
    let operation = |f| {
        ["invoke", "ok"]
            .map(|kind| format!(r#"{{"process":1,"type":"{kind}","f":"{f}","value":3}}"#))
    };
    let history = ["write", "write", "read"]
        .map(operation)
        .concat()
        .join("\n");

    let err = check("a.jsonl", history.as_bytes(), "--durability")
        .with(2)
        .err;
    assert!(err.contains("two operations of process 1 wrote"), "{err}");
}

#[test]
fn memory_limit_applies_to_the_unpacked_size() {
    let member = compress(&b";; a comment\n".repeat(8_000));
    let out = check(
        "a.edn.gz",
        &member.repeat(100),
        "--model list-append --memory 4M",
    );

    let out = out.with(3).out;
    assert!(out.contains("the history needs too much memory"), "{out}");
}

#[test]
fn other_compressions_are_named() {
    let tar = [&[b'a'; 257][..], b"ustar  \0"].concat();

    for (content, name) in [
        (&b"\x28\xb5\x2f\xfd\x04"[..], "compressed with zstd"),
        (b"\xfd7zXZ\0\0", "compressed with xz"),
        (b"BZh91AY", "compressed with bzip2"),
        (b"\x04\x22\x4d\x18", "compressed with lz4"),
        (b"PK\x03\x04", "a zip archive"),
        (&compress(&tar), "a tar archive"),
        (&compress(&compress(b"[]")), "compressed twice"),
    ] {
        let err = check("history", content, "").with(2).err;
        assert!(err.contains(name) && err.contains("unpack it"), "{err}");
    }
}

#[test]
fn report_of_a_checker_asks_for_the_history() {
    let maelstrom = read_file("tests/cases/check/results.edn");
    let long = format!("{{:perf {{:x \"{}\"}}, :valid? true}}", "}".repeat(300_000));

    for report in [
        maelstrom.as_bytes(),
        &compress(maelstrom.as_bytes()),
        long.as_bytes(),
        b"{:valid? false, :op {:process 3, :type :ok, :f :read}, :model #knossos.model.Register{}}",
        br#"{"stats": {"valid?": true, "count": 2}, "valid?": true}"#,
        b"{\n \"valid?\" : false,\n \"anomalies\" : {\"G1a\" : [{\"type\" : \"ok\"}]}\n}",
    ] {
        for model in ["cas-register", "list-append", "broadcast"] {
            let err = check("results", report, &format!("--model {model}"))
                .with(2)
                .err;
            assert!(err.contains("is a report of a checker"), "{err}");
            assert!(err.contains("usually named `history.edn`"), "{err}");
        }
    }
}

#[test]
fn report_of_atropos_names_the_history_beside_it() {
    let folder = Folder::new("own-report");
    folder.write("a.toml", "protocol = 'raft'\nnodes = 1\nduration = '1s'");
    folder.atropos("run a.toml --seed 1").with(0);
    folder.atropos("sweep a.toml --seeds 2..3").with(0);
    folder
        .atropos("compare a.toml --protocols raft,multi-paxos --seeds 0..1")
        .with(0);

    let checked = folder.atropos("check results/a/0x1/history.jsonl --json");
    folder.write("results/a/checked.json", checked.with(0).out);

    for file in ["0x1/results", "sweep", "compare", "checked"] {
        let err = folder
            .atropos(&format!("check results/a/{file}.json"))
            .with(2)
            .err;
        assert!(
            err.contains("is a report of atropos, not a history"),
            "{err}"
        );
        assert_eq!(
            err.contains("such as `results"),
            file == "0x1/results",
            "{err}"
        );
    }
}

#[test]
fn broken_event_is_no_report() {
    let event = b"{:process 0, :f :read, :valid? true}";
    let err = check("history", event, "").with(2).err;
    assert!(err.contains("this event has no `type`"), "{err}");
}
