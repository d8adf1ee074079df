//! Tests call streams over an HTTP/2 connection in memory.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::BytesMut;
use futures::future::BoxFuture;
use h2::{RecvStream, SendStream};
use prost::Message as _;
use taskstore_wire::v1::{CallAnswer, CallRequest};
use taskstore_wire::{frames, v1};
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt;

use super::*;
use crate::auth::origin_check::OriginCheck;
use crate::handlers::dispatch::Dispatcher;
use crate::net::backpressure::CHUNK_BYTES;
use crate::net::http2::testing::Client;
use service::pool::Pool;
use service::request;
use service::testing::FakeBackend;
use storage::types::MemberId;

/// Blocks each call until `finish` has a permit for it. Only the list of members is immediate, and large.
struct Slow {
    running: watch::Sender<usize>,
    finished: AtomicUsize,
    finish: Semaphore,
}

struct Running<'a>(&'a Slow);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.send_modify(|running| *running -= 1);
    }
}

impl FakeBackend for Slow {
    fn call(
        &self,
        request: request::Request,
        _: tokio::time::Instant,
    ) -> BoxFuture<'_, Result<request::Response, request::Error>> {
        Box::pin(async move {
            if request == request::Request::ListMembers {
                return Ok(request::Response::Members(vec![request::MemberView {
                    id: MemberId(1),
                    name: "x".repeat(3 * CHUNK_BYTES),
                    is_voter: true,
                    status: None,
                }]));
            }
            self.running.send_modify(|running| *running += 1);
            let _running = Running(self);
            self.finish.acquire().await.unwrap().forget();
            self.finished.fetch_add(1, Ordering::Relaxed);
            Err(request::Error::DiskHighWater)
        })
    }
}

fn slow_port() -> (Arc<Slow>, ClientPort) {
    let slow = Arc::new(Slow {
        running: watch::Sender::new(0),
        finished: AtomicUsize::new(0),
        finish: Semaphore::new(0),
    });
    let dispatcher = Dispatcher::new(slow.clone(), Arc::default());
    (slow, ClientPort::new(dispatcher, 1, OriginCheck::Https))
}

fn open_request() -> http::request::Builder {
    http::Request::post(format!("https://store{}", frames::PATH))
        .header(CONTENT_TYPE, crate::grpc::MEDIA_TYPE)
}

fn encode(numbers: impl IntoIterator<Item = u64>, method: &str) -> Bytes {
    let create = v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(v1::NewTask::default()),
    };
    let mut out = BytesMut::new();
    for number in numbers {
        let call = CallRequest {
            number,
            method: method.into(),
            request: create.encode_to_vec().into(),
            ..Default::default()
        };
        frames::put(&call, &mut out);
    }
    out.freeze()
}

struct Stream {
    slow: Arc<Slow>,
    client: Client,
    calls: SendStream<Bytes>,
    responses: RecvStream,
    frames: Frames,
}

impl Stream {
    async fn open() -> Stream {
        let (slow, port) = slow_port();
        Stream::open_on(slow, port).await
    }

    async fn open_on(slow: Arc<Slow>, port: ClientPort) -> Stream {
        let mut client = Client::connect(port.into_router()).await;
        let (response, calls) = client.send(open_request().body(()).unwrap()).await;
        let responses = response.await.unwrap().into_body();
        let frames = Frames::new(1 << 10);
        Stream {
            slow,
            client,
            calls,
            responses,
            frames,
        }
    }

    fn send(&mut self, numbers: impl IntoIterator<Item = u64>, method: &str) {
        self.calls
            .send_data(encode(numbers, method), false)
            .unwrap();
    }

    async fn until_running(&self, calls: usize) {
        let mut running = self.slow.running.subscribe();
        running.wait_for(|running| *running == calls).await.unwrap();
    }

    async fn expect(&mut self, number: u64, reason: &str) {
        let response: CallAnswer = loop {
            if let Some(response) = self.frames.message().unwrap() {
                break response;
            }
            let chunk = self.responses.data().await.unwrap().unwrap();
            self.responses
                .flow_control()
                .release_capacity(chunk.len())
                .unwrap();
            self.frames.push(chunk);
        };
        let error = String::from_utf8_lossy(&response.error);
        assert!(
            response.number == number && error.contains(reason),
            "{response:?}"
        );
    }

    async fn expect_end(&mut self, code: tonic::Code) {
        assert!(self.frames.is_empty() && self.responses.data().await.is_none());
        let trailers = self.responses.trailers().await.unwrap().unwrap();
        assert_eq!(Status::from_header_map(&trailers).unwrap().code(), code);
    }

    fn unread_bytes(&self) -> usize {
        self.client.state.unread_bytes.load(Ordering::Relaxed)
    }
}

const CREATE: &str = "/taskstore.v1.Tasks/Create";
const CANCEL: &str = "";

#[tokio::test]
async fn an_idle_stream_has_no_unread_bytes() {
    let mut stream = Stream::open().await;
    stream.send([1], "/unknown");
    stream.expect(1, "PATH_NOT_FOUND").await;
    assert_eq!(stream.unread_bytes(), 0);
}

#[tokio::test]
async fn shutdown_rejects_new_calls_and_finishes_those_in_flight() {
    let mut stream = Stream::open().await;
    stream.send([1], CREATE);
    stream.until_running(1).await;
    stream.client.state.stop.cancel();
    stream.send([2], CREATE);
    stream.expect(2, "NOT_READY").await;
    stream.slow.finish.add_permits(1);
    stream.expect(1, "DISK_HIGH_WATER").await;
    stream.expect_end(tonic::Code::Ok).await;
}

