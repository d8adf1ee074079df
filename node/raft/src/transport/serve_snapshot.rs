//! The receiver's end of a snapshot transfer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::Conn;
use super::checkpoints::Side;
use super::frame::{Frame, FrameError, Tag, decode};
use super::inbox::{IncomingSnapshot, SnapshotSink, TransferLock};
use super::peers::Peers;
use super::server::RaftHandler;
use super::snapshot::{SnapshotMeta, keep_alive_until, report_progress_until};
use super::wire::{DeltaWanted, SnapshotAt, SnapshotBegin, SnapshotDone, SnapshotFailed};
use storage::types::{MemberId, StoredMembership, Vote};

const IDLE: Duration = Duration::from_secs(60);

/// Receives snapshots from one connection, one after another.
pub(super) async fn receive<R: RaftHandler>(
    conn: &mut Conn,
    from: MemberId,
    raft: &Arc<R>,
    peers: &Peers,
    turn: &TransferLock,
) -> Result<(), FrameError> {
    loop {
        let Some(frame) = next_in_time(conn).await? else {
            return Ok(());
        };
        match frame.tag {
            Tag::SnapshotBegin | Tag::DeltaOffer => {}
            // These frames were already in flight when the transfer was rejected.
            Tag::SnapshotChunk | Tag::SnapshotEnd | Tag::SnapshotBusy => continue,
            other => return Err(FrameError::Unexpected(other)),
        }
        match take_one(conn, from, raft, peers, turn, frame).await {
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
    from: MemberId,
    raft: &Arc<R>,
    peers: &Peers,
    turn: &TransferLock,
    first: Frame,
) -> Result<Vote, NotTaken> {
    let (begin, arrived) = tokio::select! {
        biased;
        arrived = transfer(conn, raft.sink(), peers, turn, first) => arrived?,
        // A partitioned sender would hold the lock until the idle timeout.
        () = peers.wait_for_other_leader(from) => return Err(local("the leader has changed")),
    };
    let membership = begin.membership.try_into().map_err(local)?;
    let membership_log_id = begin.membership_log_id.map(Into::into);
    let meta = SnapshotMeta {
        last_log_id: begin.last.map(Into::into),
        last_membership: StoredMembership::new(membership_log_id, membership),
    };
    // Right after startup, a snapshot could hide that the log lost acknowledged entries.
    keep_alive_until(conn, peers.wait_for_heartbeat()).await?;
    let (sink, raft) = (raft.sink(), Arc::clone(raft));
    // It outlives the connection, so that the next transfer cannot overtake it.
    let install = tokio::spawn(async move {
        let (data, _turn) = arrived.finish().await.map_err(local)?;
        raft.install(begin.vote.into(), meta, data)
            .await
            .map_err(local)
    });
    let installed = report_progress_until(conn, install, || sink.work_done()).await?;
    Ok(installed.map_err(local)??.vote)
}

/// `first` is a `SnapshotBegin` or a `DeltaOffer`.
async fn transfer<K: SnapshotSink>(
    conn: &mut Conn,
    sink: &Arc<K>,
    peers: &Peers,
    turn: &TransferLock,
    first: Frame,
) -> Result<(SnapshotBegin, IncomingSnapshot<K>), NotTaken> {
    if first.tag == Tag::SnapshotBegin {
        let begin: SnapshotBegin = first.decode()?;
        // The sender has its snapshot open, so it retries with a newer one instead of waiting.
        let turn = turn.clone().try_lock_owned();
        let turn = turn.map_err(|_| local("another snapshot is being received"))?;
        let (id, bytes) = (begin.id.clone(), begin.bytes);
        let opening = IncomingSnapshot::begin(sink, turn, move |sink| sink.begin(&id, bytes));
        let (incoming, offset) = opening.await.map_err(local)?;
        return Ok((begin, take_chunks(conn, incoming, offset).await?));
    }
    let turn = keep_alive_until(conn, turn.clone().lock_owned()).await?;
    keep_alive_until(conn, peers.checkpoints().request(Side::Receiver)).await?;
    let opening = IncomingSnapshot::begin(sink, turn, |sink| Ok(sink.begin_delta()));
    let (incoming, after_seq) = keep_alive_until(conn, opening).await?.map_err(local)?;
    conn.writer
        .send(Tag::DeltaWanted, &DeltaWanted { after_seq })
        .await?;
    loop {
        let frame = next_in_time(conn).await?.ok_or(FrameError::Truncated)?;
        match frame.tag {
            Tag::SnapshotBusy => {}
            Tag::SnapshotBegin => {
                return Ok((frame.decode()?, take_chunks(conn, incoming, 0).await?));
            }
            other => return Err(FrameError::Unexpected(other).into()),
        }
    }
}

async fn take_chunks<K: SnapshotSink>(
    conn: &mut Conn,
    mut incoming: IncomingSnapshot<K>,
    mut offset: u64,
) -> Result<IncomingSnapshot<K>, NotTaken> {
    loop {
        conn.writer
            .send(Tag::SnapshotAt, &SnapshotAt { offset })
            .await?;
        let mut frame = next_in_time(conn).await?.ok_or(FrameError::Truncated)?;
        match frame.tag {
            Tag::SnapshotEnd => return Ok(incoming),
            Tag::SnapshotChunk => {
                let at: SnapshotAt = decode(frame.tag, &mut frame.body)?;
                offset += frame.body.len() as u64;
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
