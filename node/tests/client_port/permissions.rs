//! Tests each operation of the port's table, over HTTP, gRPC and a stream of calls, with callers who have each right in
//! each place.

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
use service::request::{Here, Request};
use taskstore_api::frames;
use taskstore_api::v1::{self, CallRequest};
use tokio::sync::watch;
use tonic_types::StatusExt;
use tower::ServiceExt;

use crate::access::{callers, rule, rules, token};
use crate::fixture::*;
use crate::openapi::body;
use crate::stream::Caller;

/// The sets of rights that callers have: each right alone, one pair that some operations need, and all.
const MAY: [&[&str]; 7] = [
    &["Create"],
    &["Work"],
    &["Read"],
    &["Write"],
    &["Manage"],
    &["Create", "Manage"],
    &["Create", "Work", "Read", "Write", "Manage"],
];

/// Where callers have their rights: a namespace, and queues or keys in it. Requests are about the namespace `n`, its queue
/// `q` and its record `a`.
const PLACES: [(&str, &[&str], &[&str]); 6] = [
    ("n", &[], &[]),
    ("n", &["q"], &[]),
    ("n", &["r*"], &[]),
    ("n", &[], &["a"]),
    ("n", &[], &["b*"]),
    ("m", &[], &[]),
];

/// How much of a request a caller is allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Let {
    Nothing,
    /// The request goes on with its caller's name, because the state has to look at the rest.
    Part,
    All,
}

/// What an operation touches.
#[derive(Clone, Copy)]
enum On {
    Queue,
    Record,
    /// A task or schedule, whose queue the port does not know, or a list of them.
    SomeQueue,
    SomeRecord,
    QueuesOfAllNamespaces,
    Store,
}

impl On {
    /// Returns what a right in each of the places lets its caller do.
    fn in_places(self) -> [Let; 6] {
        const N: Let = Let::Nothing;
        const P: Let = Let::Part;
        const A: Let = Let::All;
        match self {
            On::Queue => [A, A, N, N, N, N],
            On::Record => [A, N, N, A, N, N],
            On::SomeQueue => [A, P, P, N, N, N],
            On::SomeRecord => [A, N, N, P, P, N],
            On::QueuesOfAllNamespaces => [P, P, P, N, N, P],
            On::Store => [A; 6],
        }
    }
}

type Needs = &'static [(&'static str, On)];

/// Returns the rights that an operation needs. A new operation needs an entry here.
fn needs(operation: &str, path: &str) -> Needs {
    match operation {
        "create" | "create_batch" => &[("Create", On::Queue)],
        "claim" => &[("Work", On::Queue)],
        "extend" if path.contains("{key}") => &[("Write", On::Record)],
        "extend" | "complete" | "fail" | "release" | "settle_batch" => &[("Work", On::SomeQueue)],
        "run" | "cancel" | "delete" | "act" | "delete_schedule" => &[("Manage", On::SomeQueue)],
        "get" | "get_schedule" | "list_schedules" => &[("Read", On::SomeQueue)],
        "list" | "queue_stats" | "get_queue" => &[("Read", On::Queue)],
        "list_queues" if path.contains("{namespace}") => &[("Read", On::SomeQueue)],
        "list_queues" => &[("Read", On::QueuesOfAllNamespaces)],
        "list_members" => &[("Read", On::Store)],
        "set_queue" | "pause_queue" | "resume_queue" | "delete_queue" => &[("Manage", On::Queue)],
        "set_schedule" => &[
            ("Manage", On::Queue),
            ("Create", On::Queue),
            ("Manage", On::SomeQueue),
        ],
        "run_schedule" => &[("Manage", On::SomeQueue), ("Create", On::SomeQueue)],
        "get_record" | "get_records" => &[("Read", On::Record)],
        "list_records" | "changes" => &[("Read", On::SomeRecord)],
        "put_record" | "delete_record" | "acquire_record" | "release_record" | "write" => {
            &[("Write", On::Record)]
        }
        new => panic!("say here which rights {new} needs"),
    }
}

/// A request, as HTTP has it.
struct Ask {
    method: Method,
    path: String,
    body: String,
}

/// A port with a caller for each set of rights in each place.
struct Ways {
    port: Port,
    stream: Caller,
    calls: u64,
}

