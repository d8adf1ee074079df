//! Tests every operation, over HTTP, gRPC and the call stream, with every permission in every scope.

use axum::body::Body;
use bytes::BytesMut;
use http::Method;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use server::handlers::operations::{self, Content};
use server::http::routes as route;
use server::json as encode;
use server::protocol::{self, Kind};
use service::request::{LocalRequest, Request};
use taskstore_api::frames;
use taskstore_api::v1::{self, CallRequest};
use tokio::sync::watch;
use tonic_types::StatusExt;
use tower::ServiceExt;

use crate::access::{authenticator, rule, rules, token};
use crate::fixture::*;
use crate::openapi::body;
use crate::stream::CallStream;

/// Each permission alone, the one pair that some operations need, and all of them.
const PERMISSION_SETS: [&[&str]; 8] = [
    &["Monitor"],
    &["Create"],
    &["Work"],
    &["Read"],
    &["Write"],
    &["Manage"],
    &["Create", "Manage"],
    &["Create", "Work", "Read", "Write", "Manage"],
];

/// Namespace, queues and keys. Requests use namespace `n`, queue `q` and record `a`.
const SCOPES: [(&str, &[&str], &[&str]); 6] = [
    ("n", &[], &[]),
    ("n", &["q"], &[]),
    ("n", &["r*"], &[]),
    ("n", &[], &["a"]),
    ("n", &[], &["b*"]),
    ("m", &[], &[]),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Granted {
    Nothing,
    /// The request is forwarded with its caller, and the state checks the rest.
    Part,
    All,
}

#[derive(Clone, Copy)]
enum Resource {
    Queue,
    Record,
    /// A task, a schedule or a list of them. The server does not know their queue.
    SomeQueue,
    SomeRecord,
    Namespace,
    QueuesOfAllNamespaces,
    Store,
}

impl Resource {
    /// Returns what a permission in each of `SCOPES` grants.
    fn in_scopes(self) -> [Granted; 6] {
        const N: Granted = Granted::Nothing;
        const P: Granted = Granted::Part;
        const A: Granted = Granted::All;
        match self {
            Resource::Queue => [A, A, N, N, N, N],
            Resource::Record => [A, N, N, A, N, N],
            Resource::SomeQueue => [A, P, P, N, N, N],
            Resource::SomeRecord => [A, N, N, P, P, N],
            Resource::Namespace => [A, N, N, N, N, N],
            Resource::QueuesOfAllNamespaces => [P, P, P, N, N, P],
            Resource::Store => [A; 6],
        }
    }
}

type Needs = &'static [(&'static str, Resource)];

/// Returns the required permissions. A new operation needs an entry here.
fn needs(operation: &str, path: &str) -> Needs {
    match operation {
        "create" | "create_batch" => &[("Create", Resource::Queue)],
        "claim" => &[("Work", Resource::Queue)],
        "extend" if path.contains("{key}") => &[("Write", Resource::Record)],
        "extend" | "complete" | "fail" | "release" | "settle_batch" | "check_leases" => {
            &[("Work", Resource::SomeQueue)]
        }
        "run" | "cancel" | "delete" | "act" | "delete_schedule" | "pause_schedule"
        | "resume_schedule" => &[("Manage", Resource::SomeQueue)],
        "get" | "get_workflow" | "list_workflows" => &[("Monitor", Resource::SomeQueue)],
        "get_schedule" | "list_schedules" => &[("Read", Resource::SomeQueue)],
        "list" | "count" | "queue_stats" | "get_queue" | "list_groups" => {
            &[("Monitor", Resource::Queue)]
        }
        "list_failures" => &[("Read", Resource::Queue)],
        "list_queues" | "list_workers" if path.contains("{namespace}") => {
            &[("Monitor", Resource::SomeQueue)]
        }
        "list_queues" | "list_workers" | "list_namespaces" => {
            &[("Monitor", Resource::QueuesOfAllNamespaces)]
        }
        "list_members" => &[("Monitor", Resource::Store)],
        "set_queue" | "update_queue" | "update_group" | "pause_queue" | "resume_queue"
        | "delete_queue" | "set_group" | "pause_group" | "resume_group" => {
            &[("Manage", Resource::Queue)]
        }
        "delete_namespace" => &[("Manage", Resource::Namespace)],
        "set_schedule" => &[
            ("Manage", Resource::Queue),
            ("Create", Resource::Queue),
            ("Manage", Resource::SomeQueue),
        ],
        "run_schedule" => &[
            ("Manage", Resource::SomeQueue),
            ("Create", Resource::SomeQueue),
        ],
        "get_record" | "get_records" => &[("Read", Resource::Record)],
        "list_records" | "changes" => &[("Read", Resource::SomeRecord)],
        "put_record" | "delete_record" | "acquire_record" | "release_record" | "write"
        | "write_batch" => &[("Write", Resource::Record)],
        new => panic!("list the permissions that {new} needs"),
    }
}

