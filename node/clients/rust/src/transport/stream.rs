//! Multiplexes a client's calls to one member over a `Calls` stream.
//!
//! ```text
//! callers ── commands ─▶ driver task: connection, stream ─▶ member
//!         ◀─ responses ──┘
//! ```
//!
//! The driver owns the connection, and coalesces concurrent calls into one write. When the connection ends, each caller
//! learns whether its call may have taken effect.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use h2::{Ping, RecvStream, SendStream, client};
use http::header::{CONTENT_TYPE, TE};
use http::uri::PathAndQuery;
use http::{HeaderMap, Request, Response, StatusCode, Uri, Version};
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::cluster_view::{ClusterView, incarnation};
use super::proxy::is_not_http2;
use super::target::{
    CONNECTION_WINDOW_BYTES, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, RESPONSE_BYTES_MAX, Socket,
    WINDOW_BYTES,
};
use super::token::Token;
use crate::error::CallError;
use crate::frames::{CALLS_MAX, Frames, PATH, put};
use crate::quiet::{Branch, until_quiet};
use crate::tls::ConnectError;
use crate::v1::{CallAnswer, CallRequest};

/// Backpressure: calls stay queued while this many bytes are waiting to be written.
const WRITE_BUFFER_BYTES_MAX: usize = 1 << 20;
const FRAME_BYTES_MAX: u32 = 128 << 10;
/// The largest response plus its envelope.
const MESSAGE_BYTES_MAX: usize = RESPONSE_BYTES_MAX + (1 << 10);
/// Timeout for the response headers. A buffering proxy would hold the stream back until it ends, which is never.
const ESTABLISH_TIMEOUT: Duration = Duration::from_secs(3);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How the client found the member.
#[derive(Debug, Clone, Copy)]
pub(super) enum Route {
    Endpoint,
    /// Through another member's leader hint.
    Leader,
}

impl Route {
    /// Returns the keepalive interval and timeout. Calls to a dead leader should fail over as soon as possible.
    fn keep_alive(self) -> (Duration, Duration) {
        match self {
            Route::Endpoint => (KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT),
            Route::Leader => (KEEP_ALIVE_INTERVAL / 2, KEEP_ALIVE_TIMEOUT / 2),
        }
    }
}

#[derive(Debug)]
pub(super) enum StreamError {
    /// The stream closed before it accepted the call, which can be sent on a new one.
    Closed,
    /// The member, or a proxy, does not support the stream.
    Unsupported {
        is_outcome_unknown: bool,
    },
    Call(CallError),
}

type CallResult = Result<Bytes, StreamError>;
type DialResult = Result<Box<dyn Socket>, ConnectError>;
type H2Connection = client::Connection<Box<dyn Socket>>;

pub(super) struct Stream {
    commands: mpsc::UnboundedSender<Command>,
    next_number: AtomicU64,
    is_established: Arc<AtomicBool>,
}

enum Command {
    Call(Call),
    Cancel(u64),
}

struct Call {
    number: u64,
    method: &'static str,
    request: Bytes,
    deadline: Instant,
    incarnation: u16,
    token: Option<Token>,
    responder: oneshot::Sender<CallResult>,
}

/// Cancels the call on the member when the caller stops waiting.
struct CancelOnDrop<'a>(&'a Stream, u64);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        let CancelOnDrop(stream, number) = *self;
        let _ = stream.commands.send(Command::Cancel(number));
    }
}

impl Stream {
    /// Spawns the driver, which runs until the connection ends or the `Stream` is dropped.
    pub fn open<D>(dial: D, origin: Uri, route: Route, view: ClusterView) -> Stream
    where
        D: Future<Output = DialResult> + Send + 'static,
    {
        let (commands, receiver) = mpsc::unbounded_channel();
        let is_established = Arc::new(AtomicBool::new(false));
        let driver = Driver {
            route,
            commands: receiver,
            calls: Calls::default(),
            view,
            is_established: is_established.clone(),
        };
        tokio::spawn(until_quiet(driver.run(dial, origin)));
        Stream {
            commands,
            next_number: AtomicU64::new(1),
            is_established,
        }
    }

    pub fn is_closed(&self) -> bool {
        self.commands.is_closed()
    }

    /// Whether the member has accepted the stream and it is still open.
    pub fn is_established(&self) -> bool {
        self.is_established.load(Ordering::Relaxed) && !self.is_closed()
    }

