//! Each relative link in a page leads to a file, and to a heading or an anchor of that file.

use std::fs;
use std::path::Path;

use crate::files::list_files;
use crate::support::root;

#[test]
fn links_lead_to_existing_files_and_anchors() {
    let mut pages = Vec::new();
    for name in [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
    ] {
        pages.push(root().join(name));
    }
    for folder in ["benches", "docs", "examples", "results/reference"] {
        pages.extend(list_files(&root().join(folder), "md"));
    }

    let mut link_count = 0;
    let mut broken = Vec::new();
    for page in &pages {
        for link in list_relative_links(&fs::read_to_string(page).unwrap()) {
            link_count += 1;
            if !has_target(page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }

    assert!(link_count > 300, "{link_count}");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn missing_files_and_anchors_are_detected() {
    let page = root().join("docs/reference/scenario.md");

    for link in [
        "#values",
        "scenario/network.md#network.loss",
        "../../scenarios",
    ] {
        assert!(has_target(&page, link), "{link}");
    }
    for link in ["#network", "scenario/disk.md#network.loss", "network.md"] {
        assert!(!has_target(&page, link), "{link}");
    }
}

fn list_lines_outside_code(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(str::lines)
}

fn list_relative_links(text: &str) -> impl Iterator<Item = &str> {
    list_lines_outside_code(text)
        .flat_map(|line| line.split("](").skip(1))
        .filter_map(|rest| rest.split(')').next())
        .filter(|link| !link.contains("://"))
}

fn has_target(page: &Path, link: &str) -> bool {
    let (file, anchor) = match link.split_once('#') {
        None => return page.with_file_name(link).exists(),
        Some(("", anchor)) => (page.to_owned(), anchor),
        Some((file, anchor)) => (page.with_file_name(file), anchor),
    };

    let text = fs::read_to_string(file).unwrap_or_default();
    let mut headings = list_lines_outside_code(&text).filter(|line| line.starts_with('#'));

    headings.any(|heading| derive_anchor(heading) == anchor)
        || text.contains(&format!("<a id=\"{anchor}\">"))
}

/// Follows the rule of GitHub.
fn derive_anchor(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches(['#', ' ']).to_lowercase();
    anchor.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
    anchor.replace(' ', "-")
}
