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

use super::coalesce::Gathered;
use limits::{STREAM_CALLS_MAX, STREAMS_MAX};

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The state that the requests of one connection share. Each request carries a reference to it.
#[derive(Default)]
pub struct OfConnection {
    /// Bytes of answers that the caller has not read yet.
    pub unread_bytes: AtomicUsize,
    /// Counts pieces of answers that were sent or dropped.
    pub pieces_taken: AtomicU64,
    pub answered: Notify,
    /// The common name in the caller's certificate, if it has shown one.
    pub certificate: OnceLock<String>,
    /// Cancelled once the port takes no more requests.
    pub stop: CancellationToken,
    /// Streams of calls, and their calls whose answers have not left yet.
    streams: AtomicUsize,
    calls: AtomicUsize,
    /// Takes work for the connection's own task. `None` if there is no such task, as in tests without a socket.
    nearby: Option<mpsc::UnboundedSender<Work>>,
}

impl OfConnection {
    pub fn of(request: &Request) -> Arc<OfConnection> {
        let connection = request.extensions().get::<Arc<OfConnection>>();
        connection.cloned().unwrap_or_default()
    }

    /// Runs work until it ends or the connection does.
    pub fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        match &self.nearby {
            // The receiver is gone if the connection has ended, and then nobody needs the work.
            Some(nearby) => drop(nearby.send(Box::pin(work))),
            None => drop(tokio::spawn(work)),
        }
    }

    /// Counts another stream of calls until the share is dropped. Returns `None` if the connection has too many.
    pub fn begin_stream(self: &Arc<Self>) -> Option<Share> {
        self.share(|connection| &connection.streams, STREAMS_MAX)
    }

    /// Counts another call on a stream until the share is dropped. Returns `None` if too many calls of the connection
    /// are under way.
    pub fn begin_call(self: &Arc<Self>) -> Option<Share> {
        self.share(|connection| &connection.calls, STREAM_CALLS_MAX)
    }

    fn share(
        self: &Arc<Self>,
        of: fn(&OfConnection) -> &AtomicUsize,
        most: usize,
    ) -> Option<Share> {
        let before = of(self).fetch_add(1, Ordering::Relaxed);
        let share = Share {
            connection: self.clone(),
            of,
        };
        (before < most).then_some(share)
    }

    /// Returns once the connection has unread answers and has read nothing of them for `limit`.
    pub async fn stands_still(&self, limit: Duration) {
        loop {
            self.answered.notified().await;
            while self.unread_bytes.load(Ordering::Relaxed) > 0 {
                let before = self.pieces_taken.load(Ordering::Relaxed);
                tokio::time::sleep(limit).await;
                // An answer that was dropped unread, because its caller gave up, is not waited for.
                let is_waiting = self.unread_bytes.load(Ordering::Relaxed) > 0;
                if is_waiting && self.pieces_taken.load(Ordering::Relaxed) == before {
                    return;
                }
            }
        }
    }
}

/// A place among the streams or the calls that a connection may have at a time, until it is dropped.
pub struct Share {
    connection: Arc<OfConnection>,
    of: fn(&OfConnection) -> &AtomicUsize,
}

impl Drop for Share {
    fn drop(&mut self) {
        (self.of)(&self.connection).fetch_sub(1, Ordering::Relaxed);
    }
}

/// Tells hyper where the work of a connection runs: in the connection's own task, or in a new one.
#[derive(Clone)]
pub struct Place {
    connection: Arc<OfConnection>,
    /// Whether the next work of hyper, which is for the newest request, belongs to the connection's own task.
    is_nearby: Arc<AtomicBool>,
}

impl Place {
    /// Tells where the work for a request belongs. hyper starts that work right after it has passed the request on.
    pub fn choose(&self, is_nearby: bool) {
        self.is_nearby.store(is_nearby, Ordering::Relaxed);
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Place {
    fn execute(&self, work: F) {
        match self.is_nearby.swap(false, Ordering::Relaxed) {
            true => self.connection.run(work),
            false => drop(tokio::spawn(work)),
        }
    }
}

/// Work that has come to a connection's task.
pub struct Nearby {
    arriving: mpsc::UnboundedReceiver<Work>,
    running: FuturesUnordered<Work>,
}

/// Begins a connection, which ends its requests after `stop`.
pub fn begin(stop: CancellationToken) -> (Arc<OfConnection>, Place, Nearby) {
    let (nearby, arriving) = mpsc::unbounded_channel();
    let connection = Arc::new(OfConnection {
        stop,
        nearby: Some(nearby),
        ..OfConnection::default()
    });
    let place = Place {
        connection: connection.clone(),
        is_nearby: Arc::default(),
    };
    let nearby = Nearby {
        arriving,
        running: FuturesUnordered::new(),
    };
    (connection, place, nearby)
}

impl Nearby {
    /// Runs a connection of hyper's that writes to `stream`, and all work that comes here.
    pub async fn run<S, C>(mut self, connection: C, stream: Gathered<S>) -> C::Output
    where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future,
    {
        let mut connection = pin!(connection);
        until_quiet(poll_fn(|cx| {
            let ended = connection.as_mut().poll(cx);
            while ended.is_pending() {
                while let Poll::Ready(Some(work)) = self.arriving.poll_recv(cx) {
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
