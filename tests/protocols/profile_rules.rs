//! What the reader says about the settings of real servers.

use serde_json::Value;

use crate::folder::Folder;

/// Returns each warning about `text` as `line: message`.
fn list_warnings(text: &str) -> Vec<String> {
    let folder = Folder::new("profile-rules");
    folder.write("a.toml", text);

    let validated = folder.atropos("validate a.toml --json").with(0);
    let file: Value = serde_json::from_str(&validated.out).unwrap();
    let format = |warning: &Value| {
        assert_eq!(warning["path"], "a.toml");
        let message = warning["message"].as_str().unwrap();
        format!("{}: {message}", warning["line"])
    };

    let warnings = file["warnings"].as_array().unwrap();
    warnings.iter().map(format).collect()
}

#[track_caller]
fn assert_warning(text: &str, parts: &[&str]) {
    let warnings = list_warnings(text);
    assert_eq!(warnings.len(), 1, "{text}: {warnings:?}");

    for part in parts {
        assert!(warnings[0].contains(part), "{text}: {warnings:?}");
    }
}

#[test]
fn settings_with_which_etcd_would_not_start_get_a_warning() {
    for (settings, reason) in [
        ("raft.election_timeout_min = '499ms'", "at least 5 times"),
        ("raft.heartbeat_interval = '201ms'", "at least 5 times"),
        ("raft.election_timeout_min = '50001ms'", "at most 50s"),
        ("raft.heartbeat_interval = '500us'", "whole number"),
        ("raft.election_timeout_min = '1000.5ms'", "whole number"),
        (
            "node_settings = [{ nodes = [1], set = { election_timeout_min = '300ms' } }]",
            "at least 5 times",
        ),
        (
            "variant = [{ name = 'a' }, { name = 'b', raft.heartbeat_interval = '300ms' }]",
            "at least 5 times",
        ),
    ] {
        let text = format!("extends = 'profile/etcd'\nduration = '100s'\n{settings}");
        assert_warning(&text, &["3: etcd would not start", reason]);
    }
}

#[test]
fn settings_that_zookeeper_rejects_get_a_warning() {
    for (settings, message) in [
        ("tick_time = '2000.5ms'", "would not start"),
        ("observers = 2\nzookeeper.voters = 1", "would not start"),
        ("commit_log_count = 499", "would not use this value"),
    ] {
        let text = format!("extends = 'profile/zookeeper'\nzookeeper.{settings}");
        assert_warning(&text, &["2: ZooKeeper", message]);
    }
}

#[test]
fn accepted_settings_and_plain_protocols_get_no_warning() {
    for text in [
        "extends = 'profile/etcd'\nraft.election_timeout_min = '500ms'",
        "extends = 'profile/etcd'\nduration = '100s'\nraft.election_timeout_min = '50s'",
        "extends = 'profile/zookeeper'\nzookeeper = { voters = 2, observers = 1, commit_log_count = 500 }",
        "protocol = 'raft'\nraft.heartbeat_interval = '100ms'",
        "protocol = 'zookeeper'\nnodes = 3\nzookeeper = { voters = 1, observers = 2 }",
    ] {
        assert_eq!(list_warnings(text), [""; 0], "{text}");
    }
}

#[test]
fn only_the_contestant_with_the_profile_gets_the_warning() {
    let compare = |shared: &str, own: &str| {
        format!(
            "{shared}\n[[contestant]]\nname = 'etcd'\nextends = 'profile/etcd'\n\
             [[contestant]]\nname = 'plain'\nprotocol = 'raft'\n{own}"
        )
    };

    let shared = compare("raft.election_timeout_min = '300ms'", "");
    assert_warning(&shared, &["1: etcd would not start"]);

    let own = compare("", "raft.heartbeat_interval = '100ms'");
    assert_eq!(list_warnings(&own), [""; 0]);
}

#[test]
fn run_and_compare_print_that_etcd_would_not_start() {
    let folder = Folder::new("etcd-would-not-start");
    folder.write("a.toml", "extends = 'profile/etcd'\nduration = '3s'");

    for command in [
        "run a.toml -q --set raft.election_timeout_min=300ms",
        "run profile/etcd -q --set duration=3s --set raft.election_timeout_min=300ms",
        "compare a.toml --seeds 0..2 --vary raft.election_timeout_min=500ms,300ms",
    ] {
        let printed = folder.atropos(command).with(0).err;
        let warnings = printed.matches("etcd would not start").count();
        assert_eq!(warnings, 1, "{command}: {printed}");
    }
}

#[test]
fn run_may_end_before_a_timeout_that_no_election_awaits() {
    let folder = Folder::new("short-run");
    let etcd = "extends = 'profile/etcd'\nduration = '1s'";
    let paxos = "protocol = 'multi-paxos'\nduration = '1s'\n\
        multi-paxos.election_timeout_min = '1s'\nmulti-paxos.election_timeout_max = '2s'";
    let campaign = "faults = [{ kind = 'admin', target = 0, command = 'campaign', at = '10ms' }]";
    let set_timeout = |timeout| {
        format!(
            "node_settings = [{{ nodes = [0], set = {{ election_timeout_min = '{timeout}' }} }}]"
        )
    };

    for (start, rest, code) in [
        (etcd, "raft.first_leader = 0", 0),
        (paxos, "multi-paxos.first_leader = 0", 0),
        (etcd, campaign, 0),
        (paxos, campaign, 0),
        (etcd, &set_timeout("110ms"), 0),
        (
            "protocol = 'raft'\nduration = '1s'\nraft.election_timeout_ratio = 2",
            &set_timeout("1h"),
            0,
        ),
        (etcd, "", 2),
        (paxos, "", 2),
    ] {
        folder.write("a.toml", format!("{start}\n{rest}"));
        folder.atropos("run a.toml -q").with(code);
    }
}
