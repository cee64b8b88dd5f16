//! Finds the earlier observation that a violating observation clashes with.
//!
//! Monitors keep no observations, because that would slow down every run. So a rule for each shipped invariant
//! selects the earlier observation by its fields, and by the nodes and numbers in the text of the violation.

use super::debug_text::DebugText;
use super::recording::Recording;

pub(super) enum Clash {
    /// The rule of the invariant has selected the observation.
    Exact(usize),
    /// The invariant has no rule, or its rule selects nothing. The observation resembles the violating one.
    Similar(usize),
}

#[derive(Clone, Copy)]
struct Reported<'a> {
    node: &'a str,
    text: DebugText<'a>,
}

impl<'a> Reported<'a> {
    fn is(self, names: &[&str]) -> bool {
        names.contains(&self.text.name())
    }

    /// The slots of Paxos are the indices of a log.
    fn field(self, name: &str) -> Option<&'a str> {
        self.text.find_field(name).or_else(|| self.text.find_field("slot").filter(|_| name == "index"))
    }
}

/// These invariants relate two roles. For example, a supervisor reports the in-sync set, and a replica the commit.
const ACROSS_ROLES: &[&str] =
    &["in-sync-completeness", "one-shard-leader", "current-has-writes", "secondary-matches-primary"];

/// `later` is the index of the violating observation, and `detail` is the text of the violation.
pub(super) fn find_clashing_observation(
    recording: &Recording,
    invariant: &str,
    detail: &str,
    later: usize,
) -> Option<Clash> {
    let report = |index: usize| {
        let observation = &recording.observations[index];
        Reported {
            node: &recording.lane_names[recording.find_observer(observation)],
            text: DebugText(&observation.text),
        }
    };
    let is_in_same_group = |&index: &usize| {
        recording
            .are_in_same_group([index, later].map(|at| recording.find_observer(&recording.observations[at])))
    };
    let (words, violating): (Vec<&str>, _) = (DebugText(detail).list_words().collect(), report(later));
    let candidates = (0..later).filter(|index| ACROSS_ROLES.contains(&invariant) || is_in_same_group(index));
    let mut matching = candidates.filter(|&index| {
        let earlier = report(index);
        clashes_across_groups(invariant, &words, earlier, violating).unwrap_or_else(|| {
            earlier.text.group() == violating.text.group() && clashes(invariant, &words, earlier, violating)
        })
    });
    // After a restart, a node repeats its observations. The first one has the cause.
    let exact = if is_about_latest_state(invariant, &words, violating) {
        matching.next_back()
    } else {
        matching.next()
    };
    exact.map(Clash::Exact).or_else(|| {
        let scored = (0..later).map(|index| (measure_similarity(&words, report(index), violating), index));
        scored.filter(|(score, _)| *score > 0).max().map(|(_, index)| Clash::Similar(index))
    })
}

fn is_about_latest_state(invariant: &str, words: &[&str], later: Reported) -> bool {
    match invariant {
        "leader-append-only" | "one-configuration" | "chosen-by-quorum" | "patient-failover" => true,
        "single-owner" | "map-consistency" | "queue-limit" => true,
        "leader-completeness" | "in-sync-completeness" => later.is(&["Committed"]),
        "state-machine-safety" => words.contains(&"right"),
        "availability-rules" | "record-monotonicity" | "reads-committed" | "no-unexpected-loss" => true,
        _ => ARANGODB_INVARIANTS.contains(&invariant),
    }
}

