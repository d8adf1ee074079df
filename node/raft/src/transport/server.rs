//! Accepts the other members' connections and serves each by its lane.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use host::net::{TcpListener, TcpStream};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::frame::{FrameError, Tag};
use super::handshake::{self, Caller};
use super::inbox::{SnapshotSink, TransferLock};
use super::peers::Peers;
use super::snapshot::SnapshotMeta;
use super::wire::{Lane, MemberReport, Progress, RejectCause};
use super::{Conn, lock, prepare, serve_append, serve_calls, serve_snapshot};
use limits::{PEER_CONNECTIONS_MAX, PEER_HANDSHAKES_MAX};
use storage::types::{MemberId, TypeConfig, Vote};

const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Raft has stopped on this member, so the connection is closed.
#[derive(Debug, thiserror::Error)]
#[error("Raft has stopped: {0}")]
pub struct Stopped(pub String);

type RaftResult<T> = Result<T, Stopped>;

/// Handles other members' requests to this member's Raft engine.
pub trait RaftHandler: Send + Sync + 'static {
    type Sink: SnapshotSink;

    fn report(&self) -> MemberReport;
    fn progress(&self) -> Progress;
    fn own_vote(&self) -> Vote;
    fn sink(&self) -> &Arc<Self::Sink>;
    /// Returns whether the log can take entries of this size now.
    fn has_room(&self, bytes: usize) -> bool;
    fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> impl Future<Output = RaftResult<AppendResult<TypeConfig>>> + Send;
    fn vote(
        &self,
        args: VoteRequest<TypeConfig>,
    ) -> impl Future<Output = RaftResult<VoteResponse<TypeConfig>>> + Send;
    fn pre_vote(
        &self,
        args: VoteRequest<TypeConfig>,
    ) -> impl Future<Output = RaftResult<VoteResponse<TypeConfig>>> + Send;
    fn transfer_leader(
        &self,
        args: TransferLeaderRequest<TypeConfig>,
    ) -> impl Future<Output = RaftResult<TransferLeaderResponse<TypeConfig>>> + Send;
    /// Installs a received snapshot. An error goes back to the sender, which retries later.
    fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        data: <Self::Sink as SnapshotSink>::Data,
    ) -> impl Future<Output = RaftResult<SnapshotResponse<TypeConfig>>> + Send;
}

/// Handles client requests forwarded by other members. The future is dropped if the caller cancels.
pub trait Forwarded: Send + Sync + 'static {
    fn handle(
        &self,
        from: MemberId,
        request: Bytes,
        deadline: Instant,
    ) -> impl Future<Output = Bytes> + Send;
}

pub struct PeerServer<R, F> {
    pub peers: Arc<Peers>,
    pub raft: Arc<R>,
    pub forwarded: Arc<F>,
}

/// Open connections by member and lane. A newer connection replaces the older one.
#[derive(Default)]
struct Live(Mutex<HashMap<(MemberId, Lane), CancellationToken>>);

impl<R: RaftHandler, F: Forwarded> PeerServer<R, F> {
    /// Serves until `stop` is cancelled. Then every connection is closed.
    pub async fn serve(self, listener: TcpListener, stop: CancellationToken) {
        let shared = Arc::new(Shared {
            server: self,
            live: Live::default(),
            transfer_lock: TransferLock::default(),
        });
        let handshakes = Arc::new(Semaphore::new(PEER_HANDSHAKES_MAX));
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                Some(_) = connections.join_next(), if !connections.is_empty() => {}
                accepted = listener.accept() => match accepted {
                    Ok((tcp, address)) => {
                        let Ok(permit) = Arc::clone(&handshakes).try_acquire_owned() else {
                            tracing::warn!(%address, "too many concurrent peer handshakes; dropping the connection");
                            continue;
                        };
                        let shared = Arc::clone(&shared);
                        let full = connections.len() >= PEER_CONNECTIONS_MAX;
                        connections.spawn(async move {
                            let trust = shared.server.peers.tls().current().trust.clone();
                            let greeted = shared.greet(tcp, address, full).await;
                            drop(permit);
                            if let Some((conn, caller)) = greeted {
                                shared.serve_connection(conn, caller, trust).await;
                            }
                        });
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a peer connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        }
    }
}

struct Shared<R, F> {
    server: PeerServer<R, F>,
    live: Live,
    transfer_lock: TransferLock,
}

impl<R: RaftHandler, F: Forwarded> Shared<R, F> {
    async fn greet(
        &self,
        tcp: TcpStream,
        address: SocketAddr,
        full: bool,
    ) -> Option<(Conn, Caller)> {
        let limit = self.server.peers.options().handshake_timeout;
        match timeout(limit, self.handshake(tcp, full)).await {
            Ok(Ok(greeted)) => return Some(greeted),
            Ok(Err(error)) => tracing::warn!(%address, %error, "peer rejected"),
            Err(_) => tracing::warn!(%address, "peer rejected: handshake timed out"),
        }
        None
    }