struct HttpCall {
    method: Method,
    path: String,
    body: String,
}

/// A port with one caller per permission set and scope.
struct Protocols {
    port: Port,
    stream: CallStream,
    calls: u64,
}

fn name_of(may: usize, scope: usize) -> String {
    format!("caller-{may}-{scope}")
}

impl Protocols {
    async fn new() -> Protocols {
        let all = PERMISSION_SETS
            .iter()
            .enumerate()
            .flat_map(|(may, permissions)| {
                let places = SCOPES.iter().enumerate();
                places.map(move |(scope, (namespace, queues, keys))| v1::AccessRule {
                    queues: queues.iter().map(|queue| (*queue).into()).collect(),
                    keys: keys.iter().map(|key| (*key).into()).collect(),
                    ..rule(&name_of(may, scope), permissions, namespace)
                })
            });
        let all: Vec<_> = all.collect();
        let names: Vec<_> = all.iter().map(|rule| rule.to[0].token.clone()).collect();
        let mut port = Port::succeeding();
        port.authenticator = authenticator(&names);
        let (_, current) = watch::channel(Some(rules(all)));
        assert!(port.backend.rules.set(current).is_ok());
        let stream = CallStream::open(port.router()).await;
        Protocols {
            port,
            stream,
            calls: 0,
        }
    }

    /// Sends the request over every protocol that has the operation. An error is its reason.
    async fn send(
        &mut self,
        send: &HttpCall,
        caller: Option<&str>,
    ) -> Vec<Result<Granted, String>> {
        let mut all = vec![self.over_http(send, caller).await];
        let (path, query) = match send.path.split_once("?id=") {
            Some((path, id)) => (path, vec![("id".to_owned(), id.to_owned())]),
            None => (send.path.as_str(), Vec::new()),
        };
        let found = route::route(&send.method, path).unwrap();
        if let Some(grpc) = found.operation.grpc {
            let (of, params) = (found.operation.request, &found.params);
            let request = match found.route.content(found.operation) {
                Content::Query => encode::read_parameters(of, params, &query),
                _ => encode::read(of, found.route.body, params, send.body.as_bytes()),
            };
            let request = request.unwrap();
            all.push(self.over_grpc(grpc.path, &request, caller).await);
            all.push(self.over_stream(grpc.path, request, caller).await);
        }
        all
    }

