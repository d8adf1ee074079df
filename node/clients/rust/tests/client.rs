//! Tests retries, failover and the worker against mock members that serve unary gRPC.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use taskstore_api::v1::records_server::{Records, RecordsServer};
use taskstore_api::v1::tasks_server::{Tasks, TasksServer};
use taskstore_api::{
    Context, Endpoints, Failure, Health, INCARNATION_HEADER, Outcome, Router, TaskStoreClient,
    Trust, Worker, v1,
};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt};

#[derive(Debug, PartialEq)]
enum Received {
    Create(String),
    Claim(v1::ClaimRequest),
    Extend,
    /// An extend with progress.
    Progress(String),
    Complete(v1::CompleteRequest),
    Fail(v1::FailRequest),
    Write(v1::WriteRequest),
}

#[derive(Clone)]
struct MockMember {
    received: mpsc::UnboundedSender<Received>,
    /// Scripted responses: an error, or `None` for success. Once they run out, every call succeeds.
    responses: Arc<Mutex<VecDeque<Option<Status>>>>,
    /// Tasks that the first claim returns.
    tasks: Arc<Mutex<Vec<v1::ClaimedTask>>>,
    /// The incarnation header of each create.
    incarnations: Arc<Mutex<Vec<Option<u16>>>>,
}

/// Id of a task whose claim long-polls for longer than its lease.
const LATE: &str = "late";
const LEASE: Duration = Duration::from_millis(300);

/// The incarnation of every member in these tests.
const INCARNATION: u16 = 2;

fn rejection(code: Code, reason: &str) -> Status {
    let details = ErrorDetails::with_error_info(reason, "taskstore.dev", HashMap::new());
    Status::with_error_details(code, "rejected", details)
}

impl MockMember {
    fn respond<T>(&self, received: Received, body: T) -> Result<Response<T>, Status> {
        let _ = self.received.send(received);
        match self.responses.lock().unwrap().pop_front().flatten() {
            Some(rejection) => Err(rejection),
            None => {
                let mut response = Response::new(body);
                let metadata = response.metadata_mut();
                metadata.insert(INCARNATION_HEADER, INCARNATION.into());
                Ok(response)
            }
        }
    }
}

type GrpcResult<T> = Result<Response<T>, Status>;

fn unimplemented<T>() -> GrpcResult<T> {
    Err(Status::unimplemented("not part of these tests"))
}

