//! A proxy between one operator and the API server that counts writes.

use std::sync::Arc;

use anyhow::Result;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use kube::Client;
use tokio::net::TcpListener;

use crate::effects::Effects;

const BODY_BYTES_MAX: usize = 4 << 20;
/// Leader election and Events are not counted, because no plan reads them.
const NOT_COUNTED: [&str; 2] = ["leases", "events"];

/// Starts to forward, until this process ends. Returns the address for the operator.
pub async fn open(client: Client, effects: Arc<Effects>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = format!("http://{}", listener.local_addr()?);
    let router = Router::new()
        .fallback(forward)
        .with_state((client, effects));
    tokio::spawn(async move { axum::serve(listener, router).await });
    Ok(address)
}

/// Forwards one request in its own task, so that it is completed even if the operator no longer waits for the response.
async fn forward(
    State((client, effects)): State<(Client, Arc<Effects>)>,
    request: Request,
) -> Response {
    let response = tokio::spawn(respond(client, effects, request)).await;
    response.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

async fn respond(client: Client, effects: Arc<Effects>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let Ok(body) = to_bytes(body, BODY_BYTES_MAX).await else {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    };
    // The client sets these headers itself, for the API server.
    parts.headers.remove(header::HOST);
    parts.headers.remove(header::AUTHORIZATION);
    parts
        .headers
        .insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
    let effect = effect(&parts.method, parts.uri.path(), parts.uri.query(), &body);
    let request = axum::http::Request::from_parts(parts, kube::client::Body::from(body));
    match client.send(request).await {
        Ok(response) => {
            if let Some(effect) = effect.filter(|_| response.status().is_success()) {
                effects.done(effect).await;
            }
            response.map(Body::new)
        }
        Err(error) => (StatusCode::BAD_GATEWAY, error.to_string()).into_response(),
    }
}

/// Describes a write, like `create pods/demo-1-1`. Returns none for reads, and for writes that do not count.
fn effect(method: &Method, path: &str, query: Option<&str>, body: &[u8]) -> Option<String> {
    let verb = match *method {
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => return None,
    };
    let (_, object) = path.split_once("/namespaces/")?;
    let (_, object) = object.split_once('/')?;
    let kind = object.split('/').next()?;
    if NOT_COUNTED.contains(&kind) || query.is_some_and(|query| query.contains("dryRun")) {
        return None;
    }
    if *method != Method::POST {
        return Some(format!("{verb} {object}"));
    }
    let body: serde_json::Value = serde_json::from_slice(body).ok()?;
    let name = body["metadata"]["name"].as_str()?;
    Some(format!("{verb} {object}/{name}"))
}
