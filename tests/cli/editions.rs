//! The key `edition` on the command line: advice, base files, and the files that atropos writes.

use crate::folder::Folder;
use crate::shipped;

const SUPERVISED: &str =
    "protocol = 'primary-secondary'\nnodes = 6\nduration = '2s'\nclients.count = 2\n";

fn count_advice(err: &str) -> usize {
    err.lines()
        .filter(|line| line.contains("add `edition = 2`"))
        .count()
}

#[test]
fn advice_is_one_line_where_the_edition_changes_runs() {
    let folder = Folder::new("editions");
    let contestants = "duration = '2s'\nnodes = 6\nclients.count = 1\n\
        contestant = [{ protocol = 'primary-secondary' }, { protocol = 'zookeeper' }]";

    for (text, lines) in [
        (SUPERVISED, 1),
        (contestants, 1),
        ("protocol = 'raft'\npreset = 'deep'", 1),
        ("protocol = 'raft'\nraft.voters = 3", 1),
        (
            "protocol = 'raft'\n[[variant]]\n[[variant]]\nraft.voters = 3",
            1,
        ),
        ("protocol = 'raft'", 0),
        ("protocol = 'raft'\npreset = 'hell'\nswarm.version = 1", 0),
        (&format!("{SUPERVISED}clients.serving_nodes_only = true"), 0),
        (&format!("edition = 1\n{SUPERVISED}"), 0),
        (&format!("edition = 2\n{SUPERVISED}"), 0),
    ] {
        folder.write("a.toml", text);
        let err = folder.atropos("validate a.toml").with(0).err;
        assert_eq!(
            (count_advice(&err), err.lines().count()),
            (lines, lines),
            "{text}\n{err}"
        );
    }

    folder.write("a.toml", SUPERVISED);
    folder.write("b.toml", contestants);
    for command in [
        "run a.toml",
        "sweep a.toml --seeds 0..2",
        "compare b.toml --seeds 0..2",
    ] {
        assert_eq!(
            count_advice(&folder.atropos(command).with(0).err),
            1,
            "{command}"
        );
    }
}

#[test]
fn unknown_edition_is_an_error() {
    let folder = Folder::new("editions");

    for value in ["0", "3", "'2'", "2024"] {
        folder.write("a.toml", format!("protocol = 'raft'\nedition = {value}"));
        let err = folder.atropos("validate a.toml").with(2).err;
        assert!(
            err.contains("a.toml:2") && err.contains("from 1 to 2"),
            "{err}"
        );
    }
}

#[test]
fn only_an_own_base_file_passes_on_its_edition() {
    let folder = Folder::new("editions");
    folder.write("base.toml", "edition = 2\nprotocol = 'raft'");

    for (base, edition) in [("base.toml", 2), ("profile/etcd", 1)] {
        folder.write(
            "a.toml",
            format!("extends = '{base}'\nduration = '5s'\nclients.count = 1"),
        );
        let out = folder.atropos("run a.toml --verbose").with(0).out;
        assert!(out.contains(&format!("edition = {edition}\n")), "{out}");
    }
}

#[test]
fn new_scenarios_have_the_newest_edition() {
    let folder = Folder::new("editions");
    let protocols = atropos::registry::specs().into_iter().map(|spec| spec.name);

    let mut arguments = vec!["etcd".to_owned(), "profile/zookeeper".to_owned()];
    for name in protocols {
        arguments.extend([name.to_owned(), format!("{name} --full")]);
    }

    for argument in arguments {
        let text = folder.atropos(&format!("new {argument} -o -")).with(0).out;
        assert!(text.contains("\nedition = 2\n"), "{argument}");
        assert!(!text.contains("serving_nodes_only"), "{argument}");
    }
}

#[test]
#[ignore = "slow tier"]
fn shrunk_scenario_keeps_the_edition() {
    let text =
        "protocol = 'abd'\nduration = '1s'\nbugs = ['abd/tags-without-writer']\nclients.keys = 1";

    for (line, edition) in [("", 1), ("edition = 2", 2)] {
        let folder = Folder::new("editions");
        folder.write("a.toml", format!("{line}\n{text}"));
        folder.atropos("shrink a.toml --seed 0").with(0);

        let shrunk = folder.read("results/a/shrunk-0x0/scenario.toml");
        assert!(
            shrunk.contains(&format!("edition = {edition}\n")),
            "{shrunk}"
        );
    }
}

#[test]
fn deep_preset_of_edition_2_finds_a_leak() {
    let folder = Folder::new("editions");
    folder.write(
        "a.toml",
        "protocol = 'raft'\nedition = 2\npreset = 'deep'\nbugs = ['raft/stops-compacting']",
    );

    let out = folder
        .atropos("sweep a.toml --seeds 0..40 --max-failures 1")
        .with(1)
        .out;
    assert!(out.contains("retention-after-heal"), "{out}");
}

#[test]
fn explain_shows_the_default_of_each_edition() {
    let folder = Folder::new("editions");

    for (name, text) in [
        (
            "program.await_setup",
            "true in edition 2, false in edition 1",
        ),
        ("swarm.version", "3 in edition 2, 1 in edition 1"),
        ("across_restarts", "true in edition 2, false in edition 1"),
        (
            "zookeeper.release",
            "\"3.9.3\" in edition 2, none in edition 1",
        ),
        ("edition", "clients.serving_nodes_only"),
    ] {
        let out = folder.atropos(&format!("explain {name}")).with(0).out;
        assert!(out.contains(text), "{out}");
    }
}

#[test]
fn shipped_scenarios_name_their_edition() {
    for name in shipped::names() {
        let text = std::fs::read_to_string(shipped::home().join(format!("{name}.toml"))).unwrap();
        assert!(
            text.lines().any(|line| line.starts_with("edition = ")),
            "{name}"
        );
    }
}
