//! Notices a port that has served clients, and now only refuses them.
//!
//! The end of a server does not show if its wrapper or its master lives on, or if it never finishes its
//! next start. Its port shows both.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::{SimDuration, SimTime};

/// A server that has just started may still be recovering, or copying the state of a peer.
const MIN_TIME_OF_REFUSALS: SimDuration = SimDuration::from_secs(5);

#[derive(Default)]
pub(super) struct Services(BTreeMap<u16, Service>);

/// What has happened to a port since it last accepted a client, or since the last start of the host.
#[derive(Default)]
struct Service {
    end_of_process: Option<SimTime>,
    /// The times of the first and of the last one.
    refusals: Option<[SimTime; 2]>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DeadPort {
    pub(crate) port: u16,
    pub(crate) first_refusal: SimTime,
    /// The time at which a process has ended while it listened there.
    pub(crate) end_of_process: Option<SimTime>,
}

impl Services {
    pub(super) fn add_attempt(&mut self, port: u16, is_listening: bool, now: SimTime) {
        if is_listening {
            self.0.insert(port, Service::default());
        } else if let Some(service) = self.0.get_mut(&port) {
            service.refusals.get_or_insert([now; 2])[1] = now;
        }
    }

    /// Returns false if no client has used the port.
    pub(super) fn end_process(&mut self, port: u16, now: SimTime) -> bool {
        let service = self.0.get_mut(&port);
        service
            .map(|service| service.end_of_process = Some(now))
            .is_some()
    }

    pub(super) fn stop_host(&mut self) {
        self.0
            .values_mut()
            .for_each(|service| *service = Service::default());
    }

    pub(super) fn find_dead_port(&self, listening: &BTreeSet<u16>) -> Option<DeadPort> {
        self.0.iter().find_map(|(&port, service)| {
            let [first_refusal, last] = service.refusals?;
            let is_dead =
                !listening.contains(&port) && last.since(first_refusal) >= MIN_TIME_OF_REFUSALS;

            is_dead.then_some(DeadPort {
                port,
                first_refusal,
                end_of_process: service.end_of_process,
            })
        })
    }
}
