//! Limits the memory of responses and long polls.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use super::Dispatcher;
use crate::error::{ApiResult, Problem, Reason};
use crate::net::backpressure::Delivery;
use crate::net::connection::ConnectionState;
use service::pool::{CALL_BYTES, Permit, Priority, RESPONSE_COPIES, SMALL_RESPONSE_BYTES};
use service::request::Response;

const EVICTED_RETRY_MS: u64 = 1_000;

impl Dispatcher {
    /// Reserves memory to encode a response, unless it is small.
    pub(crate) fn reserve_response(
        &self,
        bytes: usize,
        delivery: Delivery,
    ) -> ApiResult<Option<Permit>> {
        let reserve = || delivery.reserve(&self.pool, None, RESPONSE_COPIES * bytes);
        (bytes > SMALL_RESPONSE_BYTES).then(reserve).transpose()
    }

    /// Reserves memory for the concurrent calls of one request.
    pub(in crate::handlers) fn reserve_calls(&self, calls: usize) -> ApiResult<Permit> {
        let client = self.connection.as_ref().map(|it| &it.client.usage);
        Ok(self
            .pool
            .reserve(client, calls * CALL_BYTES, Priority::Normal)?)
    }

    /// Runs a long poll until it ends or is evicted.
    pub(super) async fn long_poll(
        &self,
        connection: &ConnectionState,
        may_write: bool,
        response: impl Future<Output = ApiResult<Response>>,
    ) -> ApiResult<Response> {
        let mut slot = connection.begin_long_poll();
        let client = Some(&connection.client.usage);
        // Long polls are limited by their number, so that they do not keep other requests out.
        let _refund = self.pool.permit(client).refund(self.call_bytes);
        let mut response = pin!(response);
        let ended = poll_fn(|cx| match response.as_mut().poll(cx) {
            Poll::Ready(response) => Poll::Ready(Some(response)),
            Poll::Pending => slot.poll_evicted(cx).map(|()| None),
        });
        ended.await.unwrap_or_else(|| {
            if connection.is_http1() {
                connection.stop.cancel();
            }
            Err(evicted(may_write))
        })
    }
}

/// A claim's tasks are released, but a transaction may have been proposed.
fn evicted(may_write: bool) -> Problem {
    let reason = match may_write {
        true => Reason::OutcomeUnknown,
        false => Reason::Quota,
    };
    let detail = "limit exceeded: the long poll was ended to make room for other requests";
    Problem::new(reason, detail).retry_after_ms(EVICTED_RETRY_MS)
}
