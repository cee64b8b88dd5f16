//! The code in the tutorials is the code that the tests run.

#[test]
fn blocks_of_real_protocol_are_the_example() {
    let page = include_str!("../../docs/guides/real-protocol.md");
    let blocks: Vec<&str> = page
        .split("```rust\n")
        .skip(1)
        .map(|rest| rest.split_once("```").unwrap().0)
        .collect();

    let (_, program) = include_str!("../../examples/caspaxos.rs")
        .split_once("\n\n")
        .unwrap();
    assert_eq!(blocks.join("\n"), program.replace("pub(crate) ", ""));
}

#[test]
fn blocks_of_the_tutorial_are_in_its_package() {
    let unindent = |text: &str| Vec::from_iter(text.lines().map(str::trim)).join("\n");
    let page = include_str!("../../docs/tutorials/own-protocol.md");
    let path = crate::support::root().join("examples/my-protocol/src/main.rs");
    let program = unindent(&std::fs::read_to_string(path).unwrap());

    assert!(page.contains("```rust\n"));
    for rest in page.split("```rust\n").skip(1) {
        let (block, _) = rest.split_once("```").unwrap();
        assert!(program.contains(&unindent(block)), "{block}");
    }
}

#[test]
fn complete_scenarios_of_the_manual_have_the_newest_edition() {
    let root = crate::support::root();
    let mut pages = vec![root.join("README.md")];
    pages.extend(crate::files::list_files(&root.join("docs"), "md"));

    let newest = format!("edition = {}", atropos::scenario::NEWEST_EDITION);
    let names_protocol = |line: &str| {
        ["protocol = ", "extends = "]
            .iter()
            .any(|key| line.starts_with(key))
    };

    let mut complete = 0;
    for page in pages {
        let text = std::fs::read_to_string(&page).unwrap();

        for rest in text.split("```toml\n").skip(1) {
            let block = rest.split("```").next().unwrap();
            if block.lines().any(names_protocol) {
                assert!(block.contains(&newest), "{}:\n{block}", page.display());
                complete += 1;
            }
        }
    }
    assert!(complete > 10);
}
