//! The `Calls` service, which multiplexes many calls over one bidirectional gRPC stream.
//!
//! ```text
//! request body ─▶ Session ─▶ concurrent calls ─▶ ResponseStream ─▶ response body
//! ```

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::future::{AbortHandle, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use http_body::{Body as _, Frame};
use taskstore_api::STORE_HEADER;
use taskstore_api::frames::{self, Frames};
use taskstore_api::quiet::{Branch, until_quiet};
use taskstore_api::v1::{CallAnswer, CallRequest};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::auth::Token;
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::Deadline;
use crate::handlers::operations::Operation;
use crate::net::backpressure::{CHUNK_BYTES, ResponseBody, ResponsePermit};
use crate::net::body::RequestPermit;
use crate::net::connection::{ConnectionState, Slot};
use crate::port::{self, ClientPort, REQUEST_TIMEOUT};
use limits::{STREAM_CALLS_MAX, STREAM_REFUSALS_MAX, STREAM_REQUEST_BYTES_MAX, STREAMS_MAX};
use service::Standing;

/// A request plus its `CallRequest` envelope.
const MESSAGE_BYTES_MAX: usize = STREAM_REQUEST_BYTES_MAX + (1 << 10);
const RETRY_MS: u64 = 50;

/// Accepts a stream and starts its session.
pub fn connect(
    port: &Arc<ClientPort>,
    request: Request,
    standing: Standing,
) -> ApiResult<Response> {
    super::reject_idempotency_key(request.headers())?;
    super::reject_compression(request.headers())?;
    let connection = ConnectionState::of(&request);
    let Some(stream) = connection.begin_stream() else {
        // On this code, clients fall back to unary calls.
        let detail = format!("limit exceeded: {STREAMS_MAX} call streams per connection");
        return Err(Problem::new(Reason::FeatureNotActive, detail));
    };
    let (responses, ready) = mpsc::channel(STREAM_CALLS_MAX + STREAM_REFUSALS_MAX);
    let session = Session {
        port: port.clone(),
        connection: connection.clone(),
        responses,
        opened_as: standing,
        _stream: stream,
    };
    connection.run(session.run(request.into_body()));
    let mut response = Response::new(Body::new(ResponseStream {
        ready,
        response: None,
        trailers: None,
    }));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, super::MEDIA_TYPE);
    if let Ok(store_id) = port.dispatcher.store_id().parse() {
        headers.insert(STORE_HEADER, store_id);
    }
    Ok(response)
}

enum Outgoing {
    /// Holds its share of the connection's limits until it is sent. Errors hold no call slot.
    Response {
        response: CallAnswer,
        permit: ResponsePermit,
        _slot: Option<Slot>,
    },
    End(HeaderMap),
}

/// A call in flight.
struct OpenCall {
    started: Instant,
    abort: AbortHandle,
    slot: Slot,
}

struct Session {
    port: Arc<ClientPort>,
    connection: Arc<ConnectionState>,
    responses: mpsc::Sender<Outgoing>,
    opened_as: Standing,
    _stream: Slot,
}