/// Returns `None` if the invariant is not about shards or their servers.
fn clashes_across_groups(
    invariant: &str,
    words: &[&str],
    earlier: Reported,
    later: Reported,
) -> Option<bool> {
    let is_mentioned =
        |name| words.windows(2).rfind(|pair| pair[0] == name).map(|pair| pair[1]) == earlier.field(name);
    let is_of_named_group = earlier.text.group().is_some_and(|group| words.contains(&group));
    let is_same_group = earlier.text.group() == later.text.group();
    Some(match invariant {
        "single-owner" => earlier.is(&["Stepped", "Hosted"]) && is_of_named_group && !is_same_group,
        "complete-handover" => earlier.is(&["Wrote"]) && is_mentioned("key") && is_mentioned("revision"),
        "map-consistency" if later.is(&["Changed"]) => {
            earlier.is(&["Stepped", "Hosted"]) && is_of_named_group
        }
        "map-consistency" => earlier.is(&["Changed"]),
        "zone-spread" => earlier.is(&["Hosted"]) && is_same_group && words.contains(&earlier.node),
        // The server was idle before this request.
        "queue-limit" => earlier.node == later.node && earlier.field("requests") == Some("1"),
        _ => return None,
    })
}

fn clashes(invariant: &str, words: &[&str], earlier: Reported, later: Reported) -> bool {
    let same = |name| earlier.field(name) == later.field(name);
    let is_value = |word: &str| word.contains(|c: char| c.is_ascii_digit());
    let mentioned =
        |name| words.windows(2).rfind(|pair| pair[0] == name && is_value(pair[1])).map(|pair| pair[1]);
    let is_mentioned = |name| earlier.field(name).is_some() && earlier.field(name) == mentioned(name);
    let number = |text: Option<&str>| text?.parse::<u64>().ok();
    let commits_mentioned_index = || {
        earlier.is(&["Committed"])
            && number(mentioned("index")).is_some_and(|index| number(earlier.field("index")) >= Some(index))
    };
    let is_election = || earlier.is(&["Role"]) && earlier.field("role") == Some("Leader");
    let is_same_node = earlier.node == later.node;
    let is_other_node = || !is_same_node && words.contains(&earlier.node);
    match invariant {
        "election-safety" => is_election() && same("term") && !is_same_node,
        "log-matching" => {
            earlier.is(&["Appended"]) && same("index") && same("term") && words.contains(&earlier.node)
        }
        "leader-completeness" if later.is(&["Committed"]) => is_election() && is_other_node(),
        "leader-completeness" | "commit-durability" => commits_mentioned_index() && is_mentioned("term"),
        "state-machine-safety" if words.contains(&"right") => {
            is_same_node && earlier.is(&["Applied", "Restored", "Recovered"])
        }
        "state-machine-safety" | "replica-equality" => {
            earlier.is(&["Applied", "Restored"])
                && same("index")
                && words.contains(&earlier.node)
                && !(same("state") && same("digest") && same("value"))
        }
        "leader-append-only" => is_same_node && is_election(),
        "one-configuration" => is_same_node && earlier.is(&["Configured"]),
        "acceptor-monotonicity" => {
            let covers_slot =
                same("slot") || [earlier, later].iter().any(|one| one.field("slot") == Some("0"));
            is_same_node && earlier.is(&["Promised", "Accepted"]) && is_mentioned("ballot") && covers_slot
        }
        "one-value-per-ballot" => {
            earlier.is(&["Accepted"]) && same("slot") && same("ballot") && !same("value")
        }
        "chosen-survives" => {
            let name = if later.is(&["Chosen"]) { "Accepted" } else { "Chosen" };
            earlier.is(&[name]) && same("slot") && is_mentioned("ballot") && !same("value")
        }
        "chosen-by-quorum" => {
            earlier.is(&["Accepted"]) && same("slot") && Some(earlier.node) == mentioned("by")
        }
        "one-value-per-slot" => earlier.is(&["Chosen", "Learned"]) && same("slot") && !same("value"),
        "one-value-per-tag" => earlier.is(&["Holds"]) && same("key") && same("tag") && !same("value"),
        "one-tag-per-write" => earlier.is(&["Tagged"]) && same("write") && !same("tag"),
        "register-monotonicity" => {
            is_same_node && earlier.is(&["Holds"]) && is_mentioned("key") && is_mentioned("tag")
        }
        "answered-held-by-quorum" => earlier.is(&["Holds"]) && same("key") && same("tag"),
        "in-sync-completeness" if later.is(&["Committed"]) => {
            earlier.is(&["Assigned"]) && is_mentioned("revision")
        }
        "in-sync-completeness" => commits_mentioned_index(),
        "patient-failover" => {
            is_same_node && (earlier.is(&["Supervises"]) || earlier.is(&["Heard"]) && same("node"))
        }
        _ if ARANGODB_INVARIANTS.contains(&invariant) => clashes_in_arangodb(invariant, earlier, later),
        _ => clashes_in_aerospike(invariant, earlier, later, is_mentioned),
    }
}

