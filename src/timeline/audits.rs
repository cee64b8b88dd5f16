//! Explains a violation of `durable-state`. No node has restarted: a silent copy has shown what a
//! restart at the end of the recording would lose.

use super::explanation::Explanation;
use super::provenance::Rank;
use super::topic::Topic;
use crate::engine::UNSYNCED_ANNOUNCEMENT;
use crate::monitor::Cause;

/// A value without a history has changed in one of the latest writes, if in any.
const MAX_WRITES: usize = 20;

impl Explanation<'_> {
    pub(super) fn explain_durable_state(&mut self, cause: &Cause) -> Option<Topic> {
        let lane = cause.nodes.first()?.index();
        if cause.kind == UNSYNCED_ANNOUNCEMENT {
            self.explain_announcement(lane);
            return None;
        }

        if cause.part.is_none() && cause.audited_at.is_some() {
            self.list_latest_writes(lane);
        }
        Topic::of_lost_part(cause)
    }

    fn explain_announcement(&mut self, lane: usize) {
        let recording = self.recording;
        let mut messages = recording.messages.iter();
        let sent = messages.rfind(|message| message.from == lane && message.request.is_none());

        if let Some(origin) = sent.and_then(|message| message.origin) {
            let heading = "This step did not wait for the disk:".to_owned();
            self.list_distinct_steps(heading, &[origin.created_in]);
            self.suggest_focus(Rank::Cause, origin.created_in);
        }
        self.list_latest_writes(lane);
    }

    fn list_latest_writes(&mut self, lane: usize) {
        let recording = self.recording;
        let is_write =
            |&step: &usize| recording.steps[step].lane == lane && recording.has_written(step);

        let all = (0..recording.steps.len()).rev();
        let mut writes: Vec<usize> = all.filter(is_write).take(MAX_WRITES).collect();
        writes.reverse();

        let node = recording.label_lane(lane);
        let heading = format!("The latest writes of {node}, which its start must recover:");
        self.list_distinct_steps(heading, &writes);
    }
}
