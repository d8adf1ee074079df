//! The Amazon SQS JSON protocol. Each action is translated to ordinary operations, so messages are tasks, and the same
//! permissions, limits and metrics apply.
//!
//! ```text
//! queues, settings        ─▶ queue_record   one record per queue, plus its queue settings
//! send, receive, settle   ─▶ message        tasks whose payload is a message
//!       └─▶ dead_letters                    moves messages past maxReceiveCount
//! move_tasks              ─▶ mover          moves them back, in the background
//! ```

mod attributes;
mod batch;
mod context;
mod dead_letters;
mod error;
mod message;
mod move_tasks;
mod mover;
mod query;
mod queue_record;
mod queues;
mod receive;
mod send;
mod settings;
mod settle;

use axum::response::Response;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::context::Context;
use self::error::{ErrorCode, SqsError, SqsResult};
pub use self::queue_record::KEYS as QUEUE_KEYS;
use crate::error::{ApiResult, Problem};
use crate::handlers::dispatch::Dispatcher;
use crate::json::Transcoder;
use crate::net::backpressure::Delivery;
use crate::net::body::MeteredBody;
use service::pool::Priority;

const TARGET: &str = "x-amz-target";
const SERVICE: &str = "AmazonSQS.";
const RECEIVE: &str = "ReceiveMessage";
const CONTENT: &str = "application/x-amz-json-1.0";

pub fn matches(headers: &HeaderMap) -> bool {
    action(headers).is_some() || query::is_signed_for_sqs(headers)
}

fn action(headers: &HeaderMap) -> Option<&str> {
    headers.get(TARGET)?.to_str().ok()?.strip_prefix(SERVICE)
}

pub fn priority(headers: &HeaderMap) -> Priority {
    let of_workers = [RECEIVE, "DeleteMessage", "ChangeMessageVisibility"];
    match action(headers).is_some_and(|it| of_workers.contains(&it.trim_end_matches("Batch"))) {
        true => Priority::Worker,
        false => Priority::Normal,
    }
}

pub fn delivery(headers: &HeaderMap) -> Delivery {
    match action(headers) {
        Some(RECEIVE) => Delivery::Reserved,
        _ => Delivery::Repeatable,
    }
}

pub async fn serve(
    dispatcher: &Dispatcher,
    transcoder: &Transcoder,
    is_https: bool,
    request: http::Request<MeteredBody<'_>>,
) -> ApiResult<Response> {
    let (head, body) = request.into_parts();
    let body = body.read().await;
    let Some(action) = action(&head.headers) else {
        return Ok(query::unsupported());
    };
    let dispatcher = dispatcher.authenticate_signed(&head, &body)?;
    let body = body?;
    let dispatcher = dispatcher.for_sqs(action, body.clone());
    let ctx = Context::new(&dispatcher, is_https, &head);
    Ok(
        match Box::pin(dispatch(&ctx, transcoder, action, &body)).await {
            Ok(response) => respond(response),
            Err(error) => error.into_response(),
        },
    )
}

/// Renders an error that occurred before the action ran.
pub fn error_response(problem: Problem) -> Response {
    SqsError::from(problem).into_response()
}

/// Decodes the request, runs the action's handler and encodes its response.
macro_rules! actions {
    ($ctx:ident, $action:ident, $body:ident; $($name:literal => $handler:path,)+) => {
        match $action {
            $($name => encode($handler($ctx, decode($body)?).await?),)+
            _ => Err(SqsError::new(
                ErrorCode::UnsupportedOperation,
                format!("The action {} is not supported.", $action),
            )),
        }
    };
}

async fn dispatch(
    ctx: &Context<'_>,
    transcoder: &Transcoder,
    action: &str,
    body: &[u8],
) -> SqsResult<Vec<u8>> {
    if action == RECEIVE {
        let received = receive::receive(ctx, decode(body)?).await?;
        let bytes = received.bytes();
        return transcoder
            .run(bytes, move || encode(received.messages()))
            .await?;
    }
    actions! { ctx, action, body;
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
        "DeleteMessage" => settle::delete,
        "DeleteMessageBatch" => settle::delete_batch,
        "ChangeMessageVisibility" => settle::change_visibility,
        "ChangeMessageVisibilityBatch" => settle::change_visibility_batch,
        "ListDeadLetterSourceQueues" => queues::list_sources,
        "StartMessageMoveTask" => move_tasks::start,
        "ListMessageMoveTasks" => move_tasks::list,
        "CancelMessageMoveTask" => move_tasks::cancel,
    }
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> SqsResult<T> {
    serde_json::from_slice(body).map_err(|error| {
        let error = error.to_string();
        let missing = error.strip_prefix("missing field `");
        match missing.and_then(|rest| rest.split_once('`')) {
            Some((parameter, _)) => SqsError::missing(parameter),
            None => SqsError::new(
                ErrorCode::Serialization,
                format!("The body is malformed: {error}."),
            ),
        }
    })
}

fn encode(response: impl Serialize) -> SqsResult<Vec<u8>> {
    Ok(serde_json::to_vec(&response).expect("responses serialize to JSON"))
}

fn respond(body: Vec<u8>) -> Response {
    let mut response = Response::new(body.into());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(CONTENT));
    let id = host::random_uuid().to_string();
    let id = HeaderValue::from_str(&id).expect("a UUID is a valid header");
    headers.insert("x-amzn-requestid", id);
    response
}
