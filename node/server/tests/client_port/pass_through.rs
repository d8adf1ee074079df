//! Tests that a task reaches the log as sent, and that its pass-through ("carried") fields come back unchanged, even
//! unknown ones.

use std::sync::{Arc, Mutex};

use axum::body::Body;
use bytes::BytesMut;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use prost::Message;
use prost::encoding::{bytes as nested, double, string};
use serde_json::json;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use service::request::{Error, Request, Response};
use service::testing::FakeBackend;
use state::commands::{Command, Outcome};
use state::testing::{World, id, name};
use taskstore_api::frames::{HEAD_BYTES, put_bytes};
use taskstore_api::v1;
use tokio::time::Instant;
use tower::ServiceExt;

use crate::fixture::INCARNATION;
use crate::stream::CallStream;

/// A real state machine, and the encoding of the last command.
struct Store(Mutex<World>, Mutex<Vec<u8>>);

impl Store {
    fn apply(&self, world: &mut World, command: &Command) -> Response {
        let mut logged = self.1.lock().unwrap();
        *logged = command.encode();
        Response::Outcome(world.one(postcard::from_bytes(&logged).unwrap()))
    }
}

impl FakeBackend for Store {
    fn call(&self, request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        let mut world = self.0.lock().unwrap();
        let response = match request {
            Request::Write(command) => self.apply(&mut world, &command),
            Request::WriteRecords { write, .. } => self.apply(&mut world, &Command::Write(write)),
            Request::Claim { claim, .. } => {
                let Outcome::Claimed(tasks) = world.one(Command::Claim(claim)) else {
                    panic!("a claim has another outcome");
                };
                Response::Claimed(
                    tasks
                        .iter()
                        .flat_map(|one| world.state.view_claimed(one))
                        .collect(),
                )
            }
            Request::Get { namespace, id, .. } => {
                Response::Task(Box::new(world.state.get(&namespace, &id).unwrap()))
            }
            Request::List(list) => Response::Page(world.state.list(
                (&list.namespace, &list.queue),
                &list.selection,
                0,
                9,
                false,
            )),
            other => panic!("{other:?}"),
        };
        Box::pin(async { Ok(response) })
    }
}

/// Uses the call stream, or unary gRPC.
struct Client {
    store: Arc<Store>,
    router: server::Handler,
    stream: Option<CallStream>,
}

impl Client {
    async fn new(has_stream: bool) -> Client {
        let world = World::new();
        let store = Arc::new(Store(Mutex::new(world), Mutex::default()));
        let router = server::router(
            Dispatcher::new(store.clone(), Arc::default()),
            INCARNATION,
            OriginCheck::Https,
        );
        let stream = match has_stream {
            true => Some(CallStream::open(router.clone()).await),
            false => None,
        };
        Client {
            store,
            router,
            stream,
        }
    }

    async fn call(&mut self, method: &str, request: Vec<u8>) -> Result<Vec<u8>, String> {
        let method = format!("/taskstore.v1.{method}");
        if let Some(stream) = &mut self.stream {
            let call = v1::CallRequest {
                method,
                request: request.into(),
                ..Default::default()
            };
            stream.calls.send(call).await.unwrap();
            return stream.response().await.1;
        }
        let mut body = BytesMut::new();
        put_bytes(&request, &mut body);
        let request = http::Request::post(method).header("content-type", "application/grpc");
        let request = request.body(Body::from(body.freeze())).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        Ok(body[HEAD_BYTES..].to_vec())
    }
}

/// Pass-through fields from a newer client: out of order, one of them fixed-width. Task `b` has none.
fn later(id: &str) -> Vec<u8> {
    let mut fields = Vec::new();
    if id != "b" {
        double::encode(777, &1.5, &mut fields);
        string::encode(100, &format!("trace of {id}"), &mut fields);
        string::encode(102, &format!("baggage of {id}"), &mut fields);
    }
    fields
}

fn new_task(id: &str) -> Vec<u8> {
    let task = v1::NewTask {
        id: id.into(),
        ..Default::default()
    };
    [later(id), task.encode_to_vec()].concat()
}

/// Encodes `outer` with the `inner` messages as field `number`.
fn holding(outer: impl Message, number: u32, inner: &[Vec<u8>]) -> Vec<u8> {
    let mut encoded = outer.encode_to_vec();
    nested::encode_repeated(number, inner, &mut encoded);
    encoded
}

fn create(task: Vec<u8>) -> Vec<u8> {
    let create = v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: None,
    };
    holding(create, 3, &[task])
}

fn effect(task: Vec<u8>) -> Vec<u8> {
    let create = v1::CreateTask {
        queue: "q".into(),
        task: None,
    };
    holding((), 5, &[holding(create, 2, &[task])])
}

fn write(effect: Vec<u8>) -> Vec<u8> {
    let write = v1::WriteRequest {
        namespace: "n".into(),
        request_id: "w".into(),
        ..Default::default()
    };
    holding(write, 4, &[effect])
}

/// Field 1 of a message, still encoded. Every response has its tasks there.
#[derive(Message)]
struct First {
    #[prost(bytes = "vec", repeated, tag = "1")]
    items: Vec<Vec<u8>>,
}

fn first(encoded: &[u8]) -> Vec<Vec<u8>> {
    First::decode(encoded).unwrap().items
}

