//! Tests multiplexing, leader hints and failover against mock members that serve the `Calls` stream.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use prost::Message;
use taskstore_api::v1::calls_server::{Calls, CallsServer};
use taskstore_api::v1::{self, CallAnswer, CallRequest};
use taskstore_api::{Endpoints, STORE_HEADER, TaskStoreClient, Trust};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_types::{ErrorDetails, StatusExt};

/// The host in leader hints.
const LEADER: &str = "127.0.0.2";

/// How a mock member handles the calls on a stream.
#[derive(Clone, Copy)]
enum Behaviour {
    /// Waits for this many calls, and responds in reverse order.
    Responds(usize),
    /// Responds to each call with a leader hint.
    Follows,
    Rejects,
    /// Receives one call, and ends the stream gracefully.
    ShutsDown,
    /// Receives one call, and fails the stream.
    Fails,
    Hangs,
}

struct MockMember {
    store: &'static str,
    behaviour: Behaviour,
    streams: Arc<AtomicUsize>,
    received: mpsc::UnboundedSender<CallRequest>,
}

type Responses = mpsc::Sender<Result<CallAnswer, Status>>;

async fn serve(
    behaviour: Behaviour,
    mut calls: Streaming<CallRequest>,
    responses: Responses,
    received: mpsc::UnboundedSender<CallRequest>,
) {
    let mut waiting = Vec::new();
    while let Ok(Some(call)) = calls.message().await {
        let _ = received.send(call.clone());
        waiting.push(call);
        match behaviour {
            Behaviour::Responds(batch) if waiting.len() < batch => {}
            Behaviour::Responds(_) | Behaviour::Follows => {
                for call in waiting.drain(..).rev() {
                    let request = v1::CreateRequest::decode(call.request).unwrap();
                    let answer = v1::CreateResponse {
                        id: request.task.unwrap().id,
                        ..Default::default()
                    };
                    let answer = CallAnswer {
                        number: call.number,
                        answer: answer.encode_to_vec().into(),
                        leader: match behaviour {
                            Behaviour::Follows => LEADER.into(),
                            _ => String::new(),
                        },
                        ..Default::default()
                    };
                    responses.send(Ok(answer)).await.unwrap();
                }
            }
            Behaviour::Rejects => {
                let details =
                    ErrorDetails::with_error_info("NO_LEADER", "taskstore.dev", HashMap::new());
                let rejection = Status::with_error_details(Code::Unavailable, "rejected", details);
                let answer = CallAnswer {
                    number: waiting.remove(0).number,
                    error: rejection.details().to_vec().into(),
                    ..Default::default()
                };
                responses.send(Ok(answer)).await.unwrap();
            }
            Behaviour::ShutsDown => return,
            Behaviour::Fails => {
                responses.send(Err(Status::unknown("lost"))).await.unwrap();
                return;
            }
            Behaviour::Hangs => {}
        }
    }
}

#[tonic::async_trait]
impl Calls for MockMember {
    type MakeStream = ReceiverStream<Result<CallAnswer, Status>>;

    async fn make(
        &self,
        request: Request<Streaming<CallRequest>>,
    ) -> Result<Response<Self::MakeStream>, Status> {
        self.streams.fetch_add(1, Ordering::Relaxed);
        let (responses, ready) = mpsc::channel(8);
        tokio::spawn(serve(
            self.behaviour,
            request.into_inner(),
            responses,
            self.received.clone(),
        ));
        let mut response = Response::new(ReceiverStream::new(ready));
        let store = self.store.parse().unwrap();
        response.metadata_mut().insert(STORE_HEADER, store);
        Ok(response)
    }
}

struct MockHandle {
    address: String,
    streams: Arc<AtomicUsize>,
    received: mpsc::UnboundedReceiver<CallRequest>,
}

async fn member(behaviour: Behaviour) -> MockHandle {
    member_of("here", "127.0.0.1:0", behaviour).await
}

async fn member_of(store: &'static str, address: &str, behaviour: Behaviour) -> MockHandle {
    let (sender, received) = mpsc::unbounded_channel();
    let streams = Arc::new(AtomicUsize::new(0));
    let member = MockMember {
        store,
        behaviour,
        streams: streams.clone(),
        received: sender,
    };
    let listener = TcpListener::bind(address).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tonic::transport::Server::builder().add_service(CallsServer::new(member));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    MockHandle {
        address,
        streams,
        received,
    }
}

