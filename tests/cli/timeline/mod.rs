//! The explanation of a failure, the data of `timeline.html`, and the traces for other viewers.
//!
//! `tests/browser` tests the page in a browser.

mod causes;
mod chrome_flows;
mod commands;
mod explanations;
mod faulty_steps;
mod histories;
mod lost_messages;
mod own_protocol;
mod roles;
mod states;
mod traces;

use atropos::registry::Registry;
use atropos::run::{Outcome, Watcher};
use atropos::scenario::{Scenario, Source, read};
use atropos::timeline::Timeline;
use serde_json::Value;

fn record(registry: &Registry, text: &str) -> (Outcome, Timeline) {
    let source = Source {
        path: "test.toml",
        name: "test".into(),
        text: text.as_bytes(),
    };
    let scenario = read(source, &registry.specs()).unwrap();
    let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
        registry.run(scenario, seed, watcher)
    };

    (
        run(&scenario, scenario.seed, &mut ()),
        Timeline::record(run, &scenario, scenario.seed),
    )
}

fn find_script<'a>(page: &'a str, id: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!(" id=\"{id}\">")).unwrap();
    rest.split_once("</script>").unwrap().0
}

fn read_summary(page: &str) -> Value {
    serde_json::from_str(find_script(page, "summary")).unwrap()
}

fn list_sentences(page: &str) -> Vec<String> {
    let summary = read_summary(page);
    let sentences = summary["sentences"].as_array().unwrap().iter();
    sentences
        .map(|sentence| sentence["text"].as_str().unwrap().to_owned())
        .collect()
}

fn read_columns(page: &str) -> Value {
    read_block(page, "columns")
}

pub(crate) fn read_block(page: &str, id: &str) -> Value {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let digits: Vec<usize> = find_script(page, id)
        .chars()
        .filter_map(|c| ALPHABET.find(c))
        .collect();
    let bytes = digits.chunks(4).flat_map(|group| {
        let bits = group
            .iter()
            .zip([18, 12, 6, 0])
            .fold(0, |bits, (digit, shift)| bits | digit << shift);
        [16, 8, 0]
            .map(|shift| (bits >> shift) as u8)
            .into_iter()
            .take(group.len() - 1)
    });
    let json = miniz_oxide::inflate::decompress_to_vec_zlib(&bytes.collect::<Vec<u8>>()).unwrap();

    serde_json::from_slice(&json).unwrap()
}
