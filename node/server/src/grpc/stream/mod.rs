//! The `Calls` service, which multiplexes many calls over one bidirectional gRPC stream.
//!
//! ```text
//! request body ─▶ Session ─▶ InFlight ─▶ SendBuffer ─▶ response body
//! ```

pub mod envelope;
mod in_flight;
mod send_buffer;

use std::borrow::Cow;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt;
use http::Version;
use http::header::CONTENT_TYPE;
use http_body::Body as _;
use taskstore_wire::STORE_HEADER;
use taskstore_wire::frames::Frames;
use taskstore_wire::quiet::Branch;
use tokio::time::{Instant, sleep};
use tonic::Status;

use self::in_flight::{Call, InFlight};
use self::send_buffer::SendBuffer;
use crate::auth::Token;
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::{Deadline, Dispatcher, EncodedResponse};
use crate::handlers::operations::Operation;
use crate::net::backpressure::Delivery;
use crate::net::body::{ARRIVAL_TIMEOUT, too_slow};
use crate::net::connection::ConnectionState;
use crate::net::http2::{STREAM_WINDOW_BYTES, streaming_response};
use crate::port::{self, ClientPort};
use limits::{STREAM_CALLS_MAX, STREAM_REQUEST_BYTES_MAX, STREAMS_MAX};
use service::gate::RequestClass;
use service::pool::{CALL_BYTES, Permit, Priority, REQUEST_COPIES};

/// A request plus its `CallRequest` envelope.
const MESSAGE_BYTES_MAX: usize = STREAM_REQUEST_BYTES_MAX + (1 << 10);
const RETRY_MS: u64 = 50;

/// Accepts a stream. Its session starts once the response headers are sent.
pub fn connect(
    port: &Arc<ClientPort>,
    request: Request,
    has_incarnation: bool,
) -> ApiResult<Response> {
    super::reject_idempotency_key(request.headers())?;
    super::reject_compression(request.headers())?;
    // On this code, clients fall back to unary calls.
    let unavailable = |detail: String| Problem::new(Reason::FeatureNotActive, detail);
    if request.version() != Version::HTTP_2 {
        return Err(unavailable("a call stream requires HTTP/2".into()));
    }
    let connection = ConnectionState::of(&request);
    let slot = connection.begin_stream().ok_or_else(|| {
        unavailable(format!(
            "limit exceeded: {STREAMS_MAX} call streams per connection"
        ))
    })?;
    let store_id = port.dispatcher.store_id().parse();
    let port = port.clone();
    let mut response = streaming_response(move |writer| async move {
        let _slot = slot;
        let dispatcher = port.dispatcher.for_connection(&connection, CALL_BYTES);
        let session = Session {
            port: &port,
            dispatcher: &dispatcher,
            connection: &connection,
            has_incarnation,
            requests: request.into_body(),
            arrivals: Branch::default(),
            frames: Frames::new(MESSAGE_BYTES_MAX),
            partial: None,
            paused: None,
            token: None,
            calls: InFlight::default(),
            send_buffer: SendBuffer::new(writer),
            phase: Phase::Open,
        };
        session.run().await
    });
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, super::MEDIA_TYPE);
    if let Ok(store_id) = store_id {
        headers.insert(STORE_HEADER, store_id);
    }
    Ok(response)
}

/// After `Open`, the stream ends once the calls in flight have finished.
enum Phase {
    Open,
    /// The member is stopping. New calls are rejected immediately, because one in flight may be a long poll.
    Stopping,
    /// The client has half-closed the stream or violated the protocol, so nothing more is read.
    Ending(Status),
}

/// A partly received request.
struct Partial {
    bytes: usize,
    since: Instant,
    _permit: Permit,
}

struct Session<'a> {
    port: &'a ClientPort,
    dispatcher: &'a Dispatcher,
    connection: &'a Arc<ConnectionState>,
    /// Whether the response headers carried the incarnation.
    has_incarnation: bool,
    requests: Body,
    /// Polls `requests`.
    arrivals: Branch,
    frames: Frames,
    partial: Option<Partial>,
    /// Covers what h2 buffers while the stream is not read.
    paused: Option<Permit>,
    /// A token applies to all later calls, until the next one.
    token: Option<Token>,
    calls: InFlight<'a>,
    send_buffer: SendBuffer,
    phase: Phase,
}