#[tonic::async_trait]
impl Tasks for MockMember {
    async fn list_workflows(
        &self,
        _: Request<v1::ListWorkflowsRequest>,
    ) -> GrpcResult<v1::ListWorkflowsResponse> {
        unimplemented()
    }
    async fn create(&self, request: Request<v1::CreateRequest>) -> GrpcResult<v1::CreateResponse> {
        let incarnations = request.metadata().get(INCARNATION_HEADER);
        let incarnations =
            incarnations.map(|incarnations| incarnations.to_str().unwrap().parse().unwrap());
        self.incarnations.lock().unwrap().push(incarnations);
        let id = request.into_inner().task.unwrap_or_default().id;
        self.respond(
            Received::Create(id.clone()),
            v1::CreateResponse {
                id,
                revision: 1,
                existed: false,
            },
        )
    }
    async fn claim(&self, request: Request<v1::ClaimRequest>) -> GrpcResult<v1::ClaimResponse> {
        let request = request.into_inner();
        let tasks = std::mem::take(&mut *self.tasks.lock().unwrap());
        match tasks.first().and_then(|first| first.task.as_ref()) {
            None => std::future::pending().await,
            Some(task) if task.id == LATE => tokio::time::sleep(2 * LEASE).await,
            Some(_) => {}
        }
        self.respond(Received::Claim(request), v1::ClaimResponse { tasks })
    }
    async fn extend(&self, request: Request<v1::ExtendRequest>) -> GrpcResult<v1::ExtendResponse> {
        let request = request.into_inner();
        self.respond(
            match request.progress.is_empty() {
                true => Received::Extend,
                false => Received::Progress(request.progress),
            },
            v1::ExtendResponse {
                lease_ms: match request.lease_ms {
                    0 => LEASE.as_millis() as u64,
                    asked => asked,
                },
            },
        )
    }
    async fn complete(
        &self,
        request: Request<v1::CompleteRequest>,
    ) -> GrpcResult<v1::SettleResponse> {
        self.respond(
            Received::Complete(request.into_inner()),
            v1::SettleResponse::default(),
        )
    }
    async fn fail(&self, request: Request<v1::FailRequest>) -> GrpcResult<v1::SettleResponse> {
        self.respond(
            Received::Fail(request.into_inner()),
            v1::SettleResponse::default(),
        )
    }
    async fn create_batch(
        &self,
        _: Request<v1::CreateBatchRequest>,
    ) -> GrpcResult<v1::CreateBatchResponse> {
        unimplemented()
    }
    async fn release(&self, _: Request<v1::ReleaseRequest>) -> GrpcResult<v1::SettleResponse> {
        unimplemented()
    }
    async fn settle_batch(
        &self,
        _: Request<v1::SettleBatchRequest>,
    ) -> GrpcResult<v1::SettleBatchResponse> {
        unimplemented()
    }
    async fn run(&self, _: Request<v1::RunRequest>) -> GrpcResult<v1::SettleResponse> {
        unimplemented()
    }
    async fn cancel(&self, _: Request<v1::CancelRequest>) -> GrpcResult<v1::SettleResponse> {
        unimplemented()
    }
    async fn delete(&self, _: Request<v1::DeleteRequest>) -> GrpcResult<v1::SettleResponse> {
        unimplemented()
    }
    async fn act(&self, _: Request<v1::ActRequest>) -> GrpcResult<v1::ActResponse> {
        unimplemented()
    }
    async fn get(&self, _: Request<v1::GetRequest>) -> GrpcResult<v1::Task> {
        unimplemented()
    }
    async fn list(&self, _: Request<v1::ListRequest>) -> GrpcResult<v1::ListResponse> {
        unimplemented()
    }
    async fn check_leases(
        &self,
        _: Request<v1::CheckLeasesRequest>,
    ) -> GrpcResult<v1::CheckLeasesResponse> {
        unimplemented()
    }
    async fn count(&self, _: Request<v1::CountRequest>) -> GrpcResult<v1::CountResponse> {
        unimplemented()
    }
    async fn get_workflow(&self, _: Request<v1::GetWorkflowRequest>) -> GrpcResult<v1::Workflow> {
        unimplemented()
    }
    async fn list_workers(
        &self,
        _: Request<v1::ListWorkersRequest>,
    ) -> GrpcResult<v1::ListWorkersResponse> {
        unimplemented()
    }
    async fn list_failures(
        &self,
        _: Request<v1::ListFailuresRequest>,
    ) -> GrpcResult<v1::ListFailuresResponse> {
        unimplemented()
    }
    async fn queue_stats(
        &self,
        _: Request<v1::QueueStatsRequest>,
    ) -> GrpcResult<v1::QueueStatsResponse> {
        unimplemented()
    }
    async fn list_queues(
        &self,
        _: Request<v1::ListQueuesRequest>,
    ) -> GrpcResult<v1::ListQueuesResponse> {
        unimplemented()
    }
    async fn list_members(
        &self,
        _: Request<v1::ListMembersRequest>,
    ) -> GrpcResult<v1::ListMembersResponse> {
        unimplemented()
    }
}

#[tonic::async_trait]
impl Records for MockMember {
    async fn write(&self, request: Request<v1::WriteRequest>) -> GrpcResult<v1::WriteResponse> {
        let written = v1::WriteResponse {
            done: true,
            ..Default::default()
        };
        self.respond(Received::Write(request.into_inner()), written)
    }
    async fn get(&self, _: Request<v1::GetRecordsRequest>) -> GrpcResult<v1::GetRecordsResponse> {
        unimplemented()
    }
    async fn list(
        &self,
        _: Request<v1::ListRecordsRequest>,
    ) -> GrpcResult<v1::ListRecordsResponse> {
        unimplemented()
    }
    async fn changes(&self, _: Request<v1::ChangesRequest>) -> GrpcResult<v1::ChangesResponse> {
        unimplemented()
    }
}

