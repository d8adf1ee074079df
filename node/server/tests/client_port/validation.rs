//! Tests that invalid requests are rejected with the offending field or limit, and never reach the service.

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::Method;
use limits::*;
use prost::Message as _;
use serde_json::json;
use taskstore_api::v1;
use tonic::Code;
use tonic_types::StatusExt;
use tower::ServiceExt;

use crate::fixture::*;
use crate::stream::CallStream;

#[tokio::test]
async fn invalid_json_is_rejected_with_its_field() {
    let port = Port::succeeding();
    let batch = format!("{TASKS}:batch");
    let claim = format!("{TASKS}:claim");
    let long = "q".repeat(64);
    let any_queue = "/v1/namespaces/n/tasks:claim";
    let complete = "/v1/namespaces/n/tasks/a:complete";
    let settle = "/v1/namespaces/n/tasks:settle";
    let invalid: Vec<(&str, &[u8], &str)> = vec![
        (TASKS, b"{", "body"),
        (TASKS, b"[]", "body"),
        (TASKS, b"{} {}", "body"),
        (TASKS, br#"{"priority": "high"}"#, "priority"),
        (TASKS, br#"{"priority": -1}"#, "priority"),
        (TASKS, br#"{"priority": 10}"#, "priority"),
        (TASKS, br#"{"priority": 1.5}"#, "priority"),
        (TASKS, br#"{"lease_ms": 99}"#, "lease_ms"),
        (TASKS, br#"{"max_attempts": 1001}"#, "max_attempts"),
        (
            TASKS,
            br#"{"not_before_ms": 99999999999999999}"#,
            "not_before_ms",
        ),
        (TASKS, br#"{"not_before_ms": 1700000000}"#, "not_before_ms"),
        (TASKS, br#"{"payload": "???"}"#, "payload"),
        (TASKS, br#"{"id": "a\tb"}"#, "id"),
        (TASKS, br#"{"id": ".."}"#, "id"),
        (TASKS, b"{\"kind\": \"\xff\"}", "kind"),
        (TASKS, br#"{"kind": "a\nb"}"#, "kind"),
        (TASKS, br#"{"prio": 1}"#, "prio"),
        (&batch, br#"{"tasks": [["id"]]}"#, "tasks[0]"),
        (&batch, br#"{"tasks": []}"#, "tasks"),
        (
            &batch,
            br#"{"tasks": [{}, {"priority": 11}]}"#,
            "tasks[1].priority",
        ),
        (
            &batch,
            br#"{"tasks": [{}, {"priority": []}]}"#,
            "tasks[1].priority",
        ),
        (&claim, br#"{"wait_ms": 60001}"#, "wait_ms"),
        (&claim, br#"{"wait_ms": -1}"#, "wait_ms"),
        (&claim, br#"{"max_tasks": 1001}"#, "max_tasks"),
        (&claim, br#"{"queues": ["x"]}"#, "queues"),
        (any_queue, b"{}", "queues"),
        (any_queue, br#"{"queues": ["two words"]}"#, "queues[0]"),
        (complete, br#"{"lease_token": 5}"#, "lease_token"),
        (complete, br#"{"lease_token": "-5"}"#, "lease_token"),
        (complete, br#"{"lease_token": "0"}"#, "lease_token"),
        (complete, br#"{"id": "b", "lease_token": "5"}"#, "id"),
        (complete, b"{}", "body"),
        (settle, br#"{"settles": [{"explode": {}}]}"#, "settles[0]"),
        (
            settle,
            br#"{"settles": [{"release": {"lease_token": "5"}}]}"#,
            "settles[0].id",
        ),
    ];
    let too_many = format!("{{\"tasks\": [{}{{}}]}}", "{},".repeat(BATCH_ITEMS_MAX));
    let too_large = (&*batch, too_many.as_bytes(), "tasks");
    let table = invalid.into_iter().map(|row| (400, row));
    for (status, (path, body, field)) in table.chain([(413, too_large)]) {
        let excerpt = String::from_utf8_lossy(&body[..body.len().min(60)]);
        let (got, problem) = port.http(Method::POST, path, body.to_vec()).await;
        assert_eq!(got, status, "{path} {excerpt}: {problem}");
        assert_eq!(problem["field"], field, "{path} {excerpt}: {problem}");
        assert!(
            problem["bound"].is_string() && problem["detail"].is_string(),
            "{problem}"
        );
    }
    let queue = format!("/v1/namespaces/n/queues/{long}/tasks");
    assert_eq!(port.post(&queue, json!({})).await.1["field"], "queue");
    for (query, field) in [
        ("page_size=-1", "page_size"),
        ("page_size=1001", "page_size"),
        ("states=SLEEPING", "states"),
        ("states=running", "states"),
        ("view=SOME", "view"),
        ("filter=kind%3Dx", "filter"),
        ("colour=red", "colour"),
        ("view=FULL&view=FULL", "view"),
        ("view=%ff", "query"),
    ] {
        let (status, problem) = port
            .http(Method::GET, &format!("{TASKS}?{query}"), "")
            .await;
        assert_eq!(
            (status, &problem["field"]),
            (400, &json!(field)),
            "{query}: {problem}"
        );
    }
    assert_eq!(port.seen(), None);
}

fn base64_of(bytes: usize) -> String {
    use base64::Engine;
    base64::engine::general_purpose::STANDARD.encode(vec![b'x'; bytes])
}

#[tokio::test]
async fn size_limits_are_exact_and_reported() {
    let port = Port::succeeding();
    let (status, _) = port
        .post(TASKS, json!({"payload": base64_of(PAYLOAD_BYTES_MAX)}))
        .await;
    assert_eq!(status, 201);
    port.seen().unwrap();
    let payload = base64_of(PAYLOAD_BYTES_MAX + 1);
    let (status, problem) = port.post(TASKS, json!({"payload": payload})).await;
    assert_eq!(
        (status, &problem["reason"], &problem["field"]),
        (413, &json!("TOO_LARGE"), &json!("payload"))
    );
    assert_eq!(
        problem["bound"],
        "must be at most 1048576 bytes, got 1048577"
    );
    let million = base64_of(PAYLOAD_BYTES_MAX);
    let task = json!({"payload": million});
    let tasks = json!({"tasks": [task, task, task, {"payload": "eA=="}]});
    let (status, problem) = port.post(&format!("{TASKS}:batch"), tasks).await;
    assert_eq!((status, &problem["field"]), (413, &json!("tasks")));
    let create = |payload: &str| {
        let task = json!({"id": "t", "payload": payload, "group": "g"});
        json!({"create": {"queue": "q", "task": task}})
    };
    let most = million.as_str();
    let effects = [most, most, most, "eA=="].map(create);
    let write = json!({"effects": effects});
    let (status, problem) = port.post("/v1/namespaces/n/records:write", write).await;
    assert_eq!((status, &problem["field"]), (413, &json!("effects")));
    let (status, problem) = port
        .http(Method::POST, TASKS, vec![b' '; REQUEST_BYTES_MAX + 1])
        .await;
    assert_eq!((status, &problem["field"]), (413, &json!("body")));
    let result = base64_of(COMPLETE_RESULT_BYTES_MAX + 1);
    let complete = json!({"lease_token": "5", "result": result});
    let (status, problem) = port
        .post("/v1/namespaces/n/tasks/a:complete", complete)
        .await;
    assert_eq!((status, &problem["field"]), (413, &json!("result")));
    assert_eq!(port.seen(), None);

    let mut grpc = port.grpc();
    let create = |payload: Bytes| v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(v1::NewTask {
            payload,
            ..Default::default()
        }),
    };
    for bytes in [PAYLOAD_BYTES_MAX + 1, REQUEST_BYTES_MAX + 1] {
        let status = grpc
            .create(create(vec![0; bytes].into()))
            .await
            .unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
        assert_eq!(
            status.get_error_details().error_info().unwrap().reason,
            "TOO_LARGE"
        );
    }
    assert_eq!(port.seen(), None);
}

#[tokio::test]
async fn invalid_grpc_is_rejected_with_its_field() {
    let port = Port::succeeding();
    let mut grpc = port.grpc();
    let field_of = |status: tonic::Status| {
        assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
        let details = status.get_error_details();
        let info = details.error_info().unwrap();
        assert_eq!(
            (info.domain.as_str(), info.reason.as_str()),
            ("taskstore.dev", "INVALID_FIELD")
        );
        info.metadata["field"].clone()
    };
    let create = v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: None,
    };
    assert_eq!(
        field_of(grpc.create(create.clone()).await.unwrap_err()),
        "task"
    );
    let spaced = v1::CreateRequest {
        namespace: "n n".into(),
        task: Some(v1::NewTask::default()),
        ..create.clone()
    };
    let rejected = grpc.create(spaced).await.unwrap_err();
    assert_eq!(field_of(rejected), "namespace");
    let list = |states, view| v1::ListRequest {
        namespace: "n".into(),
        queue: "q".into(),
        states,
        view,
        ..Default::default()
    };
    assert_eq!(
        field_of(grpc.list(list(vec![2, 77], 0)).await.unwrap_err()),
        "states[1]"
    );
    assert_eq!(
        field_of(grpc.list(list(vec![0], 0)).await.unwrap_err()),
        "states[0]"
    );
    assert_eq!(
        field_of(grpc.list(list(vec![], 9)).await.unwrap_err()),
        "view"
    );
    let settles = v1::SettleBatchRequest {
        settles: vec![v1::Settle { action: None }],
    };
    assert_eq!(
        field_of(grpc.settle_batch(settles).await.unwrap_err()),
        "settles[0].action"
    );
    // These items exceed the limit on fields, which is checked before the message is decoded.
    let many = v1::SettleBatchRequest {
        settles: vec![v1::Settle { action: None }; 200_000],
    };
    assert_eq!(
        field_of(grpc.settle_batch(many).await.unwrap_err()),
        "message"
    );
    let lost = v1::ReleaseRequest::default();
    assert_eq!(field_of(grpc.release(lost).await.unwrap_err()), "lease");
    let claim = v1::ClaimRequest {
        namespace: "n".into(),
        queues: vec!["q".into(); 129],
        ..Default::default()
    };
    let status = grpc.claim(claim).await.unwrap_err();
    assert_eq!(
        status.get_error_details().error_info().unwrap().metadata["field"],
        "queues"
    );
    // Field 1 of a CreateRequest as a string of one byte that is not UTF-8, and a message that ends early.
    for message in [&[0x0a, 0x01, 0xff][..], &[0x0a, 0x09, b'n'][..]] {
        let mut framed = vec![0, 0, 0, 0, message.len() as u8];
        framed.extend_from_slice(message);
        let request = http::Request::post("/taskstore.v1.Tasks/Create")
            .header("content-type", "application/grpc")
            .body(Body::from(framed))
            .unwrap();
        let response = port.router().oneshot(request).await.unwrap();
        assert_eq!(
            field_of(tonic::Status::from_header_map(response.headers()).unwrap()),
            "message"
        );
    }
    assert_eq!(port.seen(), None);
}

#[tokio::test]
async fn an_unsupported_idempotency_key_is_rejected() {
    let port = Port::succeeding();
    let paths = [
        TASKS.to_owned(),
        format!("{TASKS}:batch"),
        format!("{TASKS}:claim"),
        "/v1/namespaces/n/tasks:claim".to_owned(),
        "/v1/namespaces/n/tasks:settle".to_owned(),
        "/v1/namespaces/n/tasks/a:extend".to_owned(),
        "/v1/namespaces/n/tasks/a:complete".to_owned(),
        "/v1/namespaces/n/tasks/a:fail".to_owned(),
        "/v1/namespaces/n/tasks/a:release".to_owned(),
        "/v1/namespaces/n/records/a:release".to_owned(),
    ];
    for path in &paths {
        let post = |key: &str| {
            http::Request::post(path)
                .header(key, "k")
                .body(Body::from("{}"))
                .unwrap()
        };
        let (status, _, problem) = port.send(post("Idempotency-Key")).await;
        assert_eq!(
            (status.as_u16(), &problem["reason"]),
            (501, &json!("FEATURE_NOT_ACTIVE")),
            "{path}"
        );
        let (_, _, response) = port.send(post("another-header")).await;
        assert_ne!(response["reason"], json!("PATH_NOT_FOUND"), "{path}");
        while port.seen().is_some() {}
    }

    fn keyed<T: Default>() -> tonic::Request<T> {
        let mut request = tonic::Request::new(T::default());
        let key = "k".parse().unwrap();
        request.metadata_mut().insert("idempotency-key", key);
        request
    }
    let mut grpc = port.grpc();
    let rejections = [
        grpc.create(keyed()).await.err(),
        grpc.create_batch(keyed()).await.err(),
        grpc.claim(keyed()).await.err(),
        grpc.extend(keyed()).await.err(),
        grpc.complete(keyed()).await.err(),
        grpc.fail(keyed()).await.err(),
        grpc.release(keyed()).await.err(),
        grpc.settle_batch(keyed()).await.err(),
    ];
    for (at, status) in rejections.into_iter().enumerate() {
        let status = status.unwrap();
        assert_eq!(status.code(), Code::Unimplemented, "operation {at}");
        assert_eq!(
            status.get_error_details().error_info().unwrap().reason,
            "FEATURE_NOT_ACTIVE"
        );
    }
    assert_eq!(port.seen(), None);
}

#[tokio::test]
async fn errors_do_not_echo_long_input() {
    let port = Port::succeeding();
    let (long, medium) = ("x".repeat(1 << 20), "x".repeat(30_000));
    let post = |body: serde_json::Value| http::Request::post(TASKS).body(body.to_string().into());
    let get = |path: String| http::Request::get(path).body(Body::empty());
    let from_browser = http::Request::get(TASKS)
        .header("accept-language", "en")
        .header("host", format!("{medium}.example"));
    for (request, kept) in [
        (post(json!({&long: 1})), "expected one of id"),
        (post(json!({"priority": long})), "expected an integer"),
        (get(format!("/{medium}")), "PATH_NOT_FOUND"),
        (get(format!("{TASKS}?{medium}=1")), "is not a parameter"),
        (get(format!("{TASKS}?view={medium}")), "expected one of"),
        (from_browser.body(Body::empty()), "OTHER_SITE"),
    ] {
        let text = port.send(request.unwrap()).await.2.to_string();
        assert!(text.len() < 2_000, "{kept}: {} bytes", text.len());
        assert!(text.contains("xxx") && text.contains(kept), "{text}");
    }
}

#[tokio::test]
async fn an_unknown_queue_setting_is_rejected_in_every_protocol() {
    const METHOD: &str = "/taskstore.v1.Queues/Set";
    let port = Port::succeeding();
    let body = json!({"future_setting": 1}).to_string();
    let path = "/v1/namespaces/n/queues/q";
    assert_eq!(port.http(Method::PUT, path, body).await.0, 400);

    let mut stream = CallStream::open(port.router()).await;
    // Field 5 is `max_concurrency`. Unlike a task, the settings have no pass-through fields from 100 on.
    for (number, is_known) in [(5, true), (99, false), (999, false)] {
        let mut settings = Vec::new();
        prost::encoding::uint64::encode(number, &1, &mut settings);
        let mut message = v1::SetQueueRequest {
            namespace: "n".into(),
            queue: "q".into(),
            settings: None,
        }
        .encode_to_vec();
        prost::encoding::bytes::encode(3, &settings, &mut message);

        let mut framed = BytesMut::new();
        taskstore_api::frames::put_bytes(&message, &mut framed);
        let request = http::Request::post(METHOD).header("content-type", "application/grpc");
        let request = request.body(Body::from(framed.freeze())).unwrap();
        let response = port.router().oneshot(request).await.unwrap();
        let code = tonic::Status::from_header_map(response.headers()).map(|status| status.code());
        assert_eq!(code, (!is_known).then_some(Code::InvalidArgument));
        assert_eq!(port.seen().is_some(), is_known, "field {number}");

        let call = v1::CallRequest {
            method: METHOD.into(),
            request: message.into(),
            ..Default::default()
        };
        stream.calls.send(call).await.unwrap();
        let reason = stream.response().await.1.err();
        assert_eq!(reason.as_deref(), (!is_known).then_some("INVALID_FIELD"));
        assert_eq!(port.seen().is_some(), is_known, "field {number}");
    }
}
