//! Tests the errors that a reverse proxy causes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::Response;
use taskstore_api::{CallError, Endpoints, Method, TaskStoreClient, Trust, frames, v1};
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};

const ERROR_PAGE: &str = "<html>Rejected</html>";
const EMPTY_MESSAGE: &str = "\0\0\0\0\0";
const UNARY_BYTES: usize = frames::REQUEST_BYTES_MAX + 1;

async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Endpoints
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = vec![listener.local_addr().unwrap().to_string()];
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(socket));
        }
    });
    Endpoints {
        addresses,
        trust: Trust::Plain,
    }
}

/// An HTTP/2 proxy that rejects the call stream, and sends no trailers. Also returns the paths of its requests.
async fn proxy(status: u16, body: &'static str) -> (Endpoints, Arc<Mutex<Vec<String>>>) {
    let paths = Arc::new(Mutex::new(Vec::new()));
    let shared = paths.clone();
    let serve = move |socket| {
        let paths = shared.clone();
        async move {
            let mut connection = h2::server::handshake(socket).await.unwrap();
            while let Some(Ok((request, mut respond))) = connection.accept().await {
                let path = request.uri().path();
                paths.lock().unwrap().push(path.to_owned());
                let status = if path == frames::PATH { 400 } else { status };
                let head = Response::builder().status(status).body(()).unwrap();
                let mut stream = respond.send_response(head, false).unwrap();
                stream.send_data(Bytes::from(body), true).unwrap();
            }
        }
    };
    (listen(serve).await, paths)
}

/// Returns the error of a create, which must come long before its deadline.
async fn create(endpoints: &Endpoints, bytes: usize) -> CallError {
    let task = v1::NewTask {
        payload: vec![0; bytes].into(),
        ..Default::default()
    };
    let request = v1::CreateRequest {
        task: Some(task),
        ..Default::default()
    };
    let client = TaskStoreClient::connect(endpoints).unwrap();
    let created = tokio::time::timeout(Duration::from_secs(15), client.create(request));
    created.await.expect("still retrying").unwrap_err()
}

#[tokio::test]
async fn a_413_is_too_large_and_not_retried() {
    let (endpoints, paths) = proxy(413, ERROR_PAGE).await;
    let error = create(&endpoints, UNARY_BYTES).await;
    assert_eq!(error.reason(), "TOO_LARGE", "{error}");
    assert_eq!(*paths.lock().unwrap(), [v1::CreateRequest::PATH]);
}

#[tokio::test]
async fn an_error_page_is_reported_by_its_status() {
    let (endpoints, _) = proxy(403, ERROR_PAGE).await;
    let error = create(&endpoints, 1).await;
    assert_eq!(error.code, tonic::Code::PermissionDenied, "{error}");
}

#[tokio::test]
async fn an_http1_upstream_fails_fast_although_the_write_may_have_applied() {
    let (endpoints, paths) = proxy(200, EMPTY_MESSAGE).await;
    let error = create(&endpoints, 1).await;
    assert_eq!(error.reason(), "OUTCOME_UNKNOWN", "{error}");
    assert!(error.message.contains("HTTP/2, not HTTP/1.1"), "{error}");
    // Behind a buffering proxy, each try of the stream takes seconds.
    let paths = paths.lock().unwrap();
    assert_eq!(paths.iter().filter(|it| *it == frames::PATH).count(), 1);
}

#[tokio::test]
async fn an_http1_listener_fails_fast() {
    let endpoints = listen(|mut socket| async move {
        let _ = socket.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
        let _ = copy(&mut socket, &mut sink()).await;
    })
    .await;
    let error = create(&endpoints, 1).await;
    assert_eq!(error.reason(), "HTTP2_REQUIRED", "{error}");
    let error = endpoints.reach(Duration::from_secs(1)).await.unwrap_err();
    assert!(error.to_string().contains("only HTTP/1.1"), "{error}");
}
