//! Keeps a client library from misreading JSON whose field names differ from those that it was built for.
//!
//! A library names its version in a query parameter, because a store of version 1 rejects an unknown parameter before
//! it acts, but ignores an unknown header. Other programs need not send it.

use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::request::Parts;
use http::{HeaderName, Version};
use taskstore_wire::INCARNATION_HEADER;

use super::headers;
use crate::error::{ApiResult, Problem};
use crate::protocol::{self, Kind, Message};

pub const PARAMETER: &str = "api_version";
pub const SERVED: &str = "2";

/// The messages that have other field names in version 1.
const CHANGED: [&str; 6] = [
    "GroupSettings",
    "ListedQueue",
    "NewTask",
    "QueueSettings",
    "QueueStatsResponse",
    "Task",
];

/// Removes the parameter from `query`, and rejects a client that would misread `response`.
pub fn check(head: &Parts, query: &mut Vec<(String, String)>, response: &Message) -> ApiResult<()> {
    let named = query.extract_if(.., |(name, _)| name == PARAMETER).next();
    let constraint = match named {
        Some((_, version)) if version != SERVED => {
            format!("must be {SERVED}: this client library and the store are of different releases")
        }
        None if is_library_of_version_1(head) && has_changed(response) => format!(
            "is missing: upgrade this client library, which is older than the store and would misread its response. \
             If this is not a TaskStore library, add {PARAMETER}={SERVED} to the query"
        ),
        _ => return Ok(()),
    };
    Err(Problem::field(PARAMETER, constraint))
}

/// They name no version. Those for Python and Go always ask for the default handling, and the one for TypeScript sends
/// none of the headers that HTTP libraries add, such as `User-Agent`.
fn is_library_of_version_1(head: &Parts) -> bool {
    let is_essential = |name: &HeaderName| {
        [HOST, AUTHORIZATION, CONTENT_TYPE, CONTENT_LENGTH].contains(name)
            || name == INCARNATION_HEADER
    };
    let has = |name| head.headers.contains_key(name);
    let has_only_essentials = has(HOST)
        && has(CONTENT_TYPE) == has(CONTENT_LENGTH)
        && head.headers.keys().all(is_essential);
    headers::handling_preference(&head.headers).is_some_and(|it| it == "strict")
        || head.version == Version::HTTP_11 && has_only_essentials
}

fn has_changed(message: &Message) -> bool {
    let mut inner = message.fields.iter().filter_map(|field| match field.kind {
        Kind::Message(index) => Some(protocol::at(index)),
        _ => None,
    });
    CHANGED.contains(&message.name) || inner.any(has_changed)
}
