//! Tests that requests and responses mean the same over HTTP and gRPC.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use limits::*;
use serde_json::{Value, json};
use service::request::{Request, Response};
use state::commands::{
    Action, Command, Created, Lease, Outcome, Settle, SettleAction, Target, TaskAction,
};
use state::model::{Rejection, TaskId, TaskState, Token};
use taskstore_api::v1;
use tokio::time::Instant;
use tonic::Code;
use tonic_types::StatusExt;
use tower::ServiceExt;

use crate::fixture::*;

#[tokio::test]
async fn a_create_is_the_same_in_both_protocols() {
    let port = Port::succeeding();
    let (status, body) = port
        .post(
            TASKS,
            json!({"id": "a", "kind": "k", "payload": "YWJj", "priority": 3}),
        )
        .await;
    assert_eq!(
        (status, &body),
        (
            201,
            &json!({"id": "a", "revision": "1152921504606846976", "existed": false})
        )
    );
    let by_http = port.seen().unwrap();
    let task = v1::NewTask {
        id: "a".into(),
        kind: "k".into(),
        payload: "abc".into(),
        priority: 3,
        ..Default::default()
    };
    let request = v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(task),
    };
    let created = port.grpc().create(request).await.unwrap().into_inner();
    assert_eq!((created.id.as_str(), created.revision), ("a", 1 << 60));
    assert_eq!(port.seen().unwrap(), by_http);
    let Request::Write(Command::CreateTasks(create)) = by_http else {
        panic!()
    };
    let task = &create.tasks[0].task;
    assert_eq!((task.lease_ms, task.max_attempts), (LEASE_MS_DEFAULT, 0));
    assert_eq!(task.payload_hash, blake3::hash(b"abc").as_bytes()[..16]);
    let text = port.metrics.text();
    assert!(
        text.contains(r#"requests_total{operation="create",code="OK"} 2"#),
        "{text}"
    );
}

#[tokio::test]
async fn missing_task_and_claim_ids_are_generated() {
    let port = Port::succeeding();
    let (_, body) = port.post(TASKS, json!({})).await;
    let id = uuid::Uuid::parse_str(body["id"].as_str().unwrap()).unwrap();
    assert_eq!(id.get_version_num(), 7);
    port.seen().unwrap();
    port.post(&format!("{TASKS}:claim"), json!({})).await;
    let Some(Request::Claim { claim, wait_ms: 0 }) = port.seen() else {
        panic!()
    };
    assert!(uuid::Uuid::parse_str(&claim.claim_id).is_ok());
    assert_eq!((claim.max_tasks, claim.max_bytes), (1, CLAIM_BYTES_MAX));
}

#[tokio::test]
async fn a_claim_waits_no_longer_than_the_clients_deadline() {
    let port = Port::succeeding();
    let request = v1::ClaimRequest {
        namespace: "n".into(),
        queues: vec!["q".into(), "r".into()],
        wait_ms: 60_000,
        ..Default::default()
    };
    let mut with_timeout = tonic::Request::new(request);
    with_timeout.set_timeout(Duration::from_secs(5));
    let claimed = port.grpc().claim(with_timeout).await.unwrap().into_inner();
    assert_eq!(claimed.tasks[0].lease_token, (1 << 48) + 9);
    assert_eq!(claimed.tasks[0].task.as_ref().unwrap().payload, "abc");
    let (request, deadline) = port.backend.seen.lock().unwrap().pop_front().unwrap();
    let Request::Claim { claim, wait_ms } = request else {
        panic!()
    };
    assert_eq!(claim.queues, [name("q"), name("r")]);
    assert_eq!(wait_ms, 4_800);
    assert!(deadline <= Instant::now() + Duration::from_secs(5));
}

