//! The sender's end of a snapshot transfer. Each reply has its own timeout, so a large snapshot may take as long as it
//! needs while it makes progress.
//!
//! ```text
//! sender:    DeltaOffer               Begin      Chunk …      End
//! receiver:              DeltaWanted         At          At …       Done
//! ```
//!
//! Without the first exchange, the whole snapshot is sent. A snapshot from before checkpoints has no deltas.

use std::io;
use std::time::Duration;

use bytes::BufMut;
use openraft::alias::SnapshotMetaOf;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};

use super::Conn;
use super::checkpoints::Side;
use super::dial::{DialError, Link};
use super::frame::{FrameError, Tag, encode};
use super::lagging::Sending;
use super::wire::{DeltaWanted, Lane, SnapshotAt, SnapshotBegin, SnapshotDone, SnapshotFailed};
use limits::SNAPSHOT_CHUNK_BYTES;
use storage::background::blocking;
use storage::types::{TypeConfig, Vote};

const BUSY_EVERY: Duration = Duration::from_secs(1);
/// A receiver with a hung disk stays busy, and must not pin the sender's files forever.
const BUSY_MAX: Duration = Duration::from_mins(30);
/// An attempt can cost the sender a pass over its rows, so it backs off as long as a failed one took, up to this limit.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
const IN_FLIGHT_BYTES_MAX: u64 = 4 * SNAPSHOT_CHUNK_BYTES as u64;

pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// A snapshot that is sent to a peer.
pub struct SnapshotSource {
    /// As in `SnapshotBegin`.
    pub id: String,
    pub bytes: u64,
    pub read_at: ReadChunk,
}

/// Blocks, and returns the chunk at an offset. Chunks are read in order, and the one at the end is empty.
type ReadChunk = Box<dyn FnMut(u64) -> io::Result<Vec<u8>> + Send>;

/// What the state machine hands to openraft as a snapshot.
pub trait SnapshotData: Send + Sync + 'static {
    fn has_deltas(&self) -> bool;
    /// Returns the delta after a task, or the whole snapshot. Blocks, and may read gigabytes.
    fn into_source(self, after_seq: Option<u64>) -> io::Result<SnapshotSource>;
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
    #[error("a newer snapshot has been taken")]
    Superseded,
}

/// Sends a snapshot over its own connection, which ends with the transfer. Returns the receiver's vote once the
/// snapshot is installed there. `may_checkpoint` is used up once the receiver is reachable.
pub(crate) async fn send(
    link: &Link,
    vote: &Vote,
    meta: &SnapshotMeta,
    data: impl SnapshotData,
    may_checkpoint: &mut bool,
) -> Result<Vote, SendError> {
    let conn = link.dial(Lane::Snapshot).await?;
    let index = meta.last_log_id.map_or(0, |last| last.index);
    // openraft continues from the snapshot that it chose, so it must choose again.
    if std::mem::take(may_checkpoint)
        && data.has_deltas()
        && link.local.checkpoints.request(Side::Sender).await > Some(index)
    {
        return Err(SendError::Superseded);
    }
    let began = Instant::now();
    let progress = link.local.lagging.sending(link.to, index);
    let sender = Sender {
        link,
        conn,
        progress: &progress,
    };
    let sent = sender.send(vote, meta, data).await;
    match &sent {
        Ok(_) => {
            tracing::info!(peer = link.to.0, index, took = ?began.elapsed(), "the peer has installed the snapshot");
            progress.installed();
        }
        Err(error @ (SendError::Read(_) | SendError::Rejected(_))) => {
            progress.failed(error.to_string());
            sleep(began.elapsed().min(BACKOFF_MAX)).await;
        }
        Err(
            SendError::Frame(_)
            | SendError::Dial(_)
            | SendError::Timeout(_)
            | SendError::Superseded,
        ) => {}
    }
    sent
}

struct Sender<'a> {
    link: &'a Link,
    conn: Conn,
    progress: &'a Sending<'a>,
}