impl<'a> Session<'a> {
    async fn run(mut self) -> Result<(), h2::Error> {
        let mut stopped = pin!(self.connection.stop.cancelled().fuse());
        // One timer serves all calls. It fires no later than the timeout of the oldest, or of a partial request.
        let mut timeout = pin!(sleep(self.arrival_timeout()));
        let [mut stops, mut timer]: [Branch; 2] = Default::default();
        poll_fn(|cx| {
            let is_stopped = stops.poll(cx, |cx| stopped.as_mut().poll(cx)).is_ready();
            if is_stopped && matches!(self.phase, Phase::Open) {
                self.phase = Phase::Stopping;
            }
            while timer.poll(cx, |cx| timeout.as_mut().poll(cx)).is_ready() {
                timeout.as_mut().reset(self.expire());
            }
            self.poll_calls(cx)
        })
        .await?;
        self.send_buffer.finish(&match self.phase {
            Phase::Ending(status) => status,
            Phase::Open | Phase::Stopping => Status::ok(""),
        })
    }

    /// Serves calls until the stream may end. Fails if the client is gone.
    fn poll_calls(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        self.calls.collect_woken(cx);
        loop {
            while let Some((call, result)) = self.calls.next_finished() {
                self.respond(call, result);
                if self.send_buffer.is_full() {
                    self.send_buffer.flush()?;
                }
            }
            self.send_buffer.flush()?;
            if !matches!(self.phase, Phase::Open) && self.calls.is_empty() {
                return Poll::Ready(Ok(()));
            }
            // Backpressure: read calls only while the client reads their responses.
            if self.send_buffer.poll_ready(cx)?.is_pending() {
                self.pause();
                return Poll::Pending;
            }
            self.paused = None;
            if matches!(self.phase, Phase::Ending(_)) {
                return Poll::Pending;
            }
            if !self.frames.has_rest() {
                let requests = &mut self.requests;
                match ready!(
                    self.arrivals
                        .poll(cx, |cx| Pin::new(&mut *requests).poll_frame(cx))
                ) {
                    Some(Ok(frame)) => self.frames.push(frame.into_data().unwrap_or_default()),
                    Some(Err(_)) => return Poll::Ready(Err(h2::Reason::CANCEL.into())),
                    None => self.phase = Phase::Ending(Status::ok("")),
                }
            }
            if let Err(problem) = self.read_calls() {
                self.end(problem);
            }
        }
    }

    #[cold]
    fn pause(&mut self) {
        if self.paused.is_some() || matches!(self.phase, Phase::Ending(_)) {
            return;
        }
        let client = Some(&self.connection.client.usage);
        match self
            .port
            .pool
            .reserve(client, STREAM_WINDOW_BYTES as usize, Priority::Worker)
        {
            Ok(permit) => self.paused = Some(permit),
            Err(exhausted) => self.end(exhausted.into()),
        }
    }

    /// Stops reading, and frees what was received.
    #[cold]
    fn end(&mut self, problem: Problem) {
        if problem.reason == Reason::Quota {
            // The client sees the error only after the last call has finished.
            self.connection.evict_long_polls();
        }
        self.requests = Body::empty();
        self.frames = Frames::new(MESSAGE_BYTES_MAX);
        (self.partial, self.paused) = (None, None);
        self.phase = Phase::Ending(problem.into());
    }

    /// Starts the calls that have arrived. An error ends the stream.
    fn read_calls(&mut self) -> ApiResult<()> {
        let malformed = |error| Problem::malformed("message", error);
        while self.frames.has_rest()
            && !self.send_buffer.is_full()
            && let Some(message) = self.frames.next_bytes().map_err(malformed)?
        {
            // The call reserves its own memory.
            self.partial = None;
            let call = envelope::Request::decode(&message).map_err(malformed)?;
            if !call.token.is_empty() {
                self.token = Some(Token::new(call.token));
            }
            if call.method.is_empty() {
                drop(self.calls.remove(call.number));
                continue;
            }
            if self.calls.contains(call.number) {
                return Err(Problem::field("number", "is already in use"));
            }
            match self.start(&call, message.slice_ref(call.request)) {
                Ok(call) => self.calls.insert(call),
                Err(problem) => self.reject(call.number, problem),
            }
        }
        let incomplete = self.frames.incomplete_bytes();
        if incomplete != self.partial.as_ref().map_or(0, |partial| partial.bytes) {
            let since = self.partial.take().map_or_else(Instant::now, |it| it.since);
            let (port, client) = (self.port, Some(&self.connection.client.usage));
            let permit = port.pool.reserve(client, incomplete, Priority::Normal);
            let spare = |_| port.spare_pool.reserve(None, incomplete, Priority::Worker);
            self.partial = Some(Partial {
                bytes: incomplete,
                since,
                _permit: permit.or_else(spare)?,
            });
        }
        Ok(())
    }

