//! Tests authentication, its errors, and changes of the access rules.

use std::fs;
use std::sync::Arc;

use axum::body::Body;
use futures::future::BoxFuture;
use http::Method;
use http::header::AUTHORIZATION;
use prost::Message;
use serde_json::json;
use server::auth::Authenticator;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use service::AccessRules;
use service::request::{Error, Request, Response};
use service::testing::FakeBackend;
use state::model::AccessRow;
use taskstore_api::v1::{self, CallRequest};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Code;
use tower::ServiceExt;

use crate::fixture::*;
use crate::stream::CallStream;

const PERMISSIONS: [&str; 5] = ["Create", "Work", "Read", "Write", "Manage"];

/// A caller's token is its name, repeated.
pub fn token(name: &str) -> String {
    name.repeat(32)
}

pub fn rules(rules: Vec<v1::AccessRule>) -> Arc<AccessRow> {
    let access = v1::Access {
        rules,
        ..v1::Access::default()
    };
    Arc::new(state::model::parse_access(&access).unwrap())
}

pub fn rule(token: &str, may: &[&str], namespace: &str) -> v1::AccessRule {
    v1::AccessRule {
        to: vec![v1::AccessCaller {
            token: token.into(),
            ..v1::AccessCaller::default()
        }],
        may: may.iter().map(|permission| (*permission).into()).collect(),
        namespaces: vec![namespace.into()],
        ..v1::AccessRule::default()
    }
}

/// Has one caller per permission, named after it.
fn port() -> (Port, watch::Sender<Option<Arc<AccessRow>>>) {
    let each = PERMISSIONS
        .iter()
        .map(|permission| rule(permission, &[permission], "n"));
    let (sender, current) = watch::channel(Some(rules(each.collect())));
    let mut port = Port::succeeding();
    port.authenticator = authenticator(&PERMISSIONS);
    assert!(port.backend.rules.set(current).is_ok());
    (port, sender)
}

/// Returns an authenticator with a token for each name.
pub fn authenticator(names: &[impl AsRef<str>]) -> Arc<Authenticator> {
    let dir = tempfile::tempdir().unwrap();
    for name in names {
        let name = name.as_ref();
        fs::write(dir.path().join(name), token(name)).unwrap();
    }
    Arc::new(Authenticator::new(
        Some(dir.path()),
        watch::Sender::default(),
    ))
}

#[tokio::test]
async fn grpc_and_the_call_stream_authenticate_alike() {
    let (port, _rules) = port();
    let create = v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(v1::NewTask::default()),
    };
    let send = async |caller: Option<&str>| {
        let mut request = tonic::Request::new(create.clone());
        if let Some(caller) = caller {
            let header = format!("Bearer {}", token(caller)).parse().unwrap();
            request.metadata_mut().insert("authorization", header);
        }
        let response = port.grpc().create(request).await;
        response.map_or_else(|status| status.code(), |_| Code::Ok)
    };
    assert_eq!(send(None).await, Code::Unauthenticated);
    assert_eq!(send(Some("Nobody")).await, Code::Unauthenticated);
    assert_eq!(send(Some("Work")).await, Code::PermissionDenied);
    assert_eq!(send(Some("Create")).await, Code::Ok);

    let mut caller = CallStream::open(port.router()).await;
    let call = |number, token| CallRequest {
        number,
        token,
        method: "/taskstore.v1.Tasks/Create".into(),
        request: create.encode_to_vec().into(),
        ..CallRequest::default()
    };
    // A token applies to all later calls, until the next one.
    for (number, token, expected) in [
        (1, String::new(), Err("TOKEN_MISSING")),
        (2, token("Work"), Err("NOT_ALLOWED")),
        (3, token("Create"), Ok(())),
        (4, String::new(), Ok(())),
        (5, token("Nobody"), Err("TOKEN_INVALID")),
    ] {
        caller.calls.send(call(number, token)).await.unwrap();
        let (got, result) = caller.response().await;
        let result = result.map(drop);
        assert_eq!((got, result), (number, expected.map_err(str::to_owned)));
    }
}

#[tokio::test]
async fn a_denial_names_caller_permission_and_scope_but_no_token() {
    let (port, _rules) = port();
    let request = http::Request::get("/v1/namespaces/n/queues/q/stats")
        .header(AUTHORIZATION, format!("Bearer {}", token("Work")))
        .body(Body::empty())
        .unwrap();
    let (_, _, problem) = port.send(request).await;
    assert_eq!(
        problem["detail"],
        "token Work lacks the Read permission on queue q in namespace n"
    );
    assert_eq!(problem["right"], "Read");
    let request = http::Request::get("/v1/namespaces/n/queues/q/stats")
        .header(AUTHORIZATION, "Bearer a-secret-of-somebody")
        .body(Body::empty())
        .unwrap();
    let (_, headers, problem) = port.send(request).await;
    assert_eq!(headers["www-authenticate"], "Bearer");
    assert!(
        !problem.to_string().contains("a-secret-of-somebody"),
        "{problem}"
    );
}

/// Like the service, ends a long poll when the rules change.
struct Hanging(AccessRules);

impl FakeBackend for Hanging {
    fn call(&self, _: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        let mut rules = self.0.clone();
        rules.mark_unchanged();
        Box::pin(async move {
            rules.changed().await.unwrap();
            Err(Error::OutcomeUnknown {
                reason: "the rules have changed".into(),
            })
        })
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        Some(&self.0)
    }
}

