//! Tests of base files and `--set` values.

use super::*;

const BASE: &str = "protocol = \"raft\"\n\
     nodes = 3\n\
     [network]\n\
     loss = 0.1\n\
     latency = { uniform = [\"1ms\", \"2ms\"] }\n\
     [expect]\n\
     verdict = \"invalid\"\n\
     check = \"linearizability\"\n\
     [[faults]]\n\
     kind = \"heal\"\n\
     at = \"1s\"\n";

fn create_in_memory_file_opener<'a>(
    files: &'a [(&'a str, &'a str)],
) -> impl Fn(&str, &str) -> Result<Opened, String> + 'a {
    |base, _| {
        let found = files
            .iter()
            .find(|(path, _)| *path == base)
            .ok_or("there is no such file")?;
        Ok(Opened {
            path: base.to_owned(),
            text: found.1.as_bytes().to_vec(),
        })
    }
}

fn read_files_with_overrides(
    files: &[(&str, &str)],
    set: &[&str],
) -> Result<Scenario, Diagnostics> {
    let (path, text) = files[0];
    let set: Vec<String> = set.iter().map(|&text| text.to_owned()).collect();
    let open = create_in_memory_file_opener(files);
    let reader = Reader::new(&PROTOCOLS).set(&set).opener(&open);
    reader.read(Source {
        path,
        name: "test".to_owned(),
        text: text.as_bytes(),
    })
}

/// Returns the first error as `path:line:column: message`, and the number of errors.
fn read_first_error(files: &[(&str, &str)], set: &[&str]) -> (String, usize) {
    let problems = read_files_with_overrides(files, set)
        .expect_err("an error")
        .problems();
    let LocatedError {
        path,
        line,
        column,
        message,
    } = &problems[0];

    (format!("{path}:{line}:{column}: {message}"), problems.len())
}

#[track_caller]
fn assert_single_error(files: &[(&str, &str)], set: &[&str], expected: &str) {
    let (said, count) = read_first_error(files, set);
    assert!(said.starts_with(expected), "{said}");
    assert_eq!(count, 1, "{said}");
}

#[test]
fn sections_are_merged_and_lists_are_replaced() {
    let child = "extends = \"base\"\n\
         nodes = 5\n\
         faults = []\n\
         [network]\n\
         latency = { lognormal = { median = \"3ms\", sigma = 1 } }\n\
         [expect]\n\
         verdict = \"valid\"\n";
    let scenario =
        read_files_with_overrides(&[("child", child), ("base", BASE)], &[]).expect("valid");

    assert_eq!((scenario.nodes, scenario.faults.len()), (5, 0));

    let links = &scenario.network.links;
    assert_eq!(
        links.loss,
        crate::base::Probability::new(0.1).expect("in range")
    );
    assert_eq!(
        links.latency,
        Latency::Lognormal {
            median: SimDuration::from_ms(3),
            sigma: 1.0
        }
    );
    assert_eq!(
        scenario.expect,
        Some(ExpectedVerdict {
            verdict: "valid".to_owned(),
            check: None
        })
    );

    let grandchild = "extends = \"child\"\n";
    let same = read_files_with_overrides(
        &[("grandchild", grandchild), ("child", child), ("base", BASE)],
        &[],
    )
    .expect("valid");
    assert_eq!(same, scenario);
}

#[test]
fn errors_show_the_file_that_contains_them() {
    let base = BASE.replace("0.1", "1.7");
    assert_single_error(
        &[("child", "extends = \"base\"\n"), ("base", &base)],
        &[],
        "base:4:8: invalid value",
    );

    // The reader does not validate a value that another file overrides.
    let child = "extends = \"base\"\nnetwork.loss = 0.2\n";
    assert!(read_files_with_overrides(&[("child", child), ("base", &base)], &[]).is_ok());

    let child = "extends = \"base\"\n[network]\nlos = 1\n";
    assert_single_error(
        &[("child", child), ("base", BASE)],
        &[],
        "child:3:1: unknown key `los`",
    );
    assert_single_error(
        &[("child", "extends = \"base\"\n"), ("base", "nodes = ")],
        &[],
        "base:1:9: this is not TOML",
    );

    let shown =
        read_files_with_overrides(&[("child", "extends = \"base\"\n"), ("base", &base)], &[])
            .expect_err("an error");
    assert!(
        shown
            .render(false)
            .contains("note: this file is extended by `child`"),
        "{shown}"
    );
}

