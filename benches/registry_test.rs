//! Calls `Registry::test` as a user's test does. Usage: `registry_test SCENARIO SEEDS`.

use atropos::registry::Registry;

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [scenario, seeds] = &arguments[..] else {
        panic!("expected a scenario and a number of seeds");
    };

    let seeds = seeds.parse().expect("the number of seeds");
    Registry::builtin().test(scenario).seeds(0..seeds).check();
}
