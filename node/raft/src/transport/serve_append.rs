//! The follower's end of an append stream. Requests go to Raft as they arrive, and replies go back in order.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::time::{Instant, sleep, sleep_until};

use super::append::{outcome_out, read_append};
use super::frame::{Frame, FrameError, Tag};
use super::peers::Peers;
use super::server::{RaftHandler, Stopped};
use super::wire::{AppendOutcome, AppendReply};
use super::{COMMIT_WANTED_FOR, Conn};
use limits::APPENDS_IN_FLIGHT_MAX;

/// Backpressure: stop reading once this many bytes of requests are not yet flushed.
const UNFLUSHED_BYTES_MAX: usize = 4 << 20;
/// Polling interval while the log is full.
const LOG_FULL_RETRY: Duration = Duration::from_millis(20);

/// Serves append streams. After startup, the first conflict is reported only once a heartbeat has proven that this
/// member still has what it acknowledged. Otherwise the leader would silently replace the lost entries.
///
/// A request waits until the log has space for it. Meanwhile heartbeats still advance the commit index, so a snapshot
/// can free the log, and the leader continues with the other members.
pub(super) async fn serve<R: RaftHandler>(
    conn: &mut Conn,
    raft: &Arc<R>,
    peers: &Arc<Peers>,
) -> Result<(), FrameError> {
    let mut number = 0;
    // Once a reply has ended the session, requests that were already in flight are dropped.
    let mut is_open = true;
    let mut replies = FuturesOrdered::new();
    // The bytes of the requests in flight, and the next request.
    let (mut coming, mut next): (usize, Option<Frame>) = (0, None);
    let (mut awaiting, mut ask_at) = (peers.watch_awaiting(), Instant::now());
    loop {
        let awaits = *awaiting.borrow_and_update() > 0;
        let has_room = replies.len() < APPENDS_IN_FLIGHT_MAX && coming < UNFLUSHED_BYTES_MAX;
        tokio::select! {
            biased;
            written = conn.writer.drive(), if conn.writer.has_work() => written?,
            // A former leader keeps the connection open without reading it, so never queue a second frame.
            () = sleep_until(ask_at), if awaits && !conn.writer.has_work() => {
                conn.writer.push_with(Tag::CommitWanted, |_| Ok(()))?;
                // Renew the request before it expires at the leader.
                ask_at = Instant::now() + COMMIT_WANTED_FOR / 2;
            }
            Some(reply) = replies.next(), if !replies.is_empty() => {
                let (bytes, reply): (usize, AppendReply) = reply?;
                coming -= bytes;
                conn.writer.push(Tag::AppendReply, &reply)?;
                if !matches!(reply.outcome, AppendOutcome::Matched(_)) {
                    is_open = false;
                    replies.clear();
                    coming = 0;
                }
            }
            frame = conn.reader.next(), if next.is_none() && has_room => {
                let Some(frame) = frame? else { return Ok(()) };
                if frame.tag != Tag::Append {
                    return Err(FrameError::Unexpected(frame.tag));
                }
                next = Some(frame);
            }
            () = sleep(LOG_FULL_RETRY), if next.is_some() => {}
            Ok(()) = awaiting.changed(), if !awaits => {}
        }
        let Some(frame) = next.take_if(|frame| raft.has_room(coming + frame.body.len())) else {
            continue;
        };
        let bytes = frame.body.len();
        let (of, request) = read_append(frame.body)?;
        if of != number {
            number = of;
            is_open = true;
            replies.clear();
            coming = 0;
        }
        if is_open {
            coming += bytes;
            let (raft, peers) = (Arc::clone(raft), Arc::clone(peers));
            // The futures are first polled in this order, so Raft sees the requests in this order.
            replies.push_back(async move {
                let outcome = outcome_out(raft.append(request).await?);
                if matches!(outcome, AppendOutcome::Conflict(_)) {
                    peers.wait_for_heartbeat().await;
                }
                let reply = AppendReply {
                    session: of,
                    outcome,
                };
                Ok::<_, FrameError>((bytes, reply))
            });
        }
    }
}

impl From<Stopped> for FrameError {
    fn from(stopped: Stopped) -> FrameError {
        FrameError::Io(std::io::Error::other(stopped))
    }
}
