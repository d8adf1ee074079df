//! The entry point of the client port. Detects the protocol of a request, and applies the checks and limits that all
//! protocols share.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Version};
use http_body::Body as _;
use http_body_util::BodyExt;
use taskstore_wire::{INCARNATION_HEADER, frames};
use tonic::Status;

use crate::auth::Token;
use crate::auth::origin_check::OriginCheck;
use crate::error::{ApiResult, Problem, Reason};
use crate::grpc::{self, standard, stream};
use crate::handlers::dispatch::Dispatcher;
use crate::handlers::operations::Operation;
use crate::http::routes::{RouteMatch, route};
use crate::http::session;
use crate::net::backpressure::{Delivery, ResponseBody};
use crate::net::body::{self, MeteredBody, UNARY_BYTES};
use crate::net::connection::ConnectionState;
use crate::net::handler::Handler;
use crate::port::{self, ClientPort};
use crate::{sqs, ui};
use service::gate::RequestClass;
use service::pool::Priority;

/// Returns the service of the client port. `incarnation` is this member's.
pub fn router(dispatcher: Dispatcher, incarnation: u16, origin_check: OriginCheck) -> Handler {
    ClientPort::new(dispatcher, incarnation, origin_check).into_router()
}

enum Target {
    Grpc(Option<&'static Operation>),
    Http(ApiResult<RouteMatch>),
    Sqs,
}

impl ClientPort {
    pub fn into_router(self) -> Handler {
        let port = Arc::new(self);
        Handler::new(move |request| port.clone().serve(request))
    }

