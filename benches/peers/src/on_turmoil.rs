//! Runs W1 to W3 on turmoil, with its UDP sockets and its default tick of 1 ms. turmoil has no
//! uniform latency, so W2 has an exponential latency in the same range.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};
use turmoil::net::UdpSocket;

use crate::async_node::{Host, PAYLOAD, run_node};
use crate::workload::{Progress, SEED, Simulation, Workload};

const PORT: u16 = 1;

/// Each tick visits every pair of nodes, so a larger cluster would take minutes.
const MAX_NODES: u32 = 100;

pub(crate) fn start(workload: Workload) -> Option<Simulation> {
    let traffic = match workload {
        Workload::Messages(traffic) if traffic.nodes() <= MAX_NODES => traffic,
        _ => return None,
    };

    let [min, max] = traffic.latency();
    let mut simulation = turmoil::Builder::new()
        .rng_seed(SEED)
        .simulation_duration(Duration::MAX)
        .min_message_latency(min)
        .max_message_latency(max)
        .udp_capacity(MAX_NODES as usize)
        .build();

    let find_address = |id| SocketAddr::from((simulation.lookup(format!("n{id}")), PORT));
    let addresses: Rc<[SocketAddr]> = (0..traffic.nodes()).map(find_address).collect();
    let delivered = Rc::new(AtomicU64::new(0));

    for id in 0..traffic.nodes() {
        let addresses = Rc::clone(&addresses);
        let delivered = Rc::clone(&delivered);
        simulation.client(format!("n{id}"), async move {
            let socket = Rc::new(UdpSocket::bind(("0.0.0.0", PORT)).await?);
            run_node(traffic, id, TurmoilHost { socket, addresses }, &delivered).await;
            Ok(())
        });
    }

    Some(Box::new(move |messages| {
        let count = || delivered.load(Ordering::Relaxed);
        let goal = count() + messages;
        while count() < goal {
            simulation.step().expect("no node fails");
        }

        Progress {
            units: count(),
            simulated_time: simulation.elapsed(),
        }
    }))
}

#[derive(Clone)]
struct TurmoilHost {
    socket: Rc<UdpSocket>,
    addresses: Rc<[SocketAddr]>,
}

impl Host for TurmoilHost {
    async fn send(&self, to: u32) {
        let address = self.addresses[to as usize];
        let result = self.socket.send_to(&PAYLOAD, address).await;
        result.expect("the network has no faults");
    }

    fn send_after(&self, to: u32, delay: Duration) {
        let host = self.clone();
        tokio::task::spawn_local(async move {
            sleep(delay).await;
            host.send(to).await;
        });
    }

    async fn receive(&self) {
        let mut buffer = PAYLOAD;
        let result = self.socket.recv_from(&mut buffer).await;
        result.expect("the network has no faults");
    }

    async fn receive_within(&self, limit: Duration) -> bool {
        timeout(limit, self.receive()).await.is_ok()
    }

    async fn sleep(&self, duration: Duration) {
        sleep(duration).await;
    }
}
