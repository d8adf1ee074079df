//! The state that the requests of one connection share, and the task that runs them.
//!
//! A connection of HTTP/2 and the work for its requests are parts of one task. Each hand-over to another task would
//! cost about as much as the work itself. The output of each round leaves in one write.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use axum::extract::Request;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyper::rt::Executor;
use taskstore_api::quiet::until_quiet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use super::coalesce::Coalescing;
use limits::{STREAM_CALLS_MAX, STREAMS_MAX};

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The state that the requests of one connection share. Each request carries a reference to it.
#[derive(Default)]
pub struct ConnectionState {
    /// Bytes of answers that the caller has not read yet.
    pub unread_bytes: AtomicUsize,
    /// Counts pieces of answers that were sent or dropped.
    pub chunks_sent: AtomicU64,
    pub response_queued: Notify,
    /// The common name in the caller's certificate, if it has shown one.
    pub certificate: OnceLock<String>,
    /// Cancelled once the port takes no more requests.
    pub stop: CancellationToken,
    /// Streams of calls, and their calls whose answers have not left yet.
    streams: AtomicUsize,
    calls: AtomicUsize,
    /// Takes work for the connection's own task. `None` if there is no such task, as in tests without a socket.
    local: Option<mpsc::UnboundedSender<Work>>,
}

impl ConnectionState {
    pub fn of(request: &Request) -> Arc<ConnectionState> {
        let connection = request.extensions().get::<Arc<ConnectionState>>();
        connection.cloned().unwrap_or_default()
    }

    /// Runs work until it ends or the connection does.
    pub fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        match &self.local {
            // The receiver is gone if the connection has ended, and then nobody needs the work.
            Some(local) => drop(local.send(Box::pin(work))),
            None => drop(tokio::spawn(work)),
        }
    }

    /// Counts another stream of calls until the share is dropped. Returns `None` if the connection has too many.
    pub fn begin_stream(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.streams, STREAMS_MAX)
    }

    /// Counts another call on a stream until the share is dropped. Returns `None` if too many calls of the connection
    /// are under way.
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

    /// Returns once the connection has unread answers and has read nothing of them for `limit`.
    pub async fn stalled(&self, limit: Duration) {
        loop {
            self.response_queued.notified().await;
            while self.unread_bytes.load(Ordering::Relaxed) > 0 {
                let before = self.chunks_sent.load(Ordering::Relaxed);
                tokio::time::sleep(limit).await;
                // An answer that was dropped unread, because its caller gave up, is not waited for.
                let is_waiting = self.unread_bytes.load(Ordering::Relaxed) > 0;
                if is_waiting && self.chunks_sent.load(Ordering::Relaxed) == before {
                    return;
                }
            }
        }
    }
}

/// A place among the streams or the calls that a connection may have at a time, until it is dropped.
pub struct Slot {
    connection: Arc<ConnectionState>,
    counter: fn(&ConnectionState) -> &AtomicUsize,
}

impl Drop for Slot {
    fn drop(&mut self) {
        (self.counter)(&self.connection).fetch_sub(1, Ordering::Relaxed);
    }
}

/// Tells hyper where the work of a connection runs: in the connection's own task, or in a new one.
#[derive(Clone)]
pub struct ConnectionExecutor {
    connection: Arc<ConnectionState>,
    /// Whether the next work of hyper, which is for the newest request, belongs to the connection's own task.
    is_local: Arc<AtomicBool>,
}

impl ConnectionExecutor {
    /// Tells where the work for a request belongs. hyper starts that work right after it has passed the request on.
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

/// Work that has come to a connection's task.
pub struct ConnectionTask {
    incoming: mpsc::UnboundedReceiver<Work>,
    running: FuturesUnordered<Work>,
}

/// Begins a connection, which ends its requests after `stop`.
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
    /// Runs a connection of hyper's that writes to `stream`, and all work that comes here.
    pub async fn run<S, C>(mut self, connection: C, stream: Coalescing<S>) -> C::Output
    where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future,
    {
        let mut connection = pin!(connection);
        until_quiet(poll_fn(|cx| {
            let ended = connection.as_mut().poll(cx);
            while ended.is_pending() {
                while let Poll::Ready(Some(work)) = self.incoming.poll_recv(cx) {
                    self.running.push(work);
                }
                if !matches!(self.running.poll_next_unpin(cx), Poll::Ready(Some(()))) {
                    break;
                }
            }
            // If the stream fails, the connection finds out when it reads.
            let _ = stream.poll_send(cx);
            ended
        }))
        .await
    }
}