impl Session {
    /// Serves calls until the client half-closes or the member stops, then finishes those in flight. During shutdown
    /// new calls are rejected immediately, because one in flight may be a long poll.
    async fn run(self, mut requests: Body) {
        let mut frames = Frames::new(MESSAGE_BYTES_MAX);
        let mut running = FuturesUnordered::new();
        let mut by_number: BTreeMap<u64, OpenCall> = BTreeMap::new();
        // A token applies to all later calls, until the next one.
        let mut token: Option<Token> = None;
        // Memory reserved for a partly received request.
        let mut partial: Option<RequestPermit> = None;
        let mut end: Option<Status> = None;
        let (mut is_full, mut is_stopping) = (false, false);
        let mut stopped = pin!(until_quiet(self.connection.stop.cancelled()));
        let mut client_gone = pin!(until_quiet(self.responses.closed()));
        // One timer serves all calls. It fires no later than the timeout of the oldest.
        let mut timeout = pin!(sleep(REQUEST_TIMEOUT));
        let [mut calls, mut chunks, mut timer]: [Branch; 3] = Default::default();
        loop {
            while end.is_none() && !frames.is_empty() {
                // Backpressure: read a call only if its response and those of the calls in flight can be queued.
                if self.responses.capacity() <= by_number.len() {
                    is_full = true;
                    break;
                }
                let call: CallRequest = match frames.message() {
                    Ok(Some(call)) => call,
                    Ok(None) => break,
                    Err(malformed) => {
                        end = Some(Problem::malformed("message", malformed).into());
                        break;
                    }
                };
                if !call.token.is_empty() {
                    token = Some(Token::new(&call.token));
                }
                if call.method.is_empty() {
                    let Some(cancelled) = by_number.remove(&call.number) else {
                        continue;
                    };
                    cancelled.abort.abort();
                    // The cancelled call frees its memory only when polled, and the next call may need it.
                    break;
                }
                if by_number.contains_key(&call.number) {
                    end = Some(Problem::field("number", "is already in use").into());
                    break;
                }
                if is_stopping {
                    let problem = Problem::new(Reason::NotReady, "the member is stopping");
                    self.reject(call.number, problem);
                    continue;
                }
                let Some(slot) = self.connection.begin_call() else {
                    let detail = format!("limit exceeded: {STREAM_CALLS_MAX} calls in flight");
                    let problem = Problem::new(Reason::Quota, detail).retry_after_ms(RETRY_MS);
                    self.reject(call.number, problem);
                    continue;
                };
                let (number, started) = (call.number, Instant::now());
                let (result, abort) = abortable(self.execute(call, token.clone(), started));
                by_number.insert(
                    number,
                    OpenCall {
                        started,
                        abort,
                        slot,
                    },
                );
                running.push(result.map(move |result| Some((number, result.ok()?))));
                calls.mark_woken();
            }
            if end.is_none()
                && frames.incomplete_bytes() != partial.as_ref().map_or(0, RequestPermit::bytes)
            {
                partial = None;
                match self.port.requests.hold(frames.incomplete_bytes()) {
                    Ok(permit) => partial = Some(permit),
                    Err(problem) => end = Some(problem.into()),
                }
            }
            if (end.is_some() || is_stopping) && by_number.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                Some(finished) = calls.next(|cx| running.poll_next_unpin(cx)), if !running.is_empty() => {
                    if let Some((number, result)) = finished
                        && let Some(call) = by_number.remove(&number)
                    {
                        self.respond(number, result, call.slot);
                    }
                }
                () = &mut client_gone => return,
                () = &mut stopped, if !is_stopping => is_stopping = true,
                () = timer.next(|cx| timeout.as_mut().poll(cx)) => timeout.as_mut().reset(self.expire(&mut by_number)),
                room = self.responses.reserve_many(by_number.len() + 1), if is_full && end.is_none() => {
                    drop(room);
                    is_full = false;
                }
                chunk = chunks.next(|cx| Pin::new(&mut requests).poll_frame(cx)),
                    if !is_full && !frames.has_rest() && end.is_none() => match chunk {
                    Some(Ok(chunk)) => chunk.into_data().into_iter().for_each(|chunk| frames.push(chunk)),
                    // The connection was lost, or the client reset the stream.
                    Some(Err(_)) => return,
                    None => end = Some(Status::ok("")),
                },
            }
        }
        let end = super::trailers(&end.unwrap_or_else(|| Status::ok("")));
        // Fails only if the client is gone.
        let _ = self.responses.send(Outgoing::End(end)).await;
    }

    /// Fails the calls that have timed out, and returns when the next one may.
    fn expire(&self, calls: &mut BTreeMap<u64, OpenCall>) -> Instant {
        let now = Instant::now();
        for (number, call) in calls.extract_if(.., |_, call| call.started + REQUEST_TIMEOUT <= now)
        {
            call.abort.abort();
            self.reject(number, port::timed_out());
        }
        let oldest = calls.values().map(|call| call.started).min();
        oldest.unwrap_or(now) + REQUEST_TIMEOUT
    }

    async fn execute(
        &self,
        call: CallRequest,
        token: Option<Token>,
        started: Instant,
    ) -> ApiResult<(Bytes, ResponsePermit)> {
        let (port, connection) = (&self.port, &self.connection);
        let standing = port.dispatcher.standing();
        // A client learns the incarnation only when it opens a stream, so it must reopen one that omitted it.
        let is_outdated = standing == Standing::Confirmed && self.opened_as != standing;
        if is_outdated || standing == Standing::Sealed {
            connection.stop.cancel();
        }
        if is_outdated {
            let detail = "the member has become ready; open a new stream";
            return Err(Problem::new(Reason::NotReady, detail));
        }
        port::check_standing(standing)?;
        port::check_incarnation(port.incarnation, call.incarnation)?;
        let operation = super::require_operation(Operation::by_grpc_path(&call.method))?;
        port.responses
            .admit(operation.has_small_response(), connection)?;
        let _permit = port.requests.hold(call.request.len())?;
        let timeout = Some(call.timeout_ms).filter(|ms| *ms > 0);
        let deadline = Deadline::since(started.into_std(), timeout.map(Duration::from_millis));
        let dispatcher = port
            .dispatcher
            .for_client(|| port::credentials(token, connection));
        dispatcher.authenticate(Some(operation))?;
        let response = dispatcher.serve(operation, call.request, deadline).await?;
        let permit = port
            .responses
            .take(response.len(), operation.is_read(), connection)?;
        Ok((response.into(), permit))
    }

    fn respond(&self, number: u64, result: ApiResult<(Bytes, ResponsePermit)>, slot: Slot) {
        let (answer, permit) = match result {
            Ok(response) => response,
            Err(problem) => return self.reject(number, problem),
        };
        let response = CallAnswer {
            number,
            answer,
            leader: self.port.dispatcher.leader().unwrap_or_default(),
            ..CallAnswer::default()
        };
        self.queue(response, permit, Some(slot));
    }

    fn reject(&self, number: u64, problem: Problem) {
        let error = Bytes::copy_from_slice(Status::from(problem).details());
        let permit = self
            .port
            .responses
            .take(error.len(), true, &self.connection);
        let response = CallAnswer {
            number,
            error,
            ..CallAnswer::default()
        };
        // Small responses always get a permit.
        if let Ok(permit) = permit {
            self.queue(response, permit, None);
        }
    }

    fn queue(&self, response: CallAnswer, permit: ResponsePermit, slot: Option<Slot>) {
        // Fails only if the client is gone, because every call was read with room for its response.
        let _ = self.responses.try_send(Outgoing::Response {
            response,
            permit,
            _slot: slot,
        });
    }
}

