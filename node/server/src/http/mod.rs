//! The operations over HTTP and JSON. Path, query and body become the same requests that gRPC carries.

mod headers;
mod openapi;
mod problem;
pub mod routes;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG};
use http::{HeaderValue, Method, StatusCode};
use http_body::Body as _;
use percent_encoding::percent_decode_str;
use taskstore_api::v1;

use self::routes::{Found, is_served_by, not_allowed};
use crate::error::{Case, Problem};
use crate::handlers::dispatch::{Calls, Patience};
use crate::handlers::operations::{Content, Operation, Route};
use crate::json::{self, Shown};
use crate::net::body::read_body;
use crate::protocol::Field;
use limits::REQUEST_BYTES_MAX;

/// Answers a request, for which the routes have `found` an operation or an error.
pub async fn answer(
    calls: &Calls,
    found: Result<Found, Problem>,
    request: http::Request<Body>,
) -> Result<Response, Problem> {
    let patience = Patience::new(None);
    let (head, body) = request.into_parts();
    let (method, path) = (&head.method, head.uri.path());
    if path == openapi::PATH {
        if !is_served_by(method, &Method::GET) {
            return Err(not_allowed(method, path, &[&Method::GET]));
        }
        let text = openapi::TEXT.as_str().into();
        return Ok(respond(StatusCode::OK, "application/json", text));
    }
    let found = match found {
        Err(problem) if problem.case != Case::InvalidField => return Err(problem),
        found => found,
    };
    // A client that is still sending may see a connection reset instead of the 401, so read the body first.
    let body = read_body("body", REQUEST_BYTES_MAX, body).await;
    calls.authenticate(found.as_ref().ok().map(|found| found.operation))?;
    let Found {
        operation,
        route,
        named,
    } = found?;
    headers::refuse_unused(operation.request, &head.headers)?;
    let query = query(head.uri.query().unwrap_or_default())?;
    let body = body?;
    let mut asked = match route.content(operation) {
        Content::Query => json::read_parameters(operation.request, &named, &query)?,
        Content::Raw(field) => json::read_raw(operation.request, field, &named, &query, &body)?,
        Content::Json => match query.first() {
            Some((name, _)) => return Err(Problem::field(name, "is not a parameter of this path")),
            None if headers::is_compressed(&head.headers) => {
                return Err(Problem::compressed(Case::BodyCompressed, "the body"));
            }
            None => json::read(operation.request, route.body, &named, &body)?,
        },
    };
    headers::put(operation.request, &head.headers, &mut asked)?;
    let number = |field: &Field| json::last_number(&asked, field.number);
    let is_raw = raw(operation).is_some_and(|raw| number(raw) != 0);
    // Where a request can choose a view, only the full one has payloads and results.
    let view = operation.request.field("view").map(number);
    let with_bytes = view.is_none_or(|view| view == v1::View::Full as u64);
    let answer = (operation.serve)(calls, asked.into(), patience).await?;
    let shown = || match operation.answer.field("value").filter(|_| is_raw) {
        Some(value) => {
            let value = json::last_bytes(&answer, value.number).to_vec();
            respond(StatusCode::OK, "application/octet-stream", value.into())
        }
        None => {
            let shown = Shown::new(operation.answer, &answer, with_bytes);
            let json = serde_json::to_vec(&shown).expect("responses serialize to JSON");
            respond(status(operation, &answer), "application/json", json.into())
        }
    };
    let Some(revision) = revision_of_record(operation, route) else {
        return Ok(shown());
    };
    let revision = json::last_number(&answer, revision.number);
    // The lease, which only JSON shows, changes without the revision.
    let is_weak = !is_raw && operation.answer.field("lease_ms").is_some();
    let etag = headers::etag(revision, is_weak);
    let is_known = may_be_known(operation, route) && headers::is_known(revision, &head.headers);
    let mut response = match is_known {
        true => StatusCode::NOT_MODIFIED.into_response(),
        false => shown(),
    };
    response.headers_mut().insert(ETAG, etag);
    Ok(response)
}

/// Returns the field with the revision of the record whose path is asked for. Other revisions are not of what the path
/// names.
pub fn revision_of_record(operation: &Operation, route: &Route) -> Option<&'static Field> {
    let has_record = [Method::GET, Method::PUT].contains(&route.method);
    let is_of_record = has_record && route.path.ends_with("/records/{key}");
    operation.answer.field("revision").filter(|_| is_of_record)
}

/// Returns whether a caller that has the current revision is answered with 304.
pub fn may_be_known(operation: &Operation, route: &Route) -> bool {
    route.method == Method::GET && revision_of_record(operation, route).is_some()
}

/// Returns the field of a request that asks for a value alone, if the operation has one.
pub fn raw(operation: &Operation) -> Option<&'static Field> {
    operation.request.field("raw")
}

/// Returns 201 for an answer that says that nothing existed before.
fn status(operation: &Operation, answer: &[u8]) -> StatusCode {
    match operation.answer.field("existed") {
        Some(existed) if json::last_number(answer, existed.number) == 0 => StatusCode::CREATED,
        _ => StatusCode::OK,
    }
}

/// Reads the query of a path. Each parameter may be given once.
fn query(query: &str) -> Result<Vec<(String, String)>, Problem> {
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

fn decode(text: &str) -> Result<String, Problem> {
    let spaced = text.replace('+', " ");
    let decoded = String::from_utf8(percent_decode_str(&spaced).collect());
    decoded.map_err(|_| Problem::field("query", "must be valid UTF-8 after percent-decoding"))
}

fn respond(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let content_type = HeaderValue::from_static(content_type);
    (status, [(CONTENT_TYPE, content_type)], body).into_response()
}

/// Takes the body out of an answer to HEAD, and leaves its length.
pub fn without_body(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.insert(CONTENT_LENGTH, length.into());
    }
    Response::from_parts(head, Body::empty())
}
