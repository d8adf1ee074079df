//! Tests the gRPC health and reflection services, on a store that has access rules and without a token.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{Stream, StreamExt, stream};
use prost::Message;
use prost_reflect::DescriptorPool;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::net::client::Clients;
use server::net::listen::AtLimit;
use service::gate::Facts;
use service::pool::Pool;
use service::request::{Error, Request, Response};
use service::{AccessRules, Backend};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Streaming};
use tonic_prost::ProstCodec;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest::{self, *};
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse::{self, *};
use tonic_reflection::pb::v1::{
    ExtensionRequest, ServerReflectionRequest, ServerReflectionResponse,
};

use crate::access::{rule, rules};
use crate::fixture::*;
use state::model::Level;

const SOON: Duration = Duration::from_secs(60);
const SERVING: i32 = 1;
const NOT_SERVING: i32 = 2;
const SERVICE_UNKNOWN: i32 = 3;

struct FakeMember {
    facts: Mutex<Facts>,
    rules: AccessRules,
}

impl Backend for FakeMember {
    fn call(&self, request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        panic!("{request:?}")
    }

    fn check_ready(&self) -> Result<(), Error> {
        Ok(())
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        Some(&self.rules)
    }

    fn store_id(&self) -> &str {
        ""
    }

    fn leader(&self) -> Option<String> {
        None
    }

    fn check_leader(&self, _: &Request) -> Result<(), Error> {
        Ok(())
    }

    fn feature_level(&self) -> Level {
        Level::LATEST
    }

    fn facts(&self) -> Facts {
        *self.facts.lock().unwrap()
    }
}

struct Client {
    member: Arc<FakeMember>,
    pool: Arc<Pool>,
    channel: Channel,
}

impl Client {
    async fn connect(long_polls_max: usize) -> Client {
        let member = Arc::new(FakeMember {
            facts: Mutex::new(Facts::SERVING),
            rules: watch::channel(Some(rules(vec![rule("app", &["Read"], "n")]))).1,
        });
        let dispatcher = Dispatcher::new(member.clone(), Arc::default());
        let pool = Pool::new(4 << 20);
        let dispatcher = dispatcher.with_limits(pool.clone(), 2);
        let router = server::router(dispatcher, INCARNATION, OriginCheck::Https);
        let url = listen_with(
            router,
            2,
            AtLimit::EvictFairly(Clients::new(long_polls_max)),
        )
        .await;
        let endpoint = Channel::from_shared(url).unwrap();
        let endpoint = endpoint.initial_stream_window_size(4 << 10);
        let channel = endpoint.connect().await.unwrap();
        Client {
            member,
            pool,
            channel,
        }
    }

    fn set_facts(&self, change: fn(&mut Facts)) {
        let mut facts = self.member.facts.lock().unwrap();
        *facts = Facts::SERVING;
        change(&mut facts);
    }

    async fn call<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        path: String,
        requests: impl Stream<Item = Q> + Send + 'static,
    ) -> Streaming<R> {
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready().await.unwrap();
        let (request, path) = (tonic::Request::new(requests), path.parse().unwrap());
        let response = grpc.streaming(request, path, ProstCodec::<Q, R>::default());
        response.await.unwrap().into_inner()
    }

    /// prost encodes a scalar as a message with that one field, which is what the health messages are.
    async fn health(&self, method: &str, service: &str) -> Streaming<i32> {
        let path = format!("/grpc.health.v1.Health/{method}");
        self.call(path, stream::iter([service.to_owned()])).await
    }

    async fn reflect(
        &self,
        version: &str,
        queries: impl Stream<Item = MessageRequest> + Send + 'static,
    ) -> Streaming<ServerReflectionResponse> {
        let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let requests = queries.map(|query| ServerReflectionRequest {
            host: String::new(),
            message_request: Some(query),
        });
        self.call(path, requests).await
    }

    async fn look_up(&self, version: &str, query: MessageRequest) -> MessageResponse {
        let mut responses = self.reflect(version, stream::iter([query])).await;
        let response = next(&mut responses).await.unwrap();
        assert_eq!(next(&mut responses).await, Err(Code::Ok));
        response.message_response.unwrap()
    }

    /// Fails unless the response has all imports.
    async fn files(&self, query: MessageRequest) -> DescriptorPool {
        let FileDescriptorResponse(files) = self.look_up("v1", query.clone()).await else {
            panic!("{query:?}");
        };
        // The response has the encoding of a `FileDescriptorSet`.
        DescriptorPool::decode(&*files.encode_to_vec()).unwrap()
    }
}

/// Returns the next message, or the code that ended the stream.
async fn next<R>(responses: &mut Streaming<R>) -> Result<R, Code> {
    let message = timeout(SOON, responses.message()).await.unwrap();
    message.map_err(|status| status.code())?.ok_or(Code::Ok)
}

