//! Reads request bodies. A request holds memory of the pool from its headers until its response.
//!
//! A request never waits for memory, because h2 would buffer its body meanwhile. The body of a rejected request is read
//! and discarded, because a client that is still sending would see a connection reset instead of the error.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Uri};
use http_body::Body as _;
use http_body_util::BodyExt;
use taskstore_wire::frames::HEAD_BYTES;
use tokio::time::timeout;

use crate::error::{ApiResult, Problem, Reason};
use limits::{CALL_MS_MAX, REQUEST_BYTES_MAX};
use service::pool::{CALL_BYTES, Permit, Pool, Priority, REQUEST_COPIES};

/// How long headers, a body, or a message on a stream may take to arrive.
pub const ARRIVAL_TIMEOUT: Duration = Duration::from_millis(CALL_MS_MAX);
/// A call, plus its HTTP request and stream.
pub const UNARY_BYTES: usize = 2 * CALL_BYTES;
/// `UNARY_BYTES` covers a path and headers of this size.
const USUAL_HEAD_BYTES: usize = 1 << 10;
const HEADER_OVERHEAD_BYTES: usize = 64;
const RETRY_MS: u64 = 1_000;
/// Must be free for a discard to start. This counts as large, so the last of the pool is left to settles.
const DISCARD_BYTES: usize = (64 << 10) + 1;

/// What a request needs besides its body. Tokens and queries are copied once.
pub fn head_bytes(uri: &Uri, headers: &HeaderMap) -> usize {
    let target = uri.path_and_query().map_or(0, |it| it.as_str().len());
    let fields = headers
        .iter()
        .map(|(name, value)| HEADER_OVERHEAD_BYTES + name.as_str().len() + value.len());
    UNARY_BYTES + 2 * (target + fields.sum::<usize>()).saturating_sub(USUAL_HEAD_BYTES)
}

pub fn too_slow(what: &str) -> Problem {
    let detail = format!("limit exceeded: the {what} must arrive within {CALL_MS_MAX} ms");
    Problem::new(Reason::Quota, detail).retry_after_ms(RETRY_MS)
}

/// A body, and the permit that grows with it.
pub struct MeteredBody<'a> {
    pub body: Body,
    pub permit: &'a mut Permit,
    /// What the permit holds so far.
    pub head_bytes: usize,
    pub priority: Priority,
}

impl MeteredBody<'_> {
    pub async fn read(self) -> ApiResult<Bytes> {
        self.read_within_limits("body", REQUEST_BYTES_MAX, |_| None)
            .await
    }

    /// Reads a gRPC message with its prefix, which has its length.
    pub async fn read_message(self) -> ApiResult<Bytes> {
        let length = |first: &[u8]| {
            let [_, length @ ..] = first.first_chunk::<HEAD_BYTES>()?;
            Some(HEAD_BYTES + u32::from_be_bytes(*length) as usize)
        };
        self.read_within_limits("message", HEAD_BYTES + REQUEST_BYTES_MAX, length)
            .await
    }

    /// Memory for the whole body is reserved as soon as its length is known. Otherwise concurrent bodies would each get
    /// a part, and none would finish. `name` is the field name for errors.
    async fn read_within_limits(
        mut self,
        name: &str,
        bytes_max: usize,
        length_in_first_chunk: fn(&[u8]) -> Option<usize>,
    ) -> ApiResult<Bytes> {
        if self.body.is_end_stream() {
            return Ok(Bytes::new());
        }
        let too_large =
            || Problem::too_large(name, format!("must be at most {REQUEST_BYTES_MAX} bytes"));
        // Reject an oversized `Content-Length` without reading the body.
        if self.body.size_hint().lower() > bytes_max as u64 {
            return Err(too_large());
        }
        let read = async {
            let mut expected = self.body.size_hint().lower() as usize;
            // Most bodies are one chunk, which is not copied.
            let (mut first, mut joined) = (Bytes::new(), BytesMut::new());
            let (mut received, mut reserved) = (0, self.reserve(expected));
            while let Some(frame) = self.body.frame().await {
                let unreadable =
                    |error| Problem::field(name, format!("could not be read: {error}"));
                let chunk = frame.map_err(unreadable)?.into_data().unwrap_or_default();
                let is_first = received == 0;
                if is_first {
                    let announced = length_in_first_chunk(&chunk).filter(|it| *it <= bytes_max);
                    expected = expected.max(announced.unwrap_or(0));
                }
                received += chunk.len();
                if received > bytes_max {
                    return Err(too_large());
                }
                expected = expected.max(received);
                reserved = reserved.and_then(|()| self.reserve(expected));
                if reserved.is_err() {
                    (first, joined) = Default::default();
                } else if is_first {
                    first = chunk;
                } else if !chunk.is_empty() {
                    joined.reserve(expected - joined.len());
                    joined.extend_from_slice(&std::mem::take(&mut first));
                    joined.extend_from_slice(&chunk);
                }
            }
            reserved?;
            Ok(if joined.is_empty() {
                first
            } else {
                joined.freeze()
            })
        };
        let read = timeout(ARRIVAL_TIMEOUT, read).await;
        read.unwrap_or_else(|_| Err(too_slow(name)))
    }

    fn reserve(&mut self, body_bytes: usize) -> ApiResult<()> {
        let bytes = self.head_bytes + REQUEST_COPIES * body_bytes;
        Ok(self.permit.grow_to(bytes, self.priority)?)
    }
}

/// Discards the body of a request that was rejected by its headers. An HTTP/2 stream is reset instead if the pool
/// cannot hold even that.
pub async fn discard(mut body: Body, is_http1: bool, pool: &Arc<Pool>) {
    if !is_http1 && pool.reserve(None, DISCARD_BYTES, Priority::Worker).is_err() {
        return;
    }
    let _permit = (!is_http1).then(|| pool.permit(None).force(UNARY_BYTES));
    let read = async { while let Some(Ok(_)) = body.frame().await {} };
    let _ = timeout(ARRIVAL_TIMEOUT, read).await;
}

#[cfg(test)]
mod tests {
    use http::header::{AUTHORIZATION, COOKIE};

    use super::*;

    #[test]
    fn a_head_is_charged_for_its_target_its_values_and_each_header() {
        let (short, text) = (Uri::from_static("/v1/queues"), "a".repeat(60_000));
        let usual = HeaderMap::from_iter([(AUTHORIZATION, 1.into())]);
        assert_eq!(head_bytes(&short, &usual), UNARY_BYTES);
        let large = HeaderMap::from_iter([(AUTHORIZATION, text.parse().unwrap())]);
        let many = HeaderMap::from_iter(vec![(COOKIE, 1.into()); 500]);
        let long = format!("/?{text}").parse().unwrap();
        for (uri, headers) in [(&short, large), (&short, many), (&long, usual)] {
            assert!(head_bytes(uri, &headers) > 60_000);
        }
    }
}
