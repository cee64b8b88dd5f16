//! Profiles, and `extends` with the name of a shipped scenario.

use std::fs;

use crate::folder::Folder;

#[test]
fn new_writes_a_scenario_of_each_profile() {
    for (name, file) in [
        ("etcd", "etcd.toml"),
        ("profile/zookeeper", "zookeeper.toml"),
    ] {
        let folder = Folder::new("profiles");
        folder.atropos(&format!("new {name}")).with(0);
        assert!(folder.read(file).contains("\nextends = \"profile/"));

        let run = folder.atropos(&format!("run {file}")).with(0);
        assert_eq!(run.err, "");
    }
}

#[test]
fn explain_maps_options_of_servers_to_keys() {
    let folder = Folder::new("profiles");

    for (name, row) in [
        ("etcd", "raft.election_timeout_min"),
        ("election-timeout", "etcd 3.4"),
        ("zookeeper", "syncLimit"),
        ("tickTime", "zookeeper.tick_time"),
    ] {
        let text = folder.atropos(&format!("explain {name}")).with(0).out;
        assert!(text.contains(row), "{name}: {text}");
    }
}

#[test]
fn extends_finds_a_shipped_scenario_from_any_folder() {
    let folder = Folder::new("profiles");
    fs::create_dir_all(folder.0.join("a/b")).unwrap();

    // This base has a base of its own, and a matrix of latencies.
    folder.write(
        "a/b/own.toml",
        "extends = 'raft/wide-area'\nduration = '11s'",
    );
    folder.atropos("run a/b/own.toml").with(0);

    let copy = folder.atropos("new --from a/b/own.toml -o -").with(0);
    assert!(
        copy.out.contains("extends = 'raft/wide-area'"),
        "{}",
        copy.out
    );
}

#[test]
fn wrong_name_of_a_base_gets_the_right_one() {
    let folder = Folder::new("profiles");

    for name in ["etcd", "profiles/etcd", "profile/etcd.toml", "profile/ectd"] {
        folder.write("a.toml", format!("extends = '{name}'"));

        let error = folder.atropos("run a.toml").with(2).err;
        assert!(error.contains("did you mean `profile/etcd`?"), "{error}");
    }
}

#[test]
fn profile_in_place_of_a_protocol_gets_a_hint() {
    let folder = Folder::new("profiles");
    folder.write("a.toml", "protocol = 'etcd'");

    let error = folder.atropos("run a.toml").with(2).err;
    assert!(error.contains("`extends = \"profile/etcd\"`"), "{error}");
}

const SHARED_KEYS: &str = "nodes = 5\nduration = '8s'\nnetwork.latency = '9ms'\n\
    faults = [{ kind = 'kill', target = 'leader', at = '4s' }]\n";

#[test]
fn contestant_with_a_base_runs_as_a_file_with_this_base() {
    let folder = Folder::new("profiles");
    let contestants = "contestant = [{ name = 'etcd', extends = 'fast.toml' }, \
        { extends = 'profile/zookeeper' }]";
    folder.write("both.toml", format!("{SHARED_KEYS}{contestants}"));
    folder.write(
        "fast.toml",
        "extends = 'profile/etcd'\nduration = '1s'\nraft.election_timeout_min = '500ms'",
    );

    let find_digest = |scenario: &str| {
        let out = folder
            .atropos(&format!("run {scenario} --json"))
            .with(0)
            .out;
        let results: serde_json::Value = serde_json::from_str(&out).unwrap();
        results["digest"].as_str().unwrap().to_owned()
    };

    for (name, base) in [("etcd", "fast.toml"), ("zookeeper", "profile/zookeeper")] {
        folder.write("alone.toml", format!("extends = '{base}'\n{SHARED_KEYS}"));

        let contestant = format!("both.toml#{name}");
        assert_eq!(find_digest(&contestant), find_digest("alone.toml"));
    }
}

#[test]
fn wrong_base_of_a_contestant_is_an_error() {
    let folder = Folder::new("profiles");
    folder.write("long.toml", "protocol = 'raft'\nduration = '90s'");
    folder.write("loop.toml", "extends = 'loop.toml'");

    for (base, message) in [
        ("'etcd'", "did you mean `profile/etcd`?"),
        ("3", "wrong type for `extends`"),
        ("'long.toml'", "a contestant cannot set `duration`"),
        ("'loop.toml'", "cannot extend itself"),
        ("'a.toml'", "a contestant cannot set `contestant`"),
    ] {
        let contestants = format!("[{{ protocol = 'abd' }}, {{ extends = {base} }}]");
        folder.write("a.toml", format!("contestant = {contestants}"));

        let error = folder.atropos("compare a.toml").with(2).err;
        assert!(error.contains(message), "{base}: {error}");
    }
}