struct MockHandle {
    address: String,
    tasks: Arc<Mutex<Vec<v1::ClaimedTask>>>,
    incarnations: Arc<Mutex<Vec<Option<u16>>>>,
    received: mpsc::UnboundedReceiver<Received>,
}

impl MockHandle {
    async fn expect_claim(&mut self) {
        let next = self.received.recv().await;
        assert!(matches!(next, Some(Received::Claim(_))), "{next:?}");
    }

    async fn expect_complete(&mut self) {
        let next = self.received.recv().await;
        assert!(matches!(next, Some(Received::Complete(_))), "{next:?}");
    }
}

async fn member(responses: Vec<Option<Status>>, tasks: Vec<v1::ClaimedTask>) -> MockHandle {
    let (sender, received) = mpsc::unbounded_channel();
    let member = MockMember {
        received: sender,
        responses: Arc::new(Mutex::new(responses.into())),
        tasks: Arc::new(Mutex::new(tasks)),
        incarnations: Arc::default(),
    };
    let (incarnations, tasks) = (member.incarnations.clone(), member.tasks.clone());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
    let server = tonic::transport::Server::builder()
        .add_service(RecordsServer::new(member.clone()))
        .add_service(TasksServer::new(member));
    tokio::spawn(server.serve_with_incoming(incoming));
    MockHandle {
        address,
        tasks,
        incarnations,
        received,
    }
}

fn client(addresses: &[&str]) -> TaskStoreClient {
    let addresses = addresses
        .iter()
        .map(|address| (*address).to_owned())
        .collect();
    TaskStoreClient::connect(&Endpoints {
        addresses,
        trust: Trust::Plain,
    })
    .unwrap()
}

fn create() -> v1::CreateRequest {
    v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(v1::NewTask::default()),
    }
}

/// Nothing listens on port 1, and the system never assigns it to a connection.
const CLOSED: &str = "127.0.0.1:1";

#[tokio::test]
async fn a_create_is_retried_with_the_same_id() {
    let rejections = vec![
        Some(rejection(Code::Unavailable, "NO_LEADER")),
        Some(rejection(Code::DeadlineExceeded, "OUTCOME_UNKNOWN")),
        Some(Status::unknown("the connection was lost")),
    ];
    let mut member = member(rejections, Vec::new()).await;
    let created = client(&[CLOSED, &member.address])
        .create(create())
        .await
        .unwrap();
    assert!(!created.id.is_empty());
    for _ in 0..4 {
        assert_eq!(
            member.received.recv().await,
            Some(Received::Create(created.id.clone()))
        );
    }
}

#[tokio::test]
async fn the_client_sends_its_incarnation_and_fails_over_from_a_stale_member() {
    let new = member(vec![None, Some(Status::unavailable("away"))], Vec::new()).await;
    let rejection = rejection(Code::FailedPrecondition, "WRONG_INCARNATION");
    let old = member(vec![Some(rejection)], Vec::new()).await;
    let client = client(&[&new.address, &old.address]);
    client.create(create()).await.unwrap();
    client.create(create()).await.unwrap();
    let sent = |member: &MockHandle| member.incarnations.lock().unwrap().clone();
    let latest = Some(INCARNATION);
    assert_eq!(sent(&new), [None, latest, latest]);
    assert_eq!(sent(&old), [latest]);

    let kept = client.incarnation();
    let restarted = self::client(&[&new.address]).with_incarnation(kept);
    restarted.create(create()).await.unwrap();
    assert_eq!(sent(&new), [None, latest, latest, latest]);
}

