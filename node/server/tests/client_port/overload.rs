//! Tests the limits on memory, connections and long polls, on real sockets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use limits::{BufferPlan, CALL_MS_MAX, PAYLOAD_BYTES_MAX, REQUEST_BYTES_MAX};
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::net::client::Clients;
use server::net::listen::AtLimit;
use service::pool::{Pool, Priority};
use service::request::{Error, Request, Response};
use service::testing::FakeBackend;
use state::commands::Outcome;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tower::ServiceExt;

use crate::fixture::*;

const SOON: Duration = Duration::from_secs(60);
const CLAIM: &str = "/v1/namespaces/n/queues/q/tasks:claim";
const COMPLETE: &str = "/v1/namespaces/n/tasks/a:complete";
const LONG_POLL: &str = r#"{"wait_ms": 60000}"#;

/// Counts long polls, which never end.
struct Waiting(watch::Sender<usize>);

impl FakeBackend for Waiting {
    fn call(&self, mut request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        if request.wait_ms().is_some_and(|wait_ms| *wait_ms > 0) {
            self.0.send_modify(|count| *count += 1);
            return Box::pin(std::future::pending());
        }
        Box::pin(async move { Ok(success(&request)) })
    }
}

/// A port with the pool of a member that has 512Mi.
struct SmallPort {
    address: SocketAddr,
    pool: Arc<Pool>,
    long_polls: watch::Receiver<usize>,
}

impl SmallPort {
    async fn start(connections_max: usize, long_polls_max: usize) -> SmallPort {
        let pool = Pool::new(BufferPlan::for_limit(Some(512 << 20)).pool_bytes);
        let (count, long_polls) = watch::channel(0);
        let dispatcher = Dispatcher::new(Arc::new(Waiting(count)), Arc::default());
        let dispatcher = dispatcher.with_limits(pool.clone(), connections_max);
        let router = server::router(dispatcher, INCARNATION, OriginCheck::Https);
        let at_limit = AtLimit::EvictFairly(Clients::new(long_polls_max));
        let url = listen_with(router, connections_max, at_limit).await;
        SmallPort {
            address: url.trim_start_matches("http://").parse().unwrap(),
            pool,
            long_polls,
        }
    }

    /// Connects from `127.0.0.host`.
    async fn connect(&self, host: u8) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, host], 0).into()).unwrap();
        socket.connect(self.address).await.unwrap()
    }

    async fn begin(&self, host: u8, path: &str, length: usize) -> TcpStream {
        let mut socket = self.connect(host).await;
        let head = format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        socket
    }

    /// Like most clients, sends the whole body before it reads.
    async fn post(&self, path: &str, body: &str) -> u16 {
        let mut socket = self.begin(1, path, body.len()).await;
        socket.write_all(body.as_bytes()).await.unwrap();
        let mut start = [0; 12];
        let read = timeout(SOON, socket.read_exact(&mut start)).await;
        read.unwrap().unwrap();
        str::from_utf8(&start[9..]).unwrap().parse().unwrap()
    }

    async fn long_poll(&mut self, host: u8) -> TcpStream {
        self.long_polls.mark_unchanged();
        let mut socket = self.begin(host, CLAIM, LONG_POLL.len()).await;
        socket.write_all(LONG_POLL.as_bytes()).await.unwrap();
        let arrived = timeout(SOON, self.long_polls.changed()).await;
        arrived.unwrap().unwrap();
        socket
    }
}

async fn read_until_closed(socket: &mut TcpStream) -> String {
    let mut all = Vec::new();
    let read = timeout(SOON, socket.read_to_end(&mut all)).await;
    read.unwrap().unwrap();
    String::from_utf8_lossy(&all).into()
}

fn padded(bytes: usize) -> String {
    format!("{{{}}}", " ".repeat(bytes - 2))
}

