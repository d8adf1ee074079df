//! Reads request bodies, and limits the total memory of requests from their first byte until their response.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::error::{ApiResult, Problem, Reason};
use limits::{CALL_MS_MAX, REQUEST_BYTES_MAX, REQUESTS_BYTES_MAX};

const RETRY_MS: u64 = 1_000;

/// The bytes still available to all requests on a port.
#[derive(Clone)]
pub struct RequestBudget(Arc<AtomicUsize>);

impl Default for RequestBudget {
    fn default() -> RequestBudget {
        RequestBudget(Arc::new(AtomicUsize::new(REQUESTS_BYTES_MAX)))
    }
}

/// One request's share of the budget, released on drop.
pub struct RequestPermit {
    available: Arc<AtomicUsize>,
    bytes: AtomicUsize,
    is_exhausted: AtomicBool,
}

impl RequestPermit {
    /// Fails if the budget ran out while the request was read.
    pub fn check(&self) -> ApiResult<()> {
        if !self.is_exhausted.load(Ordering::Relaxed) {
            return Ok(());
        }
        let detail = format!("limit exceeded: {REQUESTS_BYTES_MAX} bytes of requests in flight");
        Err(Problem::new(Reason::Quota, detail).retry_after_ms(RETRY_MS))
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn take(&self, bytes: usize) -> bool {
        let take = |available: usize| available.checked_sub(bytes);
        let taken = self
            .available
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, take);
        if taken.is_err() {
            self.is_exhausted.store(true, Ordering::Relaxed);
            return false;
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        true
    }
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        self.available.fetch_add(self.bytes(), Ordering::Relaxed);
    }
}

struct MeteredBody {
    body: Body,
    permit: Arc<RequestPermit>,
}

impl http_body::Body for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let bytes = match &frame {
            Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
            _ => 0,
        };
        Poll::Ready(match self.permit.take(bytes) {
            true => frame,
            false => Some(Err(axum::Error::new("request memory limit exceeded"))),
        })
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

impl RequestBudget {
    fn empty_permit(&self) -> RequestPermit {
        RequestPermit {
            available: self.0.clone(),
            bytes: AtomicUsize::new(0),
            is_exhausted: AtomicBool::new(false),
        }
    }

    /// Reserves memory for a request that has fully arrived.
    pub fn hold(&self, bytes: usize) -> ApiResult<RequestPermit> {
        let permit = self.empty_permit();
        permit.take(bytes);
        permit.check().map(|()| permit)
    }

    /// Reserves memory for each chunk as it arrives. The body fails if the budget runs out.
    pub fn count(&self, body: Body) -> (Body, Arc<RequestPermit>) {
        let permit = Arc::new(self.empty_permit());
        let metered = MeteredBody {
            body,
            permit: permit.clone(),
        };
        (Body::new(metered), permit)
    }
}

/// `name` is the field name for errors.
pub async fn read_body(name: &str, bytes_max: usize, body: Body) -> ApiResult<Bytes> {
    let too_large =
        || Problem::too_large(name, format!("must be at most {REQUEST_BYTES_MAX} bytes"));
    // Reject an oversized `Content-Length` without reading the body.
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    let read = Limited::new(body, bytes_max).collect();
    match tokio::time::timeout(Duration::from_millis(CALL_MS_MAX), read).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(Problem::field(name, format!("could not be read: {error}"))),
        Err(_) => Err(Problem::field(
            name,
            format!("must arrive within {CALL_MS_MAX} ms"),
        )),
    }
}
