//! Tests of admin commands.

use super::*;

fn validate_commands(commands: &[&str], more: &str) -> Vec<(String, String)> {
    let fault = |command: &&str| {
        format!("[[faults]]\nkind = \"admin\"\ncommand = \"{command}\"\ntarget = 0\nat = \"1s\"\n")
    };
    let faults: String = commands.iter().map(fault).collect();
    let text = format!("protocol = \"raft\"\nnodes = 4\n{more}\n{faults}");
    let Err(problems) = read_scenario_from_text(&text) else {
        return Vec::new();
    };

    problems
        .as_slice()
        .iter()
        .map(|problem| (problem.title.clone(), problem.label.clone()))
        .collect()
}

#[test]
fn admin_command_arguments_are_validated() {
    for command in ["transfer", "transfer 0", " transfer  3 ", "add 1"] {
        assert_eq!(validate_commands(&[command, "add 1"], ""), [], "{command}");
    }

    for (command, title, label) in [
        (
            "transfer 4",
            "invalid value for `command`",
            "expected a node id from 0 to 3, found `4`",
        ),
        (
            "transfer 99999999999",
            "invalid value for `command`",
            "expected a node id from 0 to 3, found `99999999999`",
        ),
        (
            "transfer x",
            "invalid value for `command`",
            "expected a node id from 0 to 3, found `x`",
        ),
        (
            "transfer +1",
            "invalid value for `command`",
            "expected a node id from 0 to 3, found `+1`",
        ),
        (
            "transfer 0 1",
            "invalid value for `command`",
            "`transfer` names one node at most, found 2",
        ),
        (
            "stop 1",
            "invalid value for `command`",
            "`stop` takes no argument, found `1`",
        ),
        (
            "swap 1 1",
            "`command` names node 1 twice",
            "`swap` names each node once",
        ),
        (
            "swap 1 2 3",
            "invalid value for `command`",
            "`swap` names 2 nodes at most, found 3",
        ),
        ("", "unknown command ``", "`raft` has no such command"),
    ] {
        assert_eq!(
            validate_commands(&[command], ""),
            [(title.to_owned(), label.to_owned())],
            "{command}"
        );
    }
}

#[test]
fn leader_transfer_is_rejected_with_fixed_members() {
    let count = |commands: &[&str], more| validate_commands(commands, more).len();
    assert_eq!(count(&["transfer 1"], ""), 1);
    assert_eq!(count(&["transfer 1", "add 1"], ""), 0);
    assert_eq!(
        count(&["transfer 1", "add 0"], ""),
        2,
        "`add 0` changes no members"
    );
    assert_eq!(count(&["transfer 1"], "[swarm]\nkinds = [\"admin\"]"), 0);
    assert_eq!(count(&["transfer 1"], "[swarm]\nkinds = [\"crash\"]"), 1);
    assert_eq!(
        count(&["add 0"], "[swarm]\nkinds = [\"admin\"]"),
        1,
        "`add 0` never has an effect"
    );
}

#[test]
fn random_admin_command_without_effect_is_valid() {
    let text = |every: &str| {
        format!(
            "protocol = \"raft\"\n\
             [[faults]]\n\
             kind = \"admin\"\n\
             command = \"stop\"\n\
             target = 1\n\
             every = {every}"
        )
    };

    assert!(
        read_scenario_from_text(&text("{ exponential = { min = \"0s\", mean = \"1s\" } }")).is_ok()
    );
    assert!(read_scenario_from_text(&text("\"1s\"")).is_err());
}
