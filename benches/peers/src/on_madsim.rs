//! Runs W1 to W3 on madsim, with its datagram endpoints. Sending and receiving each take at least
//! 1 ms there, so messages need more simulated time than in the other simulators.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use madsim::net::Endpoint;
use madsim::runtime::Runtime;
use madsim::time::{TimeHandle, sleep, timeout};

use crate::async_node::{Host, PAYLOAD, run_node};
use crate::workload::{Progress, SEED, Simulation, Workload};

const TAG: u64 = 1;

/// The simulated time between two looks at the progress.
const STEP: Duration = Duration::from_millis(100);

pub(crate) fn start(workload: Workload) -> Option<Simulation> {
    let Workload::Messages(traffic) = workload else {
        return None;
    };

    let [min, max] = traffic.latency();
    let mut config = madsim::Config::default();
    config.net.send_latency = min..max + Duration::from_nanos(1);
    let runtime = Runtime::with_seed_and_config(SEED, config);

    let delivered = Arc::new(AtomicU64::new(0));
    for id in 0..traffic.nodes() {
        let delivered = Arc::clone(&delivered);
        let node = runtime.create_node().ip(address_of(id).ip()).build();
        node.spawn(async move {
            let endpoint = Endpoint::bind(address_of(id)).await;
            let host = MadsimHost(Arc::new(endpoint.expect("the address is free")));
            run_node(traffic, id, host, &delivered).await;
        });
    }

    Some(Box::new(move |messages| {
        let count = || delivered.load(Ordering::Relaxed);
        let goal = count() + messages;

        runtime.block_on(async {
            while count() < goal {
                sleep(STEP).await;
            }

            Progress {
                units: count(),
                simulated_time: TimeHandle::current().elapsed(),
            }
        })
    }))
}

/// The address exists only in the simulated network.
fn address_of(node: u32) -> SocketAddr {
    let first = Ipv4Addr::new(10, 0, 0, 1).to_bits();
    (Ipv4Addr::from_bits(first + node), 1).into()
}

struct MadsimHost(Arc<Endpoint>);

impl Host for MadsimHost {
    async fn send(&self, to: u32) {
        let result = self.0.send_to(address_of(to), TAG, &PAYLOAD).await;
        result.expect("the network has no faults");
    }

    fn send_after(&self, to: u32, delay: Duration) {
        let host = MadsimHost(Arc::clone(&self.0));
        madsim::task::spawn(async move {
            sleep(delay).await;
            host.send(to).await;
        });
    }

    async fn receive(&self) {
        let mut buffer = PAYLOAD;
        let result = self.0.recv_from(TAG, &mut buffer).await;
        result.expect("the network has no faults");
    }

    async fn receive_within(&self, limit: Duration) -> bool {
        timeout(limit, self.receive()).await.is_ok()
    }

    async fn sleep(&self, duration: Duration) {
        sleep(duration).await;
    }
}
