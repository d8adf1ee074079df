//! The stream that carries the calls of a client to one member.
//!
//! ```text
//! callers ─ orders ─▶ one task: connection, stream ─▶ member
//!         ◀─ answers ─┘
//! ```
//!
//! The stream's task owns the connection for its whole life. Calls that are made at the same time leave in one write.
//! When the connection ends, each caller learns whether its call may have been done.

use std::collections::{HashMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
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

use crate::direct::Toward;
use crate::error::CallError;
use crate::frames::{CALLS_MAX, Frames, PATH, put};
use crate::incarnation::Latest;
use crate::line::{ANSWER_BYTES_MAX, CONNECTION_WINDOW_BYTES, Duplex, WINDOW_BYTES};
use crate::quiet::until_quiet;
use crate::tls::ConnectError;
use crate::token::Token;
use crate::v1::{CallAnswer, CallRequest};

/// Further calls are held back while this many bytes wait for the member to take them.
const WAITING_BYTES_MAX: usize = 1 << 20;
const FRAME_BYTES_MAX: u32 = 128 << 10;
/// Bytes of one message: an answer, with the number of its call.
const MESSAGE_BYTES_MAX: usize = ANSWER_BYTES_MAX + (1 << 10);
/// How long the member has to agree to the stream. A proxy may hold a stream back until its end, and this stream has
/// none.
const AGREED_WITHIN: Duration = Duration::from_secs(3);
/// How long an unused connection may take to close.
const CLOSED_WITHIN: Duration = Duration::from_secs(1);

/// Why a call got no answer.
#[derive(Debug)]
pub(crate) enum Failed {
    /// The stream has ended before it took the call. Another one can be opened.
    Over,
    /// The member serves no streams.
    NoStreams {
        may_be_done: bool,
    },
    Call(CallError),
}

type Answer = Result<Bytes, Failed>;
type Dialled = Result<Box<dyn Duplex>, ConnectError>;
type Connection = client::Connection<Box<dyn Duplex>>;

pub(crate) struct Stream {
    orders: mpsc::UnboundedSender<Order>,
    next_number: AtomicU64,
    is_agreed: Arc<AtomicBool>,
}

enum Order {
    Call(Call),
    GiveUp(u64),
}

struct Call {
    number: u64,
    method: &'static str,
    request: Bytes,
    until: Instant,
    incarnation: u16,
    token: Option<Token>,
    answer: oneshot::Sender<Answer>,
}

/// Tells the member that nobody waits for the answer any more.
struct GiveUpOnDrop<'a>(&'a Stream, u64);

impl Drop for GiveUpOnDrop<'_> {
    fn drop(&mut self) {
        let GiveUpOnDrop(stream, number) = *self;
        let _ = stream.orders.send(Order::GiveUp(number));
    }
}

impl Stream {
    /// Starts the task that dials, carries the calls, and ends with the connection or with the last caller.
    pub fn open<D>(dial: D, origin: Uri, toward: Toward, latest: Latest) -> Stream
    where
        D: Future<Output = Dialled> + Send + 'static,
    {
        let (orders, coming) = mpsc::unbounded_channel();
        let is_agreed = Arc::new(AtomicBool::new(false));
        let carrier = Carrier {
            toward,
            orders: coming,
            calls: Calls::default(),
            latest,
            is_agreed: is_agreed.clone(),
        };
        tokio::spawn(until_quiet(carrier.run(dial, origin)));
        Stream {
            orders,
            next_number: AtomicU64::new(1),
            is_agreed,
        }
    }

    pub fn is_over(&self) -> bool {
        self.orders.is_closed()
    }

    /// Whether the member has agreed to the stream, and it has not ended since.
    pub fn is_agreed(&self) -> bool {
        self.is_agreed.load(Ordering::Relaxed) && !self.is_over()
    }