#[tokio::test]
async fn a_health_check_reports_whether_the_member_serves() {
    let client = Client::connect(0).await;
    let check = async |service: &str| next(&mut client.health("Check", service).await).await;
    assert_eq!(check("").await, Ok(SERVING));
    assert_eq!(check("taskstore.v1.Tasks").await, Ok(SERVING));
    assert_eq!(check("taskstore.v1.Admin").await, Err(Code::NotFound));
    let changes: [fn(&mut Facts); 4] = [
        |facts| facts.is_ready = false,
        |facts| facts.is_stopping = true,
        |facts| facts.awaits_access = true,
        |facts| facts.is_sealed = true,
    ];
    for change in changes {
        client.set_facts(change);
        assert_eq!(check("").await, Ok(NOT_SERVING));
    }
}

#[tokio::test]
async fn a_watch_reports_only_changes_and_ends_with_its_connection() {
    let client = Client::connect(2).await;
    let mut known = client.health("Watch", "").await;
    let mut unknown = client.health("Watch", "other").await;
    assert_eq!(next(&mut known).await, Ok(SERVING));
    assert_eq!(next(&mut unknown).await, Ok(SERVICE_UNKNOWN));
    client.set_facts(|facts| facts.is_fenced = true);
    assert_eq!(next(&mut known).await, Ok(NOT_SERVING));
    client.set_facts(|facts| facts.is_sealed = true);
    assert_eq!(next(&mut known).await, Err(Code::Unavailable));
    assert_eq!(next(&mut unknown).await, Err(Code::Unavailable));
}

#[tokio::test]
async fn open_streams_count_as_long_polls() {
    let client = Client::connect(1).await;
    let mut watch = client.health("Watch", "").await;
    assert_eq!(next(&mut watch).await, Ok(SERVING));
    let mut reflection = client.reflect("v1", stream::pending()).await;
    assert_eq!(next(&mut watch).await, Err(Code::ResourceExhausted));
    let _newest = client.health("Watch", "").await;
    assert_eq!(next(&mut reflection).await, Err(Code::ResourceExhausted));
}

#[tokio::test]
async fn reflection_describes_every_service_of_the_port() {
    let client = Client::connect(2).await;
    let list = client.look_up("v1", ListServices(String::new())).await;
    assert_eq!(
        client.look_up("v1alpha", ListServices(String::new())).await,
        list
    );
    let ListServicesResponse(list) = list else {
        panic!("{list:?}");
    };
    let mut names = Vec::new();
    for service in list.service {
        let pool = client
            .files(FileContainingSymbol(service.name.clone()))
            .await;
        let service = pool.get_service_by_name(&service.name).unwrap();
        assert_eq!(
            service.parent_file_descriptor_proto().source_code_info,
            None
        );
        names.push(service.name().to_owned());
    }
    names.sort();
    let expected = "Calls Health Queues Records Schedules ServerReflection ServerReflection Tasks";
    assert_eq!(names.join(" "), expected);
}

#[tokio::test]
async fn reflection_finds_files_symbols_and_extensions() {
    let client = Client::connect(2).await;
    let options = || "google.protobuf.FieldOptions".to_owned();
    let numbers = client
        .look_up("v1", AllExtensionNumbersOfType(options()))
        .await;
    let AllExtensionNumbersResponse(numbers) = numbers else {
        panic!("{numbers:?}");
    };
    let symbol = |name: &str| FileContainingSymbol(format!("taskstore.v1.{name}"));
    let symbols = ["Tasks.Claim", "Task", "Task.id", "TaskState", "limit"].map(symbol);
    let others = [
        FileByFilename("taskstore/v1/tasks.proto".into()),
        FileContainingExtension(ExtensionRequest {
            containing_type: options(),
            extension_number: numbers.extension_number[0],
        }),
    ];
    for query in symbols.into_iter().chain(others) {
        let pool = client.files(query).await;
        assert!(pool.get_service_by_name("taskstore.v1.Tasks").is_some());
    }
    let details = client
        .files(FileContainingSymbol("google.rpc.ErrorInfo".into()))
        .await;
    assert!(
        details
            .get_message_by_name("google.rpc.RetryInfo")
            .is_some()
    );
    for query in ["Tasks.Other", "Task.other", ""].map(symbol) {
        let response = client.look_up("v1", query).await;
        assert!(matches!(response, ErrorResponse(it) if it.error_code == Code::NotFound as i32));
    }
}

#[tokio::test]
async fn reflection_limits_requests_and_unread_responses() {
    let client = Client::connect(2).await;
    let long = stream::iter([FileByFilename("x".repeat(2_000))]);
    let mut responses = client.reflect("v1", long).await;
    assert_eq!(next(&mut responses).await, Err(Code::InvalidArgument));

    let queries = stream::repeat(ListServices(String::new())).take(1_000);
    let mut responses = client.reflect("v1", queries).await;
    let filled = async {
        while client.pool.used_bytes() < client.pool.bytes_max() / 4 {
            tokio::task::yield_now().await;
        }
    };
    timeout(SOON, filled).await.unwrap();
    let code = loop {
        if let Err(code) = next(&mut responses).await {
            break code;
        }
    };
    assert_eq!(code, Code::ResourceExhausted);
}