    /// Dropping the future cancels the call.
    pub async fn call(
        &self,
        method: &'static str,
        request: Bytes,
        deadline: Instant,
        incarnation: u16,
        token: Option<Token>,
    ) -> CallResult {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (responder, receiver) = oneshot::channel();
        let call = Call {
            number,
            method,
            request,
            deadline,
            incarnation,
            token,
            responder,
        };
        if self.commands.send(Command::Call(call)).is_err() {
            return Err(StreamError::Closed);
        }
        let guard = CancelOnDrop(self, number);
        let result = receiver.await;
        std::mem::forget(guard);
        result
            .unwrap_or_else(|_| StreamEnd::Lost("the client is shutting down".to_owned()).result())
    }
}

/// How a stream ended, which determines the error of its outstanding calls.
enum StreamEnd {
    /// The connection was lost, so their outcome is unknown.
    Lost(String),
    /// The member did not start them.
    NotStarted(String),
    /// The member does not support the stream, and did not start them.
    Unsupported,
    /// The stream was never established, but a proxy may have forwarded them.
    NotEstablished,
    /// The endpoint speaks another protocol, so it did not start them.
    NotHttp2,
    Rejected(Status),
    /// The `Stream` was dropped, and no call is outstanding.
    Unused,
}

impl StreamEnd {
    fn result(&self) -> CallResult {
        Err(match self {
            StreamEnd::Lost(reason) => {
                let message = format!("connection lost: {reason}");
                StreamError::Call(CallError::connection_lost(message))
            }
            StreamEnd::NotStarted(reason) => StreamError::Call(CallError::unsent(reason.clone())),
            StreamEnd::Unsupported => StreamError::Unsupported {
                is_outcome_unknown: false,
            },
            StreamEnd::NotEstablished => StreamError::Unsupported {
                is_outcome_unknown: true,
            },
            StreamEnd::NotHttp2 => StreamError::Call(CallError::not_http2()),
            StreamEnd::Rejected(status) => StreamError::Call(status.clone().into()),
            StreamEnd::Unused => StreamError::Closed,
        })
    }
}

impl From<h2::Error> for StreamEnd {
    fn from(error: h2::Error) -> StreamEnd {
        match is_not_http2(&error) {
            true => StreamEnd::NotHttp2,
            false => StreamEnd::Lost(format!("connection error: {error}")),
        }
    }
}

/// The task that owns the connection.
struct Driver {
    route: Route,
    commands: mpsc::UnboundedReceiver<Command>,
    calls: Calls,
    view: ClusterView,
    is_established: Arc<AtomicBool>,
}

impl Driver {
    async fn run(mut self, dial: impl Future<Output = DialResult>, origin: Uri) {
        let (Ok(mut end) | Err(mut end)) = self.drive(dial.await, origin).await;
        if matches!(end, StreamEnd::NotHttp2) && self.is_established.load(Ordering::Relaxed) {
            end = StreamEnd::Lost("invalid frame".to_owned());
        }
        self.commands.close();
        for (_, responder) in std::mem::take(&mut self.calls.in_flight) {
            let _ = responder.send(end.result());
        }
        // The remaining calls were never sent.
        let end = match end {
            StreamEnd::Lost(reason) => StreamEnd::NotStarted(reason),
            StreamEnd::NotEstablished => StreamEnd::Unsupported,
            end => end,
        };
        // `try_recv` could miss a command that is being sent concurrently, and leave its caller hanging.
        while let Some(command) = self.commands.recv().await {
            self.calls.accept(command);
        }
        for call in self.calls.queued {
            let _ = call.responder.send(end.result());
        }
    }

