//! The state and the checks that all protocols on the client port share.

use std::time::Duration;

use futures::FutureExt;
use http::HeaderMap;
use taskstore_api::INCARNATION_HEADER;

use crate::auth::origin_check::Sites;
use crate::auth::{Shown, Token};
use crate::error::{ApiResult, Case, Problem};
use crate::handlers::dispatch::Calls;
use crate::net::backpressure::Unread;
use crate::net::body::Bodies;
use crate::net::connection::OfConnection;
use limits::{CALL_MS_MAX, WAIT_MS_MAX};

/// Time after which a request is given up, whatever holds it up: a body that never ends, or a stuck service.
const GIVE_UP: Duration = Duration::from_millis(WAIT_MS_MAX + 2 * CALL_MS_MAX);

pub struct Front {
    pub calls: Calls,
    /// The incarnation of this member.
    pub incarnation: u16,
    pub sites: Sites,
    pub bodies: Bodies,
    pub unread: Unread,
}

pub fn shown(token: Option<Token>, connection: &OfConnection) -> Shown {
    Shown {
        token,
        certificate: connection.certificate.get().cloned(),
    }
}

pub fn with_timeout<T>(
    request: impl Future<Output = ApiResult<T>>,
) -> impl Future<Output = ApiResult<T>> {
    let detail = "the request timed out and may or may not have been applied";
    let timed_out = move |_| Err(Problem::new(Case::OutcomeUnknown, detail));
    tokio::time::timeout(GIVE_UP, request).map(move |result| result.unwrap_or_else(timed_out))
}

/// Refuses a caller that has seen a later incarnation than that of this member.
pub fn check_incarnation_header(own: u16, headers: &HeaderMap) -> Result<(), Problem> {
    let Some(value) = headers.get(INCARNATION_HEADER) else {
        return Ok(());
    };
    let known = value.to_str().ok();
    match known.and_then(|text| text.parse::<u16>().ok()) {
        Some(known) => check_incarnation(own, known.into()),
        None => Err(Problem::field(
            INCARNATION_HEADER,
            "must be a number from 1 to 65535",
        )),
    }
}

pub fn check_incarnation(own: u16, known: u32) -> Result<(), Problem> {
    if known <= own.into() {
        return Ok(());
    }
    let detail = format!("this member is at incarnation {own}, but the store has reached {known}");
    Err(Problem::new(Case::WrongIncarnation, detail).fact("incarnation", own))
}