    fn start(&self, call: &envelope::Request, request: Bytes) -> ApiResult<Call<'a>> {
        let (port, connection) = (self.port, self.connection);
        if matches!(self.phase, Phase::Stopping) {
            return Err(Problem::new(Reason::NotReady, "the member is stopping"));
        }
        let slot = connection.begin_call().ok_or_else(|| {
            let detail = format!("limit exceeded: {STREAM_CALLS_MAX} calls in flight");
            Problem::new(Reason::Quota, detail).retry_after_ms(RETRY_MS)
        })?;
        self.check_serving()?;
        port::check_incarnation(port.incarnation, call.incarnation)?;
        let operation = super::require_operation(Operation::by_grpc_path(call.method))?;
        port.responses
            .admit(operation.has_small_response, connection)?;
        let bytes = CALL_BYTES + REQUEST_COPIES * request.len();
        let permit =
            port.pool
                .reserve(Some(&connection.client.usage), bytes, operation.priority)?;
        let started = Instant::now();
        let timeout = Some(call.timeout_ms).filter(|ms| *ms > 0);
        let deadline = Deadline::since(started, timeout.map(Duration::from_millis));
        let credentials = || port::credentials(self.token.clone(), connection);
        let response = match self.dispatcher.for_client(credentials) {
            // The store has no access rules.
            Cow::Borrowed(shared) => shared.serve(operation, request, deadline),
            Cow::Owned(own) => {
                own.authenticate(Some(operation))?;
                Box::pin(async move { own.serve(operation, request, deadline).await })
            }
        };
        Ok(Call {
            number: call.number,
            times_out_at: started + port.call_timeout,
            delivery: operation.delivery,
            response,
            slot,
            _request: permit,
        })
    }

    fn check_serving(&self) -> ApiResult<()> {
        let facts = self.port.dispatcher.facts();
        // A client learns the incarnation only when it opens a stream, so it must reopen one that omitted it.
        let is_outdated = !self.has_incarnation && facts.allow(RequestClass::Incarnation);
        if is_outdated || facts.is_sealed {
            self.connection.stop.cancel();
        }
        if is_outdated {
            let detail = "the member has become ready; open a new stream";
            return Err(Problem::new(Reason::NotReady, detail));
        }
        Ok(facts.check(RequestClass::Port)?)
    }

    /// Fails the calls that have timed out or take too long to arrive, and returns when the next one may.
    fn expire(&mut self) -> Instant {
        let now = Instant::now();
        for number in self.calls.remove_expired(now) {
            self.reject(number, port::timed_out());
        }
        // A stream that is not read cannot complete its request.
        if let (Some(partial), Some(_)) = (&mut self.partial, &self.paused) {
            partial.since = now;
        }
        if self
            .partial
            .as_ref()
            .is_some_and(|it| it.since + self.arrival_timeout() <= now)
        {
            self.end(too_slow("message"));
        }
        let arrival = self.partial.as_ref().map_or(now, |it| it.since) + self.arrival_timeout();
        let next_call = self.calls.next_timeout();
        arrival.min(next_call.unwrap_or(now + self.port.call_timeout))
    }

    fn arrival_timeout(&self) -> Duration {
        self.port.call_timeout.min(ARRIVAL_TIMEOUT)
    }

    fn respond(&mut self, call: Call, result: ApiResult<EncodedResponse>) {
        let budget = &self.port.responses;
        let admitted = result.and_then(|response| {
            drop(response.permit);
            let message = response.bytes;
            Ok((
                budget.take(message.len(), call.delivery, self.connection)?,
                message,
            ))
        });
        match admitted {
            Ok((permit, message)) => {
                let leader = self.port.dispatcher.leader();
                let response = envelope::Response {
                    number: call.number,
                    message: &message,
                    error: &[],
                    leader: leader.as_deref().unwrap_or_default(),
                };
                self.send_buffer.push(&response, permit, Some(call.slot));
            }
            Err(problem) => self.reject(call.number, problem),
        }
    }

    fn reject(&mut self, number: u64, problem: Problem) {
        let status = Status::from(problem);
        let error = status.details();
        // Small responses always get a permit.
        if let Ok(permit) =
            self.port
                .responses
                .take(error.len(), Delivery::Optional, self.connection)
        {
            let response = envelope::Response {
                number,
                error,
                ..Default::default()
            };
            self.send_buffer.push(&response, permit, None);
        }
    }
}

#[cfg(test)]
mod tests;
