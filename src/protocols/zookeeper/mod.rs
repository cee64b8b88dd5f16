//! ZooKeeper: a tree of znodes with sessions and watches, replicated by ZAB.
//!
//! The model follows the source of the server where it differs from the paper (Junqueira, Reed and
//! Serafini, *Zab: High-performance broadcast for primary-backup systems*, DSN 2011). Names in
//! brackets are those of its Java classes. `docs/studies/zookeeper.md` lists the differences.
//!
//! | part | files |
//! |---|---|
//! | ZAB | `election`, `leader`, `learner`, and `server` with `replica`, which connect them |
//! | state | `tree`, `transaction`, `database`, `snapshot` |
//! | service | `preparation` on the leader, `client_port` and `watches` on each server |
//! | clients | `api`, `session`, `key_value`, and `recipes` with their own checks |
//! | checks | `event`, `monitor`, `history` |
//!
//! A [`Session`] is the client library. It runs on a client or on a node of your own.

mod api;
mod bugs;
mod client_port;
mod config;
mod database;
mod election;
mod event;
mod history;
mod ids;
mod key_value;
mod leader;
mod learner;
#[doc(hidden)]
mod message;
pub(super) mod moments;
mod monitor;
mod node;
mod path;
mod preparation;
mod protocol;
mod recipes;
mod replica;
mod server;
mod session;
mod snapshot;
#[cfg(test)]
mod tests;
mod transaction;
mod tree;
mod watches;

pub use api::{
    Call, CreateMode, Error, EventKind, Outcome, Query, Request, Response, Update, WatchEvent,
    WatchKind, Znode,
};
pub use bugs::{BUGS, Bug, Bugs};
pub use config::{Config, ReadMode, Recipe, Release};
pub use event::{Event, SyncMode};
pub use ids::{SessionId, Zxid};
pub use key_value::KeyValueClient;
#[doc(hidden)]
pub use message::{EpochAck, Message, Notification, Packet, PeerState, Record, Timer, Vote, Write};
pub use monitor::ZooKeeperMonitor;
pub use node::ZooKeeper;
pub use path::Path;
pub(super) use protocol::PROTOCOL;
pub use recipes::{Access, Contender, ContenderEvent, WorkerEvent};
pub use session::{Session, SessionConfig, SessionEvent, SessionHost};
pub use transaction::{Body, Change, Position, Transaction};
#[doc(hidden)]
pub use {ids::Caller, ids::Origin, tree::Tree};

type Ctx<'a> = crate::process::Context<'a, ZooKeeper>;
