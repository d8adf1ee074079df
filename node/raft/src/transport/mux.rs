//! Multiplexes concurrent calls over one connection. Replies arrive in any order.
//!
//! One task owns the connection, and reports for each failed call whether it may have reached the peer. It dials on
//! demand, except for the control connection, which is opened in advance so that an election never waits for it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::dial::{DialError, Link};
use super::frame::{Frame, FrameError, Tag};
use super::peers::PeerEvent;
use super::wire::Lane;
use super::{Conn, backoff_delays};

/// Backpressure: further calls wait once this many bytes are queued on the connection.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// Backpressure: the connection is not read while callers hold this many large replies.
const LARGE_REPLIES_MAX: usize = 4;
const LARGE_REPLY_BYTES: usize = 64 << 10;
const PINGS_LOST_MAX: u32 = 3;
/// Delay between connection attempts while no call is waiting.
const IDLE_PAUSE: Duration = Duration::from_secs(1);
/// Back off after a connection that ends sooner than this, or two connections could replace each other forever.
const SHORT_LIVED: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The peer has not seen the call.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The peer may have seen the call.
    #[error("no response: {0}")]
    Unknown(String),
}

pub struct Mux {
    calls: mpsc::Sender<Call>,
    cancels: mpsc::UnboundedSender<u64>,
    next: AtomicU64,
}

const WAITING: u8 = 0;
const SENT: u8 = 1;
const ABANDONED: u8 = 2;

/// Moves a waiting call to the next stage. Returns false if it is no longer waiting.
fn ends_waiting(stage: &AtomicU8, next: u8) -> bool {
    let moved = stage.compare_exchange(WAITING, next, Ordering::AcqRel, Ordering::Acquire);
    moved.is_ok()
}

struct Call {
    number: u64,
    tag: Tag,
    head: Bytes,
    body: Bytes,
    stage: Arc<AtomicU8>,
    reply: oneshot::Sender<Result<Bytes, CallError>>,
}

impl Call {
    fn fail(self, error: CallError) {
        // The send fails if the caller is gone.
        let _ = self.reply.send(Err(error));
    }

    fn is_abandoned(&self) -> bool {
        self.reply.is_closed() || self.stage.load(Ordering::Acquire) == ABANDONED
    }
}

/// Cancels the call at the peer.
struct CancelOnDrop<'a> {
    cancels: &'a mpsc::UnboundedSender<u64>,
    number: Option<u64>,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            // The channel is unbounded, but holds at most one number per call, and calls are limited.
            let _ = self.cancels.send(number);
        }
    }
}

impl Mux {
    /// Starts the task that owns the connection. `calls_max` limits the calls waiting to be sent.
    pub(super) fn start(link: Link, lane: Lane, calls_max: usize) -> Mux {
        let (calls, calls_rx) = mpsc::channel(calls_max);
        let (cancels, cancels_rx) = mpsc::unbounded_channel();
        let task = Task {
            link,
            lane,
            calls: calls_rx,
            cancels: cancels_rx,
            waiting: VecDeque::new(),
        };
        tokio::spawn(task.run());
        Mux {
            calls,
            cancels,
            next: AtomicU64::new(1),
        }
    }

    /// Sends a call and returns its reply. `head` precedes `body` in the frame. The caller must drop a large reply
    /// promptly, because it holds up later ones.
    pub async fn call(
        &self,
        tag: Tag,
        head: Bytes,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        let not_sent = |reason: &str| CallError::NotSent(reason.into());
        let stopped = || not_sent("the connection is closing");
        let permit = self.calls.try_reserve().map_err(|error| match error {
            TrySendError::Full(()) => not_sent("too many calls are queued for this member"),
            TrySendError::Closed(()) => stopped(),
        })?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let stage = Arc::new(AtomicU8::new(WAITING));
        let (reply, replied) = oneshot::channel();
        permit.send(Call {
            number,
            tag,
            head,
            body,
            stage: Arc::clone(&stage),
            reply,
        });
        let mut cancel = CancelOnDrop {
            cancels: &self.cancels,
            number: Some(number),
        };
        match timeout_at(deadline, replied).await {
            Ok(outcome) => {
                cancel.number = None;
                outcome.unwrap_or_else(|_| Err(stopped()))
            }
            Err(_) => {
                if !ends_waiting(&stage, ABANDONED) {
                    return Err(CallError::Unknown("the deadline passed".into()));
                }
                // The call was never sent and never will be.
                cancel.number = None;
                Err(not_sent(
                    "the deadline passed before the member was reached",
                ))
            }
        }
    }
}

