//! Limits answers that their callers have not read yet: how much memory those of one connection, and all
//! together, may take, and how long a connection may read nothing. Without these limits, a client that asks
//! and never reads would have all its answers kept in memory, and it may send a thousand requests at a time.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Frame, SizeHint};

use super::connection::ConnectionState;
use crate::error::{ApiResult, Problem, Reason};
use limits::{UNREAD_BYTES_MAX, UNREAD_CONNECTION_BYTES_MAX};

/// A connection that reads nothing of its answers for this long is closed.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// An answer is sent in pieces of this size. Each piece that is sent shows that the connection still reads.
pub const CHUNK_BYTES: usize = 64 << 10;
/// An answer up to this size is always sent, because only the answer tells the caller that a change was made.
const SMALL_BYTES: usize = 16 << 10;
/// Retry advice, in milliseconds. Other answers may be read by then.
const RETRY_MS: u64 = 1_000;

/// Bytes of all unread answers of one port.
#[derive(Clone, Default)]
pub struct ResponseBudget(Arc<AtomicUsize>);

/// The memory that one answer takes. Its pieces share one buffer, which is freed when the last of them is
/// sent or dropped.
pub struct ResponsePermit {
    bytes: usize,
    all: ResponseBudget,
    connection: Arc<ConnectionState>,
}

impl ResponsePermit {
    fn is_available(all: &ResponseBudget, connection: &ConnectionState) -> bool {
        all.0.load(Ordering::Relaxed) < UNREAD_BYTES_MAX
            && connection.unread_bytes.load(Ordering::Relaxed) < UNREAD_CONNECTION_BYTES_MAX
    }

    /// Returns `None` if the limits leave no room for `bytes`.
    fn take(
        bytes: usize,
        all: &ResponseBudget,
        connection: &Arc<ConnectionState>,
    ) -> Option<ResponsePermit> {
        let total = all.0.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let per_connection = connection.unread_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let permit = ResponsePermit {
            bytes,
            all: all.clone(),
            connection: connection.clone(),
        };
        let fits = total <= UNREAD_BYTES_MAX && per_connection <= UNREAD_CONNECTION_BYTES_MAX;
        (fits || bytes <= SMALL_BYTES).then_some(permit)
    }

    /// Adds the memory of another answer of the same connection, which is sent together with this one.
    pub fn join(&mut self, mut other: ResponsePermit) {
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for ResponsePermit {
    fn drop(&mut self) {
        self.all.0.fetch_sub(self.bytes, Ordering::Relaxed);
        let per_connection = &self.connection.unread_bytes;
        per_connection.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

struct Chunk {
    bytes: Bytes,
    permit: Arc<ResponsePermit>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        let taken = &self.permit.connection.chunks_sent;
        taken.fetch_add(1, Ordering::Relaxed);
    }
}

/// An answer on its way out.
pub struct ResponseBody {
    rest: Bytes,
    permit: Arc<ResponsePermit>,
    trailers: Option<HeaderMap>,
}

impl ResponseBody {
    pub fn new(bytes: Bytes, permit: ResponsePermit, trailers: Option<HeaderMap>) -> ResponseBody {
        ResponseBody {
            rest: bytes,
            permit: Arc::new(permit),
            trailers,
        }
    }

    /// Returns the next piece, or none after the last one.
    pub fn chunk(&mut self) -> Option<Bytes> {
        if self.rest.is_empty() {
            return None;
        }
        let bytes = self.rest.split_to(self.rest.len().min(CHUNK_BYTES));
        let permit = self.permit.clone();
        Some(Bytes::from_owner(Chunk { bytes, permit }))
    }
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = match self.chunk() {
            Some(chunk) => Some(Frame::data(chunk)),
            None => self.trailers.take().map(Frame::trailers),
        };
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match self.trailers {
            // An answer of gRPC announces no length.
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.rest.len() as u64),
        }
    }
}

impl ResponseBudget {
    /// Refuses a request that may have a long answer while there is no room for one. Requests that are about one
    /// task are always served, so that a client that reads no answers cannot keep others from settling.
    pub fn admit(&self, has_small_response: bool, connection: &ConnectionState) -> ApiResult<()> {
        match has_small_response || ResponsePermit::is_available(self, connection) {
            true => Ok(()),
            false => Err(limit_exceeded(Reason::Quota)),
        }
    }

    /// Takes room for an answer. If there is none, the answer has to be dropped. If the request made a change, the
    /// caller is then told that the outcome is unknown, and gets the same answer when it sends the same ids again.
    pub fn take(
        &self,
        bytes: usize,
        is_read: bool,
        connection: &Arc<ConnectionState>,
    ) -> ApiResult<ResponsePermit> {
        let permit = ResponsePermit::take(bytes, self, connection);
        connection.response_queued.notify_one();
        permit.ok_or_else(|| {
            limit_exceeded(match is_read {
                true => Reason::Quota,
                false => Reason::OutcomeUnknown,
            })
        })
    }
}

fn limit_exceeded(reason: Reason) -> Problem {
    let bound = format!(
        "limit exceeded: {UNREAD_CONNECTION_BYTES_MAX} bytes of unread responses per connection, \
         {UNREAD_BYTES_MAX} in total"
    );
    Problem::new(reason, bound).retry_after_ms(RETRY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_that_reads_nothing_is_stalled() {
        let (all, connection) = (
            ResponseBudget::default(),
            Arc::new(ConnectionState::default()),
        );
        let permit = ResponsePermit::take(2 * CHUNK_BYTES, &all, &connection).expect("room");
        let mut response = ResponseBody::new(vec![7; 2 * CHUNK_BYTES].into(), permit, None);
        connection.response_queued.notify_one();
        let mut stalled = Box::pin(connection.stalled(Duration::ZERO));
        assert!(futures::poll!(&mut stalled).is_pending());
        // This piece is sent while the connection is watched.
        drop(response.chunk());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut stalled).is_pending());
        stalled.await;
        // The pieces share one buffer, so a piece that was sent frees nothing.
        assert_eq!(all.0.load(Ordering::Relaxed), 2 * CHUNK_BYTES);
        drop(response);
        assert_eq!(all.0.load(Ordering::Relaxed), 0);
        connection.response_queued.notify_one();
        let mut idle = Box::pin(connection.stalled(Duration::ZERO));
        assert!(futures::poll!(&mut idle).is_pending());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut idle).is_pending(), "nothing to take");
    }

    #[test]
    fn the_total_limit_applies_across_connections() {
        let all = ResponseBudget::default();
        let hold = || ResponsePermit::take(UNREAD_CONNECTION_BYTES_MAX, &all, &Arc::default());
        let held: Vec<ResponsePermit> = std::iter::from_fn(hold).take(100).collect();
        assert_eq!(held.len(), UNREAD_BYTES_MAX / UNREAD_CONNECTION_BYTES_MAX);
        drop(held);
        assert!(hold().is_some());
    }
}
