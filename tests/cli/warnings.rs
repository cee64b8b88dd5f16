//! Settings that cannot have an effect, and settings that override one another.

use serde_json::Value;

use crate::folder::Folder;
use crate::shipped;

/// Returns each warning as `path:line:column: message`.
fn list_warnings(folder: &Folder, arguments: &str) -> Vec<String> {
    let validated = folder
        .atropos(&format!("validate {arguments} --json"))
        .with(0);
    let format = |warning: &Value| {
        let [path, message] = ["path", "message"].map(|field| warning[field].as_str().unwrap());
        format!(
            "{path}:{}:{}: {message}",
            warning["line"], warning["column"]
        )
    };

    let files = validated
        .out
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    files
        .flat_map(|file| {
            file["warnings"]
                .as_array()
                .unwrap()
                .iter()
                .map(format)
                .collect::<Vec<_>>()
        })
        .collect()
}

fn warn_about(text: &str) -> Vec<String> {
    let folder = Folder::new("warnings");
    folder.write("a.toml", text);
    list_warnings(&folder, "a.toml")
}

const AP_WITH_BUG: &str = "protocol=\"aerospike\"\n\
     duration=\"1s\"\n\
     bugs=[\"aerospike/ignores-roster\"]\n\
     \n\
     [aerospike]\n\
     mode=\"ap\"\n";

#[test]
fn warnings_have_a_position_and_a_reason() {
    assert_eq!(
        warn_about(AP_WITH_BUG),
        [
            "a.toml:3:7: `aerospike/ignores-roster` has no effect: this bug exists only in SC: \
             set `mode = \"sc\"`"
        ]
    );
    assert_eq!(
        warn_about(
            "protocol=\"arangodb\"\n[arangodb]\npoll_interval=\"5s\"\nisolation_limit=\"1ms\""
        ),
        [
            "a.toml:3:1: `poll_interval` has no effect: there are no secondaries: set \
             `secondaries`",
            "a.toml:4:1: `isolation_limit` has no effect: there are no secondaries: set \
             `secondaries`",
        ]
    );

    let ignored = warn_about(
        "protocol=\"arangodb\"\n[[node_settings]]\nset={replication_factor=3,write_concern=3}",
    );
    let reason = "has no effect: it applies to the whole cluster, and is ignored here: set it in \
         `[arangodb]`";
    assert_eq!(
        ignored,
        [
            format!("a.toml:3:6: `replication_factor` {reason}"),
            format!("a.toml:3:27: `write_concern` {reason}")
        ]
    );
}

#[test]
fn every_command_prints_a_warning_once() {
    let folder = Folder::new("warned-commands");
    folder.write("a.toml", AP_WITH_BUG);
    folder.write(
        "b.toml",
        format!("{AP_WITH_BUG}[[contestant]]\nname=\"x\"\n[[contestant]]\nname=\"y\"\n"),
    );

    for command in [
        "validate a.toml",
        "run a.toml -q",
        "replay a.toml",
        "sweep b.toml --seeds 0..1",
        "compare b.toml --seeds 0..2",
    ] {
        let err = folder.atropos(command).err;
        assert_eq!(
            err.matches(".toml:3:7: `aerospike/ignores-roster` has no effect")
                .count(),
            1,
            "{command}: {err}"
        );
    }

    assert_eq!(
        folder.atropos("validate a.toml").with(0).out,
        "a.toml: valid (1 warning)\n"
    );
}

const CRASH: &str = "faults=[{kind='crash',target=0,at='300ms',for='100ms'}]";

