//! The leader's end of an append stream: pipelined requests on one connection, with replies in order.
//!
//! The stream runs in openraft's replication task, so requests reach the socket without a task switch.
//!
//! After each commit, openraft sends a request without entries that only carries the commit index. It is delayed
//! briefly, because the next entries carry the same information. A follower with requests waiting for commits gets it
//! immediately.

use std::time::Duration;

use futures::stream::unfold;
use futures::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::append::put_append;
use super::dial::DialError;
use super::frame::{Frame, FrameError, Tag};
use super::in_flight::InFlight;
use super::peers::{Leased, Peer};
use super::wire::{AppendOutcome, AppendReply};
use super::{COMMIT_WANTED_FOR, Options};
use limits::APPENDS_IN_FLIGHT_MAX;
use storage::types::TypeConfig;

/// Backpressure: stop reading the log once this many bytes are queued on the connection.
const QUEUED_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum AppendError {
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The engine sends a snapshot instead.
    #[error(
        "the follower is lagging: it has the log up to {matched}, but the log is purged up to {purged}"
    )]
    LeftBehind { matched: u64, purged: u64 },
    #[error(transparent)]
    Frame(#[from] FrameError),
}

type Request = AppendEntriesRequest<TypeConfig>;

pub(crate) struct AppendStream<I> {
    lease: Leased,
    /// `None` once the input is exhausted.
    input: Option<I>,
    session: u64,
    in_flight: InFlight,
    /// A delayed request without entries, and its send deadline.
    delayed: Option<(Request, Instant)>,
    commit_delay: Duration,
    timeout: Duration,
    dead_at: Instant,
    /// The last index that the follower has, as far as this stream knows. `None` before the first request.
    matched: Option<u64>,
    purged: watch::Receiver<u64>,
}

pub(crate) async fn open<I>(
    peer: &Peer,
    options: &Options,
    input: I,
) -> Result<AppendStream<I>, DialError> {
    let mut lease = peer.append.lease(&peer.link).await?;
    let session = lease.conn().map_or(0, |conn| {
        conn.session += 1;
        conn.session
    });
    let timeout = options.append_timeout;
    Ok(AppendStream {
        lease,
        input: Some(input),
        session,
        in_flight: InFlight::default(),
        delayed: None,
        commit_delay: options.commit_delay,
        timeout,
        dead_at: Instant::now(),
        matched: None,
        purged: peer.link.local.lagging.watch_purged(),
    })
}

/// Returns the replies. The stream ends after a conflict, a higher vote or an error, or once every request of the input
/// has a reply.
pub(crate) fn replies<I>(
    stream: AppendStream<I>,
) -> impl Stream<Item = Result<AppendOutcome, AppendError>> + Send
where
    I: Stream<Item = Request> + Send + Unpin,
{
    unfold(Some(stream), |stream| async move {
        let mut stream = stream?;
        match stream.next().await {
            Ok(None) => None,
            Ok(Some(outcome @ AppendOutcome::Matched(_))) => Some((Ok(outcome), Some(stream))),
            Ok(Some(outcome)) => Some((Ok(outcome), None)),
            Err(error) => {
                stream.lease.close();
                Some((Err(error), None))
            }
        }
    })
}

