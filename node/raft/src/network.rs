//! Implements openraft's network traits on our transport.
//!
//! Each trait is implemented separately, because the defaults of `RaftNetworkV2` grant every pre-vote, drop leadership
//! transfers and disable pipelining.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::alias::SnapshotOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RPCTypes, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::Instant;

use super::transport::append::outcome_in;
use super::transport::append_stream;
use super::transport::frame::{FrameError, Tag, decode_whole, encoded};
use super::transport::mux::CallError;
use super::transport::peers::{Peer, Peers};
use super::transport::snapshot::{SendError, SnapshotData};
use super::transport::wire::{
    Heartbeat, HeartbeatReply, Progress, TransferArgs, TransferReply, VoteArgs, VoteReply,
};
use super::transport::{backoff_delays, snapshot};
use storage::types::{MemberId, MemberName, TypeConfig, Vote};

type C = TypeConfig;

/// A voter syncs its vote before it responds, which can take much longer than the election timeout.
const VOTE_TIMEOUT: Duration = Duration::from_secs(30);

/// `S` is the state machine's snapshot data.
pub struct NetworkFactory<S> {
    peers: Arc<Peers>,
    data: PhantomData<fn() -> S>,
}

impl<S: SnapshotData> NetworkFactory<S> {
    pub fn new(peers: Arc<Peers>) -> NetworkFactory<S> {
        NetworkFactory {
            peers,
            data: PhantomData,
        }
    }

    fn client(&self, target: MemberId, name: &MemberName, is_heartbeat: bool) -> Network<S> {
        Network {
            peer: self.peers.peer(target, name),
            peers: Arc::clone(&self.peers),
            is_heartbeat,
            data: PhantomData,
            retries: None,
            may_checkpoint: true,
        }
    }
}

pub struct Network<S> {
    peers: Arc<Peers>,
    peer: Arc<Peer>,
    /// Heartbeats use a different connection from entries.
    is_heartbeat: bool,
    data: PhantomData<fn() -> S>,
    /// Backoff for reopening the append stream. `None` while it is open.
    retries: Option<Box<dyn Iterator<Item = Duration> + Send + Sync>>,
    /// openraft creates a client for each snapshot round. One checkpoint per round keeps retries from starving it.
    may_checkpoint: bool,
}

impl<S: SnapshotData> RaftNetworkFactory<C> for NetworkFactory<S> {
    type Network = Network<S>;

    async fn new_client(&mut self, target: MemberId, node: &MemberName) -> Network<S> {
        self.client(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: MemberId, node: &MemberName) -> Network<S> {
        self.client(target, node, true)
    }
}

impl<S: SnapshotData> Network<S> {
    async fn control<A: serde::Serialize, B: serde::de::DeserializeOwned>(
        &self,
        tag: Tag,
        action: RPCTypes,
        args: &A,
        ttl: Duration,
    ) -> Result<B, RPCError<C>> {
        decode_whole(tag, self.call(tag, action, args, ttl).await?).map_err(network)
    }

    async fn call(
        &self,
        tag: Tag,
        action: RPCTypes,
        args: &impl serde::Serialize,
        ttl: Duration,
    ) -> Result<Bytes, RPCError<C>> {
        let body = encoded(tag, args).map_err(network)?;
        let deadline = Instant::now() + ttl;
        match self
            .peer
            .control
            .call(tag, Bytes::new(), body, deadline)
            .await
        {
            Ok(reply) => Ok(reply),
            Err(_) if Instant::now() >= deadline => Err(self.timeout(action, ttl).into()),
            Err(error @ CallError::NotSent(_)) => Err(Unreachable::new(&error).into()),
            Err(error @ CallError::Unknown(_)) => Err(NetworkError::new(&error).into()),
        }
    }

    fn timeout(&self, action: RPCTypes, timeout: Duration) -> Timeout<C> {
        Timeout {
            action,
            id: self.peers.member().member_id,
            target: self.peer.link.to,
            timeout,
        }
    }