#[tokio::test]
async fn a_transaction_is_retried_with_the_same_id_and_the_remaining_wait() {
    let unknown = rejection(Code::DeadlineExceeded, "OUTCOME_UNKNOWN");
    let mut running = member(vec![Some(unknown)], Vec::new()).await;
    let client = client(&[&running.address]);
    let write = v1::WriteRequest {
        wait_ms: 10_000,
        ..Default::default()
    };
    assert!(client.write(write).await.unwrap().done);
    let (Some(Received::Write(first)), Some(Received::Write(again))) =
        (running.received.recv().await, running.received.recv().await)
    else {
        panic!("the transaction was not retried");
    };
    assert!(!first.request_id.is_empty());
    assert_eq!(first.request_id, again.request_id);
    assert!(again.wait_ms < first.wait_ms && first.wait_ms <= 10_000);
}

fn full(reason: &str) -> Status {
    let mut details = ErrorDetails::with_error_info(reason, "taskstore.dev", HashMap::new());
    details.set_retry_info(Some(Duration::from_millis(1)));
    Status::with_error_details(Code::ResourceExhausted, "full", details)
}

#[tokio::test]
async fn overload_is_retried_but_a_full_disk_is_not() {
    let rejections = vec![Some(full("QUOTA")), None, Some(full("DISK_HIGH_WATER"))];
    let mut member = member(rejections, Vec::new()).await;
    let client = client(&[&member.address]);
    client.create(create()).await.unwrap();
    let error = client.create(create()).await.unwrap_err();
    assert_eq!(error.reason(), "DISK_HIGH_WATER");
    for _ in 0..3 {
        member.received.recv().await.unwrap();
    }
    assert!(member.received.try_recv().is_err());
}

/// Otherwise the caller would create the task again under a new id.
#[tokio::test]
async fn an_unknown_outcome_is_not_masked_by_a_later_error() {
    let lost = [Some(Status::unknown("the connection was lost"))];
    let no_leader = |times| vec![Some(rejection(Code::Unavailable, "NO_LEADER")); times];
    let later = [no_leader(3), vec![Some(full("DISK_HIGH_WATER"))]].concat();
    for (first, reason) in [(&lost[..], "OUTCOME_UNKNOWN"), (&[], "DISK_HIGH_WATER")] {
        let member = member([first, &later].concat(), Vec::new()).await;
        let client = client(&[&member.address]);
        let error = client.create(create()).await.unwrap_err();
        assert_eq!(error.reason(), reason, "{error}");
    }
}

/// The clock stands still, so the deadline cannot cut an attempt short, which would make its outcome unknown.
#[tokio::test(start_paused = true)]
async fn a_call_that_ends_at_its_deadline_keeps_a_known_outcome() {
    // A blocking task keeps tokio from advancing the clock.
    let (_clock, stopped) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || stopped.recv());
    let no_leader = Some(rejection(Code::Unavailable, "NO_LEADER"));
    let lost = Some(Status::unknown("the connection was lost"));
    for (first, reason) in [(&no_leader, "NO_LEADER"), (&lost, "OUTCOME_UNKNOWN")] {
        let responses = [vec![first.clone()], vec![no_leader.clone(); 100]].concat();
        let member = member(responses, Vec::new()).await;
        // The first backoff would pass this deadline.
        let client = client(&[&member.address]).with_deadline(Duration::from_millis(2));
        let error = client.create(create()).await.unwrap_err();
        assert_eq!(error.reason(), reason, "{error}");
    }
}

