//! Tests that large JSON is parsed and written off the async threads, which also run Raft.

use std::sync::{Arc, mpsc};

use axum::body::Body;
use bytes::Bytes;
use futures::{FutureExt, poll};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use service::pool::Pool;
use service::request::Response;
use state::commands::Outcome;
use tower::ServiceExt;

use crate::fixture::*;

const LARGE: usize = 300_000;
const BASE64: usize = LARGE / 3 * 4;
const GET: &str = "tasks/a?view=FULL";
const CLAIM: &str = "queues/q/tasks:claim";
const ACQUIRE: &str = "records/a:acquire";
const CLAIMED_PAYLOAD: &str = "/tasks/0/task/payload";

/// A port with large tasks and records, on a runtime whose only blocking thread is busy until `unblock` is dropped.
struct Blocked {
    router: server::Handler,
    pool: Arc<Pool>,
    unblock: mpsc::Sender<()>,
}

fn with_blocked_port(test: impl AsyncFnOnce(Blocked)) {
    let port = Port::new(|request| {
        let (mut response, large) = (success(request), Bytes::from(vec![7; LARGE]));
        match &mut response {
            Response::Task(found) => found.task.payload = large,
            Response::Claimed(tasks) => tasks[0].task.task.payload = large,
            Response::Outcome(Outcome::Written(Ok(written))) => {
                (written.done, written.found) = (false, vec![record("a")]);
                (written.found[0].value, written.found[0].lease_token) = (large, 5);
            }
            _ => {}
        }
        Ok(response)
    });
    let pool = Pool::new(64 << 20);
    let dispatcher = Dispatcher::new(port.backend, port.metrics).with_limits(pool.clone(), 64);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime
        .enable_all()
        .max_blocking_threads(1)
        .build()
        .unwrap();
    let (unblock, blocked) = mpsc::channel();
    runtime.spawn_blocking(move || blocked.recv());
    runtime.block_on(test(Blocked {
        router: server::router(dispatcher, INCARNATION, OriginCheck::Https),
        pool,
        unblock,
    }));
}

/// Sends a GET, or a POST if there is a body.
async fn send(router: &server::Handler, path: &str, body: Option<Value>) -> (u16, Value) {
    let uri = format!("/v1/namespaces/n/{path}");
    let request = match body {
        Some(body) => http::Request::post(uri).body(Body::from(body.to_string())),
        None => http::Request::get(uri).body(Body::empty()),
    };
    let response = router.clone().oneshot(request.unwrap()).await.unwrap();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, serde_json::from_slice(&body).unwrap())
}

fn length(body: &Value, pointer: &str) -> usize {
    let text = body.pointer(pointer).and_then(Value::as_str);
    text.expect(pointer).len()
}

#[test]
fn small_requests_are_served_while_large_json_waits_for_a_thread() {
    let create = json!({"id": "a".repeat(100), "json": "x".repeat(LARGE)});
    for (path, body, status, text, bytes) in [
        (GET, None, 200, "/payload", BASE64),
        (CLAIM, Some(json!({})), 200, CLAIMED_PAYLOAD, BASE64),
        (ACQUIRE, Some(json!({})), 409, "/record/value", BASE64),
        ("queues/q/tasks", Some(create), 201, "/id", 100),
    ] {
        with_blocked_port(async |port| {
            let mut large = Box::pin(send(&port.router, path, body));
            assert!(poll!(&mut large).is_pending(), "{path}");
            assert!(port.pool.used_bytes() > LARGE, "{path}");
            let lease = Some(json!({"lease_token": "5"}));
            assert_eq!(send(&port.router, "tasks/a:complete", lease).await.0, 200);
            drop(port.unblock);
            let response = large.await;
            assert_eq!((response.0, length(&response.1, text)), (status, bytes));
            assert_eq!(port.pool.used_bytes(), 0);
        });
    }
}

#[test]
fn reads_that_wait_for_a_thread_are_limited_and_leave_room_for_claims() {
    with_blocked_port(async |port| {
        let mut waiting = Vec::new();
        let rejected = loop {
            let mut read = Box::pin(send(&port.router, GET, None));
            match (&mut read).now_or_never() {
                Some(response) => break response,
                None => waiting.push(read),
            }
            assert!(waiting.len() * LARGE < port.pool.bytes_max());
        };
        assert_eq!((rejected.0, &rejected.1["reason"]), (429, &json!("QUOTA")));
        let mut claim = Box::pin(send(&port.router, CLAIM, Some(json!({}))));
        assert!(
            poll!(&mut claim).is_pending(),
            "it is written on Raft's thread"
        );
        drop(port.unblock);
        let ((status, claimed), reads) = tokio::join!(claim, futures::future::join_all(waiting));
        assert_eq!(status, 200);
        assert_eq!(length(&claimed, CLAIMED_PAYLOAD), BASE64);
        assert!(reads.iter().all(|(status, _)| *status == 200));
    });
}
