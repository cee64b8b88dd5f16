//! Reads that wait until the leader has confirmed its leadership (`ReadIndex`).

use atropos::process::{Context, Process};
use atropos::protocols::kv_log::Read;
use atropos::replication::{KvMachine, KvResponse};
use raft::{RawNode, ReadState, Storage};

#[derive(Default)]
pub struct Reads {
    /// The number of requests to the library. The library ignores a request with a repeated number.
    requests: u64,
    /// The library drops a request if the leader has not committed an entry in its term.
    queued: Vec<Read>,
    requested: Vec<(Vec<u8>, Read)>,
    /// Each read waits until the node has applied the entry at this index.
    confirmed: Vec<(u64, Read)>,
}

impl Reads {
    pub fn push(&mut self, read: Read) {
        self.queued.push(read);
    }

    pub fn send_requests<S: Storage>(&mut self, library: &mut RawNode<S>) {
        if self.queued.is_empty() || !library.raft.commit_to_current_term() {
            return;
        }
        for read in self.queued.drain(..) {
            self.requests += 1;
            let number = self.requests.to_le_bytes().to_vec();
            library.read_index(number.clone());
            self.requested.push((number, read));
        }
    }

    pub fn on_confirmed(&mut self, state: &ReadState) {
        let is_confirmed = |(number, _): &mut (Vec<u8>, Read)| *number == state.request_ctx;
        let confirmed = self.requested.extract_if(.., is_confirmed);
        self.confirmed
            .extend(confirmed.map(|(_, read)| (state.index, read)));
    }

    pub fn answer<P>(&mut self, applied: u64, machine: &KvMachine, ctx: &mut Context<P>)
    where
        P: Process<Response = KvResponse>,
    {
        for (_, read) in self
            .confirmed
            .extract_if(.., |(index, _)| *index <= applied)
        {
            read.send_value(machine, ctx);
        }
    }

    /// Returns the reads that the library forgets if the leader steps down.
    pub fn take_unconfirmed(&mut self) -> impl Iterator<Item = Read> {
        self.queued
            .drain(..)
            .chain(self.requested.drain(..).map(|(_, read)| read))
    }
}