#[test]
fn conflict_between_files_shows_both_files() {
    let base = "protocol = \"raft\"\n[raft]\nelection_timeout_min = \"200ms\"\n";
    let child = "extends = \"base\"\n[raft]\nelection_timeout_max = \"100ms\"\n";
    let shown = read_files_with_overrides(&[("child", child), ("base", base)], &[])
        .expect_err("an error")
        .render(false);
    assert!(shown.contains("--> child:3:1"), "{shown}");
    assert!(
        shown.contains("base:3:") && shown.contains("`election_timeout_min` is set here"),
        "{shown}"
    );
}

#[test]
fn invalid_base_file_references_are_rejected() {
    assert_single_error(
        &[("a", "extends = \"b\"\n")],
        &[],
        "a:1:11: cannot read `b`: there is no such file",
    );
    assert_single_error(
        &[("a", "extends = \"a\"\n")],
        &[],
        "a:1:11: a scenario cannot extend itself",
    );

    let round = [
        ("a", "extends = \"b\"\n"),
        ("b", "extends = \"c\"\n"),
        ("c", "extends = \"b\"\n"),
    ];
    assert_single_error(&round, &[], "c:1:11: a scenario cannot extend itself");
    assert_single_error(
        &[("a", "extends = 5\n")],
        &[],
        "a:1:11: wrong type for `extends`",
    );
    assert_single_error(
        &[("a", "extends = \"\"\n")],
        &[],
        "a:1:11: invalid value for `extends`",
    );

    let deep: Vec<(String, String)> = (0..20)
        .map(|n| (n.to_string(), format!("extends = \"{}\"\n", n + 1)))
        .collect();
    let deep: Vec<(&str, &str)> = deep.iter().map(|(path, text)| (&**path, &**text)).collect();
    assert_single_error(&deep, &[], "15:1:11: too many files");

    let alone = read_scenario_from_text("protocol = \"raft\"\nextends = \"x\"")
        .expect_err("no function opens files");
    assert!(
        alone.problems()[0]
            .message
            .contains("no other file can be opened"),
        "{alone}"
    );
}

#[test]
fn command_line_overrides_scenario_files() {
    let files = [("base", BASE)];
    let scenario =
        read_files_with_overrides(&files, &["network.loss=0.05", "duration=10s", "seed=0x2a"])
            .expect("valid");
    assert_eq!(
        scenario.network.links.loss,
        crate::base::Probability::new(0.05).expect("in range")
    );
    assert_eq!(
        (scenario.duration, scenario.seed),
        (SimDuration::from_secs(10), Seed(42))
    );
    assert_eq!(
        scenario.overrides,
        ["network.loss=0.05", "duration=10s", "seed=0x2a"]
    );

    let scenario = read_files_with_overrides(
        &files,
        &[
            "network.latency={ exponential = { min = \"1ms\", mean = \"2ms\" } }",
            "raft.pre_vote=true",
            "faults.0.at=2s",
            "faults.1={ kind = \"crash\", target = \"all\", at = \"3s\" }",
            "faults.1.for=1s",
        ],
    );
    let scenario = scenario.expect("valid");
    let min = SimDuration::from_ms(1);
    let mean = SimDuration::from_ms(2);
    assert_eq!(
        scenario.network.links.latency,
        Latency::Exponential { min, mean }
    );
    assert_eq!(scenario.protocol_settings.bool("pre_vote"), Some(true));
    assert_eq!(
        scenario.faults[0].when.first,
        Some(crate::base::SimTime::from_ns(2_000_000_000))
    );
    assert_eq!(
        scenario.faults[1].lasts,
        Some(SimDuration::from_secs(1).into())
    );
}

