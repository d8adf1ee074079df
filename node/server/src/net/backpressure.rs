//! Backpressure for clients that do not read their responses. Limits the memory of unread responses per connection, and
//! counts it against the pool. Otherwise a client could pipeline a thousand requests and make the member buffer every response.

use std::borrow::Borrow;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Frame, SizeHint};

use super::connection::ConnectionState;
use crate::error::{ApiResult, Problem, Reason};
use service::pool::{Permit, Pool, Priority, SMALL_RESPONSE_BYTES, Usage};

/// A connection that reads nothing of its pending responses for this long is closed.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Responses are sent in chunks, so that progress is visible.
pub const CHUNK_BYTES: usize = 64 << 10;
const RETRY_MS: u64 = 1_000;

/// What becomes of a large response while memory is short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// Its request has changed nothing, and is rejected.
    Optional,
    /// It becomes `OUTCOME_UNKNOWN`, and a retry with the same ids returns the original result.
    Repeatable,
    /// It is sent, because the service has reserved its memory. A claim's tasks would otherwise stay leased to nobody.
    Reserved,
}

impl Delivery {
    pub fn reserve(
        self,
        pool: &Arc<Pool>,
        client: Option<&Arc<Usage>>,
        bytes: usize,
    ) -> ApiResult<Permit> {
        let reserved = match self {
            Delivery::Optional => pool.reserve(client, bytes, Priority::Normal),
            Delivery::Repeatable => pool.reserve(client, bytes, Priority::Worker),
            Delivery::Reserved => Ok(pool.permit(client).force_for_worker(bytes)),
        };
        reserved.map_err(|exhausted| self.dropped(exhausted.into()))
    }

    fn dropped(self, problem: Problem) -> Problem {
        match self {
            Delivery::Optional => problem,
            Delivery::Repeatable | Delivery::Reserved => Problem {
                reason: Reason::OutcomeUnknown,
                ..problem
            },
        }
    }
}

/// The pool, as responses use it.
pub struct ResponseBudget(pub Arc<Pool>);

/// One response's share of the budget. Its chunks share a buffer, so it is released with the last chunk.
pub struct ResponsePermit {
    bytes: usize,
    of_pool: Permit,
    connection: Arc<ConnectionState>,
}

impl ResponsePermit {
    /// Merges the permit of another response on the same connection.
    pub fn join(&mut self, mut other: ResponsePermit) {
        self.bytes += std::mem::take(&mut other.bytes);
        self.of_pool.merge(&mut other.of_pool);
    }

    /// Returns a short response as one chunk, which holds the permit until it is sent.
    pub fn into_chunk(self, bytes: Vec<u8>) -> Bytes {
        Bytes::from_owner(Chunk {
            bytes,
            permit: self,
        })
    }
}

impl Drop for ResponsePermit {
    fn drop(&mut self) {
        let per_connection = &self.connection.unread_bytes;
        per_connection.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

struct Chunk<B, P: Borrow<ResponsePermit>> {
    bytes: B,
    permit: P,
}

impl<B: AsRef<[u8]>, P: Borrow<ResponsePermit>> AsRef<[u8]> for Chunk<B, P> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

impl<B, P: Borrow<ResponsePermit>> Drop for Chunk<B, P> {
    fn drop(&mut self) {
        let sent = &self.permit.borrow().connection.chunks_sent;
        sent.fetch_add(1, Ordering::Relaxed);
    }
}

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
            // gRPC responses have no `Content-Length`.
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.rest.len() as u64),
        }
    }
}

impl ResponseBudget {
    /// Rejects a request while its connection has too many unread responses, unless its own response is small.
    pub fn admit(&self, has_small_response: bool, connection: &ConnectionState) -> ApiResult<()> {
        match has_small_response || self.has_room(connection) {
            true => Ok(()),
            false => Err(self.limit_exceeded()),
        }
    }

    /// Reserves memory for a response, which must be dropped on failure.
    pub fn take(
        &self,
        bytes: usize,
        delivery: Delivery,
        connection: &Arc<ConnectionState>,
    ) -> ApiResult<ResponsePermit> {
        let client = Some(&connection.client.usage);
        let of_pool = match bytes {
            ..=SMALL_RESPONSE_BYTES => self.0.permit(client).force(bytes),
            _ if delivery != Delivery::Reserved && !self.has_room(connection) => {
                return Err(delivery.dropped(self.limit_exceeded()));
            }
            _ => delivery.reserve(&self.0, client, bytes)?,
        };
        connection.unread_bytes.fetch_add(bytes, Ordering::Relaxed);
        connection.response_queued.notify_one();
        Ok(ResponsePermit {
            bytes,
            of_pool,
            connection: connection.clone(),
        })
    }

    fn connection_bytes_max(&self) -> usize {
        self.0.bytes_max() / 4
    }

    fn has_room(&self, connection: &ConnectionState) -> bool {
        connection.unread_bytes.load(Ordering::Relaxed) < self.connection_bytes_max()
    }

    fn limit_exceeded(&self) -> Problem {
        let bytes = self.connection_bytes_max();
        let detail = format!("limit exceeded: {bytes} bytes of unread responses per connection");
        Problem::new(Reason::Quota, detail).retry_after_ms(RETRY_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_that_reads_nothing_is_stalled() {
        let (all, connection) = (
            ResponseBudget(Pool::new(64 << 20)),
            Arc::new(ConnectionState::default()),
        );
        let permit = all
            .take(2 * CHUNK_BYTES, Delivery::Optional, &connection)
            .expect("fits");
        let mut response = ResponseBody::new(vec![7; 2 * CHUNK_BYTES].into(), permit, None);
        connection.response_queued.notify_one();
        let mut stalled = Box::pin(connection.stalled(Duration::ZERO));
        assert!(futures::poll!(&mut stalled).is_pending());
        // Sending a chunk counts as progress.
        drop(response.chunk());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut stalled).is_pending());
        stalled.await;
        // The chunks share one buffer, so sending one frees nothing.
        assert_eq!(all.0.used_bytes(), 2 * CHUNK_BYTES);
        drop(response);
        assert_eq!(all.0.used_bytes(), 0);
        connection.response_queued.notify_one();
        let mut idle = Box::pin(connection.stalled(Duration::ZERO));
        assert!(futures::poll!(&mut idle).is_pending());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut idle).is_pending(), "nothing to take");
    }

    #[test]
    fn the_total_limit_applies_across_connections() {
        let all = ResponseBudget(Pool::new(64 << 20));
        let hold = || all.take(1 << 20, Delivery::Optional, &Arc::default()).ok();
        let held: Vec<ResponsePermit> = std::iter::from_fn(hold).take(100).collect();
        assert_eq!(held.len(), 39);
        drop(held);
        assert!(hold().is_some());
    }
}
