//! Keeps the values that a program has assigned to the public fields of a scenario.
//!
//! A seed replaces these fields by those of its variant, and by the settings that it draws. An
//! assignment takes precedence, as a key in the file does.

use super::search::Swarm;
use super::{Limits, Scenario};
use crate::base::keys::Settings;
use crate::clocks::ClockConfig;
use crate::network::{LinkConfig, NetworkConfig};
use crate::storage::DiskConfig;
use crate::workload::WorkloadConfig;

pub(super) trait KeepAssignments {
    /// `self` is the value of a seed. It takes each part in which `current` differs from `read`.
    fn keep_assignments(&mut self, current: &Self, read: &Self);
}

/// The pattern fails to compile if a field is in none of the three lists.
macro_rules! keep_assignments {
    ($($Type:ident { whole: $($whole:ident)*; parts: $($part:ident)*; other: $($other:ident)*; })+) => {$(
        impl KeepAssignments for $Type {
            fn keep_assignments(&mut self, current: &Self, read: &Self) {
                let $Type { $($whole,)* $($part,)* $($other: _,)* } = self;

                $(if current.$whole != read.$whole {
                    $whole.clone_from(&current.$whole);
                })*
                $($part.keep_assignments(&current.$part, &read.$part);)*
            }
        }
    )+};
}

keep_assignments! {
    Scenario {
        whole: name description protocol seed forks records_states records_injections duration nodes
            role_starts role_keys bugs service_time faults triggers pins max_down liveness node_settings
            promises stops_at_violation measures warmup expect sometimes overrides warnings;
        parts: network disk clock clients swarm protocol_settings limits;
        other: variants settings_check tables;
    }
    NetworkConfig {
        whole: fifo overrides topology;
        parts: links;
        other: ;
    }
    LinkConfig {
        whole: latency loss duplicate corrupt reorder reorder_by bursts bandwidth buffer;
        parts: ;
        other: ;
    }
    DiskConfig {
        whole: sync torn fail_sync bit_rot;
        parts: ;
        other: ;
    }
    ClockConfig {
        whole: offset drift drift_most poll poll_error;
        parts: ;
        other: ;
    }
    WorkloadConfig {
        whole: clients open think keys skew mix readers until reads_back reads_back_after timeout retry ask;
        parts: ;
        other: ;
    }
    Swarm {
        whole: settings chance kinds nodes commands random_commands stragglers message_kinds variations moments;
        parts: ;
        other: ;
    }
    Limits {
        whole: events events_at_once pending operations message_bytes transit_bytes memory_bytes;
        parts: ;
        other: ;
    }
}

impl KeepAssignments for Option<Swarm> {
    fn keep_assignments(&mut self, current: &Self, read: &Self) {
        match (self.as_mut(), current, read) {
            (Some(own), Some(current), Some(read)) => own.keep_assignments(current, read),
            _ if current != read => self.clone_from(current),
            _ => {}
        }
    }
}

impl KeepAssignments for Settings {
    fn keep_assignments(&mut self, current: &Self, read: &Self) {
        if current == read {
            return;
        }

        for (key, value) in current.iter() {
            let is_as_read = read.iter().any(|old| old == (key, value))
                && read.is_set_by_scenario(key) == current.is_set_by_scenario(key);
            if !is_as_read {
                self.insert_setting(key, value.clone());
            }
        }
    }
}
