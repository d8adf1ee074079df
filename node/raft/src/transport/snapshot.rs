//! Resumable snapshot transfer: begin, chunks from the receiver's offset, end. Each reply has its own timeout, so a
//! large snapshot may take as long as it needs while it makes progress.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BufMut;
use openraft::alias::SnapshotMetaOf;
use tokio::time::timeout;

use super::Conn;
use super::dial::{DialError, Link};
use super::frame::{Frame, FrameError, Tag, decode, encode};
use super::inbox::{IncomingSnapshot, SnapshotSink, TransferLock};
use super::peers::Peers;
use super::server::RaftHandler;
use super::wire::{Lane, SnapshotAt, SnapshotBegin, SnapshotDone, SnapshotFailed};
use limits::SNAPSHOT_CHUNK_BYTES;
use storage::background::blocking;
use storage::types::{StoredMembership, TypeConfig, Vote};

/// Keep-alive interval of a receiver that is still installing.
const BUSY_EVERY: Duration = Duration::from_secs(1);
/// The receiver's idle timeout.
const IDLE: Duration = Duration::from_secs(60);
/// How many unacknowledged chunks may be in flight.
const CHUNKS_IN_FLIGHT: u64 = 4;

pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// A snapshot that is sent to a peer. Reads block.
pub trait SnapshotSource: Send + Sync + 'static {
    /// Equal ids mean equal bytes.
    fn id(&self) -> String;
    fn bytes(&self) -> u64;
    /// Reads up to `length` bytes. Returns fewer only at the end.
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>>;
}

/// What the state machine hands to openraft as a snapshot.
pub trait SnapshotData: Send + Sync + 'static {
    /// Blocks, and may read gigabytes.
    fn to_source(&self) -> io::Result<Arc<dyn SnapshotSource>>;
}

#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("cannot read the snapshot: {0}")]
    Read(io::Error),
    #[error("the receiver rejected the snapshot: {0}")]
    Rejected(String),
}

/// Sends a snapshot over its own connection, which ends with the transfer. Returns the receiver's vote once the
/// snapshot is installed there.
pub(crate) async fn send(
    link: &Link,
    vote: &Vote,
    meta: &SnapshotMeta,
    data: impl SnapshotData,
) -> Result<Vote, SendError> {
    let chunk_timeout = link.local.options.chunk_timeout;
    // The export is too much work for a member that is down, and takes too long to hold a connection idle.
    drop(link.dial(Lane::Snapshot).await?);
    let source = blocking(move || data.to_source()).await;
    let source = source.map_err(SendError::Read)?;
    let conn = &mut link.dial(Lane::Snapshot).await?;
    let bytes = source.bytes();
    let begin = SnapshotBegin {
        vote: (*vote).into(),
        last: meta.last_log_id.map(Into::into),
        membership_log_id: meta.last_membership.log_id().map(Into::into),
        membership: meta.last_membership.membership().into(),
        id: source.id(),
        bytes,
    };
    conn.writer.push(Tag::SnapshotBegin, &begin)?;
    let mut acknowledged = position(exchange(conn, chunk_timeout).await?, bytes)?;
    let mut sent = acknowledged;
    while acknowledged < bytes {
        while sent < bytes && sent - acknowledged < CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES as u64 {
            let (source, offset) = (Arc::clone(&source), sent);
            let chunk = blocking(move || source.read_at(offset, SNAPSHOT_CHUNK_BYTES));
            let chunk = chunk.await.map_err(SendError::Read)?;
            sent += chunk.len() as u64;
            conn.writer.push_with(Tag::SnapshotChunk, |buffer| {
                encode(Tag::SnapshotChunk, &SnapshotAt { offset }, buffer)?;
                buffer.put_slice(&chunk);
                Ok(())
            })?;
            timeout(chunk_timeout, conn.writer.drive())
                .await
                .map_err(|_| SendError::Timeout(chunk_timeout))?
                .map_err(FrameError::from)?;
        }
        acknowledged = position(exchange(conn, chunk_timeout).await?, sent)?;
    }
    conn.writer.push_with(Tag::SnapshotEnd, |_| Ok(()))?;
    loop {
        let frame = exchange(conn, chunk_timeout).await?;
        match frame.tag {
            Tag::SnapshotBusy => {}
            Tag::SnapshotDone => {
                let done: SnapshotDone = frame.decode()?;
                return Ok(done.vote.into());
            }
            _ => return Err(unexpected(frame)),
        }
    }
}

async fn exchange(conn: &mut Conn, chunk_timeout: Duration) -> Result<Frame, SendError> {
    let turn = async {
        conn.writer.drive().await?;
        conn.reader.expect().await
    };
    Ok(timeout(chunk_timeout, turn)
        .await
        .map_err(|_| SendError::Timeout(chunk_timeout))??)
}