    /// Runs until the connection ends or is no longer needed. Both `Ok` and `Err` say how the stream ended.
    async fn drive(&mut self, socket: DialResult, origin: Uri) -> Result<StreamEnd, StreamEnd> {
        let socket = socket.map_err(|error| StreamEnd::NotStarted(error.to_string()))?;
        let (commands, calls, view) = (&mut self.commands, &mut self.calls, &self.view);
        let mut builder = client::Builder::new();
        builder
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .enable_push(false);
        let (mut sender, mut connection) = builder.handshake::<_, Bytes>(socket).await?;
        let mut pings = connection.ping_pong().expect("taken only once");
        let mut connection = Some(connection);
        let mut request = stream_request(origin);
        view.write_incarnation(request.headers_mut());
        let (mut response, mut send) = sender.send_request(request, false)?;
        // Without this handle, the connection closes when the stream is dropped.
        drop(sender);
        let mut receive: Option<RecvStream> = None;
        let mut frames = Frames::new(MESSAGE_BYTES_MAX);
        let (mut out, mut has_callers) = (BytesMut::new(), true);
        let opened = Instant::now();
        let (mut last_received, mut is_awaiting_pong) = (opened, false);
        let (ping_after, pong_within) = self.route.keep_alive();
        let mut keep_alive = pin!(sleep(ping_after));
        // Calls in flight when the last response arrived.
        let mut concurrency = 0;
        let mut member_incarnation = 0;
        // Set when the connection ends. Responses that arrived earlier must still be read.
        let mut lost: Option<StreamEnd> = None;
        let [mut socket_io, mut chunks, mut timer]: [Branch; 3] = Default::default();
        loop {
            tokio::select! {
                biased;
                command = commands.recv(), if has_callers && lost.is_none() => {
                    if concurrency.max(calls.in_flight.len()) > 1 {
                        // Other callers just got responses too. Let them queue their next calls into this write.
                        yield_now().await;
                    }
                    match command {
                        Some(command) => calls.accept(command),
                        None => has_callers = false,
                    }
                    while let Ok(command) = commands.try_recv() {
                        calls.accept(command);
                    }
                }
                end = socket_io.next(|cx| poll_closed(&mut connection, cx)), if connection.is_some() => lost = Some(end),
                capacity = poll_fn(|cx| send.poll_capacity(cx)), if !out.is_empty() => {
                    if !matches!(capacity, Some(Ok(_))) {
                        out.clear();
                    }
                }
                headers = &mut response, if receive.is_none() => {
                    let headers = headers.map_err(|error| lost.take().unwrap_or(error.into()))?;
                    member_incarnation = incarnation(headers.headers());
                    receive = Some(check_response(headers, self.route, view)?);
                    self.is_established.store(true, Ordering::Relaxed);
                    last_received = Instant::now();
                }
                chunk = chunks.next(|cx| poll_chunk(&mut receive, cx)), if receive.is_some() => {
                    let Some(chunk) = chunk else {
                        let trailers = receive.take().expect("the body just ended").trailers().await?;
                        return Ok(end_from_trailers(trailers));
                    };
                    last_received = Instant::now();
                    concurrency = calls.in_flight.len();
                    frames.push(chunk.map_err(|error| lost.take().unwrap_or(error.into()))?);
                    while let Some(mut reply) =
                        frames.message::<CallAnswer>().map_err(|error| StreamEnd::Lost(error.to_string()))?
                    {
                        if !reply.leader.is_empty() {
                            view.set_leader_hint(std::mem::take(&mut reply.leader));
                        }
                        if reply.error.is_empty() {
                            view.raise_incarnation(member_incarnation);
                        }
                        calls.complete(reply);
                    }
                }
                pong = poll_fn(|cx| pings.poll_pong(cx)), if is_awaiting_pong => {
                    pong?;
                    (is_awaiting_pong, last_received) = (false, Instant::now());
                }
                () = timer.next(|cx| keep_alive.as_mut().poll(cx)), if !calls.in_flight.is_empty() => {
                    let now = Instant::now();
                    if receive.is_none() && now - opened >= ESTABLISH_TIMEOUT {
                        return Err(StreamEnd::NotEstablished);
                    }
                    let next = match (last_received + ping_after > now, is_awaiting_pong) {
                        (true, _) => last_received + ping_after,
                        (false, true) => return Err(StreamEnd::Lost("keepalive timed out".to_owned())),
                        (false, false) => {
                            pings.send_ping(Ping::opaque())?;
                            is_awaiting_pong = true;
                            now + pong_within
                        }
                    };
                    keep_alive.as_mut().reset(next);
                }
            }
            calls.encode(&mut out);
            flush(&mut out, &mut send);
            if !has_callers
                && calls.in_flight.is_empty()
                && calls.queued.is_empty()
                && out.is_empty()
            {
                drop((response, send, receive));
                if let Some(connection) = connection {
                    let _ = timeout(CLOSE_TIMEOUT, connection).await;
                }
                return Ok(StreamEnd::Unused);
            }
        }
    }
}

/// The calls of one stream.
#[derive(Default)]
struct Calls {
    /// Calls that the member may have started.
    in_flight: BTreeMap<u64, oneshot::Sender<CallResult>>,
    queued: VecDeque<Call>,
    cancelled: Vec<u64>,
    /// The token last sent on this stream.
    token: Option<Token>,
}

impl Calls {
    fn accept(&mut self, command: Command) {
        match command {
            Command::Call(call) => self.queued.push_back(call),
            Command::Cancel(number) if self.in_flight.remove(&number).is_some() => {
                self.cancelled.push(number)
            }
            Command::Cancel(number) => self.queued.retain(|call| call.number != number),
        }
    }

