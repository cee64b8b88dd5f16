//! The protocols of the groups: Raft for the map, and one of three protocols for the data.
//!
//! The three are variants of one enum, so that the compiler generates the engine only once.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use super::config::GroupKind;
use super::host::MemberContext;
use super::store::{StoreAnswer, StoreCommand};
use super::{Bug, Config, ShardMap, ShardStore};
use crate::base::{ClientId, JournalId, NodeId, SimDuration, Ticket};
use crate::process::{Boot, Either, Payload, Process, RequestId};
use crate::protocols::multi_paxos::MultiPaxos;
use crate::protocols::primary_secondary::{PrimarySecondary, Replica};
use crate::protocols::raft::{self, Raft, RaftBugs, RaftConfig};
use crate::protocols::surviving_state::ReplicatedLog;
use crate::replication::{GroupMember, GroupSettings, LogRequest};

pub(super) type MapMember = Raft<ShardMap>;
pub(super) type RaftMember = Raft<ShardStore>;
pub(super) type PaxosMember = MultiPaxos<ShardStore>;
pub(super) type PrimarySecondaryMember = PrimarySecondary<Replica<ShardStore>, Raft>;

/// A value of the protocol that the key `group` selects. All values of a run have the same variant,
/// so digests and traces leave it out.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum ByProtocol<R, M, P> {
    Raft(R),
    MultiPaxos(M),
    PrimarySecondary(P),
}

/// Evaluates `$body` with the content of any variant of [`ByProtocol`].
macro_rules! with_any_protocol {
    ($value:expr, |$inner:ident| $body:expr) => {
        match $value {
            ByProtocol::Raft($inner) => $body,
            ByProtocol::MultiPaxos($inner) => $body,
            ByProtocol::PrimarySecondary($inner) => $body,
        }
    };
    ($first:expr, $second:expr, |$one:ident, $other:ident| $body:expr) => {
        match ($first, $second) {
            (ByProtocol::Raft($one), ByProtocol::Raft($other)) => $body,
            (ByProtocol::MultiPaxos($one), ByProtocol::MultiPaxos($other)) => $body,
            (ByProtocol::PrimarySecondary($one), ByProtocol::PrimarySecondary($other)) => $body,
            _ => unreachable!("all data groups have the same protocol"),
        }
    };
}

pub(super) use with_any_protocol;

/// An associated type of [`Process`], for a member of a data group.
macro_rules! of_data_member {
    ($Type:ident) => {
        ByProtocol<
            <RaftMember as Process>::$Type,
            <PaxosMember as Process>::$Type,
            <PrimarySecondaryMember as Process>::$Type,
        >
    };
}

pub(super) type DataMember = ByProtocol<RaftMember, PaxosMember, PrimarySecondaryMember>;
pub(super) type DataConfig = of_data_member!(Config);
type DataMessage = of_data_member!(Message);
type DataRecord = of_data_member!(Record);
pub(super) type DataTimer = of_data_member!(Timer);
type DataObservation = of_data_member!(Observation);
pub(super) type DataContext<'a, 'b> = MemberContext<'a, 'b, StoreAnswer>;

pub(super) type AnyMessage = Either<<MapMember as Process>::Message, DataMessage>;
pub(super) type AnyRecord = Either<<MapMember as Process>::Record, DataRecord>;
pub(super) type AnyTimer = Either<<MapMember as Process>::Timer, DataTimer>;
pub(super) type AnyObservation = Either<<MapMember as Process>::Observation, DataObservation>;

/// Converts between the types of a member and those of its server.
pub(super) trait Hosted: Process {
    fn wrap_message(message: Self::Message) -> AnyMessage;
    fn wrap_record(record: Self::Record) -> AnyRecord;
    fn wrap_timer(timer: Self::Timer) -> AnyTimer;
    fn wrap_observation(observation: Self::Observation) -> AnyObservation;
    fn unwrap_record(record: AnyRecord) -> Option<Self::Record>;
    fn can_share_timer(timer: Self::Timer) -> bool;
}

/// `$wrapped` serves as an expression and as a pattern.
macro_rules! hosted {
    ($Member:ty: $own:ident => $($wrapped:tt)+) => {
        impl Hosted for $Member {
            #[inline]
            fn wrap_message($own: Self::Message) -> AnyMessage {
                $($wrapped)+
            }

            #[inline]
            fn wrap_record($own: Self::Record) -> AnyRecord {
                $($wrapped)+
            }

            #[inline]
            fn wrap_timer($own: Self::Timer) -> AnyTimer {
                $($wrapped)+
            }

            #[inline]
            fn wrap_observation($own: Self::Observation) -> AnyObservation {
                $($wrapped)+
            }

            fn unwrap_record(record: AnyRecord) -> Option<Self::Record> {
                match record {
                    $($wrapped)+ => Some($own),
                    _ => None,
                }
            }

            #[inline]
            fn can_share_timer(timer: Self::Timer) -> bool {
                Self::is_heartbeat_timer(timer)
            }
        }
    };
}

hosted!(MapMember: own => Either::First(own));
hosted!(RaftMember: own => Either::Second(ByProtocol::Raft(own)));
hosted!(PaxosMember: own => Either::Second(ByProtocol::MultiPaxos(own)));
hosted!(PrimarySecondaryMember: own => Either::Second(ByProtocol::PrimarySecondary(own)));

impl GroupKind {
    pub(super) fn members_per_server(self) -> u32 {
        match self {
            GroupKind::Raft => RaftMember::MEMBERS_PER_SERVER,
            GroupKind::MultiPaxos => PaxosMember::MEMBERS_PER_SERVER,
            GroupKind::PrimarySecondary => PrimarySecondaryMember::MEMBERS_PER_SERVER,
        }
    }