/// The response body. Responses that are ready at the same time are sent together.
struct ResponseStream {
    ready: mpsc::Receiver<Outgoing>,
    response: Option<ResponseBody>,
    trailers: Option<HeaderMap>,
}

impl http_body::Body for ResponseStream {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        loop {
            if let Some(chunk) = self.response.as_mut().and_then(ResponseBody::chunk) {
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
            // Release the permit, so that an idle stream has no unread bytes.
            self.response = None;
            if let Some(trailers) = self.trailers.take() {
                return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
            }
            let Some(first) = ready!(self.ready.poll_recv(cx)) else {
                return Poll::Ready(None);
            };
            self.coalesce(first);
        }
    }
}

impl ResponseStream {
    fn coalesce(&mut self, first: Outgoing) {
        let (mut out, mut permit): (_, Option<ResponsePermit>) = (BytesMut::new(), None);
        let mut next = Some(first);
        while let Some(ready) = next {
            match ready {
                Outgoing::Response {
                    response,
                    permit: more,
                    ..
                } => {
                    frames::put(&response, &mut out);
                    match &mut permit {
                        Some(permit) => permit.join(more),
                        None => permit = Some(more),
                    }
                }
                Outgoing::End(trailers) => self.trailers = Some(trailers),
            }
            next = match out.len() < CHUNK_BYTES {
                true => self.ready.try_recv().ok(),
                false => None,
            };
        }
        self.response = permit.map(|permit| ResponseBody::new(out.freeze(), permit, None));
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::Ordering;
    use std::time::Instant;

    use futures::future::BoxFuture;
    use http_body_util::BodyExt;
    use prost::Message as _;
    use taskstore_api::v1;
    use tokio::sync::Notify;
    use tower::ServiceExt;

    use super::*;
    use crate::auth::origin_check::OriginCheck;
    use crate::handlers::dispatch::Dispatcher;
    use crate::net::backpressure::ResponseBudget;
    use service::{Backend, request};

    #[tokio::test]
    async fn an_idle_stream_has_no_unread_bytes() {
        let (responses, connection) = (
            ResponseBudget::default(),
            Arc::new(ConnectionState::default()),
        );
        let Ok(permit) = responses.take(9, true, &connection) else {
            panic!("there is room");
        };
        let (responses, ready) = mpsc::channel(1);
        let mut body = ResponseStream {
            ready,
            response: None,
            trailers: None,
        };
        let response = Outgoing::Response {
            response: CallAnswer::default(),
            permit,
            _slot: None,
        };
        assert!(responses.send(response).await.is_ok());
        assert!(body.frame().await.is_some());
        assert!(futures::poll!(body.frame()).is_pending());
        assert_eq!(connection.unread_bytes.load(Ordering::Relaxed), 0);
    }

    /// Blocks each call until `end` is notified.
    #[derive(Default)]
    struct Slow {
        started: Notify,
        end: Notify,
    }

    impl Backend for Slow {
        fn call(
            &self,
            _: request::Request,
            _: Instant,
        ) -> BoxFuture<'_, Result<request::Response, request::Error>> {
            Box::pin(async move {
                self.started.notify_one();
                self.end.notified().await;
                Err(request::Error::DiskHighWater)
            })
        }
    }

