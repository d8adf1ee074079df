//! The HTTP/JSON API. The path, query, headers and body are encoded as the same protobuf request that gRPC carries.

mod api_version;
mod headers;
mod openapi;
mod problem;
pub mod routes;
pub(crate) mod session;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, ETAG};
use http::{HeaderValue, Method, Response, StatusCode};
use percent_encoding::percent_decode_str;
use taskstore_wire::v1;

use self::routes::{RouteMatch, method_matches, not_allowed};
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::{Deadline, Dispatcher, EncodedResponse};
use crate::handlers::operations::{Content, Operation, Route};
use crate::json::{self, JsonMessage, Transcoder};
use crate::net::body::MeteredBody;
use crate::protocol::Field;

/// Room for the field names of a small response.
const JSON_BYTES_MIN: usize = 512;

pub(crate) async fn serve(
    dispatcher: &Dispatcher,
    transcoder: &Transcoder,
    matched: ApiResult<RouteMatch>,
    request: http::Request<MeteredBody<'_>>,
) -> ApiResult<Response<Bytes>> {
    let deadline = Deadline::new(None);
    let (head, body) = request.into_parts();
    let (method, path) = (&head.method, head.uri.path());
    if path == openapi::PATH {
        if !method_matches(method, &Method::GET) {
            return Err(not_allowed(method, path, &[&Method::GET]));
        }
        let text = openapi::DOCUMENT.as_str().into();
        return Ok(respond(StatusCode::OK, "application/json", text));
    }
    let matched = match matched {
        Err(problem) if problem.reason != Reason::InvalidField => return Err(problem),
        matched => matched,
    };
    // A client that is still sending may see a connection reset instead of the 401, so read the body first.
    let body = body.read().await;
    dispatcher.authenticate(matched.as_ref().ok().map(|matched| matched.operation))?;
    let RouteMatch {
        operation,
        route,
        params,
    } = matched?;
    headers::reject_unsupported(operation.request, &head.headers)?;
    let mut query = query(head.uri.query().unwrap_or_default())?;
    api_version::check(&head, &mut query, operation.response)?;
    let body = body?;
    let mut message = match route.content(operation) {
        Content::Query => json::read_parameters(operation.request, &params, &query)?,
        Content::Raw(field) => json::read_raw(operation.request, field, &params, &query, &body)?,
        Content::Json => match query.first() {
            Some((name, _)) => return Err(Problem::field(name, "is not a parameter of this path")),
            None if headers::is_compressed(&head.headers) => {
                return Err(Problem::compressed(Reason::BodyCompressed, "the body"));
            }
            None => {
                let json = body.clone();
                let read = move || json::read(operation.request, route.body, &params, &json);
                transcoder.run(body.len(), read).await??
            }
        },
    };
    headers::append_fields(operation.request, &head.headers, &mut message)?;
    let number = |field: &Field| json::last_number(&message, field.number);
    let is_raw = raw(operation).is_some_and(|raw| number(raw) != 0);
    // Only the FULL view has payloads and results.
    let view = operation.request.field("view").map(number);
    let with_bytes = view.is_none_or(|view| view == v1::View::Full as u64);
    let for_batch = (operation.name == "create_batch")
        .then(|| Box::new(dispatcher.with_handling(headers::handling(&head.headers))));
    let dispatcher = for_batch.as_deref().unwrap_or(dispatcher);
    let EncodedResponse {
        bytes: encoded,
        permit: _permit,
    } = (operation.serve)(dispatcher, message.into(), deadline).await?;
    if offers_protobuf(operation) && headers::prefers_protobuf(&head.headers) {
        return Ok(respond(StatusCode::OK, headers::PROTOBUF, encoded.into()));
    }
    let revision =
        revision_of_record(operation, route).map(|field| json::last_number(&encoded, field.number));
    let is_unmodified = revision.is_some_and(|revision| {
        is_conditional_get(operation, route) && headers::matches_etag(revision, &head.headers)
    });
    let mut response = if is_unmodified {
        not_modified()
    } else if let Some(value) = operation.response.field("value").filter(|_| is_raw) {
        let value = json::last_bytes(&encoded, value.number).to_vec();
        respond(StatusCode::OK, "application/octet-stream", value.into())
    } else {
        let bytes = encoded.len();
        let write = move || json_response(operation, &encoded, with_bytes);
        transcoder.run(bytes, write).await?
    };
    if let Some(revision) = revision {
        // The JSON form includes the lease, which changes without a new revision.
        let is_weak = !is_raw && operation.response.field("lease_ms").is_some();
        let etag = headers::etag(revision, is_weak);
        response.headers_mut().insert(ETAG, etag);
    }
    Ok(response)
}

fn json_response(operation: &Operation, encoded: &[u8], with_bytes: bool) -> Response<Bytes> {
    let json = JsonMessage::new(operation.response, encoded, with_bytes);
    let mut text = Vec::with_capacity(JSON_BYTES_MIN + encoded.len());
    serde_json::to_writer(&mut text, &json).expect("responses serialize to JSON");
    respond(status(operation, encoded), "application/json", text.into())
}

/// JSON has each value twice, which is most of the cost of a batch get.
fn offers_protobuf(operation: &Operation) -> bool {
    operation.name == "get_records"
}

/// Returns the response field for the ETag, if the route addresses a single record.
pub fn revision_of_record(operation: &Operation, route: &Route) -> Option<&'static Field> {
    let has_record = [Method::GET, Method::PUT].contains(&route.method);
    let is_of_record = has_record && route.path.ends_with("/records/{key}");
    is_of_record.then(|| operation.response.field("revision"))?
}

/// Whether the route responds to `If-None-Match` with 304.
pub fn is_conditional_get(operation: &Operation, route: &Route) -> bool {
    route.method == Method::GET && revision_of_record(operation, route).is_some()
}

/// Returns the request field that selects a raw value, if the operation has one.
pub fn raw(operation: &Operation) -> Option<&'static Field> {
    operation.request.field("raw")
}

/// Returns 201 if the request created something.
fn status(operation: &Operation, encoded: &[u8]) -> StatusCode {
    match operation.response.field("existed") {
        Some(existed) if json::last_number(encoded, existed.number) == 0 => StatusCode::CREATED,
        _ => StatusCode::OK,
    }
}

/// Parses a query string. Repeated parameters are rejected.
fn query(query: &str) -> ApiResult<Vec<(String, String)>> {
    let mut parameters: Vec<(String, String)> = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (name, value) = (decode(name)?, decode(value)?);
        if parameters.iter().any(|(before, _)| *before == name) {
            return Err(Problem::field(name, "must not be repeated"));
        }
        parameters.push((name, value));
    }
    Ok(parameters)
}

fn decode(text: &str) -> ApiResult<String> {
    if !text.bytes().any(|byte| matches!(byte, b'+' | b'%')) {
        return Ok(text.to_owned());
    }
    let spaced = text.replace('+', " ");
    let decoded = String::from_utf8(percent_decode_str(&spaced).collect());
    decoded.map_err(|_| Problem::field("query", "must be valid UTF-8 after percent-decoding"))
}

fn respond(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Bytes> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn not_modified() -> Response<Bytes> {
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    response
}
