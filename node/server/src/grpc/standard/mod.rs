//! The standard gRPC health and reflection services. Like `/ready` and the OpenAPI document, they need no token.
//!
//! Their streams are idle most of the time, so each counts as a long poll.

mod descriptors;
mod health;
mod reflection;

use std::future::poll_fn;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::BytesMut;
use http::Version;
use http::header::CONTENT_TYPE;
use prost::Message;
use taskstore_wire::frames;
use tonic::Status;

use crate::net::backpressure::Delivery;
use crate::net::connection::ConnectionState;
use crate::net::http2::{ResponseWriter, streaming_response};
use crate::port::ClientPort;

#[derive(Clone, Copy)]
pub enum Method {
    Check,
    Watch,
    Reflect,
}

impl Method {
    pub fn of(path: &str) -> Option<Method> {
        match path.strip_prefix("/grpc.")? {
            "health.v1.Health/Check" => Some(Method::Check),
            "health.v1.Health/Watch" => Some(Method::Watch),
            // Both versions have the same messages.
            "reflection.v1.ServerReflection/ServerReflectionInfo"
            | "reflection.v1alpha.ServerReflection/ServerReflectionInfo" => Some(Method::Reflect),
            _ => None,
        }
    }
}

pub fn serve(port: Arc<ClientPort>, method: Method, request: Request) -> Result<Response, Status> {
    super::reject_compression(request.headers())?;
    if request.version() != Version::HTTP_2 {
        return Err(Status::unimplemented("this method requires HTTP/2"));
    }
    let connection = ConnectionState::of(&request);
    let body = request.into_body();
    let mut response = streaming_response(move |writer| async move {
        let _busy = connection.begin_request();
        let mut call = Call {
            port: &port,
            connection: &connection,
            writer,
        };
        let result = match method {
            Method::Check => health::check(&mut call, body).await,
            Method::Watch => long_poll(&connection, health::watch(&mut call, body)).await,
            Method::Reflect => long_poll(&connection, reflection::serve(&mut call, body)).await,
        };
        let status = result.err().unwrap_or_else(|| Status::ok(""));
        call.writer.finish(super::trailers(&status))
    });
    response
        .headers_mut()
        .insert(CONTENT_TYPE, super::MEDIA_TYPE);
    Ok(response)
}

async fn long_poll(
    connection: &ConnectionState,
    stream: impl Future<Output = Result<(), Status>>,
) -> Result<(), Status> {
    let mut slot = connection.begin_long_poll();
    tokio::select! {
        biased;
        () = connection.stop.cancelled() => Err(Status::unavailable("the connection is closing")),
        () = poll_fn(|cx| slot.poll_evicted(cx)) => Err(Status::resource_exhausted("too many long polls")),
        result = stream => result,
    }
}

struct Call<'a> {
    port: &'a ClientPort,
    connection: &'a Arc<ConnectionState>,
    writer: ResponseWriter,
}

impl Call<'_> {
    /// Queues a message. Until it is sent, it counts as an unread response of its size plus `extra_bytes`.
    fn send(&mut self, message: &impl Message, extra_bytes: usize) -> Result<(), Status> {
        let mut framed = BytesMut::new();
        frames::put(message, &mut framed);
        let bytes = framed.len() + extra_bytes;
        let permit = self
            .port
            .responses
            .take(bytes, Delivery::Optional, self.connection)?;
        let sent = self.writer.send(permit.into_chunk(framed.into()));
        sent.map_err(|error| Status::cancelled(error.to_string()))
    }
}
