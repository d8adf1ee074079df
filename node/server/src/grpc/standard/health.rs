//! `grpc.health.v1.Health`. Every service has the status of the member.

use std::time::Duration;

use axum::body::Body;
use taskstore_wire::frames;
use tokio::time::timeout;
use tonic::Status;

use super::{Call, descriptors};
use crate::error::{ApiResult, Problem};
use crate::grpc;
use crate::net::body::{MeteredBody, UNARY_BYTES};
use service::gate::RequestClass;
use service::pool::Priority;

/// A watch polls, because the expiration of a member's clearance is not an event.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(prost::Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(prost::Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

#[derive(Clone, Copy, PartialEq)]
enum ServingStatus {
    Serving = 1,
    NotServing = 2,
    ServiceUnknown = 3,
}

pub async fn check(call: &mut Call<'_>, request: Body) -> Result<(), Status> {
    match names_known_service(call, request).await? {
        true => send(call, member_status(call)),
        false => Err(Status::not_found("unknown service")),
    }
}

pub async fn watch(call: &mut Call<'_>, request: Body) -> Result<(), Status> {
    let is_known = names_known_service(call, request).await?;
    let mut sent = None;
    loop {
        let status = match is_known {
            true => member_status(call),
            false => ServingStatus::ServiceUnknown,
        };
        if sent.replace(status) != Some(status) {
            send(call, status)?;
        }
        if timeout(WATCH_INTERVAL, call.writer.closed()).await.is_ok() {
            return Ok(());
        }
        // A new connection may lead to the successor. Clients reconnect without backoff, so this follows the wait.
        if call.port.dispatcher.facts().is_sealed {
            call.connection.stop.cancel();
        }
    }
}

/// The empty name stands for the whole server.
async fn names_known_service(call: &Call<'_>, body: Body) -> ApiResult<bool> {
    // A member that sheds creates is still healthy.
    let priority = Priority::Worker;
    let client = Some(&call.connection.client.usage);
    let mut permit = call.port.pool.reserve(client, UNARY_BYTES, priority)?;
    let body = MeteredBody {
        body,
        permit: &mut permit,
        head_bytes: UNARY_BYTES,
        priority,
    };
    let request = frames::decode(grpc::message(body.read_message().await?)?);
    let HealthCheckRequest { service } =
        request.map_err(|error| Problem::malformed("message", error))?;
    Ok(service.is_empty() || descriptors::services().any(|name| name == service))
}

fn member_status(call: &Call<'_>) -> ServingStatus {
    let facts = call.port.dispatcher.facts();
    match facts.allow(RequestClass::Probe) && facts.allow(RequestClass::Port) {
        true => ServingStatus::Serving,
        false => ServingStatus::NotServing,
    }
}

fn send(call: &mut Call<'_>, status: ServingStatus) -> Result<(), Status> {
    let status = status as i32;
    call.send(&HealthCheckResponse { status }, 0)
}
