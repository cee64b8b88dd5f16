//! The workloads `bank`, `total-queue` and `watch` each find a planted bug of `journal.py`, whose client uses
//! the module of `atropos new servers`.
#![cfg(native_runner)]

use super::{has_interpreter, parse_results};
use crate::folder::Folder;

/// Returns the kind of failure of each flaw. The host dies just after its 15th sync.
fn list_failures(workload: &str, flaws: &[&str]) -> Option<Vec<String>> {
    let folder = has_interpreter("python3").then(|| Folder::new("server-workloads"))?;
    folder.atropos("new servers").with(0);
    folder.write("journal.py", include_str!("journal.py"));

    let run = |flaw: &&str| {
        let moment = if *flaw == "no-sync" {
            "answers"
        } else {
            "synced"
        };
        folder.write(
            "test.toml",
            format!(
                "edition = 2\nprotocol = 'servers'\nnodes = 1\nduration = '1500ms'\n\
                 clients = {{ count = 2, rate = 60, timeout = '2s' }}\n\
                 faults = [{{ kind = 'crash', target = 0, for = '1ms', when = {{ moment = '{moment}', nth = 15 }} }}]\n\
                 [servers]\n\
                 processes = ['{{{{ bin }}}} serve {flaw}']\n\
                 bin = 'journal.py'\nclient = 'journal.py'\nworkload = '{workload}'\n\
                 verify_determinism = false\nturn_timeout = '10m'"
            ),
        );

        let results = parse_results(&folder.atropos("run test.toml --json"));
        let kind = results["program"]["failure_kind"].as_str();
        kind.or(results["verdict"].as_str()).unwrap().to_owned()
    };
    Some(flaws.iter().map(run).collect())
}

#[test]
fn bank_finds_a_transfer_in_two_commits() {
    if let Some(kinds) = list_failures("bank", &["none", "two-commits"]) {
        assert_eq!(kinds, ["valid", "strict-serializable/wrong-total"]);
    }
}

#[test]
fn queue_finds_lost_elements() {
    if let Some(kinds) = list_failures("total-queue", &["none", "no-sync"]) {
        assert_eq!(kinds, ["valid", "workload/lost"]);
    }
}

#[test]
fn watch_finds_skipped_and_replaced_events() {
    if let Some(kinds) = list_failures("watch", &["none", "only-latest", "no-sync"]) {
        let flawed = ["workload/skipped-event", "workload/inconsistent-revisions"];
        assert_eq!(kinds, ["valid", flawed[0], flawed[1]]);
    }
}