    async fn over_http(&self, send: &HttpCall, caller: Option<&str>) -> Result<Granted, String> {
        let mut request = http::Request::builder()
            .method(&send.method)
            .uri(&send.path);
        if let Some(caller) = caller {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token(caller)));
        }
        let request = request.body(Body::from(send.body.clone())).unwrap();
        let (status, _, response) = self.port.send(request).await;
        let reason = response["reason"].as_str().unwrap_or_default();
        let expected = match reason {
            "NOT_ALLOWED" => 403,
            "TOKEN_MISSING" => 401,
            _ => status.as_u16(),
        };
        assert_eq!(status, expected, "{response}");
        let of_transaction = response["results"][0]["error"]["reason"].as_str();
        let of_transaction = of_transaction.filter(|_| send.path.ends_with("records:batch"));
        self.granted_by(match status.is_success() {
            true => of_transaction.map_or(Ok(()), |reason| Err(reason.to_owned())),
            false => Err(reason.to_owned()),
        })
    }

    async fn over_grpc(
        &self,
        path: &str,
        message: &[u8],
        caller: Option<&str>,
    ) -> Result<Granted, String> {
        let mut framed = BytesMut::new();
        frames::put_bytes(message, &mut framed);
        let mut request = http::Request::post(path).header(CONTENT_TYPE, "application/grpc");
        if let Some(caller) = caller {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token(caller)));
        }
        let request = request.body(Body::from(framed.freeze())).unwrap();
        let response = self.port.router().oneshot(request).await.unwrap();
        let rejected = tonic::Status::from_header_map(response.headers());
        response.into_body().collect().await.unwrap();
        self.granted_by(match rejected {
            None => Ok(()),
            Some(status) => Err(status
                .get_error_details()
                .error_info()
                .unwrap()
                .reason
                .clone()),
        })
    }

    async fn over_stream(
        &mut self,
        method: &str,
        request: Vec<u8>,
        caller: Option<&str>,
    ) -> Result<Granted, String> {
        self.calls += 1;
        let call = CallRequest {
            number: self.calls,
            method: method.into(),
            request: request.into(),
            token: caller.map(token).unwrap_or_default(),
            ..CallRequest::default()
        };
        self.stream.calls.send(call).await.unwrap();
        let (number, response) = self.stream.response().await;
        assert_eq!(number, self.calls);
        self.granted_by(response.map(drop))
    }

    /// A rejected request must not reach the service.
    fn granted_by(&self, response: Result<(), String>) -> Result<Granted, String> {
        let seen = self.port.seen();
        assert_eq!(seen.is_some(), response.is_ok(), "{response:?}");
        response.map(
            |()| match seen.is_some_and(|request| names_caller(&request)) {
                true => Granted::Part,
                false => Granted::All,
            },
        )
    }

    /// Sends the request as every caller.
    async fn check(&mut self, what: &str, send: &HttpCall, needs: Needs) {
        for (may, permissions) in PERMISSION_SETS.iter().enumerate() {
            for (scope, at) in SCOPES.iter().enumerate() {
                let granted = needs.iter().map(|(permission, resource)| {
                    let is_implied = *permission == "Monitor" && permissions.contains(&"Read");
                    match is_implied || permissions.contains(permission) {
                        true => resource.in_scopes()[scope],
                        false => Granted::Nothing,
                    }
                });
                let expected = match granted.min() {
                    Some(Granted::Nothing) | None => Err("NOT_ALLOWED".to_owned()),
                    Some(granted) => Ok(granted),
                };
                for response in self.send(send, Some(&name_of(may, scope))).await {
                    assert_eq!(response, expected, "{what} with {permissions:?} in {at:?}");
                }
            }
        }
    }
}

fn names_caller(request: &Request) -> bool {
    match request {
        Request::Local(LocalRequest::Read { read, .. }) => names_caller(read),
        Request::Local(
            LocalRequest::Changes { by, .. }
            | LocalRequest::CheckLeases { by, .. }
            | LocalRequest::Workflow { by, .. }
            | LocalRequest::ListWorkflows { by, .. },
        ) => by.is_some(),
        request => request.content().1.is_some(),
    }
}