/// A protocol, a setting without an effect, and the settings that give it one.
const CONDITIONS: &[(&str, &str, &str)] = &[
    ("raft", "raft.drift_bound=5", "raft.reads='lease'"),
    (
        "raft",
        "raft.membership='single'",
        "faults=[{kind='admin',command='remove',target='leader',at='500ms'}]",
    ),
    (
        "raft",
        "bugs=['raft/lease-ignores-drift']",
        "swarm.chance=0.5",
    ),
    ("raft", "bugs=['raft/skips-applying-at-restart']", CRASH),
    (
        "raft",
        "clients.balance='round-robin'",
        "raft.reads='follower'",
    ),
    ("raft", "clients.skew=2.0\nclients.keys=1", ""),
    ("raft", "network.reorder_by='50ms'", "network.reorder=0.1"),
    ("raft", "network.burst_lasts='1s'", "network.burst_loss=0.1"),
    ("raft", "disk.torn=0.5", CRASH),
    ("raft", "clock.poll_error='1ms'", "clock.poll='100ms'"),
    ("raft", "swarm.strength=0.5", "swarm.chance=0.5"),
    (
        "raft",
        "node_settings=[{nodes=[0],set={pre_vote=false}}]",
        "raft.pre_vote=true",
    ),
    (
        "multi-paxos",
        "bugs=['multi-paxos/ignores-failed-sync']",
        "disk.fail_sync=0.01",
    ),
    ("paxos", "node_settings=[{set={fresh_after='10ms'}}]", ""),
    (
        "abd",
        "bugs=['abd/amnesia']",
        "faults=[{kind='replace',target=0,at='300ms'}]",
    ),
    (
        "primary-secondary",
        "node_settings=[{nodes=[0],set={grace='6s'}}]",
        "",
    ),
    (
        "sharded",
        "sharded.copy_batch=1",
        "faults=[{kind='admin',command='move',target='all',at='500ms'}]",
    ),
    (
        "arangodb",
        "arangodb.task_timeout='5s'",
        "arangodb.schedulers=1",
    ),
    (
        "aerospike",
        "bugs=['aerospike/deletes-without-tombstone']",
        "aerospike.delete_one_in=3",
    ),
];

#[test]
#[ignore = "slow tier"]
fn a_setting_with_a_warning_does_not_change_the_run() {
    let folder = Folder::new("conditions");
    let find_digest = |text: &str| {
        folder.write("a.toml", text);
        let outcome: Value =
            serde_json::from_str(&folder.atropos("run a.toml --json -q").out).unwrap();
        outcome["digest"].as_str().unwrap().to_owned()
    };

    for (protocol, settings, cure) in CONDITIONS {
        let (setting, context) = settings.split_once('\n').unwrap_or((settings, ""));
        let base = format!("protocol='{protocol}'\nduration='1s'\n{context}\n");
        let text = format!("{base}{setting}\n");

        assert_eq!(warn_about(&text).len(), 1, "{text}");
        assert_eq!(find_digest(&text), find_digest(&base), "{text}");

        if !cure.is_empty() {
            assert_eq!(
                warn_about(&format!("{text}{cure}")),
                [""; 0],
                "{text}{cure}"
            );
        }
    }
}

#[test]
fn tables_that_later_tables_replace_get_a_warning() {
    let nodes = "protocol='raft'\n\
         [[node_settings]]\n\
         nodes=[1]\n\
         set={pre_vote=true}\n\
         [[node_settings]]\n\
         set={max_entries=1}";
    assert!(
        warn_about(nodes)[0]
            .starts_with("a.toml:2:1: this `[[node_settings]]` table has no effect: later")
    );
    assert_eq!(warn_about(&format!("{nodes}\nnodes=[2]")), [""; 0]);

    let links = "protocol='raft'\n[[network.link]]\nfrom=[1]\nloss=0.1\n[[network.link]]\nloss=0.2";
    assert!(
        warn_about(links)[0]
            .starts_with("a.toml:4:1: `network.link.loss` has no effect: a later table")
    );
    assert_eq!(warn_about(&format!("{links}\nto=[2]")), [""; 0]);
}

#[test]
fn warnings_follow_bases_options_and_contestants() {
    let folder = Folder::new("layers");
    folder.write("base.toml", "protocol='raft'\nraft.drift_bound=5\n");
    folder.write("child.toml", "extends='base.toml'\n");
    assert!(list_warnings(&folder, "child.toml")[0].starts_with("base.toml:2:6: `drift_bound`"));
    assert_eq!(
        list_warnings(&folder, "child.toml --set raft.reads=lease"),
        [""; 0]
    );
    assert_eq!(
        list_warnings(&folder, "child.toml --set raft.drift_bound=10000"),
        [""; 0],
        "the default"
    );
    assert!(
        list_warnings(&folder, "child.toml --set raft.drift_bound=7")[0].starts_with("--set:1:6: ")
    );

    let contestants =
        "extends='base.toml'\n[[contestant]]\nname='index'\n[[contestant]]\nname='other'\n";
    folder.write("unused.toml", contestants);
    folder.write("shared.toml", format!("{contestants}raft.reads='lease'"));
    assert_eq!(list_warnings(&folder, "unused.toml").len(), 1);
    assert_eq!(
        list_warnings(&folder, "shared.toml shared.toml#index"),
        [""; 0]
    );
}

#[test]
#[ignore = "slow tier"]
fn shipped_scenarios_have_no_warnings() {
    let names = shipped::names().join(" ");
    assert_eq!(
        list_warnings(&Folder::new("shipped-warnings"), &names),
        [""; 0]
    );
}