#[tokio::test]
async fn claims_settles_and_reads_have_their_json() {
    let port = Port::succeeding();
    let (status, body) = port
        .post(
            "/v1/namespaces/n/tasks:claim",
            json!({"queues": ["q"], "wait_ms": 10}),
        )
        .await;
    assert_eq!(status, 200);
    assert_eq!(body["tasks"][0]["lease_token"], "281474976710665");
    assert_eq!(body["tasks"][0]["task"]["payload"], "YWJj");
    assert_eq!(body["tasks"][0]["task"]["state"], "RUNNING");
    port.seen().unwrap();

    let token = "281474976710665";
    let complete = json!({"lease_token": token, "result": "cg=="});
    let (status, body) = port
        .post("/v1/namespaces/n/tasks/a:complete", complete)
        .await;
    assert_eq!(
        (status, body),
        (
            200,
            json!({"state": "COMPLETED", "revision": "12", "workflow_continues": false})
        )
    );
    let lease = Lease {
        namespace: name("n"),
        id: TaskId::parse("a").unwrap(),
        token: Token((1 << 48) + 9),
    };
    let action = SettleAction::Complete {
        result: Bytes::from_static(b"r"),
    };
    let expected = Settle {
        lease: lease.clone(),
        action,
    };
    assert_eq!(
        port.seen(),
        Some(Request::Write(Command::Settle(vec![expected])))
    );

    let settles = json!({"settles": [
        {"fail": {"id": "a", "lease_token": token, "error": "e", "retry_after_ms": 5}},
        {"release": {"id": "a", "lease_token": token}},
    ]});
    let (_, body) = port.post("/v1/namespaces/n/tasks:settle", settles).await;
    assert_eq!(
        body["results"][1],
        json!({"settled": {"state": "COMPLETED", "revision": "12", "workflow_continues": false}})
    );
    let fail = SettleAction::Fail {
        error: "e".into(),
        retry_after_ms: Some(5),
        discard: false,
    };
    let expected = [fail, SettleAction::Release].map(|action| Settle {
        lease: lease.clone(),
        action,
    });
    assert_eq!(
        port.seen(),
        Some(Request::Write(Command::Settle(expected.to_vec())))
    );

    let (_, body) = port
        .post(
            "/v1/namespaces/n/tasks/a:extend",
            json!({"lease_token": token, "lease_ms": 500}),
        )
        .await;
    assert_eq!(body, json!({"lease_ms": 500}));

    let (_, basic) = port.http(Method::GET, "/v1/namespaces/n/tasks/a", "").await;
    let (_, full) = port
        .http(Method::GET, "/v1/namespaces/n/tasks/a?view=FULL", "")
        .await;
    assert_eq!(
        (&basic["payload"], &basic["result"]),
        (&Value::Null, &Value::Null)
    );
    assert_eq!(
        (&full["payload"], &full["result"]),
        (&json!("YWJj"), &json!("cg=="))
    );
    let (_, stats) = port
        .http(Method::GET, "/v1/namespaces/n/queues/q/stats", "")
        .await;
    assert_eq!(stats["available"], 2);
}

#[tokio::test]
async fn a_page_token_continues_only_its_own_list() {
    let port = Port::succeeding();
    let (_, page) = port
        .http(
            Method::GET,
            &format!("{TASKS}?states=RUNNING,AVAILABLE&page_size=1"),
            "",
        )
        .await;
    assert_eq!(page["revision"], "44");
    let token = page["next_page_token"].as_str().unwrap();
    port.seen().unwrap();
    port.http(
        Method::GET,
        &format!("{TASKS}?states=RUNNING,AVAILABLE&page_token={token}"),
        "",
    )
    .await;
    let Some(Request::List(list)) = port.seen() else {
        panic!()
    };
    assert_eq!(
        (list.after_seq, list.page_size),
        (7, PAGE_SIZE_DEFAULT as u32)
    );
    assert_eq!(
        list.selection.states,
        [TaskState::Running, TaskState::Available]
    );
    let (status, problem) = port
        .http(Method::GET, &format!("{TASKS}?page_token={token}"), "")
        .await;
    assert_eq!(
        (status, &problem["reason"]),
        (400, &json!("PAGE_TOKEN_INVALID"))
    );
    let request = v1::ListRequest {
        namespace: "n".into(),
        queue: "q".into(),
        page_token: token.to_owned(),
        ..Default::default()
    };
    let status = port.grpc().list(request).await.unwrap_err();
    assert_eq!(
        status.get_error_details().error_info().unwrap().reason,
        "PAGE_TOKEN_INVALID"
    );
}