    /// Appends cancellations, and as many queued calls as the limits allow.
    fn encode(&mut self, out: &mut BytesMut) {
        for number in self.cancelled.drain(..) {
            let cancel = CallRequest {
                number,
                ..CallRequest::default()
            };
            put(&cancel, out);
        }
        if self.queued.is_empty() {
            return;
        }
        let now = Instant::now();
        while self.in_flight.len() < CALLS_MAX
            && out.len() < WRITE_BUFFER_BYTES_MAX
            && let Some(call) = self.queued.pop_front()
        {
            let is_new = call.token.is_some() && call.token != self.token;
            if is_new {
                self.token.clone_from(&call.token);
            }
            let token = call.token.filter(|_| is_new);
            let remaining = call.deadline.saturating_duration_since(now);
            let request = CallRequest {
                number: call.number,
                method: call.method.to_owned(),
                timeout_ms: (remaining.as_millis() as u64).max(1),
                incarnation: call.incarnation.into(),
                request: call.request,
                token: token.map_or_else(String::new, |token| token.to_string()),
            };
            put(&request, out);
            self.in_flight.insert(call.number, call.responder);
        }
    }

    fn complete(&mut self, reply: CallAnswer) {
        let Some(responder) = self.in_flight.remove(&reply.number) else {
            return;
        };
        let _ = responder.send(match reply.error.is_empty() {
            true => Ok(reply.answer),
            false => Err(StreamError::Call(decode_status(reply.error).into())),
        });
    }
}

/// Decodes a `google.rpc.Status`.
fn decode_status(error: Bytes) -> Status {
    match tonic_types::Status::decode(error.clone()) {
        Ok(status) => Status::with_details(status.code.into(), status.message, error),
        Err(malformed) => Status::internal(format!("invalid error status: {malformed}")),
    }
}

/// Polls the connection until it ends, and then drops it. After a failed write, only the drop ends its stream.
fn poll_closed(open: &mut Option<H2Connection>, cx: &mut Context<'_>) -> Poll<StreamEnd> {
    let end = match open {
        Some(connection) => ready!(Pin::new(connection).poll(cx)),
        None => Ok(()),
    };
    *open = None;
    Poll::Ready(match end {
        Ok(()) => StreamEnd::Lost("connection closed by the member".to_owned()),
        Err(error) => error.into(),
    })
}

fn stream_request(origin: Uri) -> Request<()> {
    let mut parts = origin.into_parts();
    parts.path_and_query = Some(PathAndQuery::from_static(PATH));
    let request = Request::post(Uri::from_parts(parts).expect("only the path changed"))
        .version(Version::HTTP_2)
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .body(());
    request.expect("the headers are valid")
}

/// Returns the response body if the member accepted the stream.
fn check_response(
    response: Response<RecvStream>,
    route: Route,
    view: &ClusterView,
) -> Result<RecvStream, StreamEnd> {
    let (head, receive) = response.into_parts();
    match route {
        Route::Endpoint => view.read_store_id(&head.headers),
        // In another Kubernetes cluster, the leader's name may resolve to a member of a different store.
        Route::Leader if !view.is_same_store(&head.headers) => return Err(StreamEnd::Unsupported),
        Route::Leader => {}
    }
    match (head.status, Status::from_header_map(&head.headers)) {
        (StatusCode::OK, None) => Ok(receive),
        (_, Some(status)) if status.code() != Code::Unimplemented => {
            Err(StreamEnd::Rejected(status))
        }
        // This response comes from a proxy, which may already have forwarded calls.
        (status, None) if status.is_server_error() => Err(StreamEnd::NotEstablished),
        _ => Err(StreamEnd::Unsupported),
    }
}

fn poll_chunk(
    receive: &mut Option<RecvStream>,
    cx: &mut Context<'_>,
) -> Poll<Option<Result<Bytes, h2::Error>>> {
    let Some(receive) = receive else {
        return Poll::Ready(None);
    };
    let chunk = ready!(receive.poll_data(cx)?);
    if let Some(chunk) = &chunk {
        receive.flow_control().release_capacity(chunk.len())?;
    }
    Poll::Ready(chunk.map(Ok))
}

fn end_from_trailers(trailers: Option<HeaderMap>) -> StreamEnd {
    match trailers.as_ref().and_then(Status::from_header_map) {
        Some(status) if status.code() == Code::Ok => {
            StreamEnd::NotStarted("the member is no longer accepting calls".to_owned())
        }
        Some(status) => StreamEnd::Rejected(status),
        None => StreamEnd::Lost("the stream ended without a status".to_owned()),
    }
}

/// Sends as much as flow control allows. If the stream is closed, the bytes are dropped: the response side reports why.
fn flush(out: &mut BytesMut, send: &mut SendStream<Bytes>) {
    if out.is_empty() {
        return;
    }
    send.reserve_capacity(out.len());
    let capacity = send.capacity().min(out.len());
    if capacity > 0
        && send
            .send_data(out.split_to(capacity).freeze(), false)
            .is_err()
    {
        out.clear();
    }
}

#[cfg(test)]
mod tests;
