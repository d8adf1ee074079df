//! Tests flow control, cancellation, shutdown and keep-alive.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use axum::routing::{get, post};
use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, Request};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

use super::testing::{Client, read_to_end};
use super::*;
use crate::net::backpressure::CHUNK_BYTES;
use crate::net::preface::HTTP2_PREFACE;

fn request(method: &str) -> Request<()> {
    Request::builder()
        .method(method)
        .uri("http://store/")
        .body(())
        .unwrap()
}

fn route(handler: axum::routing::MethodRouter) -> crate::net::handler::Handler {
    axum::Router::new().route("/", handler).into()
}

#[tokio::test]
async fn bodies_larger_than_the_windows_arrive_whole() {
    let echo = post(|body: Body| async { axum::body::to_bytes(body, usize::MAX).await.unwrap() });
    let mut client = Client::connect(route(echo)).await;
    let sent = Bytes::from_iter((0..=250).cycle().take(CONNECTION_WINDOW_BYTES as usize + 1));
    let (response, mut body) = client.send(request("POST")).await;
    body.send_data(sent.clone(), true).unwrap();
    let (head, mut body) = response.await.unwrap().into_parts();
    assert_eq!(head.headers["content-length"], sent.len().to_string());
    assert!(head.headers.contains_key("date"));
    assert!(read_to_end(&mut body).await.unwrap() == sent);
}

#[tokio::test]
async fn headers_are_limited_in_size_and_number() {
    let mut client = Client::connect(route(get(|| async {}))).await;
    for (count, bytes, status) in [
        (1, 63 << 10, 200),
        (1, 64 << 10, 431),
        (REQUEST_HEADERS_MAX, 1, 200),
        (REQUEST_HEADERS_MAX + 1, 1, 431),
    ] {
        let mut request = request("GET");
        for _ in 0..count {
            request
                .headers_mut()
                .append("cookie", "a".repeat(bytes).parse().unwrap());
        }
        let (response, _open) = client.send(request).await;
        assert_eq!(
            response.await.unwrap().status(),
            status,
            "{count} of {bytes}"
        );
    }
}

#[tokio::test]
async fn small_requests_return_their_flow_control_credit() {
    let mut client = Client::connect(route(post(|_: Bytes| async {}))).await;
    let small = Bytes::from(vec![7; 2_000]);
    for _ in 0..=CONNECTION_WINDOW_BYTES as usize / small.len() {
        let (response, mut body) = client.send(request("POST")).await;
        body.send_data(small.clone(), true).unwrap();
        assert!(response.await.unwrap().status().is_success());
    }
}

#[tokio::test]
async fn a_body_ends_with_its_trailers_or_is_reset_on_an_error() {
    let trailers = HeaderMap::from_iter([(http::header::ETAG, 7.into())]);
    for last in [Ok(trailers), Err("failed")] {
        let expected = last.clone().ok();
        let handler = get(|| async {
            let frames = [
                Ok(Frame::data(Bytes::from("data"))),
                last.map(Frame::trailers),
            ];
            Body::new(StreamBody::new(stream::iter(frames)))
        });
        let mut client = Client::connect(route(handler)).await;
        let (response, _open) = client.send(request("GET")).await;
        let received = async {
            let mut body = response.await?.into_body();
            read_to_end(&mut body).await?;
            body.trailers().await
        };
        let received = received.await.map_err(|error| error.reason());
        assert_eq!(
            received,
            expected.map(Some).ok_or(Some(Reason::INTERNAL_ERROR))
        );
    }
}

#[tokio::test]
async fn a_body_is_produced_only_as_fast_as_the_client_reads() {
    static PRODUCED: AtomicUsize = AtomicUsize::new(0);
    let endless = get(|| async {
        Body::from_stream(stream::repeat_with(|| {
            let before = PRODUCED.fetch_add(1_000, Ordering::Relaxed);
            assert!(before < 100 << 20, "flow control is ignored");
            Ok::<_, Infallible>(vec![7; 1_000])
        }))
    });
    let mut client = Client::connect(route(endless)).await;
    let (response, _open) = client.send(request("GET")).await;
    let mut body = response.await.unwrap().into_body();
    let mut read = 0;
    while read < 20 * CHUNK_BYTES {
        let length = body.data().await.unwrap().unwrap().len();
        body.flow_control().release_capacity(length).unwrap();
        read += length;
        // The client's window is 64 KiB too.
        assert!(PRODUCED.load(Ordering::Relaxed) < read + 3 * CHUNK_BYTES);
    }
}

#[tokio::test]
async fn a_reset_drops_the_handler_or_the_body() {
    for has_responded in [false, true] {
        let (events, mut happened) = mpsc::unbounded_channel::<mpsc::Sender<()>>();
        let handler = get(move || async move {
            let (alive, held) = mpsc::channel(1);
            events.send(alive).unwrap();
            if !has_responded {
                std::future::pending::<()>().await;
            }
            Body::from_stream(
                stream::pending().map(move |()| Ok::<_, Infallible>(vec![held.len() as u8])),
            )
        });
        let mut client = Client::connect(route(handler)).await;
        let (_response, mut body) = client.send(request("GET")).await;
        let alive = happened.recv().await.unwrap();
        assert!(!alive.is_closed());
        body.send_reset(Reason::CANCEL);
        alive.closed().await;
    }
}

