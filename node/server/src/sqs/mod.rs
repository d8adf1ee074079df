//! Answers clients of Amazon SQS in its JSON protocol. Each action becomes calls that the other protocols have as well:
//! messages are tasks, and the same rights, limits and metrics hold.
//!
//! ```text
//! place ─▶ queues, settings           a record for each queue, and the rules of its tasks
//!       ─▶ send, receive, settle      tasks, whose payload is a message
//!                 └─▶ dead_letters    messages that were received too often
//! ```

mod attributes;
mod batch;
mod context;
mod dead_letters;
mod error;
mod message;
mod queue_record;
mod queues;
mod receive;
mod send;
mod settings;
mod settle;

use axum::body::Body;
use axum::response::Response;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use self::context::Ask;
use self::error::{Fault, Kind};
pub use self::queue_record::KEYS as QUEUE_KEYS;
use crate::error::Problem;
use crate::handlers::dispatch::Calls;
use crate::net::body::read_body;
use limits::REQUEST_BYTES_MAX;

/// Names the action of a request.
const TARGET: &str = "x-amz-target";
const SERVICE: &str = "AmazonSQS.";
const CONTENT: &str = "application/x-amz-json-1.0";

/// Returns whether a request is one of SQS.
pub fn is_asked(headers: &HeaderMap) -> bool {
    action(headers).is_some()
}

fn action(headers: &HeaderMap) -> Option<&str> {
    headers.get(TARGET)?.to_str().ok()?.strip_prefix(SERVICE)
}

pub async fn answer(
    calls: &Calls,
    is_https: bool,
    request: http::Request<Body>,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let body = read_body("body", REQUEST_BYTES_MAX, body).await;
    let calls = calls.signed(&head, &body)?;
    let body = body?;
    let ask = Ask::new(&calls, is_https, &head);
    let action = action(&head.headers).unwrap_or_default();
    Ok(match Box::pin(act(&ask, action, &body)).await {
        Ok(answer) => respond(answer),
        Err(fault) => fault.into_response(),
    })
}

/// Returns an error that was found before the action began.
pub fn refusal(problem: Problem) -> Response {
    Fault::from(problem).into_response()
}

/// Does what an action says, and returns its answer as JSON.
macro_rules! actions {
    ($ask:ident, $action:ident, $body:ident; $($name:literal => $act:path,)+) => {
        match $action {
            $($name => written($act($ask, read($body)?).await?),)+
            _ => Err(Fault::new(
                Kind::UnsupportedOperation,
                format!("The action {} is not supported.", $action),
            )),
        }
    };
}

async fn act(ask: &Ask<'_>, action: &str, body: &[u8]) -> Result<Vec<u8>, Fault> {
    actions! { ask, action, body;
        "CreateQueue" => queues::create,
        "GetQueueUrl" => queues::url,
        "ListQueues" => queues::list,
        "DeleteQueue" => queues::delete,
        "PurgeQueue" => queues::purge,
        "GetQueueAttributes" => settings::get_attributes,
        "SetQueueAttributes" => settings::set_attributes,
        "ListQueueTags" => settings::tags,
        "TagQueue" => settings::tag,
        "UntagQueue" => settings::untag,
        "SendMessage" => send::one,
        "SendMessageBatch" => send::batch,
        "ReceiveMessage" => receive::receive,
        "DeleteMessage" => settle::delete,
        "DeleteMessageBatch" => settle::delete_batch,
        "ChangeMessageVisibility" => settle::change_visibility,
        "ChangeMessageVisibilityBatch" => settle::change_visibility_batch,
    }
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Fault> {
    serde_json::from_slice(body).map_err(|error| {
        Fault::new(
            Kind::Serialization,
            format!("The body is malformed: {error}."),
        )
    })
}

fn written(answer: impl Serialize) -> Result<Vec<u8>, Fault> {
    Ok(serde_json::to_vec(&answer).expect("responses serialize to JSON"))
}

fn respond(body: Vec<u8>) -> Response {
    let mut response = Response::new(body.into());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(CONTENT));
    let id = Uuid::new_v4().to_string();
    let id = HeaderValue::from_str(&id).expect("a UUID is a valid header");
    headers.insert("x-amzn-requestid", id);
    response
}
