//! Reads the scenario that the tests in `src/sweep` share.

use crate::registry;
use crate::scenario::{Scenario, Source, read};

pub(super) fn read_test_scenario() -> Scenario {
    let text = b"protocol = \"raft\"\nnodes = 3\nduration = \"500ms\"\n[network]\nloss = 0.01\n\
        [[faults]]\nkind = \"partition\"\nisolate = \"random\"\nat = \"100ms\"";
    let source = Source {
        path: "test.toml",
        name: "test".to_owned(),
        text,
    };
    read(source, &registry::specs()).unwrap_or_else(|problems| panic!("{problems}"))
}