#[tokio::test]
async fn known_and_unknown_pass_through_fields_come_back_unchanged() {
    for has_stream in [false, true] {
        let mut client = Client::new(has_stream).await;
        let (namespace, queue) = (|| "n".to_owned(), || "q".to_owned());
        client
            .call("Tasks/Create", create(new_task("a")))
            .await
            .unwrap();
        let batch = v1::CreateBatchRequest {
            namespace: namespace(),
            queue: queue(),
            tasks: Vec::new(),
        };
        let batch = holding(batch, 3, &[new_task("b"), new_task("c")]);
        client.call("Tasks/CreateBatch", batch).await.unwrap();
        let delete = v1::effect::Effect::Delete(v1::Delete { key: "k".into() });
        let write = v1::WriteRequest {
            namespace: namespace(),
            effects: vec![v1::Effect {
                effect: Some(delete),
            }],
            ..Default::default()
        };
        let write = holding(write, 4, &[effect(new_task("d"))]);
        client.call("Records/Write", write).await.unwrap();

        let get = v1::GetRequest {
            namespace: namespace(),
            id: "c".into(),
            ..Default::default()
        };
        let got = client.call("Tasks/Get", get.encode_to_vec()).await.unwrap();
        let list = v1::ListRequest {
            namespace: namespace(),
            queue: queue(),
            ..Default::default()
        };
        let listed = client
            .call("Tasks/List", list.encode_to_vec())
            .await
            .unwrap();
        let claim = v1::ClaimRequest {
            namespace: namespace(),
            queues: vec![queue()],
            max_tasks: 9,
            ..Default::default()
        };
        let claimed = client
            .call("Tasks/Claim", claim.encode_to_vec())
            .await
            .unwrap();
        let leases = v1::ClaimResponse::decode(&claimed[..]).unwrap().tasks;
        assert!(leases.iter().all(|one| one.lease_token > 0));

        let claimed = first(&claimed).into_iter().flat_map(|one| first(&one));
        let mut ids = String::new();
        for encoded in [got].into_iter().chain(first(&listed)).chain(claimed) {
            let task = v1::Task::decode(&encoded[..]).unwrap();
            ids += &task.id;
            let carried = later(&task.id);
            let known = v1::Task {
                traceparent: String::new(),
                ..task
            };
            assert_eq!(encoded, [known.encode_to_vec(), carried].concat());
        }
        assert_eq!(ids, "cabcdabcd");
    }
}

#[tokio::test]
async fn the_log_has_a_task_byte_for_byte_as_it_was_sent() {
    let mut client = Client::new(true).await;
    for (method, request, task) in [
        ("Tasks/Create", create(new_task("a")), new_task("a")),
        ("Tasks/Create", create(new_task("")), new_task("")),
        ("Records/Write", write(effect(new_task("c"))), new_task("c")),
    ] {
        client.call(method, request).await.unwrap();
        let logged = client.store.1.lock().unwrap();
        assert!(
            logged.windows(task.len()).any(|bytes| bytes == task),
            "{method}"
        );
    }
    assert_eq!(client.store.0.lock().unwrap().state.task_rows(), 3);
}

#[tokio::test]
async fn a_part_of_a_task_that_was_never_checked_does_not_reach_the_log() {
    let mut client = Client::new(true).await;
    let unchecked = v1::NewTask {
        priority: 200,
        ..Default::default()
    };
    let delete = v1::Effect {
        effect: Some(v1::effect::Effect::Delete(v1::Delete::default())),
    };
    // Each `oneof` case replaces the previous one.
    let parts = [
        effect(unchecked.encode_to_vec()),
        delete.encode_to_vec(),
        effect(new_task("a")),
    ];
    client
        .call("Records/Write", write(parts.concat()))
        .await
        .unwrap();
    let world = client.store.0.lock().unwrap();
    let shown = world.state.get(&name("n"), &id("a")).unwrap();
    assert_eq!(
        (shown.task.priority, shown.carried.bytes()),
        (0, &later("a")[..])
    );
}

#[tokio::test]
async fn a_retried_transaction_may_change_its_trace_but_not_its_labels() {
    let mut client = Client::new(true).await;
    let mut send = async |traceparent: &str, label: &str| {
        let task = v1::NewTask {
            id: "a".into(),
            traceparent: traceparent.into(),
            labels: vec![label.into()],
            ..Default::default()
        };
        client
            .call("Records/Write", write(effect(task.encode_to_vec())))
            .await
    };
    let done = send("00-1", "customer=7").await.unwrap();
    assert_eq!(send("00-2", "customer=7").await, Ok(done));
    let rejected = send("00-1", "customer=8").await.unwrap_err();
    assert!(rejected.contains("REQUEST_ID_REUSED"), "{rejected}");
}

#[tokio::test]
async fn unknown_pass_through_fields_count_against_the_size_limit() {
    let mut client = Client::new(true).await;
    let mut task = new_task("b");
    string::encode(102, &"x".repeat(limits::DETAILS_BYTES_MAX), &mut task);
    assert!(client.call("Tasks/Create", create(task)).await.is_err());
    assert_eq!(client.store.0.lock().unwrap().state.task_rows(), 0);
}

#[tokio::test]
async fn an_empty_trace_in_json_takes_no_memory() {
    let memory = async |body: serde_json::Value| {
        let client = Client::new(false).await;
        let request = http::Request::post(crate::fixture::TASKS).body(Body::from(body.to_string()));
        let response = client
            .router
            .clone()
            .oneshot(request.unwrap())
            .await
            .unwrap();
        assert!(response.status().is_success());
        client
            .store
            .0
            .lock()
            .unwrap()
            .state
            .total_bytes(state::model::Resource::Memory)
    };
    let plain = memory(json!({})).await;
    assert_eq!(
        memory(json!({"traceparent": "", "tracestate": ""})).await,
        plain
    );
    assert!(memory(json!({"traceparent": "00-1", "tracestate": ""})).await > plain);
}
