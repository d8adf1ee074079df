//! Per-connection state, and the task that drives a connection.
//!
//! An HTTP/2 connection and its requests run in one task, because a handoff to another task costs about as much as a
//! request. The output of each poll is sent in one write.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use axum::extract::Request;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyper::rt::Executor;
use taskstore_api::quiet::{Branch, until_quiet};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use super::coalesce::Coalescing;
use limits::{STREAM_CALLS_MAX, STREAMS_MAX};

/// Limits how often responses wake the check for a stalled client.
const STALL_CHECK_PAUSE: Duration = Duration::from_secs(1);

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Shared by the requests of a connection, through their extensions.
#[derive(Default)]
pub struct ConnectionState {
    /// Response bytes that the client has not read yet.
    pub unread_bytes: AtomicUsize,
    /// Includes chunks that were dropped unsent.
    pub chunks_sent: AtomicU64,
    pub response_queued: Notify,
    /// The common name of the client certificate.
    pub certificate: OnceLock<String>,
    /// Cancelled when the port shuts down. Cancelling it closes this connection after its last response.
    pub stop: CancellationToken,
    /// Open call streams, and their calls whose responses are not sent yet.
    streams: AtomicUsize,
    calls: AtomicUsize,
    /// Sends work to the connection's task. `None` in tests without a socket.
    local: Option<mpsc::UnboundedSender<Work>>,
}

impl ConnectionState {
    pub fn of(request: &Request) -> Arc<ConnectionState> {
        let connection = request.extensions().get::<Arc<ConnectionState>>();
        connection.cloned().unwrap_or_default()
    }

    /// Runs `work` until it finishes or the connection closes.
    pub fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        match &self.local {
            // If the connection has closed, the work is no longer needed.
            Some(local) => drop(local.send(Box::pin(work))),
            None => drop(tokio::spawn(work)),
        }
    }

    /// Returns `None` if the connection is at its limit of call streams.
    pub fn begin_stream(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.streams, STREAMS_MAX)
    }

    /// Returns `None` if the connection is at its limit of calls in flight.
    pub fn begin_call(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.calls, STREAM_CALLS_MAX)
    }

    fn slot(
        self: &Arc<Self>,
        counter: fn(&ConnectionState) -> &AtomicUsize,
        max: usize,
    ) -> Option<Slot> {
        let before = counter(self).fetch_add(1, Ordering::Relaxed);
        let slot = Slot {
            connection: self.clone(),
            counter,
        };
        (before < max).then_some(slot)
    }

    /// Resolves when the client has unread responses and has read nothing for `limit`.
    pub async fn stalled(&self, limit: Duration) {
        loop {
            self.response_queued.notified().await;
            while self.unread_bytes.load(Ordering::Relaxed) > 0 {
                let before = self.chunks_sent.load(Ordering::Relaxed);
                tokio::time::sleep(limit).await;
                // The client may have cancelled its requests meanwhile.
                let is_waiting = self.unread_bytes.load(Ordering::Relaxed) > 0;
                if is_waiting && self.chunks_sent.load(Ordering::Relaxed) == before {
                    return;
                }
            }
            tokio::time::sleep(STALL_CHECK_PAUSE).await;
        }
    }
}

/// Counts against the connection's limit of streams or calls until dropped.
pub struct Slot {
    connection: Arc<ConnectionState>,
    counter: fn(&ConnectionState) -> &AtomicUsize,
}

impl Drop for Slot {
    fn drop(&mut self) {
        (self.counter)(&self.connection).fetch_sub(1, Ordering::Relaxed);
    }
}

/// Runs hyper's per-request futures in the connection's task, or spawns them.
#[derive(Clone)]
pub struct ConnectionExecutor {
    connection: Arc<ConnectionState>,
    is_local: Arc<AtomicBool>,
}

impl ConnectionExecutor {
    /// Applies to the request that is being dispatched: hyper calls `execute` right after the service.
    pub fn run_next_locally(&self, is_local: bool) {
        self.is_local.store(is_local, Ordering::Relaxed);
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for ConnectionExecutor {
    fn execute(&self, work: F) {
        match self.is_local.swap(false, Ordering::Relaxed) {
            true => self.connection.run(work),
            false => drop(tokio::spawn(work)),
        }
    }
}

pub struct ConnectionTask {
    incoming: mpsc::UnboundedReceiver<Work>,
    running: FuturesUnordered<Work>,
}

pub fn open(stop: CancellationToken) -> (Arc<ConnectionState>, ConnectionExecutor, ConnectionTask) {
    let (local, incoming) = mpsc::unbounded_channel();
    let connection = Arc::new(ConnectionState {
        stop,
        local: Some(local),
        ..ConnectionState::default()
    });
    let executor = ConnectionExecutor {
        connection: connection.clone(),
        is_local: Arc::default(),
    };
    let task = ConnectionTask {
        incoming,
        running: FuturesUnordered::new(),
    };
    (connection, executor, task)
}

impl ConnectionTask {
    /// Drives hyper's `connection`, which writes to `stream`, together with the work sent to this task.
    pub async fn run<S, C>(mut self, connection: C, stream: Coalescing<S>) -> C::Output
    where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future,
    {
        let mut connection = pin!(connection);
        let [mut arrivals, mut requests, mut socket_io]: [Branch; 3] = Default::default();
        until_quiet(poll_fn(|cx| {
            let ended = socket_io.poll(cx, |cx| {
                let ended = connection.as_mut().poll(cx);
                // The connection sees a write error on its next read.
                let _ = stream.poll_send(cx);
                ended
            });
            if ended.is_ready() {
                return ended;
            }
            while let Poll::Ready(Some(work)) = arrivals.poll(cx, |cx| self.incoming.poll_recv(cx))
            {
                self.running.push(work);
                requests.mark_woken();
            }
            while let Poll::Ready(Some(())) =
                requests.poll(cx, |cx| self.running.poll_next_unpin(cx))
            {}
            Poll::Pending
        }))
        .await
    }
}
