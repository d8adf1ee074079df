//! The way of every request through the client port: the same checks for gRPC, for HTTP with JSON and for SQS.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Version};
use http_body_util::BodyExt;
use taskstore_api::{INCARNATION_HEADER, frames};
use tonic::Status;

use crate::auth::Token;
use crate::auth::origin_check::Sites;
use crate::error::{Case, Problem};
use crate::grpc::{self, stream};
use crate::handlers::dispatch::Calls;
use crate::handlers::operations::Operation;
use crate::http::routes::{Found, route};
use crate::net::backpressure::Answer;
use crate::net::connection::OfConnection;
use crate::port::{self, Front};
use crate::{sqs, ui};

/// Returns the client port, with gRPC, JSON and SQS side by side. `incarnation` is that of this member.
pub fn router(calls: Calls, incarnation: u16, sites: Sites) -> axum::Router {
    let front = Arc::new(Front {
        calls,
        incarnation,
        sites,
        bodies: Default::default(),
        unread: Default::default(),
    });
    axum::Router::new().fallback(move |request: Request| front.clone().answer(request))
}

/// What a request asks for, in its caller's protocol.
enum Asked {
    Grpc(Option<&'static Operation>),
    Http(Result<Found, Problem>),
    Sqs,
}

impl Front {
    /// Answers a request. Every answer names the incarnation of this member.
    pub async fn answer(self: Arc<Self>, request: Request) -> Response {
        let is_head = *request.method() == Method::HEAD;
        let is_http1 = request.version() < Version::HTTP_2;
        let protocol = Protocol::of(request.headers());
        let admitted = port::check_incarnation_header(self.incarnation, request.headers());
        let answered = match admitted.and_then(|()| self.sites.admit(&request)) {
            Ok(()) if protocol == Protocol::Grpc && request.uri().path() == frames::PATH => {
                stream::connect(&self, request)
            }
            Ok(()) => self.admitted(protocol, request).await,
            Err(problem) => Err(problem),
        };
        let mut response = answered.unwrap_or_else(|problem| match protocol {
            Protocol::Grpc => Status::from(problem).into_http(),
            Protocol::Http => problem.into_response(),
            Protocol::Sqs => sqs::refusal(problem),
        });
        let headers = response.headers_mut();
        headers.insert(INCARNATION_HEADER, self.incarnation.into());
        // A member that stops ends HTTP/1 connections with their next answer. Closing an idle one could cut off a
        // request that is on its way. HTTP/2 can announce the end, which the port does when it closes.
        if is_http1 && self.calls.is_closing() {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        match is_head {
            // An answer to HEAD has no body. hyper sees to that for HTTP/1, but not for HTTP/2.
            true => crate::http::without_body(response),
            false => response,
        }
    }

    async fn admitted(&self, protocol: Protocol, request: Request) -> Result<Response, Problem> {
        let path = request.uri().path();
        let asked = match protocol {
            Protocol::Grpc => Asked::Grpc(Operation::of_grpc(path)),
            Protocol::Http => Asked::Http(route(request.method(), path)),
            Protocol::Sqs => Asked::Sqs,
        };
        let operation = match &asked {
            Asked::Grpc(operation) => *operation,
            Asked::Http(Ok(found)) => Some(found.operation),
            Asked::Http(Err(_)) | Asked::Sqs => None,
        };
        let connection = OfConnection::of(&request);
        self.unread
            .admit(operation.is_some_and(Operation::is_brief), &connection)?;
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD)
            || operation.is_some_and(Operation::is_read);
        let (head, body) = request.into_parts();
        let (body, held) = self.bodies.count(body);
        let calls = self
            .calls
            .of(|| port::shown(Token::of(&head.headers), &connection));
        let request = Request::from_parts(head, body);
        let answer = async {
            match asked {
                Asked::Grpc(operation) => grpc::answer(&calls, operation, request).await,
                Asked::Http(found) => {
                    let file = ui::answer(&request);
                    match file {
                        Some(file) => whole(file?).await,
                        None => whole(crate::http::answer(&calls, found, request).await?).await,
                    }
                }
                Asked::Sqs => {
                    let is_https = matches!(self.sites, Sites::Https);
                    whole(sqs::answer(&calls, is_https, request).await?).await
                }
            }
        };
        let answered = port::with_timeout(answer).await;
        held.check()?;
        let (head, bytes) = answered?.into_parts();
        let room = self.unread.take(bytes.len(), is_read, &connection)?;
        let trailers = (protocol == Protocol::Grpc).then(|| grpc::trailers(&Status::ok("")));
        let answer = Answer::new(bytes, room, trailers);
        Ok(Response::from_parts(head, Body::new(answer)))
    }
}

async fn whole(response: Response) -> Result<http::Response<Bytes>, Problem> {
    let (head, body) = response.into_parts();
    match body.collect().await {
        Ok(whole) => Ok(http::Response::from_parts(head, whole.to_bytes())),
        Err(_) => Err(Problem::new(
            Case::Internal,
            "failed to encode the response",
        )),
    }
}

/// The protocol of a request, as its headers show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Grpc,
    Http,
    Sqs,
}

impl Protocol {
    fn of(headers: &HeaderMap) -> Protocol {
        let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
        match content_type.is_some_and(|value| value.starts_with(b"application/grpc")) {
            true => Protocol::Grpc,
            false if sqs::is_asked(headers) => Protocol::Sqs,
            false => Protocol::Http,
        }
    }
}