#[tokio::test]
async fn producers_get_quota_while_workers_keep_room() {
    let port = SmallPort::start(64, 64).await;
    assert_eq!(port.post(TASKS, &padded(REQUEST_BYTES_MAX)).await, 201);
    let mut producers = Vec::new();
    for _ in 0..20 {
        producers.push(port.begin(1, TASKS, PAYLOAD_BYTES_MAX).await);
    }
    while port.pool.used_bytes() < port.pool.bytes_max() / 2 {
        tokio::task::yield_now().await;
    }
    assert_eq!(port.post(TASKS, &padded(REQUEST_BYTES_MAX)).await, 429);
    assert_eq!(port.post(TASKS, "{}").await, 201);
    let _small_producers = port.pool.permit(None).force(port.pool.bytes_max() / 5);
    assert_eq!(port.post(TASKS, &padded(REQUEST_BYTES_MAX)).await, 429);
    assert_eq!(port.post(TASKS, "{}").await, 429);
    assert_eq!(port.post(CLAIM, "{}").await, 200);
    assert_eq!(port.post(COMPLETE, r#"{"lease_token": "5"}"#).await, 200);
    drop(producers);
    while port.post(TASKS, "{}").await != 201 {}
}

#[tokio::test]
async fn a_large_conflict_is_rejected_like_a_read_while_memory_is_short() {
    let port = Port::new(|request| {
        let mut response = success(request);
        if let Response::Outcome(Outcome::Written(Ok(written))) = &mut response {
            (written.done, written.found) = (false, vec![record("a")]);
            written.found[0].value = vec![7; 100_000].into();
        }
        Ok(response)
    });
    let pool = Pool::new(64 << 20);
    let dispatcher = Dispatcher::new(port.backend, port.metrics).with_limits(pool.clone(), 64);
    let router = server::router(dispatcher, INCARNATION, OriginCheck::Https);
    let status = async || {
        let body = Body::from(r#"{"effects": [{"put": {"key": "a"}}]}"#);
        let request = http::Request::post("/v1/namespaces/n/records:write").body(body);
        let response = router.clone().oneshot(request.unwrap()).await;
        response.unwrap().status()
    };
    let full = std::iter::from_fn(|| pool.reserve(None, 300_000, Priority::Normal).ok());
    let full = Vec::from_iter(full);
    assert_eq!(status().await, 429);
    drop(full);
    assert_eq!(status().await, 200);
}

#[tokio::test]
async fn the_client_with_the_most_connections_or_long_polls_loses_its_oldest() {
    for (connections_max, long_polls_max) in [(3, 64), (64, 3)] {
        let mut port = SmallPort::start(connections_max, long_polls_max).await;
        let mut waiting = Vec::new();
        for host in [2, 1, 1, 1] {
            waiting.push(port.long_poll(host).await);
        }
        let response = read_until_closed(&mut waiting[1]).await;
        for expected in ["HTTP/1.1 429", "connection: close", "QUOTA"] {
            assert!(response.contains(expected), "{response}");
        }
        assert!(waiting[0].try_read(&mut [0]).is_err(), "it still waits");
        assert!(
            port.pool.used_bytes() < 1 << 10,
            "they leave the pool to others"
        );
        assert_eq!(port.post(TASKS, "{}").await, 201);
    }
}

#[tokio::test]
async fn an_idle_connection_makes_room_for_a_new_one() {
    let port = SmallPort::start(2, 64).await;
    let mut idle = [port.connect(1).await, port.connect(1).await];
    let created = timeout(Duration::from_secs(15), port.post(TASKS, "{}")).await;
    assert_eq!(created, Ok(201), "before the idle ones time out");
    assert_eq!(read_until_closed(&mut idle[0]).await, "");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_body_gets_a_retryable_error() {
    let body = Body::from_stream(futures::stream::pending::<std::io::Result<Vec<u8>>>());
    let request = http::Request::post(TASKS).body(body).unwrap();
    let response = Port::succeeding().router().oneshot(request).await.unwrap();
    assert_eq!(response.status(), 429);
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_headers_close_the_connection() {
    let port = SmallPort::start(64, 64).await;
    let http2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\x10\0\x01\x04\0\0\0\x01";
    let trickle = async |start: &[u8]| {
        let mut socket = port.connect(1).await;
        socket.write_all(start).await.unwrap();
        while socket.write_all(b"a").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let mut idle = port.begin(1, TASKS, 2).await;
    idle.write_all(b"{}").await.unwrap();
    let closed = async { tokio::join!(trickle(b"GET /"), trickle(http2)) };
    let limit = Duration::from_millis(4 * CALL_MS_MAX);
    timeout(limit, closed).await.unwrap();
    let last = b"GET /v1/members HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    idle.write_all(last).await.unwrap();
    assert!(read_until_closed(&mut idle).await.contains("HTTP/1.1 200"));
}