#[tokio::test]
async fn a_batch_has_a_result_per_item() {
    let port = Port::new(|_| {
        let id = TaskId::parse("b").unwrap();
        let created = Created {
            id: TaskId::parse("a").unwrap(),
            revision: 3,
            existed: true,
        };
        Ok(Response::Outcome(Outcome::Created(vec![
            Ok(created),
            Err(Rejection::Duplicate { id }),
        ])))
    });
    let (status, body) = port
        .post(
            &format!("{TASKS}:batch"),
            json!({"tasks": [{"id": "a"}, {"id": "b"}]}),
        )
        .await;
    assert_eq!(
        (status, &body["results"][0]["created"]["existed"]),
        (200, &json!(true))
    );
    assert_eq!(body["results"][1]["error"]["reason"], "DUPLICATE");
    let tasks = vec![v1::NewTask::default(); 2];
    let request = v1::CreateBatchRequest {
        namespace: "n".into(),
        queue: "q".into(),
        tasks,
    };
    let results = port
        .grpc()
        .create_batch(request)
        .await
        .unwrap()
        .into_inner()
        .results;
    let Some(v1::create_result::Result::Error(error)) = &results[1].result else {
        panic!()
    };
    assert_eq!(
        (error.code, error.reason.as_str()),
        (Code::AlreadyExists as i32, "DUPLICATE")
    );
}

#[tokio::test]
async fn a_long_failure_message_is_truncated() {
    let port = Port::succeeding();
    let trace = format!("Error: refused\n{}main.py", "at line 7\n".repeat(1_000));
    let fail = json!({"lease_token": "5", "error": trace});
    let (status, _) = port.post("/v1/namespaces/n/tasks/a:fail", fail).await;
    assert_eq!(status, 200);
    let Some(Request::Write(Command::Settle(settles))) = port.seen() else {
        panic!()
    };
    let SettleAction::Fail { error, .. } = &settles[0].action else {
        panic!()
    };
    assert!(error.len() <= ERROR_BYTES_MAX && error.len() > ERROR_BYTES_MAX - 8);
    assert!(error.starts_with("Error: refused") && error.ends_with("main.py"));
}

#[tokio::test]
async fn retry_cancel_and_delete_take_one_task_or_many() {
    let port = Port::succeeding();
    let available = json!({"state": "AVAILABLE", "revision": "13", "workflow_continues": false});
    let of = |ids: &[&str], action: Action| {
        let ids = ids.iter().map(|id| TaskId::parse(id).unwrap()).collect();
        let (namespace, target) = (name("n"), Target::Ids(ids));
        Some(Request::Write(Command::Act(TaskAction {
            namespace,
            target,
            action,
            seen: None,
        })))
    };
    for (method, verb, action) in [
        (Method::POST, ":run", Action::Run),
        (Method::POST, ":cancel", Action::Cancel),
        (Method::DELETE, "", Action::Delete),
    ] {
        let path = format!("/v1/namespaces/n/tasks/a{verb}");
        let (status, body) = port.http(method, &path, "").await;
        assert_eq!((status, &body), (200, &available));
        assert_eq!(port.seen(), of(&["a"], action));
    }
    let many = json!({"ids": ["a", "b"], "action": "RUN"});
    let (status, body) = port.post("/v1/namespaces/n/tasks:act", many).await;
    let done = json!({"done": available});
    assert_eq!((status, &body["results"]), (200, &json!([done, done])));
    assert_eq!(port.seen(), of(&["a", "b"], Action::Run));

    let path = "/v1/namespaces/n/tasks:act";
    let filter = json!({"queue": "q", "finished_from_ms": 1_700_000_000_005_u64});
    let all = json!({"filter": filter, "action": "RUN"});
    let (_, body) = port.post(path, all).await;
    assert_eq!(
        body,
        json!({"results": [], "tasks": 12_000, "more": false, "spared": 0, "needed": 0})
    );
    let Some(Request::Write(Command::Act(act))) = port.seen() else {
        panic!()
    };
    let Target::Filter(filter) = act.target else {
        panic!()
    };
    assert_eq!(
        filter.selection.states,
        [TaskState::Discarded],
        "not every task"
    );
    for (filter, finished_from_ms) in [
        (json!({"queue": "q", "all": true}), 0),
        (
            json!({"queue": "q", "finished_before_ms": 1_700_000_000_009_u64}),
            1,
        ),
        (
            json!({"queue": "q", "finished_before_ms": 1_700_000_000_009_u64, "finished_from_ms": 1_700_000_000_005_u64}),
            1_700_000_000_005_u64,
        ),
    ] {
        let all = json!({"filter": filter, "action": "DELETE"});
        port.post(path, all).await;
        let Some(Request::Write(Command::Act(act))) = port.seen() else {
            panic!()
        };
        let Target::Filter(found) = act.target else {
            panic!()
        };
        assert_eq!(found.finished_from_ms, finished_from_ms, "{filter}");
    }
    for neither in [
        json!({"action": "RUN"}),
        json!({"ids": ["a"], "filter": {"queue": "q"}, "action": "RUN"}),
    ] {
        let (status, problem) = port.post(path, neither).await;
        assert_eq!((status, &problem["field"]), (400, &json!("ids")));
    }
}

