//! The state and the checks that all protocols on the client port share.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use http::HeaderMap;
use taskstore_wire::INCARNATION_HEADER;

use crate::auth::origin_check::OriginCheck;
use crate::auth::{Credentials, Token};
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::Dispatcher;
use crate::json::Transcoder;
use crate::net::backpressure::ResponseBudget;
use crate::net::connection::ConnectionState;
use limits::{CALL_MS_MAX, WAIT_MS_MAX};
use service::pool::Pool;

/// A backstop for a body that never ends or a stuck service.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(WAIT_MS_MAX + 2 * CALL_MS_MAX);

pub struct ClientPort {
    pub dispatcher: Dispatcher,
    pub incarnation: u16,
    pub origin_check: OriginCheck,
    pub pool: Arc<Pool>,
    /// For partly received stream messages that `pool` rejects. Their priority is unknown, and a rejection ends the stream.
    pub spare_pool: Arc<Pool>,
    pub responses: ResponseBudget,
    pub transcoder: Transcoder,
    /// The timeout of a call on a stream. Only tests change it.
    pub call_timeout: Duration,
}

impl ClientPort {
    pub fn new(dispatcher: Dispatcher, incarnation: u16, origin_check: OriginCheck) -> ClientPort {
        let pool = dispatcher.pool().clone();
        ClientPort {
            dispatcher,
            incarnation,
            origin_check,
            spare_pool: Pool::new(pool.bytes_max() / 8),
            responses: ResponseBudget(pool.clone()),
            transcoder: Transcoder::new(),
            pool,
            call_timeout: REQUEST_TIMEOUT,
        }
    }
}

pub fn credentials(token: Option<Token>, connection: &ConnectionState) -> Credentials {
    Credentials {
        token,
        certificate: connection.certificate.get().cloned(),
    }
}

pub fn with_timeout<T>(
    request: impl Future<Output = ApiResult<T>>,
) -> impl Future<Output = ApiResult<T>> {
    tokio::time::timeout(REQUEST_TIMEOUT, request)
        .map(|result| result.unwrap_or_else(|_| Err(timed_out())))
}

pub fn timed_out() -> Problem {
    let detail = "the request timed out and may or may not have been applied";
    Problem::new(Reason::OutcomeUnknown, detail)
}

/// Fences this member off from clients that have seen a later incarnation. After a recovery or restore, a quorum of the
/// old members may still be running, partitioned from the new ones.
pub fn check_incarnation_header(own: u16, headers: &HeaderMap) -> ApiResult<()> {
    let Some(value) = headers.get(INCARNATION_HEADER) else {
        return Ok(());
    };
    let seen = value.to_str().unwrap_or_default().parse::<u16>().ok();
    let invalid = || Problem::field(INCARNATION_HEADER, "must be a number from 1 to 65535");
    check_incarnation(own, seen.ok_or_else(invalid)?.into())
}

pub fn check_incarnation(own: u16, seen: u32) -> ApiResult<()> {
    if seen <= own.into() {
        return Ok(());
    }
    let detail = format!("this member is at incarnation {own}, but the store has reached {seen}");
    Err(Problem::new(Reason::WrongIncarnation, detail).with("incarnation", own))
}