struct Task {
    link: Link,
    lane: Lane,
    calls: mpsc::Receiver<Call>,
    cancels: mpsc::UnboundedReceiver<u64>,
    waiting: VecDeque<Call>,
}

impl Task {
    async fn run(mut self) {
        let mut pause = backoff_delays(&self.link.local.options);
        let mut not_before = Instant::now();
        let mut idle_until = (self.lane == Lane::Control).then_some(not_before);
        // Whether the peer was reached since it was last reported down, so that each outage is reported once.
        let mut was_connected = false;
        while self.has_reason_to_dial(idle_until).await {
            sleep_until(not_before).await;
            match self.link.dial(self.lane).await {
                Ok(conn) => {
                    let since = Instant::now();
                    was_connected = true;
                    if self.run_session(conn).await == Ended::NoCallers {
                        return;
                    }
                    not_before = Instant::now();
                    if since.elapsed() < SHORT_LIVED {
                        not_before += pause.next().unwrap_or_default();
                    } else {
                        pause = backoff_delays(&self.link.local.options);
                    }
                    idle_until = idle_until.map(|_| not_before);
                }
                Err(error) => {
                    let is_down = matches!(error, DialError::ConnectionRefused { .. });
                    if is_down && was_connected {
                        self.link.local.publish(PeerEvent::PeerDown(self.link.to));
                        was_connected = false;
                    }
                    not_before = Instant::now() + pause.next().unwrap_or_default();
                    idle_until = idle_until.map(|_| Instant::now() + IDLE_PAUSE);
                    self.after_failed_dial(&error.to_string());
                }
            }
        }
    }

    /// Returns true once a call is waiting or `idle_until` has passed, and false once all callers are gone.
    async fn has_reason_to_dial(&mut self, idle_until: Option<Instant>) -> bool {
        while self.waiting.is_empty() {
            let next = self.calls.recv();
            let next = match idle_until {
                Some(until) => timeout_at(until, next).await,
                None => Ok(next.await),
            };
            match next {
                Ok(Some(call)) if call.is_abandoned() => {}
                Ok(Some(call)) => self.waiting.push_back(call),
                Ok(None) => return false,
                Err(_) => return true,
            }
        }
        true
    }

    fn after_failed_dial(&mut self, reason: &str) {
        // Without a connection there is nothing to cancel: the calls were never sent, or their connection is
        // gone.
        while self.cancels.try_recv().is_ok() {}
        while let Ok(call) = self.calls.try_recv() {
            self.waiting.push_back(call);
        }
        match self.lane {
            // Raft's calls wait for the next attempt, up to their deadline.
            Lane::Control => self.waiting.retain(|call| !call.is_abandoned()),
            // Forwarded calls fail, so that the caller can look for another leader.
            _ => {
                for call in self.waiting.drain(..) {
                    call.fail(CallError::NotSent(reason.to_owned()));
                }
            }
        }
    }

    async fn run_session(&mut self, conn: Conn) -> Ended {
        let mut session = Session {
            conn,
            in_flight: BTreeMap::new(),
            pings_lost: 0,
            large_replies: Arc::new(Semaphore::new(LARGE_REPLIES_MAX)),
        };
        let ended = self.session(&mut session).await;
        let reason = match &ended {
            Ok(ended) => format!("{ended:?}"),
            Err(error) => {
                tracing::debug!(peer = self.link.to.0, lane = ?self.lane, %error, "connection lost");
                error.to_string()
            }
        };
        for reply in session.in_flight.into_values() {
            let _ = reply.send(Err(CallError::Unknown(format!(
                "the connection was lost: {reason}"
            ))));
        }
        ended.unwrap_or(Ended::ByPeer)
    }