#[tokio::test]
async fn a_long_poll_ends_when_its_permission_is_revoked() {
    let wait = json!({"wait_ms": 60_000}).to_string();
    let write = json!({"wait_ms": 60_000, "effects": [{"delete": {"key": "a"}}]}).to_string();
    for (permission, method, path, body) in [
        ("Work", Method::POST, "queues/q/tasks:claim", wait),
        (
            "Read",
            Method::GET,
            "records:changes?wait_ms=60000",
            String::new(),
        ),
        ("Read", Method::GET, "tasks/a?wait_ms=60000", String::new()),
        ("Write", Method::POST, "records:write", write),
    ] {
        let may = |namespaces: &[&str]| {
            let namespaces = namespaces
                .iter()
                .map(|namespace| rule(permission, &[permission], namespace));
            Some(rules(namespaces.collect()))
        };
        let (sender, current) = watch::channel(may(&["n"]));
        let dispatcher = Dispatcher::new(Arc::new(Hanging(current)), Arc::default());
        let dispatcher = dispatcher.with_authenticator(authenticator(&PERMISSIONS));
        let router = server::router(dispatcher, INCARNATION, OriginCheck::Https);
        let request = http::Request::builder()
            .method(method)
            .uri(format!("/v1/namespaces/n/{path}"))
            .header(AUTHORIZATION, format!("Bearer {}", token(permission)))
            .body(Body::from(body))
            .unwrap();
        let mut waiting = Box::pin(router.oneshot(request));
        // Unrelated changes do not end the request.
        for rules in [may(&["n"]), may(&["n", "m"])] {
            sender.send_replace(rules);
            for _ in 0..9 {
                assert!(futures::poll!(&mut waiting).is_pending(), "{path}");
                tokio::task::yield_now().await;
            }
        }
        sender.send_replace(may(&["m"]));
        assert_eq!(waiting.await.unwrap().status(), 403, "{path}");
    }
}

#[tokio::test]
async fn an_open_store_ignores_tokens() {
    let request = http::Request::get("/v1/members")
        .header(AUTHORIZATION, "Bearer of-another-store")
        .body(Body::empty())
        .unwrap();
    assert_eq!(Port::succeeding().send(request).await.0, 200);
}

#[tokio::test]
async fn the_ui_and_openapi_document_need_no_credentials() {
    let (port, _rules) = port();
    for path in ["/ui/", "/ui/script.js", "/v1/openapi.json"] {
        let request = http::Request::get(path).body(Body::empty()).unwrap();
        let response = port.router().oneshot(request).await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
    }
}

#[tokio::test]
async fn authentication_comes_before_validation_in_every_protocol() {
    const CREATE: &str = "/taskstore.v1.Tasks/Create";
    let (port, _rules) = port();
    let too_large = || Body::from(vec![b' '; limits::REQUEST_BYTES_MAX + 1]);
    let (unknown, valid) = (token("Nobody"), token("Create"));
    for bearer in [None, Some(&*unknown), Some(&*valid)] {
        let is_valid = bearer == Some(&*valid);
        let post = |path: &str| match bearer {
            Some(bearer) => {
                http::Request::post(path).header(AUTHORIZATION, format!("Bearer {bearer}"))
            }
            None => http::Request::post(path),
        };
        for (request, body, invalid) in [
            (post(TASKS), "{".into(), 400),
            (post(TASKS), r#"{"priority": 10}"#.into(), 400),
            (post(TASKS), too_large(), 413),
            (post(TASKS).header("idempotency-key", "k"), "{}".into(), 501),
            (post(&format!("{TASKS}?a=1")), "{}".into(), 400),
            (post("/v1/namespaces//queues/q/tasks"), "{}".into(), 400),
        ] {
            let (status, _, problem) = port.send(request.body(body).unwrap()).await;
            assert_eq!(status, if is_valid { invalid } else { 401 }, "{problem}");
        }

        let grpc = || post(CREATE).header("content-type", "application/grpc");
        for request in [grpc(), grpc().header("grpc-timeout", "soon")] {
            let request = request.body(Body::from("\0")).unwrap();
            let response = port.router().oneshot(request).await.unwrap();
            let status = tonic::Status::from_header_map(response.headers()).unwrap();
            let expected = match is_valid {
                true => Code::InvalidArgument,
                false => Code::Unauthenticated,
            };
            assert_eq!(status.code(), expected, "{status}");
        }

        let mut stream = CallStream::open(port.router()).await;
        let call = CallRequest {
            token: bearer.unwrap_or_default().into(),
            method: CREATE.into(),
            request: "\x0a\x09n".into(),
            ..CallRequest::default()
        };
        stream.calls.send(call).await.unwrap();
        let reason = stream.response().await.1.unwrap_err();
        assert_eq!(reason.starts_with("TOKEN_"), !is_valid, "{reason}");

        for (action, body) in [
            ("SendMessage", "{".into()),
            ("SendMessage", too_large()),
            ("Explode", "{}".into()),
        ] {
            let (status, _, error) = port.send(crate::sqs::request(action, bearer, body)).await;
            assert_eq!(status, if is_valid { 400 } else { 403 }, "{error}");
        }
    }
    assert_eq!(port.seen(), None);
    let metrics = port.metrics.text();
    let counted = r#"requests_total{operation="create",code="TOKEN_MISSING"}"#;
    assert!(metrics.contains(counted), "{metrics}");
}