impl Sender<'_> {
    async fn send(
        mut self,
        vote: &Vote,
        meta: &SnapshotMeta,
        data: impl SnapshotData,
    ) -> Result<Vote, SendError> {
        let SnapshotSource { id, bytes, read_at } = self.open(data).await?;
        let begin = SnapshotBegin {
            vote: (*vote).into(),
            last: meta.last_log_id.map(Into::into),
            membership_log_id: meta.last_membership.log_id().map(Into::into),
            membership: meta.last_membership.membership().into(),
            id,
            bytes,
        };
        self.conn.writer.push(Tag::SnapshotBegin, &begin)?;
        self.send_chunks(read_at, bytes).await?;
        self.conn.writer.push(Tag::SnapshotEnd, &())?;
        let progress = self.progress;
        let installing = || progress.advanced(bytes, bytes);
        let done: SnapshotDone = self.reply(Tag::SnapshotDone, installing).await?;
        Ok(done.vote.into())
    }

    async fn open(&mut self, data: impl SnapshotData) -> Result<SnapshotSource, SendError> {
        if !data.has_deltas() {
            let source = blocking(move || data.into_source(None)).await;
            // The export may have outlasted the receiver's idle timeout.
            self.conn = self.link.dial(Lane::Snapshot).await?;
            return source.map_err(SendError::Read);
        }
        self.conn.writer.push(Tag::DeltaOffer, &())?;
        let DeltaWanted { after_seq } = self.reply(Tag::DeltaWanted, || ()).await?;
        let source = blocking(move || data.into_source(Some(after_seq)));
        keep_alive_until(&mut self.conn, source)
            .await?
            .map_err(SendError::Read)
    }

    async fn send_chunks(&mut self, mut read_at: ReadChunk, bytes: u64) -> Result<(), SendError> {
        let first = self.offset(bytes).await?;
        let (mut offset, mut acknowledged) = (first, first);
        loop {
            let chunk;
            let read = blocking(move || Ok((read_at(offset)?, read_at)));
            (chunk, read_at) = read.await.map_err(SendError::Read)?;
            if !chunk.is_empty() {
                self.send_chunk(offset, &chunk).await?;
                offset += chunk.len() as u64;
            }
            // The first chunk goes alone, because the receiver may have no space.
            let is_first = acknowledged == first;
            let window = if is_first || chunk.is_empty() {
                1
            } else {
                IN_FLIGHT_BYTES_MAX
            };
            while offset - acknowledged >= window {
                acknowledged = self.offset(offset).await?;
                self.progress.advanced(acknowledged, bytes);
            }
            if is_first {
                tracing::info!(peer = self.link.to.0, bytes, "sending a snapshot");
            }
            if chunk.is_empty() {
                return Ok(());
            }
        }
    }

    async fn send_chunk(&mut self, offset: u64, chunk: &[u8]) -> Result<(), SendError> {
        self.conn.writer.push_with(Tag::SnapshotChunk, |buffer| {
            encode(Tag::SnapshotChunk, &SnapshotAt { offset }, buffer)?;
            buffer.put_slice(chunk);
            Ok(())
        })?;
        self.progress.sent(chunk.len() as u64);
        let limit = self.link.local.options.chunk_timeout;
        let written = timeout(limit, self.conn.writer.drive()).await;
        Ok(written
            .map_err(|_| SendError::Timeout(limit))?
            .map_err(FrameError::from)?)
    }

    async fn offset(&mut self, offset_max: u64) -> Result<u64, SendError> {
        let SnapshotAt { offset } = self.reply(Tag::SnapshotAt, || ()).await?;
        if offset > offset_max {
            let reason = format!("invalid offset {offset}, beyond {offset_max}");
            return Err(SendError::Rejected(reason));
        }
        Ok(offset)
    }

    /// Sends what is queued, and waits for a reply with this tag.
    async fn reply<T: DeserializeOwned>(
        &mut self,
        tag: Tag,
        on_advance: impl Fn(),
    ) -> Result<T, SendError> {
        let (limit, began) = (self.link.local.options.chunk_timeout, Instant::now());
        while began.elapsed() < BUSY_MAX {
            let turn = async {
                self.conn.writer.drive().await?;
                self.conn.reader.expect().await
            };
            let frame = timeout(limit, turn)
                .await
                .map_err(|_| SendError::Timeout(limit))??;
            match frame.tag {
                Tag::SnapshotBusy => {}
                Tag::SnapshotAdvanced => on_advance(),
                Tag::SnapshotFailed => {
                    return Err(SendError::Rejected(
                        frame.decode::<SnapshotFailed>()?.reason,
                    ));
                }
                found if found == tag => return Ok(frame.decode()?),
                other => return Err(FrameError::Unexpected(other).into()),
            }
        }
        Err(SendError::Timeout(BUSY_MAX))
    }
}

pub(super) async fn keep_alive_until<T>(
    conn: &mut Conn,
    work: impl Future<Output = T>,
) -> Result<T, FrameError> {
    report_progress_until(conn, work, || 0).await
}

/// Keeps the connection alive, and tells the other side whenever `work_done` has grown.
pub(super) async fn report_progress_until<T>(
    conn: &mut Conn,
    work: impl Future<Output = T>,
    work_done: impl Fn() -> u64,
) -> Result<T, FrameError> {
    let (mut work, mut done) = (std::pin::pin!(work), work_done());
    loop {
        if let Ok(outcome) = timeout(BUSY_EVERY, &mut work).await {
            return Ok(outcome);
        }
        let before = std::mem::replace(&mut done, work_done());
        let tag = match before < done {
            true => Tag::SnapshotAdvanced,
            false => Tag::SnapshotBusy,
        };
        conn.writer.send(tag, &()).await?;
    }
}