    /// Makes a call. Whoever drops this future gives it up.
    pub async fn call(
        &self,
        method: &'static str,
        request: Bytes,
        until: Instant,
        incarnation: u16,
        token: Option<Token>,
    ) -> Answer {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let call = Call {
            number,
            method,
            request,
            until,
            incarnation,
            token,
            answer,
        };
        if self.orders.send(Order::Call(call)).is_err() {
            return Err(Failed::Over);
        }
        let guard = GiveUpOnDrop(self, number);
        let answered = answered.await;
        // An answered call need not be given up.
        std::mem::forget(guard);
        answered.unwrap_or_else(|_| End::Lost("the client is stopping".to_owned()).answer())
    }
}

/// How a stream has ended, for the calls that are without an answer.
enum End {
    /// The connection was lost, so the calls may have been done.
    Lost(String),
    /// The member has not begun the calls.
    NotBegun(String),
    /// The member serves no streams, and has not begun the calls.
    NoStreams,
    /// The member has not agreed to the stream, but may have begun the calls.
    NotAgreed,
    Refused(Status),
    /// No call waits, and nobody will make another one.
    Unused,
}

impl End {
    fn answer(&self) -> Answer {
        Err(match self {
            End::Lost(reason) => {
                let words = format!("the connection was lost: {reason}");
                Failed::Call(CallError::lost(words))
            }
            End::NotBegun(reason) => Failed::Call(CallError::unsent(reason.clone())),
            End::NoStreams => Failed::NoStreams { may_be_done: false },
            End::NotAgreed => Failed::NoStreams { may_be_done: true },
            End::Refused(status) => Failed::Call(status.clone().into()),
            End::Unused => Failed::Over,
        })
    }
}

impl From<h2::Error> for End {
    fn from(error: h2::Error) -> End {
        End::Lost(format!("connection error: {error}"))
    }
}

/// The task that owns the connection.
struct Carrier {
    toward: Toward,
    orders: mpsc::UnboundedReceiver<Order>,
    calls: Calls,
    latest: Latest,
    is_agreed: Arc<AtomicBool>,
}

impl Carrier {
    async fn run(mut self, dial: impl Future<Output = Dialled>, origin: Uri) {
        let (Ok(end) | Err(end)) = self.talk(dial.await, origin).await;
        self.orders.close();
        for (_, answer) in self.calls.sent.drain() {
            let _ = answer.send(end.answer());
        }
        // The remaining calls have not left the client.
        let end = match end {
            End::Lost(reason) => End::NotBegun(reason),
            End::NotAgreed => End::NoStreams,
            end => end,
        };
        // An order that is being sent at this moment would escape `try_recv`, and its caller would wait in vain.
        while let Some(order) = self.orders.recv().await {
            self.calls.take(order);
        }
        for call in self.calls.waiting {
            let _ = call.answer.send(end.answer());
        }
    }