    pub(super) fn estimate_recovery_time(
        self,
        group: &GroupSettings,
        hop: SimDuration,
        vote: SimDuration,
    ) -> SimDuration {
        let estimate = match self {
            GroupKind::Raft => RaftMember::estimate_recovery_time,
            GroupKind::MultiPaxos => PaxosMember::estimate_recovery_time,
            GroupKind::PrimarySecondary => PrimarySecondaryMember::estimate_recovery_time,
        };
        estimate(group, hop, vote)
    }
}

pub(super) fn configure_data_members(config: &Config) -> DataConfig {
    let group = config.group_settings();
    match config.group {
        GroupKind::Raft => ByProtocol::Raft(configure_raft(config)),
        GroupKind::MultiPaxos => ByProtocol::MultiPaxos(PaxosMember::configure(&group)),
        GroupKind::PrimarySecondary => {
            ByProtocol::PrimarySecondary(PrimarySecondaryMember::configure(&group))
        }
    }
}

pub(super) fn configure_raft(config: &Config) -> RaftConfig {
    let mut own = RaftMember::configure(&config.group_settings());
    if config.bugs.has_bug(Bug::ReadsBeforeNoop) {
        own.bugs = RaftBugs::from_bug(raft::Bug::ReadsBeforeNoop);
    }
    own
}

impl DataMember {
    /// Recovers the member from `journal`. `store` is the state before the first log entry.
    pub(super) fn start(
        config: &DataConfig,
        store: ShardStore,
        boot: &mut Boot<AnyRecord>,
        journal: JournalId,
        ctx: &mut DataContext,
    ) -> Self {
        match config {
            ByProtocol::Raft(config) => {
                let boot = take_journal::<RaftMember>(boot, journal);
                ByProtocol::Raft(Raft::start_member(config, store, boot, ctx))
            }
            ByProtocol::MultiPaxos(config) => {
                let boot = take_journal::<PaxosMember>(boot, journal);
                ByProtocol::MultiPaxos(MultiPaxos::start_member(config, store, boot, ctx))
            }
            ByProtocol::PrimarySecondary(config) => {
                let boot = take_journal::<PrimarySecondaryMember>(boot, journal);
                ByProtocol::PrimarySecondary(PrimarySecondary::start_member(
                    config, store, boot, ctx,
                ))
            }
        }
    }

    #[inline]
    pub(super) fn on_message(&mut self, from: NodeId, message: DataMessage, ctx: &mut DataContext) {
        with_any_protocol!(self, message, |own, inner| own.on_message(from, inner, ctx));
    }

    #[inline]
    pub(super) fn on_timer(&mut self, timer: DataTimer, ctx: &mut DataContext) {
        with_any_protocol!(self, timer, |own, inner| own.on_timer(inner, ctx));
    }

    #[inline]
    pub(super) fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: LogRequest<StoreCommand>,
        ctx: &mut DataContext,
    ) {
        with_any_protocol!(self, |own| own.on_request(client, id, request, ctx));
    }

    #[inline]
    pub(super) fn on_durable(&mut self, write: Ticket, ctx: &mut DataContext) {
        with_any_protocol!(self, |own| own.on_durable(write, Ok(()), ctx));
    }

    #[inline]
    pub(super) fn leads(&self) -> Option<u64> {
        with_any_protocol!(self, |own| own.leads())
    }

    pub(super) fn takes_part(&self) -> bool {
        with_any_protocol!(self, |own| own.takes_part())
    }

    /// Returns `None` if the member stores no data.
    #[inline]
    pub(super) fn state_machine(&mut self) -> Option<&mut ShardStore> {
        with_any_protocol!(self, |own| own.state_machine())
    }

    /// Returns the state from which a group with these `members` would continue.
    pub(super) fn find_surviving_store(members: &[&Self]) -> Option<ShardStore> {
        let mut raft = Vec::new();
        let mut paxos = Vec::new();
        let mut primary_secondary = Vec::new();

        for member in members {
            match member {
                ByProtocol::Raft(own) => raft.push(own),
                ByProtocol::MultiPaxos(own) => paxos.push(own),
                ByProtocol::PrimarySecondary(own) => primary_secondary.push(own),
            }
        }

        match members.first()? {
            ByProtocol::Raft(_) => Raft::find_surviving_machine(&raft),
            ByProtocol::MultiPaxos(_) => MultiPaxos::find_surviving_machine(&paxos),
            ByProtocol::PrimarySecondary(_) => {
                PrimarySecondary::find_surviving_machine(&primary_secondary)
            }
        }
    }
}

/// Returns the records of `journal` as the default journal of a member.
pub(super) fn take_journal<Q: Hosted>(
    boot: &mut Boot<AnyRecord>,
    journal: JournalId,
) -> Boot<Q::Record> {
    let records = boot
        .take(journal)
        .into_iter()
        .filter_map(|record| record.map(Q::unwrap_record).transpose());
    let journals = vec![(JournalId::default(), records.collect())];

    Boot::new(boot.kind, boot.incarnation, journals)
}

impl<R: Payload, M: Payload, P: Payload> Payload for ByProtocol<R, M, P> {
    #[inline]
    fn size(&self) -> u32 {
        with_any_protocol!(self, |own| own.size())
    }

    fn kind(&self) -> &'static str {
        with_any_protocol!(self, |own| own.kind())
    }
}

impl<R: Hash, M: Hash, P: Hash> Hash for ByProtocol<R, M, P> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        with_any_protocol!(self, |own| own.hash(state));
    }
}

impl<R: Debug, M: Debug, P: Debug> Debug for ByProtocol<R, M, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        with_any_protocol!(self, |own| own.fmt(f))
    }
}