#[tokio::test]
async fn shutdown_waits_for_the_requests_in_flight() {
    static STARTED: Notify = Notify::const_new();
    static FINISH: Notify = Notify::const_new();
    let slow = get(|| async {
        STARTED.notify_one();
        FINISH.notified().await;
        "done"
    });
    let mut client = Client::connect(route(slow)).await;
    let (response, mut body) = client.send(request("GET")).await;
    body.send_data(Bytes::new(), true).unwrap();
    STARTED.notified().await;
    client.state.stop.cancel();
    client.until_go_away().await;
    FINISH.notify_one();
    let mut body = response.await.unwrap().into_body();
    assert_eq!(read_to_end(&mut body).await.unwrap(), b"done");
    client.server.await.unwrap().unwrap();
}

/// Some proxies send an empty frame after each body.
#[tokio::test]
async fn empty_data_frames_do_not_close_the_connection() {
    let mut client = Client::connect(route(post(|_: Bytes| async {}))).await;
    for _ in 0..300 {
        let (response, mut body) = client.send(request("POST")).await;
        for (data, is_last) in [("data", false), ("", false), ("", true)] {
            body.send_data(data.into(), is_last).unwrap();
        }
        assert!(response.await.unwrap().status().is_success());
    }
}

/// Returns the socket of a client that is pinged as soon as it is silent, and the server's task.
async fn pinged(timeout: Duration) -> (DuplexStream, JoinHandle<Result<(), h2::Error>>) {
    let (mut client, server) = tokio::io::duplex(1 << 10);
    client.write_all(HTTP2_PREFACE).await.unwrap();
    let (stream, state) = (
        Coalescing::new(server, Bytes::new(), http::Version::HTTP_2),
        Arc::default(),
    );
    let interval = Duration::from_millis(1);
    let keep_alive = KeepAlive { interval, timeout };
    let server = async move { serve(stream, axum::Router::new().into(), &state, keep_alive).await };
    (client, tokio::spawn(server))
}

#[tokio::test]
async fn a_client_that_ignores_pings_is_disconnected() {
    let (_client, server) = pinged(Duration::from_millis(1)).await;
    let ended = server.await.unwrap();
    assert_eq!(ended.unwrap_err().reason(), Some(Reason::CANCEL));
}

/// The server sends the next ping only after it has accepted the response to the previous one.
#[tokio::test]
async fn an_idle_client_that_responds_to_pings_stays_connected() {
    const PING: u8 = 6;
    const ACK: u8 = 1;
    let (mut client, server) = pinged(Duration::from_secs(3_600)).await;
    let mut pings = 0;
    while pings < 3 {
        let mut head = [0; 9];
        client.read_exact(&mut head).await.unwrap();
        let [_, _, length, kind, flags, ..] = &mut head;
        let mut payload = vec![0; usize::from(*length)];
        client.read_exact(&mut payload).await.unwrap();
        if *kind == PING {
            *flags = ACK;
            let pong = [&head[..], &payload].concat();
            client.write_all(&pong).await.unwrap();
            pings += 1;
        }
    }
    assert!(!server.is_finished());
}

#[tokio::test]
async fn many_cancelled_requests_do_not_close_the_connection() {
    const GET: [u8; 6] = [0x82, 0x86, 0x84, 0x01, 1, b'x'];
    let frame = |kind: u8, flags: u8, stream: u32, payload: &[u8]| {
        let head = [0, 0, payload.len() as u8, kind, flags];
        [&head[..], &stream.to_be_bytes(), payload].concat()
    };
    let (headers, reset, settings, go_away) = (1, 3, 4, 7);
    let mut sent = [HTTP2_PREFACE, &frame(settings, 0, 0, &[])].concat();
    for stream in (1..200).step_by(2) {
        sent.extend(frame(headers, 5, stream, &GET));
        sent.extend(frame(reset, 0, stream, &[0, 0, 0, 8]));
    }
    sent.extend(frame(headers, 5, 201, &GET));
    let (mut client, server) = tokio::io::duplex(1 << 20);
    client.write_all(&sent).await.unwrap();
    let stream = Coalescing::new(server, Bytes::new(), http::Version::HTTP_2);
    let router = route(get(|| async {}));
    tokio::spawn(async move { serve(stream, router, &Arc::default(), KeepAlive::DEFAULT).await });
    loop {
        let mut head = [0; 9];
        client.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; usize::from(head[2])];
        client.read_exact(&mut payload).await.unwrap();
        assert_ne!(head[3], go_away);
        if (head[3], head[8]) == (headers, 201) {
            return;
        }
    }
}
