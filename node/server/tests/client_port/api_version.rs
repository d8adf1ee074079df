//! Tests that a client library of another API version gets an error instead of JSON that it would misread.

use axum::body::Body;
use http::Method;
use serde_json::{Value, json};

use crate::fixture::Port;

type Headers = &'static [(&'static str, &'static str)];

/// The headers of the libraries for Python, Go and TypeScript at API version 1.
const VERSION_1: [Headers; 3] = [
    &[
        ("content-type", "application/json"),
        ("prefer", "handling=strict"),
    ],
    &[
        ("user-agent", "Go-http-client/1.1"),
        ("prefer", "handling=strict"),
    ],
    &[("taskstore-incarnation", "1")],
];

/// Returns the response, and whether the request reached the store.
async fn send(method: Method, path: &str, headers: Headers) -> (Value, bool) {
    let port = Port::succeeding();
    let request = http::Request::builder().method(method);
    let mut request = request
        .uri(format!("/v1/namespaces/n/{path}"))
        .header("host", "localhost");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (_, _, response) = port.send(request.body(Body::empty()).unwrap()).await;
    (response, port.seen().is_some())
}

#[tokio::test]
async fn a_library_of_version_1_is_served_only_what_it_reads_correctly() {
    for headers in VERSION_1 {
        for (method, path) in [
            (Method::POST, "queues/q/tasks:claim"),
            (Method::GET, "tasks/a"),
            (Method::GET, "queues"),
            (Method::GET, "queues/q"),
            (Method::GET, "queues/q/stats"),
            (Method::GET, "queues/q/groups"),
            (Method::GET, "schedules/s"),
        ] {
            let (problem, has_arrived) = send(method, path, headers).await;
            assert_eq!(
                (&problem["field"], has_arrived),
                (&json!("api_version"), false),
                "{path}"
            );
            assert!(
                problem["detail"]
                    .to_string()
                    .contains("upgrade this client library")
            );
        }
        for (method, path) in [(Method::POST, "queues/q/tasks"), (Method::GET, "records/k")] {
            assert!(send(method, path, headers).await.1, "{path} {headers:?}");
        }
    }
}

#[tokio::test]
async fn other_programs_need_name_no_version() {
    for headers in [
        &[("user-agent", "curl/8"), ("accept", "*/*")] as Headers,
        &[
            ("user-agent", "Go-http-client/1.1"),
            ("taskstore-incarnation", "1"),
        ],
        &[("connection", "keep-alive")],
        &[("accept-encoding", "identity")],
    ] {
        let (task, _) = send(Method::GET, "tasks/a", headers).await;
        assert!(task["max_attempts"].is_u64(), "{headers:?}: {task}");
    }
}

#[tokio::test]
async fn a_named_version_must_be_the_one_that_is_served() {
    for (method, path) in [(Method::GET, "tasks/a"), (Method::POST, "queues/q/tasks")] {
        for (version, is_served) in [("2", true), ("1", false), ("3", false), ("", false)] {
            let path = format!("{path}?api_version={version}");
            let (response, has_arrived) = send(method.clone(), &path, &[]).await;
            assert_eq!(has_arrived, is_served, "{path}: {response}");
            assert_eq!(
                response["field"] == "api_version",
                !is_served,
                "{path}: {response}"
            );
        }
    }
}
