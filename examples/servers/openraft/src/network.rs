//! The calls between the members, as lines of JSON over TCP.

use std::error::Error;
use std::io;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, RaftNetwork, RaftNetworkFactory};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::Types;

pub const PORT: u16 = 7000;

type Result<T, E = RaftError<u64>> = std::result::Result<T, RPCError<u64, BasicNode, E>>;

#[derive(Serialize, Deserialize)]
pub enum Message {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
}

pub struct Network;

pub struct Peer {
    host: String,
    stream: Option<BufReader<TcpStream>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Peer {
        Peer {
            host: node.addr.clone(),
            stream: None,
        }
    }
}

impl Peer {
    /// openraft cancels a call that times out. That closes the stream, so no late response can
    /// answer the next call.
    async fn exchange<T: DeserializeOwned>(&mut self, message: Message) -> io::Result<T> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect((&*self.host, PORT)).await?),
        };

        let request = serde_json::to_string(&message)? + "\n";
        stream.write_all(request.as_bytes()).await?;

        let mut response = String::new();
        stream.read_line(&mut response).await?;
        let response = serde_json::from_str(&response)?;

        self.stream = Some(stream);
        Ok(response)
    }

    async fn call<T: DeserializeOwned, E: Error>(&mut self, message: Message) -> Result<T, E> {
        let response = self.exchange(message).await;
        response.map_err(|error| Unreachable::new(&error).into())
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>> {
        self.call(Message::Append(request)).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Result<VoteResponse<u64>> {
        self.call(Message::Vote(request)).await
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        unreachable!("the server takes no snapshots")
    }
}