    /// Carries calls until the connection ends or nobody needs it. Both `Ok` and `Err` say how the stream ended.
    async fn talk(&mut self, socket: Dialled, origin: Uri) -> Result<End, End> {
        let socket = socket.map_err(|error| End::NotBegun(error.to_string()))?;
        let (orders, calls, latest) = (&mut self.orders, &mut self.calls, &self.latest);
        let mut builder = client::Builder::new();
        builder
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .enable_push(false);
        let (mut to, mut connection) = builder.handshake::<_, Bytes>(socket).await?;
        let mut pings = connection.ping_pong().expect("this is its only use");
        let mut connection = Some(connection);
        let mut opening = opening(origin);
        latest.tell(opening.headers_mut());
        let (mut response, mut send) = to.send_request(opening, false)?;
        // The connection closes once the stream is dropped, too.
        drop(to);
        let mut receive: Option<RecvStream> = None;
        let mut frames = Frames::new(MESSAGE_BYTES_MAX);
        let (mut out, mut is_wanted) = (BytesMut::new(), true);
        let opened = Instant::now();
        // When the member was last heard, and whether it owes an answer to a ping.
        let (mut heard, mut is_pinged) = (opened, false);
        let (ping_after, pong_within) = self.toward.keep_alive();
        let mut silence = pin!(sleep(ping_after));
        // The number of calls that were under way together when the last answer came.
        let mut together = 0;
        // Why the connection has ended. Answers that came before are still to be read.
        let mut lost: Option<End> = None;
        loop {
            tokio::select! {
                biased;
                order = orders.recv(), if is_wanted && lost.is_none() => {
                    if together.max(calls.sent.len()) > 1 {
                        // Callers that were answered at the same moment are about to make their next call.
                        yield_now().await;
                    }
                    match order {
                        Some(order) => calls.take(order),
                        None => is_wanted = false,
                    }
                    while let Ok(order) = orders.try_recv() {
                        calls.take(order);
                    }
                }
                end = ended(&mut connection), if connection.is_some() => lost = Some(end),
                room = poll_fn(|cx| send.poll_capacity(cx)), if !out.is_empty() => {
                    if !matches!(room, Some(Ok(_))) {
                        out.clear();
                    }
                }
                answered = &mut response, if receive.is_none() => {
                    let answered = answered.map_err(|error| lost.take().unwrap_or(error.into()))?;
                    receive = Some(agreed(answered, self.toward, latest)?);
                    self.is_agreed.store(true, Ordering::Relaxed);
                    heard = Instant::now();
                }
                piece = data(&mut receive), if receive.is_some() => {
                    let Some(piece) = piece else {
                        let trailers = receive.take().expect("it has just ended").trailers().await?;
                        return Ok(over(trailers));
                    };
                    heard = Instant::now();
                    together = calls.sent.len();
                    frames.push(piece.map_err(|error| lost.take().unwrap_or(error.into()))?);
                    while let Some(mut answer) =
                        frames.message::<CallAnswer>().map_err(|error| End::Lost(error.to_string()))?
                    {
                        if !answer.leader.is_empty() {
                            latest.hear_leader(std::mem::take(&mut answer.leader));
                        }
                        calls.answer(answer);
                    }
                }
                ponged = poll_fn(|cx| pings.poll_pong(cx)), if is_pinged => {
                    ponged?;
                    (is_pinged, heard) = (false, Instant::now());
                }
                () = &mut silence, if !calls.sent.is_empty() => {
                    let now = Instant::now();
                    if receive.is_none() && now - opened >= AGREED_WITHIN {
                        return Err(End::NotAgreed);
                    }
                    let next = match (heard + ping_after > now, is_pinged) {
                        (true, _) => heard + ping_after,
                        (false, true) => return Err(End::Lost("the member is silent".to_owned())),
                        (false, false) => {
                            pings.send_ping(Ping::opaque())?;
                            is_pinged = true;
                            now + pong_within
                        }
                    };
                    silence.as_mut().reset(next);
                }
            }
            calls.pack(&mut out);
            push(&mut out, &mut send);
            if !is_wanted && calls.sent.is_empty() && calls.waiting.is_empty() && out.is_empty() {
                drop((response, send, receive));
                if let Some(connection) = connection {
                    let _ = timeout(CLOSED_WITHIN, connection).await;
                }
                return Ok(End::Unused);
            }
        }
    }
}

/// The calls of one stream.
#[derive(Default)]
struct Calls {
    /// Calls that the member may have begun.
    sent: HashMap<u64, oneshot::Sender<Answer>>,
    waiting: VecDeque<Call>,
    given_up: Vec<u64>,
    /// The token that the member knows for this stream.
    token: Option<Token>,
}

impl Calls {
    fn take(&mut self, order: Order) {
        match order {
            Order::Call(call) => self.waiting.push_back(call),
            Order::GiveUp(number) if self.sent.remove(&number).is_some() => {
                self.given_up.push(number)
            }
            Order::GiveUp(number) => self.waiting.retain(|call| call.number != number),
        }
    }

    /// Puts the calls that may go out now behind the bytes that wait.
    fn pack(&mut self, out: &mut BytesMut) {
        for number in self.given_up.drain(..) {
            let give_up = CallRequest {
                number,
                ..CallRequest::default()
            };
            put(&give_up, out);
        }
        if self.waiting.is_empty() {
            return;
        }
        let now = Instant::now();
        while self.sent.len() < CALLS_MAX
            && out.len() < WAITING_BYTES_MAX
            && let Some(call) = self.waiting.pop_front()
        {
            let is_new = call.token.is_some() && call.token != self.token;
            if is_new {
                self.token.clone_from(&call.token);
            }
            let token = call.token.filter(|_| is_new);
            let left = call.until.saturating_duration_since(now);
            let request = CallRequest {
                number: call.number,
                method: call.method.to_owned(),
                timeout_ms: (left.as_millis() as u64).max(1),
                incarnation: call.incarnation.into(),
                request: call.request,
                token: token.map_or_else(String::new, |token| token.to_string()),
            };
            put(&request, out);
            self.sent.insert(call.number, call.answer);
        }
    }

