//! Violates the assertion that its argument names, and meets all others.

use antithesis_sdk::prelude::*;
use serde_json::json;

fn main() {
    antithesis_init();
    let planted = std::env::args().nth(1).unwrap_or_default();
    let coin = random::get_random().is_multiple_of(4);
    let details = json!({ "coin": coin });

    assert_always!(planted != "always" || !coin, "always", &details);
    if planted != "never-reached" {
        assert_always!(true, "never-reached", &details);
    }

    if coin && planted == "always-or-unreachable" {
        assert_always_or_unreachable!(false, "always-or-unreachable", &details);
    }
    if coin && planted == "unreachable" {
        assert_unreachable!("unreachable", &details);
    }

    assert_sometimes!(coin && planted != "sometimes", "sometimes", &details);
    if coin && planted != "reachable" {
        assert_reachable!("reachable", &details);
    }
}