fn client(members: &[&MockHandle]) -> TaskStoreClient {
    let addresses = members.iter().map(|member| member.address.clone());
    let endpoints = Endpoints {
        addresses: addresses.collect(),
        trust: Trust::Plain,
    };
    TaskStoreClient::connect(&endpoints).unwrap()
}

fn create(id: &str) -> v1::CreateRequest {
    let task = v1::NewTask {
        id: id.into(),
        ..Default::default()
    };
    v1::CreateRequest {
        task: Some(task),
        ..Default::default()
    }
}

#[tokio::test]
async fn concurrent_calls_share_a_stream_and_get_their_own_responses() {
    const TASKS: usize = 50;
    let member = member(Behaviour::Responds(TASKS)).await;
    let client = client(&[&member]);
    for _ in 0..3 {
        let calls = (0..TASKS).map(|number| {
            let client = client.clone();
            async move {
                let id = format!("t-{number}");
                assert_eq!(client.create(create(&id)).await.unwrap().id, id);
            }
        });
        join_all(calls).await;
    }
    assert_eq!(member.streams.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn an_unfinished_call_fails_over_to_another_member() {
    for behaviour in [Behaviour::ShutsDown, Behaviour::Fails, Behaviour::Rejects] {
        let (mut leaving, mut staying) = (
            member(behaviour).await,
            member(Behaviour::Responds(1)).await,
        );
        let client = client(&[&leaving, &staying]);
        assert_eq!(client.create(create("a")).await.unwrap().id, "a");
        let (first, second) = (leaving.received.recv().await, staying.received.recv().await);
        assert_eq!(first.unwrap().request, second.unwrap().request);
    }
}

#[tokio::test]
async fn calls_go_straight_to_the_leader_until_it_is_gone() {
    let mut follower = member(Behaviour::Follows).await;
    let address = follower.address.replace("127.0.0.1", LEADER);
    let mut leader = member_of("here", &address, Behaviour::ShutsDown).await;
    let client = client(&[&follower]);
    // The client dials the leader in the background.
    let direct = loop {
        client.create(create("a")).await.unwrap();
        match leader.received.try_recv() {
            Ok(call) => break call,
            Err(_) => while follower.received.try_recv().is_ok() {},
        }
    };
    let again = follower.received.recv().await.unwrap();
    assert_eq!(again.request, direct.request);
    client.create(create("b")).await.unwrap();
    assert!(follower.received.recv().await.is_some());
}

#[tokio::test]
async fn a_leader_of_another_store_gets_no_calls() {
    let follower = member(Behaviour::Follows).await;
    let address = follower.address.replace("127.0.0.1", LEADER);
    let mut other = member_of("elsewhere", &address, Behaviour::Responds(1)).await;
    let client = client(&[&follower]);
    while other.streams.load(Ordering::Relaxed) == 0 {
        client.create(create("a")).await.unwrap();
    }
    for _ in 0..100 {
        client.create(create("a")).await.unwrap();
    }
    assert!(other.received.try_recv().is_err());
}

/// The clock stands still, so the deadline cannot cut an attempt short, which would also make its outcome unknown.
#[tokio::test(start_paused = true)]
async fn only_a_failed_stream_makes_the_outcome_unknown() {
    // A blocking task keeps tokio from advancing the clock.
    let (_clock, stopped) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || stopped.recv());
    let rejects = member(Behaviour::Rejects).await;
    for (behaviour, is_unknown) in [(Behaviour::ShutsDown, false), (Behaviour::Fails, true)] {
        let member = member(behaviour).await;
        // The first backoff would pass this deadline.
        let client = client(&[&member, &rejects]).with_deadline(Duration::from_millis(2));
        let error = client.create(create("a")).await.unwrap_err();
        assert_eq!(error.reason() == "OUTCOME_UNKNOWN", is_unknown, "{error}");
    }
}

#[tokio::test]
async fn dropping_a_call_cancels_it_on_the_member() {
    let mut member = member(Behaviour::Hangs).await;
    let client = client(&[&member]);
    let caller = client.clone();
    let call = tokio::spawn(async move { caller.create(create("a")).await });
    let started = member.received.recv().await.unwrap();
    assert_eq!(started.method, "/taskstore.v1.Tasks/Create");
    assert!(
        (1..=5_000).contains(&started.timeout_ms),
        "{}",
        started.timeout_ms
    );
    call.abort();
    let cancellation = member.received.recv().await.unwrap();
    assert_eq!(
        (cancellation.number, cancellation.method.as_str()),
        (started.number, "")
    );
}