    /// Every response of our API, including an error, carries the incarnation if the member may tell it.
    async fn serve(self: Arc<Self>, request: Request) -> Response {
        let is_head = *request.method() == Method::HEAD;
        let is_http1 = request.version() < Version::HTTP_2;
        let protocol = Protocol::of(request.headers());
        if protocol == Protocol::Grpc
            && let Some(method) = standard::Method::of(request.uri().path())
        {
            let result = standard::serve(self, method, request);
            return result.unwrap_or_else(Status::into_http);
        }
        let connection = ConnectionState::of(&request);
        let facts = self.dispatcher.facts();
        let precheck = facts
            .check(RequestClass::Port)
            .map_err(Problem::from)
            .and_then(|()| port::check_incarnation_header(self.incarnation, request.headers()));
        let is_admitted = precheck.is_ok();
        let result = match precheck.and_then(|()| self.origin_check.check(&request)) {
            Ok(()) if protocol == Protocol::Grpc && request.uri().path() == frames::PATH => {
                stream::connect(&self, request, facts.allow(RequestClass::Incarnation))
            }
            Ok(()) => self.serve_unary(protocol, request).await,
            Err(problem) => Err(problem),
        };
        let is_elsewhere =
            is_admitted && matches!(&result, Err(it) if it.reason == Reason::WrongIncarnation);
        let mut response = result.unwrap_or_else(|problem| match protocol {
            Protocol::Grpc => Status::from(problem).into_http(),
            Protocol::Http => problem.into_response(),
            Protocol::Sqs => sqs::error_response(problem),
        });
        let headers = response.headers_mut();
        let facts = self.dispatcher.facts();
        // This store's incarnation means nothing to clients of another store's namespace.
        if facts.allow(RequestClass::Incarnation) && !is_elsewhere {
            headers.insert(INCARNATION_HEADER, self.incarnation.into());
        }
        // The same address may lead to the successor on a new connection.
        if facts.is_sealed {
            connection.stop.cancel();
        }
        // During shutdown, close an HTTP/1 connection with its next response: closing it while idle could race with a
        // new request. HTTP/2 gets a GOAWAY from the listener.
        if is_http1 && (facts.is_stopping || connection.stop.is_cancelled()) {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        // hyper adds the length of a body that it sends. A 304 may have only the length that a 200 would have.
        if (is_head || !is_http1)
            && response.status() != StatusCode::NOT_MODIFIED
            && let Some(length) = response.body().size_hint().exact()
        {
            response.headers_mut().insert(CONTENT_LENGTH, length.into());
        }
        match is_head {
            // Only HTTP/1 connections strip the body of a HEAD response themselves.
            true => response.map(|_| Body::empty()),
            false => response,
        }
    }

    async fn serve_unary(&self, protocol: Protocol, request: Request) -> ApiResult<Response> {
        let path = request.uri().path();
        let target = match protocol {
            Protocol::Grpc => Target::Grpc(Operation::by_grpc_path(path.as_bytes())),
            Protocol::Http => Target::Http(route(request.method(), path)),
            Protocol::Sqs => Target::Sqs,
        };
        let operation = match &target {
            Target::Grpc(operation) => *operation,
            Target::Http(Ok(matched)) => Some(matched.operation),
            Target::Http(Err(_)) | Target::Sqs => None,
        };
        let connection = ConnectionState::of(&request);
        let _busy = connection.begin_request();
        let priority = match &target {
            Target::Sqs => sqs::priority(request.headers()),
            _ => operation.map_or(Priority::Normal, |it| it.priority),
        };
        let head_bytes = body::head_bytes(request.uri(), request.headers());
        let has_small_response = operation.is_some_and(|it| it.has_small_response);
        let admitted = self.responses.admit(has_small_response, &connection);
        let client = Some(&connection.client.usage);
        let admitted =
            admitted.and_then(|()| Ok(self.pool.reserve(client, head_bytes, priority)?));
        let mut request_permit = match admitted {
            Ok(permit) => permit,
            Err(problem) => {
                let body = request.into_body();
                Box::pin(body::discard(body, connection.is_http1(), &self.pool)).await;
                return Err(problem);
            }
        };
        let delivery = match (&target, operation) {
            (Target::Sqs, _) => sqs::delivery(request.headers()),
            (_, Some(operation)) => operation.delivery,
            (_, None) => Delivery::Optional,
        };
        let (head, body) = request.into_parts();
        let body = MeteredBody {
            body,
            permit: &mut request_permit,
            head_bytes,
            priority,
        };
        let dispatcher = self
            .dispatcher
            .for_connection(&connection, UNARY_BYTES)
            .with_credentials(|| port::credentials(Token::bearer(&head.headers), &connection));
        let request = Request::from_parts(head, body);
        let response = async {
            match target {
                Target::Grpc(operation) => grpc::serve(&dispatcher, operation, request).await,
                Target::Http(matched) => {
                    let file =
                        || ui::serve(&request).or_else(|| session::serve(&dispatcher, &request));
                    match matched.is_err().then(file).flatten() {
                        Some(file) => buffer(file?).await,
                        None => {
                            let served =
                                crate::http::serve(&dispatcher, &self.transcoder, matched, request);
                            match served.await {
                                Err(problem) if problem.record.is_some() => {
                                    self.conflict_response(problem).await
                                }
                                result => result,
                            }
                        }
                    }
                }
                Target::Sqs => {
                    let is_https = matches!(self.origin_check, OriginCheck::Https);
                    buffer(sqs::serve(&dispatcher, &self.transcoder, is_https, request).await?)
                        .await
                }
            }
        };
        let result = port::with_timeout(response).await;
        drop(request_permit);
        let (head, bytes) = result?.into_parts();
        let permit = self.responses.take(bytes.len(), delivery, &connection)?;
        let trailers = (protocol == Protocol::Grpc).then(|| grpc::trailers(&Status::ok("")));
        let response = ResponseBody::new(bytes, permit, trailers);
        Ok(Response::from_parts(head, Body::new(response)))
    }

    /// The conflicting record may be large, so it needs memory and CPU time like any response.
    async fn conflict_response(&self, problem: Problem) -> ApiResult<http::Response<Bytes>> {
        let bytes = problem.record.as_ref().map_or(0, |it| it.value.len());
        let _permit = self
            .dispatcher
            .reserve_response(bytes, Delivery::Optional)?;
        let write = move || problem.into_response();
        buffer(self.transcoder.run(bytes, write).await?).await
    }
}

async fn buffer(response: Response) -> ApiResult<http::Response<Bytes>> {
    let (head, body) = response.into_parts();
    let body = body.collect().await;
    let body = body.map_err(|_| Problem::internal("failed to encode the response"))?;
    Ok(http::Response::from_parts(head, body.to_bytes()))
}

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
            false if sqs::matches(headers) => Protocol::Sqs,
            false => Protocol::Http,
        }
    }
}