#[tokio::test]
async fn a_cancelled_call_is_dropped_and_frees_its_number() {
    let mut stream = Stream::open().await;
    stream.send([1, 2], CREATE);
    stream.until_running(2).await;
    stream.send([1], CANCEL);
    stream.until_running(1).await;
    stream.send([1, 2], CREATE);
    stream.until_running(2).await;
    stream.slow.finish.add_permits(2);
    stream.expect(2, "DISK_HIGH_WATER").await;
    stream.expect(1, "DISK_HIGH_WATER").await;
    // Number 2 was still in use.
    stream.expect_end(tonic::Code::InvalidArgument).await;
}

#[tokio::test]
async fn a_reset_after_a_half_close_drops_the_calls() {
    let mut stream = Stream::open().await;
    stream.send([1], CREATE);
    stream.calls.send_data(Bytes::new(), true).unwrap();
    stream.until_running(1).await;
    stream.calls.send_reset(h2::Reason::CANCEL);
    stream.until_running(0).await;
}

#[tokio::test]
async fn a_client_that_does_not_read_is_not_read_either_but_its_calls_finish() {
    const FLOOD: u64 = 20_000;
    let mut stream = Stream::open().await;
    stream.send([0], CREATE);
    stream.send(1..=FLOOD, "/unknown");
    while stream.unread_bytes() == 0 {
        tokio::task::yield_now().await;
    }
    stream.slow.finish.add_permits(1);
    stream.until_running(0).await;
    assert_eq!(stream.slow.finished.load(Ordering::Relaxed), 1);
    let (mut responses, mut frames) = (0, Frames::new(1 << 10));
    while responses <= FLOOD {
        // Together, the rejections have several megabytes.
        assert!(stream.unread_bytes() < 5 * CHUNK_BYTES);
        let chunk = stream.responses.data().await.unwrap().unwrap();
        stream
            .responses
            .flow_control()
            .release_capacity(chunk.len())
            .unwrap();
        frames.push(chunk);
        responses += std::iter::from_fn(|| frames.next_bytes().unwrap()).count() as u64;
    }
}

#[tokio::test]
async fn a_client_can_cancel_a_call_while_it_receives_a_large_response() {
    let mut stream = Stream::open().await;
    stream.send([1], CREATE);
    stream.until_running(1).await;
    stream.send([2], "/taskstore.v1.Tasks/ListMembers");
    while stream.unread_bytes() == 0 {
        tokio::task::yield_now().await;
    }
    stream.send([1], CANCEL);
    stream.until_running(0).await;
}

#[tokio::test]
async fn over_http1_the_client_is_told_to_use_unary_calls() {
    let request = open_request().body(Body::empty()).unwrap();
    let response = slow_port().1.into_router().oneshot(request).await.unwrap();
    let status = Status::from_header_map(response.headers()).unwrap();
    assert_eq!(status.code(), tonic::Code::Unimplemented);
}

#[tokio::test]
async fn a_call_that_times_out_is_dropped_and_its_outcome_is_unknown() {
    let (slow, mut port) = slow_port();
    port.call_timeout = Duration::from_millis(10);
    let mut stream = Stream::open_on(slow, port).await;
    for number in [1, 2] {
        stream.send([number], CREATE);
        stream.expect(number, "OUTCOME_UNKNOWN").await;
        assert_eq!(*stream.slow.running.borrow(), 0);
    }
}

/// Opens a stream and sends all but the last byte of a call, which is returned.
async fn begin_call(slow: Arc<Slow>, port: ClientPort, pool: &Pool) -> (Stream, Bytes) {
    let mut call = encode([1], CREATE);
    let last_byte = call.split_off(call.len() - 1);
    let mut stream = Stream::open_on(slow, port).await;
    stream.calls.send_data(call, false).unwrap();
    while pool.used_bytes() == 0 {
        tokio::task::yield_now().await;
    }
    (stream, last_byte)
}

#[tokio::test]
async fn a_stream_survives_a_partial_request_while_producers_fill_the_pool() {
    let (slow, port) = slow_port();
    let (pool, spare) = (port.pool.clone(), port.spare_pool.clone());
    let _producers = pool.permit(None).force(pool.bytes_max() / 4 * 3);
    let (mut stream, last_byte) = begin_call(slow, port, &spare).await;
    stream.calls.send_data(last_byte, false).unwrap();
    stream.expect(1, "QUOTA").await;
    assert_eq!(spare.used_bytes(), 0);
    stream.send([2], "/taskstore.v1.Tasks/Complete");
    stream.expect(2, "INVALID_FIELD").await;
}

#[tokio::test]
async fn a_partial_request_times_out() {
    let (slow, mut port) = slow_port();
    port.call_timeout = Duration::from_millis(200);
    let pool = port.pool.clone();
    let (mut stream, _) = begin_call(slow, port, &pool).await;
    stream.expect_end(tonic::Code::ResourceExhausted).await;
    assert_eq!(pool.used_bytes(), 0);
}

#[test]
fn only_calls_that_have_timed_out_expire() {
    let (connection, now) = (Arc::<ConnectionState>::default(), Instant::now());
    let mut calls = InFlight::default();
    for (number, times_out_at) in [(1, now + Duration::from_secs(1)), (2, now)] {
        calls.insert(Call {
            number,
            times_out_at,
            delivery: Delivery::Repeatable,
            response: Box::pin(std::future::pending()),
            slot: connection.begin_call().unwrap(),
            _request: Pool::new(0).permit(None),
        });
    }
    assert_eq!(calls.remove_expired(now), [2]);
    assert!(calls.contains(1) && !calls.contains(2));
    assert_eq!(calls.next_timeout(), Some(now + Duration::from_secs(1)));
}