    async fn handshake(
        &self,
        tcp: TcpStream,
        full: bool,
    ) -> Result<(Conn, Caller), handshake::HandshakeError> {
        let peers = &self.server.peers;
        prepare(&tcp, peers.options()).map_err(FrameError::Io)?;
        let acceptor = TlsAcceptor::from(Arc::clone(&peers.tls().current().server));
        let stream = acceptor.accept(tcp).await.map_err(FrameError::Io)?;
        let presented = stream.get_ref().1.peer_certificates().map(<[_]>::to_vec);
        let mut conn = Conn::new(stream.into());
        if full {
            let reason = format!("the limit of {PEER_CONNECTIONS_MAX} connections is reached");
            let reject = handshake::reject(RejectCause::Busy, reason);
            conn.writer.send(Tag::Reject, &reject).await?;
            return Err(handshake::HandshakeError::RejectedPeer(reject));
        }
        let caller = handshake::accept(&mut conn, presented, peers.member()).await?;
        Ok((conn, caller))
    }

    async fn serve_connection(&self, mut conn: Conn, caller: Caller, trust: CancellationToken) {
        let key = (caller.member_id, caller.lane);
        let mine = self.live.enter(key);
        let is_closed = tokio::select! {
            () = mine.cancelled() => false,
            // A CA was removed from the bundle. Peers that are still trusted reconnect.
            () = trust.cancelled() => false,
            outcome = self.serve_lane(&mut conn, &caller) => {
                match outcome {
                    Ok(()) => tracing::debug!(peer = caller.member_id.0, lane = ?caller.lane, "peer closed the connection"),
                    Err(FrameError::Io(error)) => {
                        tracing::debug!(peer = caller.member_id.0, lane = ?caller.lane, %error, "peer connection lost");
                    }
                    Err(error) => {
                        tracing::warn!(peer = caller.member_id.0, lane = ?caller.lane, %error, "closed a peer connection after a protocol error");
                    }
                }
                true
            }
        };
        drop(conn);
        self.live.leave(key, &mine);
        if is_closed && caller.lane == Lane::Control {
            let peers = &self.server.peers;
            peers.probe(caller.member_id, &caller.name).await;
        }
    }

    async fn serve_lane(&self, conn: &mut Conn, caller: &Caller) -> Result<(), FrameError> {
        let (raft, peers, from) = (&self.server.raft, &self.server.peers, caller.member_id);
        // A peer pings every `keep_alive`, so after five intervals of silence it is gone.
        let idle = peers.options().keep_alive * 5;
        match caller.lane {
            Lane::Append => serve_append::serve(conn, raft, peers).await,
            Lane::Control => serve_calls::serve_control(conn, from, raft, peers, idle).await,
            Lane::Forward => {
                serve_calls::serve_forward(conn, from, &self.server.forwarded, idle).await
            }
            Lane::Snapshot => {
                serve_snapshot::receive(conn, from, raft, peers, &self.transfer_lock).await
            }
        }
    }
}

impl Live {
    fn enter(&self, key: (MemberId, Lane)) -> CancellationToken {
        let mine = CancellationToken::new();
        let mut live = lock(&self.0);
        if let Some(older) = live.insert(key, mine.clone()) {
            older.cancel();
        }
        mine
    }

    /// Removes a connection's entry, unless a newer connection has replaced it.
    fn leave(&self, key: (MemberId, Lane), mine: &CancellationToken) {
        let mut live = lock(&self.0);
        if !mine.is_cancelled() {
            live.remove(&key);
        }
    }
}