fn name_of(may: usize, place: usize) -> String {
    format!("caller-{may}-{place}")
}

impl Ways {
    async fn new() -> Ways {
        let all = MAY.iter().enumerate().flat_map(|(may, rights)| {
            let places = PLACES.iter().enumerate();
            places.map(move |(place, (namespace, queues, keys))| v1::AccessRule {
                queues: queues.iter().map(|queue| (*queue).into()).collect(),
                keys: keys.iter().map(|key| (*key).into()).collect(),
                ..rule(&name_of(may, place), rights, namespace)
            })
        });
        let all: Vec<_> = all.collect();
        let names: Vec<_> = all.iter().map(|rule| rule.to[0].token.clone()).collect();
        let mut port = Port::agreeable();
        port.callers = callers(&names);
        let (_, standing) = watch::channel(Some(rules(all)));
        assert!(port.door.rules.set(standing).is_ok());
        let stream = Caller::of(port.router()).await;
        Ways {
            port,
            stream,
            calls: 0,
        }
    }

    /// Asks in each way that an operation has, and returns what the caller was let do, or why not.
    async fn ask(&mut self, ask: &Ask, caller: Option<&str>) -> Vec<Result<Let, String>> {
        let mut all = vec![self.over_http(ask, caller).await];
        let found = route::route(&ask.method, &ask.path).unwrap();
        if let Some(grpc) = found.operation.grpc {
            let (of, named) = (found.operation.request, &found.named);
            let request = match found.route.content(found.operation) {
                Content::Query => encode::read_parameters(of, named, &[]),
                _ => encode::read(of, found.route.body, named, ask.body.as_bytes()),
            };
            let request = request.unwrap();
            all.push(self.over_grpc(grpc.path, &request, caller).await);
            all.push(self.over_a_stream(grpc.path, request, caller).await);
        }
        all
    }

    async fn over_http(&self, ask: &Ask, caller: Option<&str>) -> Result<Let, String> {
        let mut request = http::Request::builder().method(&ask.method).uri(&ask.path);
        if let Some(caller) = caller {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token(caller)));
        }
        let request = request.body(Body::from(ask.body.clone())).unwrap();
        let (status, _, answer) = self.port.send(request).await;
        let reason = answer["reason"].as_str().unwrap_or_default();
        let expected = match reason {
            "NOT_ALLOWED" => 403,
            "TOKEN_MISSING" => 401,
            _ => status.as_u16(),
        };
        assert_eq!(status, expected, "{answer}");
        self.told(match status.is_success() {
            true => Ok(()),
            false => Err(reason.to_owned()),
        })
    }

    async fn over_grpc(
        &self,
        path: &str,
        message: &[u8],
        caller: Option<&str>,
    ) -> Result<Let, String> {
        let mut framed = BytesMut::new();
        frames::put_bytes(message, &mut framed);
        let mut request = http::Request::post(path).header(CONTENT_TYPE, "application/grpc");
        if let Some(caller) = caller {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token(caller)));
        }
        let request = request.body(Body::from(framed.freeze())).unwrap();
        let answer = self.port.router().oneshot(request).await.unwrap();
        let refused = tonic::Status::from_header_map(answer.headers());
        answer.into_body().collect().await.unwrap();
        self.told(match refused {
            None => Ok(()),
            Some(status) => Err(status
                .get_error_details()
                .error_info()
                .unwrap()
                .reason
                .clone()),
        })
    }

    async fn over_a_stream(
        &mut self,
        method: &str,
        request: Vec<u8>,
        caller: Option<&str>,
    ) -> Result<Let, String> {
        self.calls += 1;
        let call = CallRequest {
            number: self.calls,
            method: method.into(),
            request: request.into(),
            token: caller.map(token).unwrap_or_default(),
            ..CallRequest::default()
        };
        self.stream.calls.send(call).await.unwrap();
        let (number, answer) = self.stream.answer().await;
        assert_eq!(number, self.calls);
        self.told(answer.map(drop))
    }

    /// Returns what the service has got. A refused request never comes that far.
    fn told(&self, answer: Result<(), String>) -> Result<Let, String> {
        let seen = self.port.seen();
        assert_eq!(seen.is_some(), answer.is_ok(), "{answer:?}");
        answer.map(
            |()| match seen.is_some_and(|request| names_caller(&request)) {
                true => Let::Part,
                false => Let::All,
            },
        )
    }

    /// Asks as each caller.
    async fn check(&mut self, what: &str, ask: &Ask, needs: Needs) {
        for (may, rights) in MAY.iter().enumerate() {
            for (place, at) in PLACES.iter().enumerate() {
                let lets = needs
                    .iter()
                    .map(|(right, on)| match rights.contains(right) {
                        true => on.in_places()[place],
                        false => Let::Nothing,
                    });
                let expected = match lets.min() {
                    Some(Let::Nothing) | None => Err("NOT_ALLOWED".to_owned()),
                    Some(lets) => Ok(lets),
                };
                for answer in self.ask(ask, Some(&name_of(may, place))).await {
                    assert_eq!(answer, expected, "{what} with {rights:?} in {at:?}");
                }
            }
        }
    }
}

