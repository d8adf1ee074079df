//! Tests hand-written JSON: it is accepted as in the protobuf mapping, or rejected with the likely cause.

use bytes::Bytes;
use http::Method;
use serde_json::json;
use service::request::{Request, Response};
use state::commands::{Command, SettleAction};
use state::model::NewTask;

use crate::fixture::*;

/// Returns the task that the service received.
async fn created(port: &Port, body: impl Into<axum::body::Body>) -> NewTask {
    let (status, response) = port.http(Method::POST, TASKS, body).await;
    assert_eq!(status, 201, "{response}");
    let Some(Request::Write(Command::CreateTasks(create))) = port.seen() else {
        panic!("{response}")
    };
    create.tasks.into_iter().next().unwrap().task
}

#[tokio::test]
async fn a_task_means_the_same_in_every_form_that_protobuf_reads() {
    let port = Port::succeeding();
    let plain =
        r#"{"id": "a", "priority": 3, "lease_ms": 5000, "max_attempts": 2, "payload": "+/8="}"#;
    let expected = created(&port, plain).await;
    assert_eq!(expected.payload, &b"\xfb\xff"[..]);
    for form in [
        r#"{"id": "a", "priority": "3", "leaseMs": "5000", "maxAttempts": 2, "payload": "+/8="}"#,
        r#"{"id": "a", "priority": 3.0, "lease_ms": 5e3, "max_attempts": "2.0", "payload": "-_8"}"#,
        r#"{"id": "a", "priority": 3, "lease_ms": 5000, "max_attempts": 2, "payload": "+/8",
            "kind": null, "content_type": null, "json": null, "not_before_ms": null}"#,
        "\u{feff}{\"id\": \"a\", \"priority\": 3, \"lease_ms\": 5000, \"max_attempts\": 2, \"payload\": \"+/8=\"}\r\n",
    ] {
        assert_eq!(created(&port, form).await, expected, "{form}");
    }
    let cut = created(&port, r#"{"id": "a", "kind": "smile \ud83d"}"#).await;
    assert_eq!(cut.kind, "smile \u{fffd}");
    assert_eq!(created(&port, "\u{feff}").await.kind, "");
}

#[tokio::test]
async fn an_object_is_sent_and_read_without_base64() {
    let payload = r#"{"to": ["a@example.com"], "sum": 12345678901234567890.50}"#;
    let port = Port::new(move |request| {
        Ok(match success(request) {
            Response::Claimed(mut tasks) => {
                tasks[0].task.task.content_type = "application/json".into();
                tasks[0].task.task.payload = payload.into();
                Response::Claimed(tasks)
            }
            other => other,
        })
    });
    let task = created(&port, format!(r#"{{"json": {payload}}}"#)).await;
    assert_eq!(task.payload, payload, "as it was written");
    assert_eq!(task.content_type, "application/json");
    let own = r#"{"json": "x", "contentType": "application/vnd.mail+json"}"#;
    let task = created(&port, own).await;
    assert_eq!(task.content_type, "application/vnd.mail+json");

    let (_, claimed) = port.post(&format!("{TASKS}:claim"), json!({})).await;
    let task = &claimed["tasks"][0]["task"];
    assert_eq!(task["json"]["to"][0], "a@example.com");
    assert!(task["payload"].is_string(), "{task}");
    port.seen();

    let complete = json!({"lease_token": "5", "json": {"sent": true}});
    port.post("/v1/namespaces/n/tasks/a:complete", complete)
        .await;
    let Some(Request::Write(Command::Settle(settles))) = port.seen() else {
        panic!("it did not arrive")
    };
    let result = Bytes::from_static(br#"{"sent":true}"#);
    assert_eq!(settles[0].action, SettleAction::Complete { result });
}

#[tokio::test]
async fn a_malformed_body_is_rejected_with_position_and_cause() {
    let port = Port::succeeding();
    let utf16: Vec<u8> = "\u{feff}{}"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let deep = format!(r#"{{"json": {}{}}}"#, "[".repeat(60), "]".repeat(60));
    let table: Vec<(Vec<u8>, &str, &str)> = vec![
        (utf16, "body", "line 1 column 1"),
        (
            b"{\"id\": \"a\", // mine\n}".to_vec(),
            "body",
            "line 1 column 13",
        ),
        (
            b"{\n  \"priority\": /* low */ 9}".to_vec(),
            "priority",
            "line 2 column 15",
        ),
        (
            br#"{"id": "a",}"#.to_vec(),
            "body",
            "trailing comma at line 1 column 12",
        ),
        (b"{'id': 'a'}".to_vec(), "body", "key must be a string"),
        (
            br#"{"id": "a", "id": "b"}"#.to_vec(),
            "body",
            "id is given twice",
        ),
        (
            br#"{"payload": "YQ==", "json": 1}"#.to_vec(),
            "body",
            "payload is given twice: set either it or its JSON form",
        ),
        (
            br#"{"payload": {"a": 1}}"#.to_vec(),
            "payload",
            "or plain JSON as json",
        ),
        (deep.into_bytes(), "json", "nested deeper than 50 levels"),
    ];
    for (body, field, cause) in table {
        let excerpt = String::from_utf8_lossy(&body).into_owned();
        let (status, problem) = port.http(Method::POST, TASKS, body).await;
        assert_eq!(
            (status, &problem["field"]),
            (400, &json!(field)),
            "{excerpt}: {problem}"
        );
        let detail = problem["detail"].as_str().unwrap();
        assert!(detail.contains(cause), "{excerpt}: {detail}");
    }
    let two = json!({"settles": [{"release": {"id": "a", "lease_token": "5"}, "fail": {"id": "a", "lease_token": "5"}}]});
    let (status, problem) = port.post("/v1/namespaces/n/tasks:settle", two).await;
    assert_eq!(
        (status, &problem["field"]),
        (400, &json!("settles[0]")),
        "{problem}"
    );
    assert_eq!(port.seen(), None);
}
