//! Tests the schedule operations over HTTP and gRPC.

use http::Method;
use limits::SCHEDULE_PAYLOAD_BYTES_MAX;
use prost::Message as _;
use serde_json::json;
use service::request::{Request, Response, Schedules};
use state::commands::{Command, ScheduleChange};
use taskstore_api::v1;
use taskstore_api::v1::schedules_client::SchedulesClient;

use crate::fixture::*;

const SCHEDULE: &str = "/v1/namespaces/n/schedules/s";

#[tokio::test]
async fn a_schedule_is_the_same_in_both_protocols() {
    let port = Port::succeeding();
    let body = json!({
        "queue": "q", "cron": "30 2 * * *", "time_zone": "Europe/Berlin", "task": {"json": {"a": 1}},
    });
    let (status, response) = port.http(Method::PUT, SCHEDULE, body.to_string()).await;
    assert_eq!(status, 200, "{response}");
    assert_eq!(response["next_ms"], 120_000);
    assert_eq!(response["last_id"], "s-60000");
    let by_http = port.seen().unwrap();
    let task = v1::NewTask {
        payload: r#"{"a":1}"#.into(),
        content_type: "application/json".into(),
        ..Default::default()
    };
    let request = v1::SetScheduleRequest {
        namespace: "n".into(),
        name: "s".into(),
        queue: "q".into(),
        cron: "30 2 * * *".into(),
        time_zone: "Europe/Berlin".into(),
        task: Some(task.clone()),
        ..Default::default()
    };
    let mut grpc = SchedulesClient::new(port.router());
    let set = grpc.set(request).await.unwrap().into_inner();
    assert_eq!((set.queue.as_str(), set.every_ms), ("q", 60_000));
    assert_eq!(port.seen().unwrap(), by_http);
    let Request::Write(Command::Schedule(ScheduleChange::Redefine(set))) = by_http else {
        panic!("{by_http:?}")
    };
    let kept = v1::Schedule::decode(&set.definition[..]).unwrap();
    assert_eq!((kept.task, kept.name.as_str()), (Some(task), ""));
}

#[tokio::test]
async fn an_invalid_schedule_is_rejected_with_its_field() {
    let port = Port::succeeding();
    let large = "a".repeat(SCHEDULE_PAYLOAD_BYTES_MAX - 1);
    for (field, body) in [
        ("queue", json!({"every_ms": 5_000})),
        ("cron", json!({"queue": "q"})),
        ("cron", json!({"queue": "q", "cron": "60 2 * * *"})),
        (
            "time_zone",
            json!({"queue": "q", "cron": "* * * * *", "time_zone": "Berlin"}),
        ),
        ("every_ms", json!({"queue": "q", "every_ms": 5})),
        (
            "id",
            json!({"queue": "q", "every_ms": 5_000, "task": {"id": "a"}}),
        ),
        (
            "expires_ms",
            json!({"queue": "q", "every_ms": 5_000, "task": {"expires_ms": 1_700_000_000_000_u64}}),
        ),
        (
            "priority",
            json!({"queue": "q", "every_ms": 5_000, "task": {"priority": 10}}),
        ),
        (
            "payload",
            json!({"queue": "q", "every_ms": 5_000, "task": {"json": large}}),
        ),
    ] {
        let (_, response) = port.http(Method::PUT, SCHEDULE, body.to_string()).await;
        assert_eq!(response["field"], field, "{response}");
        assert!(port.seen().is_none(), "{response}");
    }
}

#[tokio::test]
async fn get_of_a_missing_schedule_does_not_return_the_next_one() {
    let port = Port::new(|request| {
        let Request::ListSchedules(list) = request else {
            panic!("{request:?}")
        };
        assert_eq!((list.from.as_str(), list.page_size), ("r", 1));
        Ok(Response::Schedules(Schedules {
            schedules: vec![schedule()],
            next: None,
        }))
    });
    let path = "/v1/namespaces/n/schedules/r";
    let (status, response) = port.http(Method::GET, path, "").await;
    assert_eq!(
        (status, &response["reason"]),
        (404, &json!("SCHEDULE_NOT_FOUND"))
    );
}

#[tokio::test]
async fn schedules_are_paginated() {
    let port = Port::succeeding();
    let path = "/v1/namespaces/n/schedules?page_size=1";
    let (_, first) = port.http(Method::GET, path, "").await;
    assert_eq!(first["schedules"][0]["name"], "s");
    port.seen().unwrap();
    let token = first["next_page_token"].as_str().unwrap();
    let (status, _) = port
        .http(Method::GET, &format!("{path}&page_token={token}"), "")
        .await;
    assert_eq!(status, 200);
    let Some(Request::ListSchedules(list)) = port.seen() else {
        panic!("another request")
    };
    assert_eq!(list.from, "s-2");
    let other = format!("/v1/namespaces/m/schedules?page_token={token}");
    let (_, response) = port.http(Method::GET, &other, "").await;
    assert_eq!(response["reason"], "PAGE_TOKEN_INVALID");
}
