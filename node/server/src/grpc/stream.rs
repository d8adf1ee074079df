//! Serves `Calls`: many calls over one stream.
//!
//! ```text
//! requests ─▶ Talk ─▶ calls, side by side ─▶ Answers, the body of the response
//! ```

use std::collections::HashMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::{AbortHandle, abortable};
use futures::stream::FuturesUnordered;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use http_body::Frame;
use http_body_util::BodyExt;
use taskstore_api::STORE_HEADER;
use taskstore_api::frames::{self, Frames};
use taskstore_api::v1::{CallAnswer, CallRequest};
use tokio::sync::mpsc;
use tonic::Status;

use crate::auth::Token;
use crate::error::{Case, Problem};
use crate::grpc;
use crate::handlers::dispatch::Patience;
use crate::handlers::operations::Operation;
use crate::net::backpressure::{Answer, PIECE_BYTES, Room};
use crate::net::body::Held;
use crate::net::connection::{OfConnection, Share};
use crate::port::{self, Front};
use limits::{STREAM_CALLS_MAX, STREAM_REFUSALS_MAX, STREAM_REQUEST_BYTES_MAX, STREAMS_MAX};

/// Bytes of one message: a request, with what says how to serve it.
const MESSAGE_BYTES_MAX: usize = STREAM_REQUEST_BYTES_MAX + (1 << 10);
/// Retry advice for a call too many, in milliseconds.
const RETRY_MS: u64 = 50;

/// Agrees to a stream, and begins to serve it.
pub fn connect(front: &Arc<Front>, request: Request) -> Result<Response, Problem> {
    grpc::refuse_idempotency_key(request.headers())?;
    grpc::refuse_compression(request.headers())?;
    let connection = OfConnection::of(&request);
    let Some(stream) = connection.begin_stream() else {
        // With this code, callers make their calls one by one.
        let detail = format!("limit exceeded: {STREAMS_MAX} call streams per connection");
        return Err(Problem::new(Case::FeatureNotActive, detail));
    };
    let (answers, ready) = mpsc::channel(STREAM_CALLS_MAX + STREAM_REFUSALS_MAX);
    let talk = Talk {
        front: front.clone(),
        connection: connection.clone(),
        answers,
        _stream: stream,
    };
    connection.run(talk.run(request.into_body()));
    let mut response = Response::new(Body::new(Answers {
        ready,
        answer: None,
        trailers: None,
    }));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, grpc::CONTENT);
    if let Ok(store_id) = front.calls.store_id().parse() {
        headers.insert(STORE_HEADER, store_id);
    }
    Ok(response)
}

/// What goes out on the stream.
enum Ready {
    /// An answer, with what it takes of the connection until it leaves. Refusals take no call's share.
    Answer {
        answer: CallAnswer,
        room: Room,
        _share: Option<Share>,
    },
    /// The end of the stream.
    End(HeaderMap),
}

type Place = mpsc::OwnedPermit<Ready>;

/// The service of one stream.
struct Talk {
    front: Arc<Front>,
    connection: Arc<OfConnection>,
    answers: mpsc::Sender<Ready>,
    _stream: Share,
}