fn position(frame: Frame, offset_max: u64) -> Result<u64, SendError> {
    if frame.tag != Tag::SnapshotAt {
        return Err(unexpected(frame));
    }
    let SnapshotAt { offset } = frame.decode()?;
    if offset > offset_max {
        let reason = format!("invalid offset {offset}, beyond {offset_max}");
        return Err(SendError::Rejected(reason));
    }
    Ok(offset)
}

fn unexpected(frame: Frame) -> SendError {
    match frame.tag {
        Tag::SnapshotFailed => match frame.decode::<SnapshotFailed>() {
            Ok(failed) => SendError::Rejected(failed.reason),
            Err(error) => error.into(),
        },
        other => FrameError::Unexpected(other).into(),
    }
}

/// Receives snapshots from one connection, one after another.
pub(super) async fn receive<R: RaftHandler>(
    conn: &mut Conn,
    raft: &R,
    peers: &Peers,
    turn: &TransferLock,
) -> Result<(), FrameError> {
    loop {
        let Some(frame) = next_in_time(conn).await? else {
            return Ok(());
        };
        match frame.tag {
            Tag::SnapshotBegin => {}
            // These frames were already in flight when the transfer was rejected.
            Tag::SnapshotChunk | Tag::SnapshotEnd => continue,
            other => return Err(FrameError::Unexpected(other)),
        }
        let begin: SnapshotBegin = frame.decode()?;
        match take_one(conn, raft, peers, turn, begin).await {
            Ok(vote) => {
                let vote = vote.into();
                conn.writer
                    .push(Tag::SnapshotDone, &SnapshotDone { vote })?
            }
            Err(NotTaken::Connection(error)) => return Err(error),
            Err(NotTaken::Local(reason)) => {
                tracing::warn!(%reason, "rejected an incoming snapshot");
                conn.writer
                    .push(Tag::SnapshotFailed, &SnapshotFailed { reason })?;
            }
        }
        conn.writer.drive().await?;
    }
}

enum NotTaken {
    Connection(FrameError),
    /// The reason goes back to the sender, which retries.
    Local(String),
}

impl From<FrameError> for NotTaken {
    fn from(error: FrameError) -> NotTaken {
        NotTaken::Connection(error)
    }
}

fn local(error: impl std::fmt::Display) -> NotTaken {
    NotTaken::Local(error.to_string())
}

async fn take_one<R: RaftHandler>(
    conn: &mut Conn,
    raft: &R,
    peers: &Peers,
    turn: &TransferLock,
    begin: SnapshotBegin,
) -> Result<Vote, NotTaken> {
    let membership = begin.membership.try_into().map_err(local)?;
    let membership_log_id = begin.membership_log_id.map(Into::into);
    let meta = SnapshotMeta {
        last_log_id: begin.last.map(Into::into),
        last_membership: StoredMembership::new(membership_log_id, membership),
    };
    let incoming = IncomingSnapshot::begin(raft.sink(), turn, begin.id, begin.bytes)
        .await
        .map_err(local)?;
    let arrived = tokio::select! {
        biased;
        arrived = take_chunks(conn, incoming) => arrived?,
        // A partitioned sender would hold the lock until the idle timeout.
        () = peers.wait_for_other_leader(begin.vote.voted_for) => return Err(local("the leader has changed")),
    };
    let data = keep_alive_until(conn, arrived.finish())
        .await?
        .map_err(local)?;
    let install = async {
        // Right after startup, a snapshot could hide that the log lost acknowledged entries.
        peers.wait_for_heartbeat().await;
        raft.install(begin.vote.into(), meta, data).await
    };
    let reply = keep_alive_until(conn, install).await?.map_err(local)?;
    Ok(reply.vote)
}

async fn take_chunks<K: SnapshotSink>(
    conn: &mut Conn,
    mut incoming: IncomingSnapshot<K>,
) -> Result<IncomingSnapshot<K>, NotTaken> {
    loop {
        let offset = incoming.received();
        conn.writer
            .send(Tag::SnapshotAt, &SnapshotAt { offset })
            .await?;
        let mut frame = next_in_time(conn).await?.ok_or(FrameError::Truncated)?;
        match frame.tag {
            Tag::SnapshotEnd => return Ok(incoming),
            Tag::SnapshotChunk => {
                let at: SnapshotAt = decode(frame.tag, &mut frame.body)?;
                incoming = incoming.write(at.offset, frame.body).await.map_err(local)?;
            }
            other => return Err(FrameError::Unexpected(other).into()),
        }
    }
}

async fn next_in_time(conn: &mut Conn) -> Result<Option<Frame>, FrameError> {
    timeout(IDLE, conn.reader.next())
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

async fn keep_alive_until<T>(
    conn: &mut Conn,
    work: impl Future<Output = T>,
) -> Result<T, FrameError> {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            outcome = &mut work => return Ok(outcome),
            () = tokio::time::sleep(BUSY_EVERY) => conn.writer.send(Tag::SnapshotBusy, &()).await?,
        }
    }
}