const ARANGODB_INVARIANTS: &[&str] = &[
    "one-shard-leader",
    "current-has-writes",
    "plan-preconditions",
    "no-deposed-reads",
    "no-needless-drop",
    "good-needs-heartbeat",
    "secondary-matches-primary",
    "isolation-limit",
    "agency-agreement",
];

fn clashes_in_arangodb(invariant: &str, earlier: Reported, later: Reported) -> bool {
    let same = |name| earlier.field(name) == later.field(name);
    let is_own = |names: &[&str]| earlier.node == later.node && earlier.is(names);
    let updates = |entry: &str| {
        let updates = earlier.text.0.split_once("updates: ").filter(|_| earlier.is(&["Transacted"]));
        let shard = later.field("shard").map_or(String::new(), |shard| format!("{shard},"));
        updates.is_some_and(|(_, updates)| updates.contains(&format!("{entry}({shard}")))
    };
    match invariant {
        "one-shard-leader" | "plan-preconditions" => updates("Plan"),
        "current-has-writes" if later.is(&["Acknowledged"]) => updates("Current"),
        "current-has-writes" => earlier.is(&["Acknowledged"]) && (same("shard") || later.is(&["Transacted"])),
        "no-deposed-reads" => is_own(&["LearnedTerm"]) && same("shard"),
        "no-needless-drop" if later.is(&["Transacted"]) => updates("Current"),
        "no-needless-drop" => is_own(&["Follows", "Loaded"]) && same("shard"),
        "good-needs-heartbeat" => is_own(&["Supervises"]),
        "secondary-matches-primary" => earlier.is(&["Logged"]) && same("index"),
        "isolation-limit" => is_own(&["ReachedAgency"]),
        "agency-agreement" => earlier.is(&["Transacted"]) && same("revision"),
        _ => false,
    }
}

fn clashes_in_aerospike(
    invariant: &str,
    earlier: Reported,
    later: Reported,
    is_mentioned: impl Fn(&'static str) -> bool,
) -> bool {
    let (same, is_same_node) = (|name| earlier.field(name) == later.field(name), earlier.node == later.node);
    match invariant {
        "one-master-per-regime" => earlier.is(&["Master"]) && same("partition") && same("regime"),
        "availability-rules" => is_same_node && earlier.is(&["ClusterChanged"]),
        "record-monotonicity" | "reads-committed" => is_same_node && earlier.is(&["Stored"]) && same("key"),
        "committed-writes-survive" => {
            earlier.is(&["Committed"]) && ["key", "regime", "generation"].into_iter().all(is_mentioned)
        }
        "no-unexpected-loss" => earlier.is(&["Acknowledged"]) && same("key"),
        _ => false,
    }
}

/// Counts the words that `earlier` shares with the violating observation, and the numbers that it shares with
/// the violation. A node that the violation names counts, too.
fn measure_similarity(words: &[&str], earlier: Reported, later: Reported) -> usize {
    let pairs = earlier.text.list_words().zip(later.text.list_words());
    let shared =
        if earlier.text.name() == later.text.name() { pairs.filter(|(a, b)| a == b).count() } else { 0 };
    let is_named = |word: &&str| word.starts_with(|c: char| c.is_ascii_digit()) && words.contains(word);
    let score = shared + earlier.text.list_words().filter(is_named).count();
    if score == 0 {
        0
    } else {
        2 * score + usize::from(earlier.node != later.node && words.contains(&earlier.node))
    }
}
