//! Tests the client against members that serve streams, and fail in many ways.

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

/// The host of the leader, for members that name it.
const LEADER: &str = "127.0.0.2";

/// What a member does with the calls of one stream.
#[derive(Clone, Copy)]
enum Manner {
    /// Waits for this number of calls, and then answers the last one first.
    Answers(usize),
    /// Answers each call, and names another member as the leader.
    Follows,
    Refuses,
    /// Takes one call, and ends the stream.
    Leaves,
    /// Takes one call, and loses the stream.
    Fails,
    Waits,
}

struct Member {
    store: &'static str,
    manner: Manner,
    streams: Arc<AtomicUsize>,
    seen: mpsc::UnboundedSender<CallRequest>,
}

type Answers = mpsc::Sender<Result<CallAnswer, Status>>;

async fn converse(
    manner: Manner,
    mut calls: Streaming<CallRequest>,
    answers: Answers,
    seen: mpsc::UnboundedSender<CallRequest>,
) {
    let mut waiting = Vec::new();
    while let Ok(Some(call)) = calls.message().await {
        let _ = seen.send(call.clone());
        waiting.push(call);
        match manner {
            Manner::Answers(together) if waiting.len() < together => {}
            Manner::Answers(_) | Manner::Follows => {
                for call in waiting.drain(..).rev() {
                    let request = v1::CreateRequest::decode(call.request).unwrap();
                    let answer = v1::CreateResponse {
                        id: request.task.unwrap().id,
                        ..Default::default()
                    };
                    let answer = CallAnswer {
                        number: call.number,
                        answer: answer.encode_to_vec().into(),
                        leader: match manner {
                            Manner::Follows => LEADER.into(),
                            _ => String::new(),
                        },
                        ..Default::default()
                    };
                    answers.send(Ok(answer)).await.unwrap();
                }
            }
            Manner::Refuses => {
                let details =
                    ErrorDetails::with_error_info("NO_LEADER", "taskstore.dev", HashMap::new());
                let refused = Status::with_error_details(Code::Unavailable, "none", details);
                let answer = CallAnswer {
                    number: waiting.remove(0).number,
                    error: refused.details().to_vec().into(),
                    ..Default::default()
                };
                answers.send(Ok(answer)).await.unwrap();
            }
            Manner::Leaves => return,
            Manner::Fails => {
                answers.send(Err(Status::unknown("lost"))).await.unwrap();
                return;
            }
            Manner::Waits => {}
        }
    }
}

#[tonic::async_trait]
impl Calls for Member {
    type MakeStream = ReceiverStream<Result<CallAnswer, Status>>;

    async fn make(
        &self,
        request: Request<Streaming<CallRequest>>,
    ) -> Result<Response<Self::MakeStream>, Status> {
        self.streams.fetch_add(1, Ordering::Relaxed);
        let (answers, ready) = mpsc::channel(8);
        tokio::spawn(converse(
            self.manner,
            request.into_inner(),
            answers,
            self.seen.clone(),
        ));
        let mut response = Response::new(ReceiverStream::new(ready));
        let store = self.store.parse().unwrap();
        response.metadata_mut().insert(STORE_HEADER, store);
        Ok(response)
    }
}

struct Running {
    address: String,
    streams: Arc<AtomicUsize>,
    seen: mpsc::UnboundedReceiver<CallRequest>,
}

async fn member(manner: Manner) -> Running {
    member_of("here", "127.0.0.1:0", manner).await
}

async fn member_of(store: &'static str, address: &str, manner: Manner) -> Running {
    let (sender, seen) = mpsc::unbounded_channel();
    let streams = Arc::new(AtomicUsize::new(0));
    let member = Member {
        store,
        manner,
        streams: streams.clone(),
        seen: sender,
    };
    let listener = TcpListener::bind(address).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tonic::transport::Server::builder().add_service(CallsServer::new(member));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    Running {
        address,
        streams,
        seen,
    }
}

fn client(members: &[&Running]) -> TaskStoreClient {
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
async fn tasks_of_a_program_share_a_stream_and_each_gets_its_own_answer() {
    const TASKS: usize = 50;
    let member = member(Manner::Answers(TASKS)).await;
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
async fn a_call_that_a_member_leaves_behind_is_made_by_another() {
    for manner in [Manner::Leaves, Manner::Fails, Manner::Refuses] {
        let (mut leaving, mut staying) = (member(manner).await, member(Manner::Answers(1)).await);
        let client = client(&[&leaving, &staying]);
        assert_eq!(client.create(create("a")).await.unwrap().id, "a");
        let (first, second) = (leaving.seen.recv().await, staying.seen.recv().await);
        assert_eq!(first.unwrap().request, second.unwrap().request);
    }
}

#[tokio::test]
async fn calls_go_straight_to_the_leader_until_it_is_gone() {
    let mut follower = member(Manner::Follows).await;
    let address = follower.address.replace("127.0.0.1", LEADER);
    let mut leader = member_of("here", &address, Manner::Leaves).await;
    let client = client(&[&follower]);
    // The client connects to the leader beside its calls.
    let straight = loop {
        client.create(create("a")).await.unwrap();
        match leader.seen.try_recv() {
            Ok(call) => break call,
            Err(_) => while follower.seen.try_recv().is_ok() {},
        }
    };
    let again = follower.seen.recv().await.unwrap();
    assert_eq!(again.request, straight.request);
    client.create(create("b")).await.unwrap();
    assert!(follower.seen.recv().await.is_some());
}

#[tokio::test]
async fn a_leader_of_another_store_gets_no_calls() {
    let follower = member(Manner::Follows).await;
    let address = follower.address.replace("127.0.0.1", LEADER);
    let mut other = member_of("elsewhere", &address, Manner::Answers(1)).await;
    let client = client(&[&follower]);
    while other.streams.load(Ordering::Relaxed) == 0 {
        client.create(create("a")).await.unwrap();
    }
    for _ in 0..100 {
        client.create(create("a")).await.unwrap();
    }
    assert!(other.seen.try_recv().is_err());
}

#[tokio::test]
async fn only_a_lost_stream_leaves_in_doubt_what_was_done() {
    let refuses = member(Manner::Refuses).await;
    for (manner, is_in_doubt) in [(Manner::Leaves, false), (Manner::Fails, true)] {
        let member = member(manner).await;
        let client = client(&[&member, &refuses]).with_deadline(Duration::from_millis(300));
        let error = client.create(create("a")).await.unwrap_err();
        assert_eq!(error.reason() == "OUTCOME_UNKNOWN", is_in_doubt, "{error}");
    }
}

#[tokio::test]
async fn a_member_learns_that_nobody_waits_for_an_answer() {
    let mut member = member(Manner::Waits).await;
    let client = client(&[&member]);
    let caller = client.clone();
    let call = tokio::spawn(async move { caller.create(create("a")).await });
    let begun = member.seen.recv().await.unwrap();
    assert_eq!(begun.method, "/taskstore.v1.Tasks/Create");
    assert!(
        (1..=5_000).contains(&begun.timeout_ms),
        "{}",
        begun.timeout_ms
    );
    call.abort();
    let given_up = member.seen.recv().await.unwrap();
    assert_eq!(
        (given_up.number, given_up.method.as_str()),
        (begun.number, "")
    );
}