/// The listener acts like a Service: clients stay connected to a member that was fenced after they had
/// connected.
#[tokio::test]
async fn the_client_reconnects_to_get_away_from_an_unready_member() {
    let fenced = vec![Some(rejection(Code::Unavailable, "NOT_READY")); 10_000];
    let (fenced, serving) = (member(fenced, vec![]).await, member(vec![], vec![]).await);
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = service.local_addr().unwrap().to_string();
    let first = fenced.address.clone();
    tokio::spawn(async move {
        for number in 0..i32::MAX {
            let (mut inbound, _) = service.accept().await.unwrap();
            let to = if number < 3 { &first } else { &serving.address };
            let mut outbound = TcpStream::connect(to).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut inbound, &mut outbound).await });
        }
    });
    let client = client(&[&address]);
    client.create(create()).await.unwrap();
    assert!(!fenced.incarnations.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_permanent_error_is_not_retried() {
    let mut member = member(
        vec![Some(rejection(Code::AlreadyExists, "DUPLICATE"))],
        Vec::new(),
    )
    .await;
    let error = client(&[&member.address])
        .create(create())
        .await
        .unwrap_err();
    assert_eq!(
        (error.code, error.reason()),
        (Code::AlreadyExists, "DUPLICATE")
    );
    member.received.recv().await.unwrap();
    assert!(member.received.try_recv().is_err());
}

#[tokio::test]
async fn an_unreachable_store_fails_at_the_deadline() {
    let client = client(&[CLOSED]).with_deadline(Duration::from_millis(100));
    let error = client.create(create()).await.unwrap_err();
    assert!(error.message.contains("unreachable"), "{error}");
}

fn claimed(id: &str, lease_ms: u64) -> v1::ClaimedTask {
    let task = v1::Task {
        namespace: "n".into(),
        queue: "q".into(),
        id: id.into(),
        payload: id.to_owned().into(),
        ..Default::default()
    };
    v1::ClaimedTask {
        task: Some(task),
        lease_token: 5,
        lease_ms,
    }
}

fn worker(client: TaskStoreClient) -> Worker {
    Worker {
        client,
        namespace: "n".into(),
        queues: vec!["q".into()],
        parallel: 8,
        lease_ms: 0,
        wait_ms: 1_000,
        name: "w".into(),
    }
}

#[tokio::test]
async fn a_worker_settles_with_the_result_of_its_handler() {
    let tasks = vec![
        claimed("good", 60_000),
        claimed("bad", 60_000),
        claimed("panics", 60_000),
    ];
    let mut member = member(Vec::new(), tasks).await;
    let (stop, stopped) = oneshot::channel::<()>();
    let worker = worker(client(&[&member.address]));
    let running = tokio::spawn(async move {
        let handler = |task: v1::Task| async move {
            match task.id.as_str() {
                "good" => Ok(task.payload),
                "bad" => Err(Failure {
                    error: "bad".into(),
                    discard: true,
                    ..Failure::default()
                }),
                other => panic!("{other}"),
            }
        };
        worker.run(handler, async { drop(stopped.await) }).await;
    });
    let Some(Received::Claim(claim)) = member.received.recv().await else {
        panic!()
    };
    assert_eq!((claim.max_tasks, claim.worker.as_str()), (8, "w"));
    let (mut completed, mut failed) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        match member.received.recv().await.unwrap() {
            Received::Complete(request) => completed.push(request),
            Received::Fail(request) => {
                failed.push((request.lease.unwrap().id, request.error, request.discard))
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(completed.len(), 1);
    assert_eq!(completed[0].result, "good");
    failed.sort();
    assert_eq!(failed[0], ("bad".into(), "bad".into(), true));
    assert_eq!(
        failed[1],
        (
            "panics".into(),
            "the handler panicked: panics".into(),
            false
        )
    );
    stop.send(()).unwrap();
    running.await.unwrap();
}

#[tokio::test]
async fn a_worker_retries_a_settle_past_the_deadline_while_there_is_no_leader() {
    let no_leader = vec![Some(rejection(Code::Unavailable, "NO_LEADER")); 20];
    let responses = [vec![None], no_leader].concat();
    let mut member = member(responses, vec![claimed("good", 60_000)]).await;
    let client = client(&[&member.address]).with_deadline(Duration::from_millis(30));
    let running = tokio::spawn(async move {
        let handler = |task: v1::Task| async move { Ok(task.payload) };
        worker(client).run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    for _ in 0..21 {
        member.expect_complete().await;
    }
    running.abort();
}

#[tokio::test]
async fn a_worker_claims_the_next_task_before_the_last_one_is_settled() {
    let rejections = 20;
    let no_leader = vec![Some(rejection(Code::Unavailable, "NO_LEADER")); rejections];
    let responses = [vec![None], no_leader].concat();
    let mut member = member(responses, vec![claimed("first", 60_000)]).await;
    let client = client(&[&member.address]).with_deadline(Duration::from_millis(30));
    let tasks = member.tasks.clone();
    let running = tokio::spawn(async move {
        let handler = move |task: v1::Task| {
            tasks.lock().unwrap().push(claimed("second", 60_000));
            async move { Ok(task.payload) }
        };
        let worker = Worker {
            parallel: 1,
            ..worker(client)
        };
        worker.run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    let mut completes = 0;
    while let Some(Received::Complete(_)) = member.received.recv().await {
        completes += 1;
    }
    assert!(completes <= rejections, "the claim waited for the settle");
    running.abort();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_failed_extend_is_retried_while_the_lease_lasts() {
    let no_leader = vec![Some(rejection(Code::Unavailable, "NO_LEADER")); 8];
    let responses = [vec![None], no_leader].concat();
    let mut member = member(responses, vec![claimed("slow", 4_500)]).await;
    let client = client(&[&member.address]).with_deadline(Duration::from_millis(50));
    let running = tokio::spawn(async move {
        let handler = |task: v1::Task| async move {
            tokio::time::sleep(Duration::from_millis(4_600)).await;
            Ok(task.payload)
        };
        worker(client).run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    let settled = loop {
        match member.received.recv().await {
            Some(Received::Extend) => {}
            settled => break settled,
        }
    };
    assert!(
        matches!(settled, Some(Received::Complete(_))),
        "{settled:?}"
    );
    running.abort();
}

/// Sends a message when it is dropped.
struct DropSignal(mpsc::UnboundedSender<()>);

impl Drop for DropSignal {
    fn drop(&mut self) {
        let _ = self.0.send(());
    }
}

#[tokio::test]
async fn a_worker_renews_the_lease_and_cancels_the_handler_when_it_is_lost() {
    // The claim and two extends succeed; the third extend comes too late.
    let responses = vec![
        None,
        None,
        None,
        Some(rejection(Code::FailedPrecondition, "LEASE_LOST")),
    ];
    let mut member = member(responses, vec![claimed("slow", 300)]).await;
    let (sender, mut dropped) = mpsc::unbounded_channel();
    let worker = worker(client(&[&member.address]));
    let running = tokio::spawn(async move {
        let handler = move |_| {
            let guard = DropSignal(sender.clone());
            async move {
                std::future::pending::<()>().await;
                drop(guard);
                Ok("never".into())
            }
        };
        worker.run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    for _ in 0..3 {
        assert_eq!(member.received.recv().await, Some(Received::Extend));
    }
    dropped.recv().await.unwrap();
    running.abort();
}

#[tokio::test]
async fn a_task_runs_even_if_the_long_poll_outlasted_its_lease() {
    let lease_ms = LEASE.as_millis() as u64;
    let mut member = member(Vec::new(), vec![claimed(LATE, lease_ms)]).await;
    let worker = worker(client(&[&member.address]));
    let running = tokio::spawn(async move {
        let handler = |task: v1::Task| async move {
            tokio::time::sleep(LEASE / 2).await;
            Ok(task.payload)
        };
        worker.run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    assert_eq!(member.received.recv().await, Some(Received::Extend));
    while let Some(received) = member.received.recv().await {
        match received {
            Received::Extend => {}
            Received::Complete(_) => break,
            other => panic!("{other:?}"),
        }
    }
    running.abort();
}

#[tokio::test]
async fn a_rejected_result_fails_the_attempt_and_a_long_error_is_truncated() {
    let too_large = Some(rejection(Code::InvalidArgument, "TOO_LARGE"));
    let tasks = vec![claimed("large", 60_000)];
    let mut member = member(vec![None, too_large], tasks).await;
    let first = worker(client(&[&member.address]));
    let running = tokio::spawn(async move {
        let handler = |task: v1::Task| async move { Ok(task.payload) };
        first.run(handler, std::future::pending()).await;
    });
    member.expect_claim().await;
    member.expect_complete().await;
    let Some(Received::Fail(failed)) = member.received.recv().await else {
        panic!("expected a fail request");
    };
    assert!(failed.error.contains("rejected"), "{}", failed.error);
    running.abort();

    *member.tasks.lock().unwrap() = vec![claimed("wordy", 60_000)];
    let second = worker(client(&[&member.address]));
    let running = tokio::spawn(async move {
        let handler =
            |_| async { Err::<_, Failure>(std::io::Error::other("é".repeat(9_999)).into()) };
        second.run(handler, std::future::pending()).await;
    });
    loop {
        match member.received.recv().await {
            Some(Received::Fail(failed)) => break assert_eq!(failed.error.len(), 4_096),
            Some(Received::Claim(_)) => {}
            other => panic!("{other:?}"),
        }
    }
    running.abort();
}

const MINUTE_MS: u64 = 60_000;

/// Runs a worker with one slot until the test ends.
fn dispatch<F>(member: &MockHandle, handler: fn(Context) -> F) -> Health
where
    F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
{
    let worker = Worker {
        lease_ms: MINUTE_MS,
        ..Worker::new(client(&[&member.address]), "n")
    };
    let router = Router::new().route_raw("q", "", handler);
    let (health, work) = worker.dispatch(router, std::future::pending(), Duration::ZERO);
    tokio::spawn(work);
    health
}

#[tokio::test]
async fn progress_is_throttled_and_the_last_report_precedes_a_failure() {
    let mut member = member(Vec::new(), vec![claimed("a", MINUTE_MS)]).await;
    let start = std::time::Instant::now();
    dispatch(&member, |context| async move {
        for page in 1..=50 {
            context.progress(page.to_string())?;
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        Err(Failure::new("bad page"))
    });
    member.expect_claim().await;
    let mut sent = Vec::new();
    while let Some(Received::Progress(progress)) = member.received.recv().await {
        sent.push(progress);
    }
    assert_eq!(sent.last().unwrap(), "50");
    assert!(
        sent.len() as u64 <= 2 + start.elapsed().as_secs(),
        "{sent:?}"
    );
}

/// A task with a timeout of a minute, as a repeated claim returns it near the end of that minute.
fn nearly_timed_out() -> v1::ClaimedTask {
    let mut claimed = claimed("hangs", 900);
    claimed.task.as_mut().unwrap().timeout_ms = MINUTE_MS;
    claimed
}

struct LogLines(mpsc::UnboundedSender<Vec<u8>>);

impl std::io::Write for LogLines {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let _ = self.0.send(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn an_ignored_timeout_is_logged_as_a_failure_and_not_as_a_lost_lease() {
    let (sender, mut lines) = mpsc::unbounded_channel();
    let writer = move || LogLines(sender.clone());
    tracing_subscriber::fmt().json().with_writer(writer).init();
    let lost = Some(rejection(Code::FailedPrecondition, "LEASE_LOST"));
    let member = member(vec![None, lost], vec![nearly_timed_out()]).await;
    dispatch(&member, |_| std::future::pending());
    // The other tests log here too.
    let line = loop {
        let line: serde_json::Value = serde_json::from_slice(&lines.recv().await.unwrap()).unwrap();
        if line["fields"]["id"] == "hangs" {
            break line;
        }
    };
    assert_eq!(line["fields"]["message"], "task failed");
    assert_eq!(line["fields"]["error"], "the attempt timed out");
}

#[tokio::test]
async fn a_busy_worker_is_healthy() {
    let mut member = member(Vec::new(), vec![claimed("a", MINUTE_MS)]).await;
    let health = dispatch(&member, |context| async move {
        context.progress("started")?;
        std::future::pending().await
    });
    assert!(!health.is_healthy());
    member.expect_claim().await;
    member.received.recv().await;
    assert!(health.is_healthy());
}
