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