#[test]
fn clock_drift_limit_has_two_names() {
    let read = |files: &[(&str, &str)], set: &[&str]| {
        let scenario = read_files_with_overrides(files, set).expect("valid");
        (scenario.clock.drift_most, scenario.fingerprint())
    };
    let [old, new] = ["drift_most", "max_drift"].map(|name| format!("clock.{name} = 70\n"));
    let [old_base, new_base] = [&old, &new].map(|key| format!("protocol = \"raft\"\n{key}"));
    let expected = read(&[("a", &old_base)], &[]);
    assert_eq!(expected.0, Some(70));
    assert_eq!(read(&[("a", &new_base)], &[]), expected);

    for (base, name) in [(&old_base, "max_drift"), (&new_base, "drift_most")] {
        let upper = format!("extends = \"a\"\nclock.{name} = 500\n");
        assert_eq!(read(&[("b", &upper), ("a", base)], &[]).0, Some(500));
        assert_eq!(
            read(&[("a", base)], &[&format!("clock.{name}=500")]).0,
            Some(500)
        );
    }

    let both = old_base + "clock.max_drift = 500\n";
    assert_single_error(
        &[("a", &both)],
        &[],
        "a:2:7: conflicting value for `drift_most`",
    );
}

#[test]
fn overrides_can_create_lists_and_contain_spaces() {
    let files = [("a", "protocol = \"raft\"\n")];
    let scenario = read_files_with_overrides(
        &files,
        &[
            "network.link.0={ from = [0], loss = 0.5 }",
            "bugs.0=raft/vote-not-persisted",
            "faults.0.kind=heal",
            "faults.0.at=1s",
            "faults.1={ kind = \"heal\", at = \"2s\" }",
            "network.loss = 0.3 ",
            "network.latency=  { uniform = [\"1ms\", \"2ms\"] }",
        ],
    );
    let scenario = scenario.expect("valid");
    assert_eq!(
        (scenario.network.overrides.len(), scenario.faults.len()),
        (1, 2)
    );
    assert_eq!(scenario.bugs, ["raft/vote-not-persisted"]);
    assert_eq!(
        scenario.network.links.loss,
        crate::base::Probability::new(0.3).expect("in range")
    );

    let min = SimDuration::from_ms(1);
    let max = SimDuration::from_ms(2);
    assert_eq!(
        scenario.network.links.latency,
        Latency::Uniform { min, max }
    );

    let (said, _) = read_first_error(&files, &["faults.1.kind=heal"]);
    let expected = "--set:1:8: there is no entry `1`: the list has 0 entries, numbered from 0; \
         index 0 adds an entry";
    assert!(said.starts_with(expected), "{said}");

    let (said, _) = read_first_error(&files, &["network.loss=  1.7"]);
    assert!(said.starts_with("--set:1:16: invalid value"), "{said}");
}

#[test]
fn conflict_shows_the_position_of_both_values() {
    let base = "protocol = \"raft\"\n[[faults]]\nkind = \"crash\"\ntarget = 3\nat = \"10s\"\n";
    let shown = |child: &str, set: &[&str]| {
        let files = [("child", child), ("base", base)];
        read_files_with_overrides(&files, set)
            .expect_err("an error")
            .render(false)
    };

    let late = shown("extends = \"base\"\n", &["duration=5s"]);
    assert!(
        late.contains("--> base:5:6") && late.contains("::: --set:1:10"),
        "{late}"
    );
    assert!(late.contains("`duration` is set here"), "{late}");

    let few = shown("extends = \"base\"\nnodes = 3\n", &[]);
    assert!(
        few.contains("--> base:4:10") && few.contains("::: child:2:9"),
        "{few}"
    );
    assert!(few.contains("`nodes` is set here"), "{few}");
}