    fn create(number: u64) -> Bytes {
        let create = v1::CreateRequest {
            namespace: "n".into(),
            queue: "q".into(),
            task: Some(v1::NewTask {
                id: "t-1".into(),
                ..Default::default()
            }),
        };
        let call = CallRequest {
            number,
            method: "/taskstore.v1.Tasks/Create".into(),
            request: create.encode_to_vec().into(),
            ..Default::default()
        };
        let mut out = BytesMut::new();
        frames::put(&call, &mut out);
        out.freeze()
    }

    /// Returns the call number and error of the next response.
    async fn next_rejection(responses: &mut Body) -> (u64, String) {
        let chunk = responses.frame().await.unwrap().unwrap();
        let mut frames = Frames::new(1 << 10);
        frames.push(chunk.into_data().unwrap());
        let response: CallAnswer = frames.message().unwrap().unwrap();
        let error = String::from_utf8_lossy(&response.error).into_owned();
        (response.number, error)
    }

    #[tokio::test]
    async fn shutdown_rejects_new_calls_and_finishes_those_in_flight() {
        let (slow, connection) = (
            Arc::new(Slow::default()),
            Arc::new(ConnectionState::default()),
        );
        let dispatcher = Dispatcher::new(slow.clone(), Arc::default());
        let router = crate::router(dispatcher, 1, OriginCheck::Https);
        let (calls, coming) = mpsc::channel(1);
        let coming = futures::stream::unfold(coming, |mut coming| async move {
            let call: Bytes = coming.recv().await?;
            Some((Ok::<_, Infallible>(call), coming))
        });
        let mut request = http::Request::post(frames::PATH)
            .header(CONTENT_TYPE, crate::grpc::MEDIA_TYPE)
            .body(Body::from_stream(coming))
            .unwrap();
        request.extensions_mut().insert(connection.clone());
        let mut responses = router.oneshot(request).await.unwrap().into_body();
        calls.send(create(1)).await.unwrap();
        slow.started.notified().await;
        connection.stop.cancel();
        calls.send(create(2)).await.unwrap();
        let (number, error) = next_rejection(&mut responses).await;
        assert!(
            number == 2 && error.contains("NOT_READY"),
            "{number}: {error}"
        );
        slow.end.notify_one();
        let (number, error) = next_rejection(&mut responses).await;
        assert!(
            number == 1 && error.contains("DISK_HIGH_WATER"),
            "{number}: {error}"
        );
        let end = responses.frame().await.unwrap().unwrap();
        assert!(end.is_trailers());
    }

    #[tokio::test]
    async fn only_calls_that_have_timed_out_are_aborted() {
        let connection = Arc::new(ConnectionState::default());
        let (responses, mut ready) = mpsc::channel(2);
        let session = Session {
            port: Arc::new(ClientPort {
                dispatcher: Dispatcher::new(Arc::new(Slow::default()), Arc::default()),
                incarnation: 1,
                origin_check: OriginCheck::Https,
                requests: Default::default(),
                responses: Default::default(),
            }),
            connection: connection.clone(),
            responses,
            opened_as: Standing::Confirmed,
            _stream: connection.begin_stream().unwrap(),
        };
        let now = tokio::time::Instant::now();
        let call = |started| OpenCall {
            started,
            abort: AbortHandle::new_pair().0,
            slot: connection.begin_call().unwrap(),
        };
        let mut calls = BTreeMap::from([(1, call(now)), (2, call(now - REQUEST_TIMEOUT))]);
        let (recent, old) = (calls[&1].abort.clone(), calls[&2].abort.clone());
        assert_eq!(session.expire(&mut calls), now + REQUEST_TIMEOUT);
        assert!(calls.keys().eq([&1]) && old.is_aborted() && !recent.is_aborted());
        let Ok(Outgoing::Response { response, .. }) = ready.try_recv() else {
            panic!("the call got no response");
        };
        assert_eq!(response.number, 2);
        assert!(String::from_utf8_lossy(&response.error).contains("OUTCOME_UNKNOWN"));
    }
}