    async fn session(&mut self, session: &mut Session) -> Result<Ended, FrameError> {
        let keep_alive = self.link.local.options.keep_alive;
        let mut ping_at = Instant::now() + keep_alive;
        for call in std::mem::take(&mut self.waiting) {
            session.send(call);
        }
        loop {
            let room = session.conn.writer.queued_bytes() < QUEUED_BYTES_MAX;
            tokio::select! {
                biased;
                written = session.conn.writer.drive(), if session.conn.writer.has_work() => written?,
                frame = session.conn.reader.next() => {
                    let Some(mut frame) = frame? else { return Ok(Ended::ByPeer) };
                    if frame.body.len() >= LARGE_REPLY_BYTES
                        && let Ok(_permit) = session.large_replies.clone().acquire_owned().await
                    {
                        frame.body = Bytes::from_owner(LargeReply { body: frame.body, _permit });
                    }
                    ping_at = Instant::now() + keep_alive;
                    session.pings_lost = 0;
                    session.receive(frame)?;
                }
                call = self.calls.recv(), if room => {
                    let Some(call) = call else { return Ok(Ended::NoCallers) };
                    session.send(call);
                    // Coalesce concurrent calls into one write.
                    yield_now().await;
                    while session.conn.writer.queued_bytes() < QUEUED_BYTES_MAX
                        && let Ok(call) = self.calls.try_recv()
                    {
                        session.send(call);
                    }
                }
                Some(number) = self.cancels.recv() => session.cancel(number)?,
                () = sleep_until(ping_at) => {
                    ping_at = Instant::now() + keep_alive;
                    session.ping()?;
                }
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ended {
    NoCallers,
    ByPeer,
}

struct Session {
    conn: Conn,
    in_flight: BTreeMap<u64, oneshot::Sender<Result<Bytes, CallError>>>,
    pings_lost: u32,
    large_replies: Arc<Semaphore>,
}

struct LargeReply {
    body: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for LargeReply {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Session {
    fn send(&mut self, call: Call) {
        // Once the call is marked as sent, the peer may see it.
        if call.reply.is_closed() || !ends_waiting(&call.stage, SENT) {
            return;
        }
        let writer = &mut self.conn.writer;
        match writer.push_call(call.tag, call.number, &call.head, &call.body) {
            Ok(()) => drop(self.in_flight.insert(call.number, call.reply)),
            // Only this call fails, because it is too long. The connection is fine.
            Err(error) => call.fail(CallError::NotSent(error.to_string())),
        }
    }

    fn cancel(&mut self, number: u64) -> Result<(), FrameError> {
        if self.in_flight.remove(&number).is_none() {
            return Ok(());
        }
        self.conn.writer.push_call(Tag::Cancel, number, &[], &[])
    }

    fn ping(&mut self) -> Result<(), FrameError> {
        if self.pings_lost == PINGS_LOST_MAX {
            return Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into());
        }
        self.pings_lost += 1;
        self.conn.writer.push_with(Tag::Ping, |_| Ok(()))
    }

    fn receive(&mut self, frame: Frame) -> Result<(), FrameError> {
        let (number, body) = match frame.tag {
            Tag::Pong => return Ok(()),
            Tag::Reply | Tag::NotTaken => take_number(frame.tag, frame.body)?,
            other => return Err(FrameError::Unexpected(other)),
        };
        let Some(reply) = self.in_flight.remove(&number) else {
            return Ok(());
        };
        let outcome = match frame.tag {
            Tag::NotTaken => {
                let reason = String::from_utf8_lossy(&body[..body.len().min(256)]);
                Err(CallError::NotSent(reason.into_owned()))
            }
            _ => Ok(body),
        };
        let _ = reply.send(outcome);
        Ok(())
    }
}

pub(super) fn take_number(tag: Tag, mut body: Bytes) -> Result<(u64, Bytes), FrameError> {
    if body.len() < 8 {
        return Err(tag.malformed("missing call number"));
    }
    let number = body.get_u64();
    Ok((number, body))
}