    fn answer(&mut self, answered: CallAnswer) {
        let Some(answer) = self.sent.remove(&answered.number) else {
            return;
        };
        let _ = answer.send(match answered.error.is_empty() {
            true => Ok(answered.answer),
            false => Err(Failed::Call(refusal(answered.error).into())),
        });
    }
}

/// Reads an encoded `google.rpc.Status`.
fn refusal(error: Bytes) -> Status {
    match tonic_types::Status::decode(error.clone()) {
        Ok(status) => Status::with_details(status.code.into(), status.message, error),
        Err(malformed) => Status::internal(format!("the error cannot be decoded: {malformed}")),
    }
}

/// Moves bytes until the connection ends, and then drops it. After a failed write, only the drop ends its stream.
async fn ended(open: &mut Option<Connection>) -> End {
    let end = match open {
        Some(connection) => connection.await,
        None => Ok(()),
    };
    *open = None;
    match end {
        Ok(()) => End::Lost("connection closed by the member".to_owned()),
        Err(error) => error.into(),
    }
}

fn opening(origin: Uri) -> Request<()> {
    let mut place = origin.into_parts();
    place.path_and_query = Some(PathAndQuery::from_static(PATH));
    let request = Request::post(Uri::from_parts(place).expect("only the path is another one"))
        .version(Version::HTTP_2)
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .body(());
    request.expect("these are valid headers")
}

/// Returns the member's side of the stream, if it agrees to one.
fn agreed(
    response: Response<RecvStream>,
    toward: Toward,
    latest: &Latest,
) -> Result<RecvStream, End> {
    let (head, receive) = response.into_parts();
    match toward {
        Toward::Address => latest.hear_store(&head.headers),
        // In another Kubernetes the name of the leader can be that of another store's member.
        Toward::Leader if !latest.is_same_store(&head.headers) => return Err(End::NoStreams),
        Toward::Leader => {}
    }
    latest.hear_headers(&head.headers);
    match (head.status, Status::from_header_map(&head.headers)) {
        (StatusCode::OK, None) => Ok(receive),
        (_, Some(status)) if status.code() != Code::Unimplemented => Err(End::Refused(status)),
        // This answer comes from a proxy, which may have passed calls on before.
        (status, None) if status.is_server_error() => Err(End::NotAgreed),
        _ => Err(End::NoStreams),
    }
}

async fn data(receive: &mut Option<RecvStream>) -> Option<Result<Bytes, h2::Error>> {
    let receive = receive.as_mut()?;
    let piece = receive.data().await?;
    Some(piece.and_then(|piece| {
        receive.flow_control().release_capacity(piece.len())?;
        Ok(piece)
    }))
}

/// Says what the end of the member's side means.
fn over(trailers: Option<HeaderMap>) -> End {
    match trailers.as_ref().and_then(Status::from_header_map) {
        Some(status) if status.code() == Code::Ok => {
            End::NotBegun("the member takes no more calls".to_owned())
        }
        Some(status) => End::Refused(status),
        None => End::Lost("the member has ended the stream without a status".to_owned()),
    }
}

/// Hands over as many bytes as the member takes now. If it takes no more at all, it tells why on its own side of the
/// stream, so the bytes are dropped.
fn push(out: &mut BytesMut, send: &mut SendStream<Bytes>) {
    if out.is_empty() {
        return;
    }
    send.reserve_capacity(out.len());
    let room = send.capacity().min(out.len());
    if room > 0 && send.send_data(out.split_to(room).freeze(), false).is_err() {
        out.clear();
    }
}

#[cfg(test)]
mod tests;