#[test]
fn errors_in_overrides_have_column_numbers() {
    let files = [("base", BASE)];
    for (set, expected) in [
        ("network.loss=1.7", "--set:1:14: invalid value for `loss`"),
        ("network.los=0.1", "--set:1:9: unknown key `los`"),
        ("netwrok.loss=0.1", "--set:1:1: unknown section `netwrok`"),
        ("duration=10", "--set:1:10: wrong type for `duration`"),
        ("duration=10x", "--set:1:10: `duration` is not a duration"),
        (
            "nodes",
            "--set:1:1: invalid setting `nodes`: expected KEY=VALUE",
        ),
        ("=3", "--set:1:1: invalid setting `=3`"),
        ("a b=3", "--set:1:1: invalid setting `a b=3`"),
        ("nodes=", "--set:1:7: wrong type for `nodes`"),
        ("nodes.x=3", "--set:"),
        (
            "faults.7.at=1s",
            "--set:1:8: there is no entry `7`: the list has 1 entry, numbered from 0; index 1 adds",
        ),
        ("faults.x.at=1s", "--set:1:8: there is no entry `x`"),
        ("faults=[{", "--set:1:"),
        ("extends=base", "--set:1:1: invalid setting `extends=base`"),
    ] {
        let (said, _) = read_first_error(&files, &[set]);
        assert!(said.starts_with(expected), "{set}: {said}");
    }
}

#[test]
fn file_can_have_several_expectations() {
    let text = "[[expect]]\n\
         verdict = \"invalid\"\n\
         check = \"linearizability\"\n\
         [[expect]]\n\
         sometimes = \"crashes\"\n\
         [[expect]]\n\
         sometimes = \"unknown\"\n\
         check = \"election-safety\"\n";
    let scenario = read_scenario_from_text(&format!("protocol = \"raft\"\n{text}")).expect("valid");
    assert_eq!(scenario.expect.expect("a verdict").verdict, "invalid");

    let seen: Vec<_> = scenario
        .sometimes
        .iter()
        .map(|each| (&*each.sight, each.check.as_deref()))
        .collect();
    assert_eq!(
        seen,
        [("crashes", None), ("unknown", Some("election-safety"))]
    );
}

#[test]
fn contradictory_expectations_are_errors() {
    for (text, place, words) in [
        ("[expect]", (2, 2), "needs `verdict` or `sometimes`"),
        (
            "[expect]\nverdict = \"valid\"\nsometimes = \"crashes\"",
            (4, 1),
            "in the same table",
        ),
        (
            "[[expect]]\nverdict = \"valid\"\n[[expect]]\nverdict = \"invalid\"",
            (5, 1),
            "`verdict` is set twice",
        ),
        (
            "[expect]\nsometimes = \"crashs\"",
            (3, 13),
            "unknown observation `crashs`: not a known observation; did you mean `crashes`",
        ),
        (
            "[expect]\nsometimes = \"crashes\"\ncheck = \"linearizability\"",
            (4, 1),
            "applies to a whole run",
        ),
        (
            "[[expect]]\nverdict = \"valid\"\n[[expect]]\nsometimes = \"invalid\"",
            (5, 13),
            "can never be met",
        ),
        ("expect = [3]", (2, 11), "expected a table"),
        ("expect = 3", (2, 1), "`expect` is a section"),
    ] {
        let problems = read_scenario_from_text(&format!("protocol = \"raft\"\n{text}"))
            .expect_err(text)
            .problems();
        assert_eq!(
            (problems[0].line, problems[0].column),
            place,
            "{text}: {problems:?}"
        );
        assert!(problems[0].message.contains(words), "{text}: {problems:?}");
    }
}

#[test]
fn fault_beyond_tolerance_requires_expected_verdict() {
    let fatal = "protocol = \"paxos\"\n\
         [network]\n\
         loss = 0.1\n\
         [[network.link]]\n\
         duplicate = 0.1\n\
         [[faults]]\n\
         kind = \"heal\"\n\
         at = \"1s\"\n\
         [[faults]]\n\
         kind = \"crash\"\n\
         target = 0\n\
         at = \"1s\"\n";
    let problems = read_scenario_from_text(fatal)
        .expect_err("fatal")
        .problems();
    let places: Vec<_> = problems
        .iter()
        .map(|problem| (problem.line, problem.column))
        .collect();

    assert_eq!(places, [(3, 8), (5, 13), (7, 8)]);
    assert!(
        problems[0]
            .message
            .contains("`paxos` does not tolerate `loss`"),
        "{problems:?}"
    );
    assert!(read_scenario_from_text(&format!("{fatal}[expect]\nverdict = \"invalid\"")).is_ok());
    assert!(read_scenario_from_text("protocol = \"paxos\"\n[network]\nloss = 0.0").is_ok());
}

