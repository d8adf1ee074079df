//! Tests that service errors and unroutable requests mean the same over HTTP and gRPC.

use axum::body::Body;
use http::Method;
use serde_json::{Value, json};
use service::request::{Error, Response, UnavailableCause};
use state::commands::Outcome;
use state::model::{Rejection, TaskId};
use taskstore_api::v1;
use tonic::Code;
use tonic_types::StatusExt;
use tower::ServiceExt;

use crate::fixture::*;

#[tokio::test]
async fn service_errors_mean_the_same_in_both_protocols() {
    let id = TaskId::parse("a").unwrap();
    let cause = UnavailableCause::NoLeader;
    let table = [
        (
            Error::Rejected(Rejection::TaskNotFound { id: id.clone() }),
            404,
            Code::NotFound,
            "TASK_NOT_FOUND",
        ),
        (
            Error::Unavailable {
                cause,
                reason: "r".into(),
                retry_after_ms: 200,
            },
            503,
            Code::Unavailable,
            "NO_LEADER",
        ),
        (
            Error::DiskHighWater,
            507,
            Code::ResourceExhausted,
            "DISK_HIGH_WATER",
        ),
        (
            Error::OutcomeUnknown { reason: "r".into() },
            504,
            Code::DeadlineExceeded,
            "OUTCOME_UNKNOWN",
        ),
    ];
    for (error, http_status, code, reason) in table {
        let port = Port::failing(error);
        let request = http::Request::get("/v1/namespaces/n/tasks/a")
            .body(Body::empty())
            .unwrap();
        let (status, headers, problem) = port.send(request).await;
        assert_eq!(
            (status.as_u16(), &problem["reason"]),
            (http_status, &json!(reason))
        );
        assert_eq!(headers["content-type"], "application/problem+json");
        assert_eq!(
            headers.contains_key("retry-after"),
            matches!(http_status, 503 | 507)
        );
        let request = v1::GetRequest {
            namespace: "n".into(),
            id: "a".into(),
            view: 0,
            ..Default::default()
        };
        let status = port.grpc().get(request).await.unwrap_err();
        assert_eq!(status.code(), code);
        assert_eq!(
            status.get_error_details().error_info().unwrap().reason,
            reason
        );
    }
    let port = Port::new(move |_| {
        Ok(Response::Outcome(Outcome::Settled(vec![Err(
            Rejection::LeaseLost { id: id.clone() },
        )])))
    });
    let (status, problem) = port
        .post(
            "/v1/namespaces/n/tasks/a:release",
            json!({"lease_token": "5"}),
        )
        .await;
    assert_eq!(
        (status, &problem["reason"], &problem["id"]),
        (409, &json!("LEASE_LOST"), &json!("a"))
    );
}

#[tokio::test]
async fn unknown_paths_and_methods_are_reported_in_the_clients_protocol() {
    let port = Port::succeeding();
    let (status, problem) = port.http(Method::GET, "/v1/nothing", "").await;
    assert_eq!(
        (status, &problem["reason"]),
        (404, &json!("PATH_NOT_FOUND"))
    );
    let (status, problem) = port.http(Method::DELETE, TASKS, "").await;
    assert_eq!(
        (status, &problem["reason"]),
        (405, &json!("METHOD_NOT_ALLOWED"))
    );
    for path in ["/taskstore.v1.Tasks/Explode", "/taskstore.v2.Tasks/Create"] {
        let request = http::Request::post(path)
            .header("content-type", "application/grpc")
            .body(Body::empty())
            .unwrap();
        let response = port.router().oneshot(request).await.unwrap();
        let status = tonic::Status::from_header_map(response.headers()).unwrap();
        assert_eq!(status.code(), Code::Unimplemented, "{path}");
    }
}

#[tokio::test]
async fn a_client_that_has_seen_a_later_incarnation_is_rejected() {
    let port = Port::succeeding();
    let header = taskstore_api::INCARNATION_HEADER;
    let stats = |known: &str| {
        http::Request::get("/v1/namespaces/n/queues/q/stats")
            .header(header, known)
            .body(Body::empty())
            .unwrap()
    };
    for (known, status, reason) in [
        ("1", 200, Value::Null),
        ("2", 200, Value::Null),
        ("3", 421, "WRONG_INCARNATION".into()),
        ("70000", 400, "INVALID_FIELD".into()),
    ] {
        let (code, headers, body) = port.send(stats(known)).await;
        assert_eq!(
            (code.as_u16(), &body["reason"]),
            (status, &reason),
            "{known}"
        );
        assert_eq!(headers[header], "2", "every response has the incarnation");
    }
    let request_with = |known: &'static str| {
        let mut request = tonic::Request::new(v1::QueueStatsRequest {
            namespace: "n".into(),
            queue: "q".into(),
            ..Default::default()
        });
        request
            .metadata_mut()
            .insert(header, known.parse().unwrap());
        request
    };
    let response = port.grpc().queue_stats(request_with("2")).await.unwrap();
    assert_eq!(response.metadata().get(header).unwrap(), "2");
    let rejected = port
        .grpc()
        .queue_stats(request_with("3"))
        .await
        .unwrap_err();
    assert_eq!(rejected.code(), tonic::Code::FailedPrecondition);
    let details = rejected.get_error_details();
    assert_eq!(details.error_info().unwrap().reason, "WRONG_INCARNATION");
    assert_eq!(rejected.metadata().get(header).unwrap(), "2");
}

/// gRPC clients retry with an encoding that the response lists.
#[tokio::test]
async fn a_compressed_request_is_rejected_with_the_accepted_encoding() {
    let port = Port::succeeding();
    for path in ["/taskstore.v1.Tasks/Get", taskstore_api::frames::PATH] {
        let request = http::Request::post(path)
            .header("content-type", "application/grpc")
            .header("grpc-encoding", "gzip");
        let request = request.body(Body::empty()).unwrap();
        let response = port.router().oneshot(request).await.unwrap();
        let headers = response.headers();
        let unimplemented = (Code::Unimplemented as i32).to_string();
        assert_eq!(headers["grpc-status"], unimplemented.as_str(), "{path}");
        assert_eq!(headers["grpc-accept-encoding"], "identity", "{path}");
    }
    let request = http::Request::post(TASKS).header("content-encoding", "gzip");
    let request = request.body(vec![0x1f, 0x8b].into()).unwrap();
    let (status, headers, problem) = port.send(request).await;
    assert_eq!(
        (status, &problem["reason"]),
        (415.try_into().unwrap(), &json!("BODY_COMPRESSED"))
    );
    assert_eq!(headers["accept-encoding"], "identity");
    assert!(port.seen().is_none());
}