    async fn request_vote(
        &self,
        tag: Tag,
        rpc: &VoteRequest<C>,
        ttl: Duration,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let args = VoteArgs::from(rpc);
        let reply: VoteReply = self.control(tag, RPCTypes::Vote, &args, ttl).await?;
        Ok(reply.into())
    }

    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<C>,
        ttl: Duration,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let beat = Heartbeat {
            vote: request.vote.into(),
            prev: request.prev_log_id.map(Into::into),
            leader_commit: request.leader_commit.map(Into::into),
        };
        let tag = Tag::Heartbeat;
        let body = self.call(tag, RPCTypes::AppendEntries, &beat, ttl).await?;
        let (reply, progress): (HeartbeatReply, Progress) =
            decode_whole(tag, body).map_err(network)?;
        self.peers
            .record_report(self.peer.link.to, reply.report, progress);
        Ok(outcome_in(reply.outcome))
    }
}

fn network(error: FrameError) -> RPCError<C> {
    NetworkError::new(&error).into()
}

impl<S: SnapshotData> NetBackoff<C> for Network<S> {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(backoff_delays(self.peers.options())))
    }
}

impl<S: SnapshotData> NetStreamAppend<C> for Network<S> {
    fn stream_append<'s, I>(
        &'s mut self,
        input: I,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<C>, RPCError<C>>>, RPCError<C>>>
    where
        I: Stream<Item = AppendEntriesRequest<C>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            if self.is_heartbeat {
                let ttl = option.soft_ttl();
                let network = &*self;
                let beats = input.then(move |request| network.heartbeat(request, ttl));
                let beats: BoxStream<'s, _> = Box::pin(beats);
                return Ok(beats);
            }
            let stream = match append_stream::open(&self.peer, self.peers.options(), input).await {
                Ok(stream) => stream,
                Err(error) => {
                    // openraft applies its own backoff inside `input`, which is not polled while the peer is
                    // unreachable.
                    let pause = self
                        .retries
                        .get_or_insert_with(|| Box::new(backoff_delays(self.peers.options())))
                        .next();
                    tokio::time::sleep(pause.unwrap_or(self.peers.options().retry_longest)).await;
                    return Err(Unreachable::new(&error).into());
                }
            };
            self.retries = None;
            let replies = append_stream::replies(stream).map(|item| match item {
                Ok(outcome) => Ok(outcome_in(outcome)),
                Err(append_stream::AppendError::Timeout(after)) => {
                    Err(self.timeout(RPCTypes::AppendEntries, after).into())
                }
                Err(append_stream::AppendError::Frame(error)) => Err(network(error)),
                Err(error @ append_stream::AppendError::LeftBehind { .. }) => {
                    Err(NetworkError::new(&error).into())
                }
            });
            let replies: BoxStream<'s, _> = Box::pin(replies);
            Ok(replies)
        })
    }
}

impl<S: SnapshotData> NetVote<C> for Network<S> {
    async fn vote(
        &mut self,
        rpc: VoteRequest<C>,
        _option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.request_vote(Tag::Vote, &rpc, VOTE_TIMEOUT).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.request_vote(Tag::PreVote, &rpc, option.soft_ttl())
            .await
    }
}

impl<S: SnapshotData> NetTransferLeader<C> for Network<S> {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        let (args, ttl) = (TransferArgs::from(&req), option.hard_ttl());
        let reply: TransferReply = self
            .control(Tag::TransferLeader, RPCTypes::TransferLeader, &args, ttl)
            .await?;
        Ok(reply.into())
    }
}

impl<S: SnapshotData> NetSnapshot<C> for Network<S> {
    type SnapshotData = S;

    /// Ignores `option`, whose single timeout would have to cover the whole snapshot. Each chunk has its own timeout
    /// instead.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<C, S>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let sending = snapshot::send(
            &self.peer.link,
            &vote,
            &snapshot.meta,
            snapshot.snapshot,
            &mut self.may_checkpoint,
        );
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(SendError::Timeout(after)) => Err(self.timeout(RPCTypes::InstallSnapshot, after).into()),
                Err(error @ (SendError::Frame(_) | SendError::Superseded)) => Err(NetworkError::new(&error).into()),
                Err(error @ (SendError::Dial(_) | SendError::Read(_) | SendError::Rejected(_))) => {
                    Err(Unreachable::new(&error).into())
                }
            },
        }
    }
}