#[tokio::test]
async fn every_operation_needs_its_permissions() {
    let mut protocols = Protocols::new().await;
    for operation in operations::all() {
        for route in &operation.routes {
            let path = route.path.replace("{namespace}", "n").replace("{id}", "a");
            let path = path.replace("{queue}", "q").replace("{queues}", "q");
            let path = path.replace("{key}", "a").replace("{name}", "s");
            let path = match route.method == http::Method::GET {
                true => path.replace(":get", ":get?id=a"),
                false => path,
            };
            let send = HttpCall {
                method: route.method.clone(),
                path,
                body: match route.content(operation) {
                    Content::Query => String::new(),
                    Content::Json | Content::Raw(_) => json_of(&operation.name, route.path),
                },
            };
            // HTTP only: the stream keeps the last caller's token.
            let anonymous = [
                protocols.over_http(&send, None).await,
                Err("TOKEN_MISSING".into()),
            ];
            assert_eq!(anonymous[0], anonymous[1], "{}", operation.name);
            let needs = needs(&operation.name, route.path);
            protocols.check(&operation.name, &send, needs).await;
        }
    }
}

fn json_of(operation: &str, path: &str) -> String {
    match (operation, path.contains("{queues}")) {
        ("claim", true) => "{}".to_owned(),
        _ => body(operation).to_string(),
    }
}

/// Returns every form of a transaction part, with the permissions that it needs.
fn forms(of: &str, part: &str) -> Vec<(Value, Needs)> {
    const READ: Needs = &[("Read", Resource::Record), ("Create", Resource::Queue)];
    const READ_TASK: Needs = &[("Read", Resource::SomeQueue), ("Create", Resource::Queue)];
    const WRITE: Needs = &[("Write", Resource::Record)];
    const CREATE: Needs = &[("Create", Resource::Queue)];
    const CREATE_CHILD: Needs = &[("Create", Resource::Queue), ("Create", Resource::SomeQueue)];
    const WORK: Needs = &[("Work", Resource::SomeQueue)];
    let task = json!({"id": "a", "lease_token": "5"});
    let record = json!({"key": "a", "lease_token": "5"});
    match (of, part) {
        ("Condition", "record") => vec![(json!({"key": "a", "revision": "5"}), READ)],
        ("Condition", "lease") => vec![(task, READ_TASK), (record, READ)],
        ("Effect", "put" | "delete" | "add" | "acquire") => vec![(json!({"key": "a"}), WRITE)],
        ("Effect", "create") => vec![
            (json!({"queue": "q", "task": {"id": "t"}}), CREATE),
            (
                json!({"queue": "q", "task": {"id": "t", "parent": "a"}}),
                CREATE_CHILD,
            ),
        ],
        ("Effect", "settle") => {
            let protocols = protocol::message("Settle").fields.iter();
            let protocols = protocols.flat_map(|way| {
                let of_task = (json!({way.name: &task}), WORK);
                let of_record = (json!({way.name: &record}), WRITE);
                let can_be_of_record = ["extend", "release"].contains(&way.name);
                [Some(of_task), can_be_of_record.then_some(of_record)]
            });
            protocols.flatten().collect()
        }
        new => panic!("list the permissions that {new:?} needs"),
    }
}

#[tokio::test]
async fn every_part_of_a_transaction_needs_its_permission() {
    let mut protocols = Protocols::new().await;
    let mut tried = 0;
    for (of, list) in [("Condition", "conditions"), ("Effect", "effects")] {
        for part in protocol::message(of).fields {
            assert!(matches!(part.kind, Kind::Message(_)));
            for (value, needs) in forms(of, part.name) {
                // A transaction needs an effect.
                let mut write =
                    json!({"effects": [{"create": {"queue": "q", "task": {"id": "x"}}}]});
                write[list] = json!([{part.name: value}]);
                let send = HttpCall {
                    method: Method::POST,
                    path: "/v1/namespaces/n/records:write".into(),
                    body: write.to_string(),
                };
                protocols.check(&write.to_string(), &send, needs).await;
                tried += 1;
            }
        }
    }
    assert!(tried > 12, "{tried}");
}