#[test]
fn a_key_overrides_the_conflicting_key_of_a_preset() {
    assert_eq!(
        warn_about("protocol=\"sharded\"\npreset=\"hunt\"\n\n[clients]\nrate=20\n"),
        [""; 0]
    );

    let folder = Folder::new("overridden");
    folder.write(
        "base.toml",
        "protocol='abd'\nclients={rate=20,in_flight=2,balance='round-robin'}",
    );
    folder.write(
        "child.toml",
        "extends='base.toml'\nclients={think='5ms',ask='by-turn'}",
    );
    assert_eq!(list_warnings(&folder, "child.toml"), [""; 0]);
}

#[test]
fn duration_of_a_preset_gives_way_to_the_liveness_settings() {
    let folder = Folder::new("longer-run");
    let find_length = |liveness: &str| {
        folder.write(
            "a.toml",
            format!("protocol='abd'\npreset='hell'\nclients.think='1s'\n{liveness}"),
        );
        let report = folder.atropos("run a.toml").with(0).out;
        let before = report.split(" simulated seconds").next().unwrap();
        before.rsplit(' ').next().unwrap().to_owned()
    };

    assert_eq!(find_length("liveness.within='9s'"), "20.000");
    assert_eq!(find_length("liveness.after='19s'"), "20.000");
    assert_eq!(find_length("liveness.within='10s'"), "25.000");
    assert_eq!(find_length("liveness.after='30s'"), "37.500");
    assert_eq!(find_length("liveness={after='16s',within='4s'}"), "21.000");

    folder.write(
        "a.toml",
        "protocol='abd'\npreset='hell'\nliveness.within='365d'",
    );

    let error = folder.atropos("validate a.toml").with(2).err;
    assert!(error.contains("this run ends after 20s"), "{error}");
}

#[test]
fn settings_for_a_restart_that_never_occurs_get_a_warning() {
    let text = |node: u32| {
        format!(
            "protocol='raft'\n\
             {CRASH}\n\
             [[node_settings]]\n\
             nodes=[{node}]\n\
             since='1ms'\n\
             set={{pre_vote=true}}"
        )
    };

    let reason = "no fault restarts its nodes, and `since` excludes their first start";
    assert_eq!(
        warn_about(&text(1)),
        [format!(
            "a.toml:3:1: this `[[node_settings]]` table has no effect: {reason}"
        )]
    );
    assert_eq!(warn_about(&text(0)), [""; 0]);
}

fn list_checks(text: &str) -> Vec<String> {
    let folder = Folder::new("default-levels");
    folder.write("a.toml", text);
    let outcome: Value =
        serde_json::from_str(&folder.atropos("run a.toml --json -q").with(0).out).unwrap();
    let checks = outcome["checks"].as_array().unwrap().iter();
    let names = checks.map(|check| check["name"].as_str().unwrap().to_owned());
    names.filter(|name| name.starts_with("lineariz")).collect()
}

#[test]
fn default_level_is_guaranteed_by_every_node() {
    let secondaries = "protocol='arangodb'\nduration='10s'\n\
        arangodb={timers='fast',secondaries=3,schedulers=1,fence_reads=true}\n\
        faults=[{kind='partition',isolate=[5],at='3s',for='4s'}]";
    assert_eq!(list_checks(secondaries), [""; 0]);

    let one_stale_node =
        "protocol='raft'\nduration='1s'\nnode_settings=[{nodes=[1],set={reads='stale'}}]";
    assert_eq!(list_checks(one_stale_node), ["linearizable-writes"]);
}

#[test]
fn late_faults_and_bugs_without_reads_get_a_warning() {
    let text = "protocol='raft'\n\
         duration='9s'\n\
         liveness.after='1s'\n\
         clients.reads=0\n\
         bugs=['raft/reads-before-noop']\n\
         faults=[{kind='crash',target=0,at='500ms'},\n\
         {kind='crash',target=1,at='2s'}]";
    assert_eq!(
        warn_about(text),
        [
            "a.toml:5:7: `raft/reads-before-noop` has no effect: clients send no reads",
            "a.toml:7:1: this fault has no effect: all faults end at 1s (`liveness.after`)",
        ]
    );
}

#[test]
fn rules_without_a_check_that_applies_them_get_a_warning() {
    let text = "protocol='raft'\ncheck.rules=true";

    let [warning] = &warn_about(text)[..] else {
        panic!("expected one warning")
    };
    assert!(warning.contains("need `check.restart`"), "{warning}");
    assert_eq!(warn_about(&format!("{text}\ncheck.restart=true")), [""; 0]);
}