fn names_caller(request: &Request) -> bool {
    match request {
        Request::Here(Here::Read { read, .. }) => names_caller(read),
        Request::Here(Here::Changes { by, .. }) => by.is_some(),
        request => request.content().1.is_some(),
    }
}

#[tokio::test]
async fn every_operation_needs_its_rights_where_it_acts() {
    let mut ways = Ways::new().await;
    for operation in operations::all() {
        for route in &operation.routes {
            let path = route.path.replace("{namespace}", "n").replace("{id}", "a");
            let path = path.replace("{queue}", "q").replace("{queues}", "q");
            let path = path.replace("{key}", "a").replace("{name}", "s");
            let ask = Ask {
                method: route.method.clone(),
                path,
                body: match route.content(operation) {
                    Content::Query => String::new(),
                    Content::Json | Content::Raw(_) => json_of(&operation.name, route.path),
                },
            };
            // The stream has no token yet, or that of the last caller.
            let strangers = [
                ways.over_http(&ask, None).await,
                Err("TOKEN_MISSING".into()),
            ];
            assert_eq!(strangers[0], strangers[1], "{}", operation.name);
            let needs = needs(&operation.name, route.path);
            ways.check(&operation.name, &ask, needs).await;
        }
    }
}

fn json_of(operation: &str, path: &str) -> String {
    match (operation, path.contains("{queues}")) {
        ("claim", true) => "{}".to_owned(),
        _ => body(operation).to_string(),
    }
}

/// Returns each form of a part that a write can have, with the rights that it needs.
fn forms(of: &str, part: &str) -> Vec<(Value, Needs)> {
    const READ: Needs = &[("Read", On::Record), ("Create", On::Queue)];
    const READ_TASK: Needs = &[("Read", On::SomeQueue), ("Create", On::Queue)];
    const WRITE: Needs = &[("Write", On::Record)];
    const CREATE: Needs = &[("Create", On::Queue)];
    const CREATE_CHILD: Needs = &[("Create", On::Queue), ("Create", On::SomeQueue)];
    const WORK: Needs = &[("Work", On::SomeQueue)];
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
            let ways = protocol::message("Settle").fields.iter();
            let ways = ways.flat_map(|way| {
                let of_task = (json!({way.name: &task}), WORK);
                let of_record = (json!({way.name: &record}), WRITE);
                let can_be_of_record = ["extend", "release"].contains(&way.name);
                [Some(of_task), can_be_of_record.then_some(of_record)]
            });
            ways.flatten().collect()
        }
        new => panic!("say here which rights {new:?} needs"),
    }
}

#[tokio::test]
async fn each_part_of_a_write_needs_its_right() {
    let mut ways = Ways::new().await;
    let mut tried = 0;
    for (of, list) in [("Condition", "conditions"), ("Effect", "effects")] {
        for part in protocol::message(of).fields {
            assert!(matches!(part.kind, Kind::Message(_)));
            for (value, needs) in forms(of, part.name) {
                // A write has to have an effect.
                let mut write =
                    json!({"effects": [{"create": {"queue": "q", "task": {"id": "x"}}}]});
                write[list] = json!([{part.name: value}]);
                let ask = Ask {
                    method: Method::POST,
                    path: "/v1/namespaces/n/records:write".into(),
                    body: write.to_string(),
                };
                ways.check(&write.to_string(), &ask, needs).await;
                tried += 1;
            }
        }
    }
    assert!(tried > 12, "{tried}");
}