impl Talk {
    /// Serves calls until the caller makes no more, or the member stops. Then the running ones are still answered.
    /// A member that stops refuses further calls at once, because a running one may wait for long.
    async fn run(self, mut requests: Body) {
        let mut frames = Frames::new(MESSAGE_BYTES_MAX);
        let mut running = FuturesUnordered::new();
        let mut by_number: HashMap<u64, AbortHandle> = HashMap::new();
        // A token says whose calls follow. A later one stands for those behind it.
        let mut token: Option<Token> = None;
        // Room for a request of which only a part has arrived.
        let mut begun: Option<Held> = None;
        let mut end: Option<Status> = None;
        let (mut is_full, mut is_stopping) = (false, false);
        let mut stopped = pin!(self.connection.stop.cancelled());
        let mut left = pin!(self.answers.closed());
        loop {
            while end.is_none() && !frames.is_empty() {
                // A call is read only once there is a place for its answer.
                let Ok(place) = self.answers.clone().try_reserve_owned() else {
                    is_full = true;
                    break;
                };
                let call: CallRequest = match frames.message() {
                    Ok(Some(call)) => call,
                    Ok(None) => break,
                    Err(malformed) => {
                        let detail = format!("is malformed: {malformed}");
                        end = Some(Problem::field("message", detail).into());
                        break;
                    }
                };
                if !call.token.is_empty() {
                    token = Some(Token::new(&call.token));
                }
                if call.method.is_empty() {
                    let Some(given_up) = by_number.remove(&call.number) else {
                        continue;
                    };
                    given_up.abort();
                    // The next call may need the share of this one, which ends when it is polled.
                    break;
                }
                if by_number.contains_key(&call.number) {
                    end = Some(
                        Problem::field("number", "is already used by a call in flight").into(),
                    );
                    break;
                }
                if is_stopping {
                    let problem = Problem::new(Case::NotReady, "the member is stopping");
                    self.refuse(call.number, problem, place);
                    continue;
                }
                let Some(share) = self.connection.begin_call() else {
                    let bound = format!(
                        "limit exceeded: {STREAM_CALLS_MAX} calls in flight per connection"
                    );
                    let problem = Problem::new(Case::Quota, bound).retry_after_ms(RETRY_MS);
                    self.refuse(call.number, problem, place);
                    continue;
                };
                let number = call.number;
                let (answer, handle) = abortable(self.answer(call, token.clone(), place, share));
                by_number.insert(number, handle);
                running.push(answer);
            }
            if end.is_none() && frames.incomplete_bytes() != begun.as_ref().map_or(0, Held::bytes) {
                begun = None;
                match self.front.bodies.hold(frames.incomplete_bytes()) {
                    Ok(held) => begun = Some(held),
                    Err(problem) => end = Some(problem.into()),
                }
            }
            if (end.is_some() || is_stopping) && by_number.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                Some(answered) = running.next(), if !running.is_empty() => {
                    if let Ok(number) = answered {
                        by_number.remove(&number);
                    }
                }
                () = &mut left => return,
                () = &mut stopped, if !is_stopping => is_stopping = true,
                place = self.answers.reserve(), if is_full && end.is_none() => {
                    drop(place);
                    is_full = false;
                }
                piece = requests.frame(), if !is_full && !frames.has_rest() && end.is_none() => match piece {
                    Some(Ok(piece)) => piece.into_data().into_iter().for_each(|piece| frames.push(piece)),
                    // The connection is lost, or the caller has dropped the stream.
                    Some(Err(_)) => return,
                    None => end = Some(Status::ok("")),
                },
            }
        }
        let end = grpc::trailers(&end.unwrap_or_else(|| Status::ok("")));
        // If nobody reads the end, nobody needs it.
        let _ = self.answers.send(Ready::End(end)).await;
    }

    /// Makes a call, puts the answer into its place, and returns the call's number.
    async fn answer(
        &self,
        call: CallRequest,
        token: Option<Token>,
        place: Place,
        share: Share,
    ) -> u64 {
        let number = call.number;
        match self.answer_one(call, token).await {
            Ok((answer, room)) => {
                let answer = CallAnswer {
                    number,
                    answer,
                    leader: self.front.calls.leader().unwrap_or_default(),
                    ..CallAnswer::default()
                };
                place.send(Ready::Answer {
                    answer,
                    room,
                    _share: Some(share),
                });
            }
            Err(problem) => self.refuse(number, problem, place),
        }
        number
    }

    async fn answer_one(
        &self,
        call: CallRequest,
        token: Option<Token>,
    ) -> Result<(Bytes, Room), Problem> {
        let (front, connection) = (&self.front, &self.connection);
        port::check_incarnation(front.incarnation, call.incarnation)?;
        let operation = grpc::known(Operation::of_grpc(&call.method))?;
        front.unread.admit(operation.is_brief(), connection)?;
        let _held = front.bodies.hold(call.request.len())?;
        let asked = Some(call.timeout_ms).filter(|asked| *asked > 0);
        let patience = Patience::new(asked.map(Duration::from_millis));
        let calls = front.calls.of(|| port::shown(token, connection));
        calls.authenticate(Some(operation))?;
        let answer = calls.serve(operation, call.request, patience);
        let answer = port::with_timeout(answer).await?;
        let room = front
            .unread
            .take(answer.len(), operation.is_read(), connection)?;
        Ok((answer.into(), room))
    }

    fn refuse(&self, number: u64, problem: Problem, place: Place) {
        let error = Bytes::copy_from_slice(Status::from(problem).details());
        let room = self.front.unread.take(error.len(), true, &self.connection);
        let answer = CallAnswer {
            number,
            error,
            ..CallAnswer::default()
        };
        // There is always room for a few bytes.
        if let Ok(room) = room {
            place.send(Ready::Answer {
                answer,
                room,
                _share: None,
            });
        }
    }
}

/// The body of the response. Answers that are ready together leave together.
struct Answers {
    ready: mpsc::Receiver<Ready>,
    answer: Option<Answer>,
    trailers: Option<HeaderMap>,
}