#[test]
fn override_can_change_the_kind_of_a_fault() {
    let text = "protocol = \"raft\"\n\
         duration = \"60s\"\n\
         [[faults]]\n\
         kind = \"partition\"\n\
         isolate = \"leader\"\n\
         every = \"10s\"\n\
         for = \"4s\"\n";

    let read = |set: &[&str]| {
        let set: Vec<String> = set.iter().map(|&text| text.to_owned()).collect();
        let source = Source {
            path: "a.toml",
            name: "a".to_owned(),
            text: text.as_bytes(),
        };

        Reader::new(&PROTOCOLS)
            .set(&set)
            .read(source)
            .map(|scenario| scenario.faults[0].action.kind())
    };

    assert_eq!(read(&["faults.0.kind=heal"]).unwrap(), "heal");
    assert_eq!(
        read(&["faults.0.kind=crash", "faults.0.target=1"]).unwrap(),
        "crash"
    );
    assert!(
        read(&["faults.0.target=1", "faults.0.kind=heal"]).is_err(),
        "keys from the command line are not removed"
    );
}

#[test]
fn list_with_one_name_needs_no_brackets_in_an_override() {
    let files = [("a.toml", "protocol = \"raft\"\n")];
    assert_eq!(
        read_files_with_overrides(&files, &["bugs=raft/vote-not-persisted"])
            .unwrap()
            .bugs,
        ["raft/vote-not-persisted"]
    );
    assert!(
        read_first_error(&files, &["bugs=raft/vote-not-persistet"])
            .0
            .contains("raft/vote-not-persistet")
    );
    assert!(
        read_files_with_overrides(
            &[(
                "a.toml",
                "protocol = \"raft\"\nbugs = \"raft/vote-not-persisted\"\n"
            )],
            &[]
        )
        .is_err()
    );
}

/// The program lacks `abd`.
fn read_with_comparison_as_base(
    text: &str,
    selection: ContestantSelection<'_>,
) -> Result<Vec<Contestant>, Diagnostics> {
    let base =
        "abd.resend_after = '1s'\ncontestant = [{ protocol = 'abd' }, { protocol = 'raft' }]";
    let files = [("base.toml", base)];
    let open = create_in_memory_file_opener(&files);

    let text = format!("extends = 'base.toml'\n{text}");
    let source = Source {
        path: "test.toml",
        name: "test".to_owned(),
        text: text.as_bytes(),
    };

    Reader::new(&PROTOCOLS)
        .with_builtin_names(&["raft", "abd"])
        .opener(&open)
        .read_all(source, selection)
}

#[test]
fn only_inherited_missing_contestants_are_left_out() {
    let all = read_with_comparison_as_base("", ContestantSelection::All).unwrap();
    assert_eq!(all.len(), 1);
    assert!(
        all[0].scenario.warnings[0]
            .message
            .contains("`abd` is left out")
    );

    for (text, selection) in [
        ("", ContestantSelection::Named("abd")),
        ("", ContestantSelection::Protocols("abd,raft")),
        (
            "contestant = [{ protocol = 'abd' }, { protocol = 'raft' }]",
            ContestantSelection::All,
        ),
    ] {
        assert!(read_with_comparison_as_base(text, selection).is_err());
    }
}

#[test]
fn selected_protocols_ignore_sections_of_missing_ones() {
    let selection = ContestantSelection::Protocols("paxos,raft");
    let all = read_with_comparison_as_base("abd.resend_after = '2s'", selection);
    assert_eq!(all.unwrap().len(), 2);
}
