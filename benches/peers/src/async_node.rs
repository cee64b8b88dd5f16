//! Runs a node of W1 to W3 as a task. madsim and turmoil supply its socket and its timers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::workload::{Choices, GOSSIP_RETRY, HEARTBEAT_INTERVAL, Traffic};

pub(crate) const PAYLOAD: [u8; 16] = [0; 16];

/// A message to a socket that does not exist yet is lost, so all nodes wait before they send.
const START_DELAY: Duration = Duration::from_millis(20);

/// The datagram socket and the timers of one node.
pub(crate) trait Host {
    async fn send(&self, to: u32);

    /// Sends in a new task, so that the node can receive in the meantime.
    fn send_after(&self, to: u32, delay: Duration);

    async fn receive(&self);

    /// Returns false if no message has arrived in time.
    async fn receive_within(&self, timeout: Duration) -> bool;

    async fn sleep(&self, duration: Duration);
}

pub(crate) async fn run_node(traffic: Traffic, id: u32, host: impl Host, delivered: &AtomicU64) {
    let mut choices = Choices::of_node(id);

    // The simulators have one thread, so the counter needs no atomic addition.
    let count_message =
        || delivered.store(delivered.load(Ordering::Relaxed) + 1, Ordering::Relaxed);

    host.sleep(START_DELAY).await;
    match traffic {
        Traffic::PingPong => {
            if id == 0 {
                host.send(1).await;
            }

            loop {
                host.receive().await;
                count_message();
                host.send(1 - id).await;
            }
        }
        Traffic::Gossip { nodes } => loop {
            // A message to the sender itself would skip the network of turmoil.
            let to = (id + 1 + choices.draw_receiver(nodes - 1)) % nodes;
            if choices.loses_rumour() {
                host.send_after(to, GOSSIP_RETRY);
            } else {
                host.send(to).await;
            }

            host.receive().await;
            count_message();
        },
        Traffic::Heartbeats if id == 0 => loop {
            for follower in 1..traffic.nodes() {
                host.send(follower).await;
            }
            host.sleep(HEARTBEAT_INTERVAL).await;
        },
        Traffic::Heartbeats => loop {
            let is_in_time = host.receive_within(choices.draw_election_timeout()).await;
            assert!(is_in_time, "a follower has missed a heartbeat");
            count_message();
        },
    }
}
