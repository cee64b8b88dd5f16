//! A replicated map of integers. It knows nothing of atropos.
//!
//! Usage: `raft-kv [--no-sync] ID HOST...`. Clients and peers send lines of JSON to the port 7000.

mod log;
mod network;
mod state;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use openraft::{BasicNode, Config, SnapshotPolicy};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use network::{AppendResponse, Message, PORT};

openraft::declare_raft_types!(Types: D = state::Command, R = serde_json::Value);

type Raft = openraft::Raft<Types, state::State>;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (flags, words): (Vec<_>, Vec<_>) = std::env::args()
        .skip(1)
        .partition(|word| word == "--no-sync");
    let (id, hosts) = words
        .split_first()
        .ok_or("usage: raft-kv [--no-sync] ID HOST...")?;
    let members: BTreeMap<u64, BasicNode> = (0..).zip(hosts.iter().map(BasicNode::new)).collect();

    let config = Config {
        heartbeat_interval: 100,
        election_timeout_min: 300,
        election_timeout_max: 600,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    };
    let log = log::Log::open("raft.log", flags.is_empty())?;
    let state = state::State::default();
    let raft = Raft::new(
        id.parse()?,
        Arc::new(config.validate()?),
        network::Network,
        log,
        state,
    )
    .await?;

    // openraft permits this on all members at once, and refuses it after a restart.
    let _ = raft.initialize(members).await;

    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    let mut metrics = raft.metrics();
    let mut last_state = None;

    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(serve(accepted?.0, raft.clone()))),
            changed = metrics.changed() => {
                changed?;
                let metrics = metrics.borrow_watched();
                metrics.running_state.clone()?;

                let state = Some((metrics.state, metrics.current_term));
                if std::mem::replace(&mut last_state, state) != state {
                    println!("{:?} in term {}", metrics.state, metrics.current_term);
                }
            }
        }
    }
}

async fn serve(stream: TcpStream, raft: Raft) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();

    while let Some(line) = lines.next_line().await? {
        let response = match serde_json::from_str(&line) {
            Ok(Message::Append(request)) => json!(append(request, &raft).await),
            Ok(Message::Vote(request)) => json!(raft.vote(request).await.ok()),
            Err(_) => execute(serde_json::from_str(&line)?, &raft).await,
        };
        writer.write_all(format!("{response}\n").as_bytes()).await?;
    }
    Ok(())
}

async fn append(request: AppendEntriesRequest<Types>, raft: &Raft) -> Option<AppendResponse> {
    let result = raft.append_entries(request).await.ok()?;
    Some(result.map_err(Into::into))
}

/// Reads go through the log too.
async fn execute(command: state::Command, raft: &Raft) -> serde_json::Value {
    if !raft.metrics().borrow_watched().state.is_leader() {
        return json!({ "type": "error", "code": 11, "text": "not the leader" });
    }

    // Another leader can still commit an entry that this one has given up.
    match raft.client_write(command).await {
        Ok(response) => response.data,
        Err(error) => json!({ "type": "error", "code": 13, "text": error.to_string() }),
    }
}