#[tokio::test]
async fn head_matches_get_and_405_lists_the_allowed_methods() {
    let port = Port::succeeding();
    let send = async |method: Method, path: &str| {
        let request = http::Request::builder().method(method).uri(path);
        let request = request.body(Body::empty()).unwrap();
        let (head, body) = port.router().oneshot(request).await.unwrap().into_parts();
        (head, body.collect().await.unwrap().to_bytes())
    };
    for path in [
        "/v1/namespaces/n/tasks/a",
        "/v1/openapi.json",
        "/v1/nothing",
    ] {
        let (get, body) = send(Method::GET, path).await;
        let (head, nothing) = send(Method::HEAD, path).await;
        assert_eq!(head.status, get.status, "{path}");
        assert_eq!(head.headers["content-length"], body.len().to_string());
        assert_eq!(head.headers["content-type"], get.headers["content-type"]);
        assert!(nothing.is_empty() && !body.is_empty(), "{path}");
    }
    for (method, path, allow) in [
        (Method::DELETE, TASKS, "GET, HEAD, POST"),
        (Method::HEAD, "/v1/namespaces/n/tasks:claim", "POST"),
        (Method::POST, "/v1/openapi.json", "GET, HEAD"),
    ] {
        let (head, _) = send(method, path).await;
        assert_eq!(
            (head.status.as_u16(), &head.headers["allow"]),
            (405, &allow.parse().unwrap()),
            "{path}"
        );
    }
    let (_, problem) = port.http(Method::PUT, TASKS, "").await;
    assert_eq!(problem["allow"], Value::from("GET, HEAD, POST"));
}

#[tokio::test]
async fn queues_and_members_are_listed_in_both_protocols() {
    let port = Port::succeeding();
    let (status, page) = port.http(Method::GET, "/v1/queues?page_size=1", "").await;
    assert_eq!((status, &page["queues"][0]["queue"]), (200, &"q".into()));
    let by_http = port.seen().unwrap();
    let request = v1::ListQueuesRequest {
        page_size: 1,
        ..Default::default()
    };
    let by_grpc = port.grpc().list_queues(request).await.unwrap().into_inner();
    assert_eq!(page["next_page_token"], by_grpc.next_page_token.as_str());
    assert_eq!(port.seen().unwrap(), by_http);
    let next = format!("/v1/queues?page_token={}", by_grpc.next_page_token);
    assert_eq!(port.http(Method::GET, &next, "").await.0, 200);
    let other = next.replace("/v1/queues", "/v1/namespaces/n/queues");
    let (status, rejected) = port.http(Method::GET, &other, "").await;
    assert_eq!(
        (status, &rejected["reason"]),
        (400, &"PAGE_TOKEN_INVALID".into())
    );
    let (_, response) = port.http(Method::GET, "/v1/members", "").await;
    let member = &response["members"][0];
    assert_eq!(
        (&member["name"], &member["answers"]),
        (&"m-1".into(), &false.into())
    );
}
