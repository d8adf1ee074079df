//! The operations, independent of the protocol. A handler validates a protobuf request, converts it to a request for the
//! service, and converts the service's response back. [`operations`] lists them all, and [`dispatch`] runs one.

mod create;
pub mod dispatch;
mod fan_out;
mod groups;
mod namespaces;
pub mod operations;
pub mod page_token;
mod queues;
mod records;
mod redaction;
mod responses;
mod schedules;
mod search;
mod tasks;
mod unknown_fields;
mod workflows;

use self::unknown_fields::RawTask;
use crate::error::ApiResult;
use limits::PAGE_SIZE_DEFAULT;
use service::request::{LocalRequest, Request};
use state::model::Name;
use state::validate::REQUEST;

/// Makes the receiving member serve a read locally if it has a `min_revision` or a wait.
fn local_read(read: Request, min_revision: Option<u64>, wait_ms: u64) -> Request {
    if min_revision.is_none() && wait_ms == 0 {
        return read;
    }
    Request::Local(LocalRequest::Read {
        read: Box::new(read),
        min_revision,
        wait_ms,
    })
}

fn page_size(requested: u32) -> u32 {
    or_default(requested, PAGE_SIZE_DEFAULT as u32)
}

#[derive(Debug, Clone, Copy)]
pub struct RequestContext<'a> {
    pub now_ms: u64,
    /// The request's new tasks as the client encoded them, by list index. Empty for requests that the member builds
    /// itself.
    pub sent: &'a [RawTask],
    pub handling: Handling,
}

/// How a batch create reports that a full namespace has taken none of its tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handling {
    /// The request fails.
    Strict,
    /// Each item has an error.
    Lenient,
}

pub(crate) fn queue_name(namespace: &str, queue: &str) -> ApiResult<(Name, Name)> {
    Ok((
        REQUEST.name("namespace", namespace)?,
        REQUEST.name("queue", queue)?,
    ))
}

pub fn new_id() -> String {
    host::time_ordered_uuid().to_string()
}

/// Ids are generated before a request is forwarded, so that internal retries reuse them.
fn or_new_id(id: String) -> String {
    if id.is_empty() { new_id() } else { id }
}

pub(crate) fn or_default<T: Default + PartialEq>(value: T, default: T) -> T {
    match value == T::default() {
        true => default,
        false => value,
    }
}
