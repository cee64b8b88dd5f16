//! The calls between the members, as lines of JSON over TCP.

use std::io;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::{LogIdOf, SnapshotOf, VoteOf};
use openraft::{BasicNode, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::Types;

pub const PORT: u16 = 7000;

type Result<T, E = RPCError<Types>> = std::result::Result<T, E>;

#[derive(Serialize, Deserialize)]
pub enum Message {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
}

/// Unlike `AppendResult`, it implements the traits of serde.
pub type AppendResponse = Result<Option<LogIdOf<Types>>, StreamAppendError<Types>>;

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

    async fn call<T: DeserializeOwned>(&mut self, message: Message) -> Result<T> {
        let response = self.exchange(message).await;
        response.map_err(|error| Unreachable::new(&error).into())
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>> {
        let response: AppendResponse = self.call(Message::Append(request)).await?;
        Ok(response.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>> {
        self.call(Message::Vote(request)).await
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("the server takes no snapshots")
    }
}