impl http_body::Body for Answers {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        loop {
            if let Some(piece) = self.answer.as_mut().and_then(Answer::piece) {
                return Poll::Ready(Some(Ok(Frame::data(piece))));
            }
            // An answer that has left must not count as unread while the stream rests.
            self.answer = None;
            if let Some(trailers) = self.trailers.take() {
                return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
            }
            let Some(first) = ready!(self.ready.poll_recv(cx)) else {
                return Poll::Ready(None);
            };
            self.gather(first);
        }
    }
}

impl Answers {
    fn gather(&mut self, first: Ready) {
        let (mut out, mut room): (_, Option<Room>) = (BytesMut::new(), None);
        let mut next = Some(first);
        while let Some(ready) = next {
            match ready {
                Ready::Answer {
                    answer, room: more, ..
                } => {
                    frames::put(&answer, &mut out);
                    match &mut room {
                        Some(room) => room.join(more),
                        None => room = Some(more),
                    }
                }
                Ready::End(trailers) => self.trailers = Some(trailers),
            }
            next = match out.len() < PIECE_BYTES {
                true => self.ready.try_recv().ok(),
                false => None,
            };
        }
        self.answer = room.map(|room| Answer::new(out.freeze(), room, None));
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::Ordering;
    use std::time::Instant;

    use futures::future::BoxFuture;
    use prost::Message as _;
    use taskstore_api::v1;
    use tokio::sync::Notify;
    use tower::ServiceExt;

    use super::*;
    use crate::auth::origin_check::Sites;
    use crate::handlers::dispatch::Calls;
    use crate::net::backpressure::Unread;
    use service::{Door, request};

    #[tokio::test]
    async fn a_stream_at_rest_has_no_unread_answers() {
        let (unread, connection) = (Unread::default(), Arc::new(OfConnection::default()));
        let Ok(room) = unread.take(9, true, &connection) else {
            panic!("there is room");
        };
        let (answers, ready) = mpsc::channel(1);
        let mut body = Answers {
            ready,
            answer: None,
            trailers: None,
        };
        let answer = Ready::Answer {
            answer: CallAnswer::default(),
            room,
            _share: None,
        };
        assert!(answers.send(answer).await.is_ok());
        assert!(body.frame().await.is_some());
        assert!(futures::poll!(body.frame()).is_pending());
        assert_eq!(connection.unread_bytes.load(Ordering::Relaxed), 0);
    }
    /// Begins each call, and ends it once it is told to.
    #[derive(Default)]
    struct Slow {
        begun: Notify,
        end: Notify,
    }

    impl Door for Slow {
        fn call(
            &self,
            _: request::Request,
            _: Instant,
        ) -> BoxFuture<'_, Result<request::Response, request::Error>> {
            Box::pin(async move {
                self.begun.notify_one();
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

    /// Returns the number of the call that was refused next, and the refusal.
    async fn refused(answers: &mut Body) -> (u64, String) {
        let piece = answers.frame().await.unwrap().unwrap();
        let mut frames = Frames::new(1 << 10);
        frames.push(piece.into_data().unwrap());
        let answer: CallAnswer = frames.message().unwrap().unwrap();
        let error = String::from_utf8_lossy(&answer.error).into_owned();
        (answer.number, error)
    }

    #[tokio::test]
    async fn a_member_that_stops_refuses_calls_while_others_still_run() {
        let (slow, connection) = (Arc::new(Slow::default()), Arc::new(OfConnection::default()));
        let calls = Calls::new(slow.clone(), Arc::default());
        let router = crate::router(calls, 1, Sites::Https);
        let (calls, coming) = mpsc::channel(1);
        let coming = futures::stream::unfold(coming, |mut coming| async move {
            let call: Bytes = coming.recv().await?;
            Some((Ok::<_, Infallible>(call), coming))
        });
        let mut request = http::Request::post(frames::PATH)
            .header(CONTENT_TYPE, grpc::CONTENT)
            .body(Body::from_stream(coming))
            .unwrap();
        request.extensions_mut().insert(connection.clone());
        let mut answers = router.oneshot(request).await.unwrap().into_body();
        calls.send(create(1)).await.unwrap();
        slow.begun.notified().await;
        connection.stop.cancel();
        calls.send(create(2)).await.unwrap();
        let (number, error) = refused(&mut answers).await;
        assert!(
            number == 2 && error.contains("NOT_READY"),
            "{number}: {error}"
        );
        slow.end.notify_one();
        let (number, error) = refused(&mut answers).await;
        assert!(
            number == 1 && error.contains("DISK_HIGH_WATER"),
            "{number}: {error}"
        );
        let end = answers.frame().await.unwrap().unwrap();
        assert!(end.is_trailers());
    }
}