impl<I: Stream<Item = Request> + Send + Unpin> AppendStream<I> {
    async fn next(&mut self) -> Result<Option<AppendOutcome>, AppendError> {
        let Some(conn) = self.lease.conn() else {
            return Ok(None);
        };
        loop {
            if self.input.is_none() && self.in_flight.is_empty() {
                return Ok(None);
            }
            // A lagging follower keeps replying, so this check runs often enough without its own wake-up.
            if self.purged.has_changed().unwrap_or(false) {
                let purged = *self.purged.borrow_and_update();
                if let Some(matched) = self.matched.filter(|matched| *matched < purged) {
                    return Err(AppendError::LeftBehind { matched, purged });
                }
            }
            let room = self.in_flight.len() < APPENDS_IN_FLIGHT_MAX
                && conn.writer.queued_bytes() < QUEUED_BYTES_MAX;
            let dead_at = (!self.in_flight.is_empty()).then_some(self.dead_at);
            let due_at = self.delayed.as_ref().map(|(_, due_at)| *due_at);
            let wake_at = dead_at.into_iter().chain(due_at).min();
            let next = tokio::select! {
                biased;
                written = conn.writer.drive(), if conn.writer.has_work() => {
                    written.map_err(FrameError::from)?;
                    None
                }
                frame = conn.reader.next() => match read(frame?, self.session)? {
                    Some(FollowerMessage::Reply(outcome)) => {
                        if let AppendOutcome::Matched(Some(last)) = outcome {
                            self.matched = Some(last.index);
                        }
                        self.dead_at = Instant::now() + self.timeout;
                        let is_withheld = self.in_flight.pop();
                        if is_withheld && matches!(outcome, AppendOutcome::Matched(_)) {
                            continue;
                        }
                        return Ok(Some(outcome));
                    }
                    Some(FollowerMessage::CommitWanted) => {
                        conn.commit_wanted_until = Instant::now() + COMMIT_WANTED_FOR;
                        self.delayed.take().map(|(delayed, _)| delayed)
                    }
                    None => None,
                },
                request = next_request(&mut self.input), if room && self.input.is_some() => match request {
                    Some(request) => {
                        let delayed = self.delayed.take();
                        // The first request also probes how much of the log the follower has.
                        let is_urgent = !request.entries.is_empty()
                            || self.matched.is_none()
                            || self.in_flight.supersede(last_index(&request));
                        if is_urgent || conn.wants_commits() {
                            Some(request)
                        } else {
                            let due_at = delayed.map(|(_, due_at)| due_at);
                            let due_at = due_at.unwrap_or_else(|| Instant::now() + self.commit_delay);
                            self.delayed = Some((request, due_at));
                            None
                        }
                    }
                    None => {
                        self.input = None;
                        self.delayed.take().map(|(delayed, _)| delayed)
                    }
                },
                () = sleep_until(wake_at.unwrap_or(self.dead_at)), if wake_at.is_some() => {
                    if dead_at.is_some_and(|dead_at| dead_at <= Instant::now()) {
                        return Err(AppendError::Timeout(self.timeout));
                    }
                    self.delayed.take().map(|(delayed, _)| delayed)
                }
            };
            if let Some(request) = next {
                let before = request.prev_log_id.map_or(0, |before| before.index);
                self.matched.get_or_insert(before);
                conn.writer.push_with(Tag::Append, |buffer| {
                    put_append(self.session, &request, buffer)
                })?;
                if self.in_flight.is_empty() {
                    self.dead_at = Instant::now() + self.timeout;
                }
                self.in_flight.push(last_index(&request));
            }
        }
    }
}

fn last_index(request: &Request) -> u64 {
    let last = request.entries.last().map(|entry| entry.log_id);
    last.or(request.prev_log_id).map_or(0, |last| last.index)
}

async fn next_request<I: Stream + Unpin>(input: &mut Option<I>) -> Option<I::Item> {
    match input {
        Some(input) => input.next().await,
        None => None,
    }
}

enum FollowerMessage {
    Reply(AppendOutcome),
    CommitWanted,
}

/// Returns `None` for a reply from an earlier session on this connection.
fn read(frame: Option<Frame>, session: u64) -> Result<Option<FollowerMessage>, FrameError> {
    let frame = frame.ok_or_else(|| FrameError::Io(std::io::ErrorKind::UnexpectedEof.into()))?;
    match frame.tag {
        Tag::CommitWanted => Ok(Some(FollowerMessage::CommitWanted)),
        Tag::AppendReply => {
            let reply: AppendReply = frame.decode()?;
            Ok((reply.session == session).then_some(FollowerMessage::Reply(reply.outcome)))
        }
        other => Err(FrameError::Unexpected(other)),
    }
}
