//! Tests the service on a real Raft cluster, with failovers, disconnected callers and full disks.

mod bursts;
mod gate;
mod golden;
mod level;
mod partition;
mod slow_follower;
mod sustained_load;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use taskstore_proto::v1;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::claims::Grant;
use crate::error::AttemptError;
use crate::level::is_prepared;
use crate::metrics::Metrics;
use crate::pool::{Pool, Priority};
use crate::request::{
    ChangesAfter, Error, List, LocalRequest, Request, Response, UnavailableCause,
};
use crate::{Origin, Service};
use limits::{BATCH_ITEMS_MAX, COMMAND_BYTES_MAX, PIPELINED_COMMANDS_MIN, RESPONSE_BYTES_MAX};
use raft::consensus::Consensus;
use raft::testing::cluster::{Application, ClusterOf, id};
use raft::transport::peers::Peers;
use raft::transport::wire::MemberReport;
use state::commands::{
    Acquire, Action, Claim, Claimed, Command, Effect, ExtendLease, HeldLease, Lease, Outcome,
    Settle, SettleAction, Target, TaskAction, TaskFilter,
};
use state::model::{
    Budget, ByResource, CreateTasks, Creation, Key, Level, Name, Rejection, TaskId, TaskView, Token,
};
use state::query::{Selection, TaskPage};
use state::testing::records::{is_at, put, write};
use state::testing::{claim_of, creation};
use storage::shared_state::SharedState;

pub type Cluster = ClusterOf<Service>;
type CallResult = Result<Response, Error>;

const SOON: Duration = Duration::from_secs(60);
const A_WHILE_MS: u64 = 50_000;
const POOL_BYTES: usize = 256 << 20;
const WAITERS_MAX: usize = 4_096;

impl Application for Service {
    fn start(
        consensus: Consensus,
        store: Arc<SharedState>,
        peers: Arc<Peers>,
        own: watch::Receiver<MemberReport>,
    ) -> Service {
        Service::new(
            consensus,
            store,
            peers,
            own,
            Arc::new(Metrics::default()),
            Pool::new(POOL_BYTES),
            WAITERS_MAX,
        )
    }

    async fn respond(&self, request: Bytes, deadline: Instant) -> Bytes {
        self.serve_peer(request, deadline).await
    }
}

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

pub fn create_with(ids: &[String], lease_ms: u64, payload: &[u8]) -> Command {
    let task = |id: &String| {
        let task = v1::NewTask {
            id: id.clone(),
            lease_ms,
            max_attempts: 3,
            payload: Bytes::copy_from_slice(payload),
            ..Default::default()
        };
        let message = task.encode_to_vec().into();
        Creation::from_message(task, message)
    };
    Command::CreateTasks(CreateTasks {
        namespace: name("n"),
        queue: name("q"),
        tasks: ids.iter().map(task).collect(),
    })
}

/// No test reaches these budgets.
fn set_budgets() -> Command {
    Command::SetBudgets(ByResource::from_fn(|_| Budget {
        bytes: 1 << 40,
        member_id: id(1).0,
    }))
}

fn create(id: &str) -> Request {
    Request::Write(create_with(&[id.to_owned()], 60_000, b"work"))
}

fn claim(claim_id: &str, wait_ms: u64) -> Request {
    Request::Claim {
        claim: Claim {
            namespace: name("n"),
            queues: vec![name("q"), name("other")],
            max_tasks: 10,
            max_bytes: 1 << 20,
            lease_ms: 0,
            claim_id: claim_id.into(),
            worker: String::new(),
        },
        wait_ms,
    }
}

fn complete(id: &str, token: Token) -> Request {
    let lease = Lease {
        namespace: name("n"),
        id: TaskId::parse(id).unwrap(),
        token,
    };
    let action = SettleAction::Complete {
        result: Bytes::new(),
    };
    Request::Write(Command::Settle(vec![Settle { lease, action }]))
}

fn tasks(outcome: CallResult) -> Vec<Claimed<TaskView>> {
    match outcome {
        Ok(Response::Claimed(tasks)) => tasks,
        other => panic!("{other:?}"),
    }
}

/// Test helpers for a cluster of services.
pub trait Serving {
    async fn call(&self, n: u64, request: Request) -> CallResult;
    fn spawn_call(&self, n: u64, request: Request, origin: Origin) -> JoinHandle<CallResult>;
    fn follower(&self, leader: u64) -> u64;
    /// Returns a leader that serves requests.
    async fn serving_leader(&self) -> u64;
    /// Returns a leader that has lost its quorum.
    async fn leader_alone(&mut self) -> u64;
    fn view(&self, n: u64, id: &str) -> Option<v1::Task>;
    fn last_applied(&self, n: u64) -> u64;
    /// Waits until `holds` returns true, checking after each applied entry.
    async fn until(&self, n: u64, holds: impl Fn() -> bool);
    async fn parked(&self, n: u64, count: u64);
}

impl Serving for Cluster {
    async fn call(&self, n: u64, request: Request) -> CallResult {
        let service = &self.member(n).application;
        let deadline = Instant::now() + SOON;
        service.serve(request, Origin::Client, deadline).await
    }

    fn spawn_call(&self, n: u64, request: Request, origin: Origin) -> JoinHandle<CallResult> {
        let service = self.member(n).application.clone();
        tokio::spawn(async move { service.serve(request, origin, Instant::now() + SOON).await })
    }

    fn follower(&self, leader: u64) -> u64 {
        *self.running.keys().find(|n| **n != leader).unwrap()
    }

    async fn serving_leader(&self) -> u64 {
        let leader = self.leader().await;
        if !self.member(leader).store.read(is_prepared) {
            for command in [Command::SetLevel(Level::LATEST), set_budgets()] {
                self.call(leader, Request::Write(command)).await.unwrap();
            }
            for &n in self.running.keys() {
                self.until(n, || self.member(n).store.read(is_prepared))
                    .await;
            }
        }
        self.call(leader, claim("nobody", 0)).await.unwrap();
        leader
    }

    async fn leader_alone(&mut self) -> u64 {
        let leader = self.serving_leader().await;
        while self.running.len() > 1 {
            let follower = self.follower(leader);
            self.stop(follower).await;
        }
        leader
    }

    fn view(&self, n: u64, id: &str) -> Option<v1::Task> {
        let id = TaskId::parse(id).unwrap();
        self.member(n)
            .store
            .read(|state| Some(state.get(&name("n"), &id)?.task))
    }

    fn last_applied(&self, n: u64) -> u64 {
        let (applied, _) = self.member(n).store.applied_state();
        applied.map_or(0, |log_id| log_id.index)
    }

    async fn until(&self, n: u64, holds: impl Fn() -> bool) {
        let mut progress = self.member(n).store.progress();
        let held = progress.wait_for(|_| holds());
        tokio::time::timeout(SOON, held).await.unwrap().unwrap();
    }

    async fn parked(&self, n: u64, count: u64) {
        let parked = async {
            while self.member(n).application.waiters() != count {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(SOON, parked).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undelivered_tasks_are_released_without_counting_an_attempt() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    // The caller disconnects after the response is sent and before it is read.
    let claims = &cluster.member(leader).application.leader.claims;
    let Request::Claim { claim, .. } = claim("lost", 0) else {
        unreachable!()
    };
    let grant = claims.enter(claim, Instant::now()).unwrap().await.unwrap();
    assert!(!grant.as_ref().unwrap().is_empty());
    assert_eq!(cluster.view(leader, "a").unwrap().attempts, 1);
    drop(grant);
    let back = || {
        cluster
            .view(leader, "a")
            .is_some_and(|task| task.attempts == 0)
    };
    cluster.until(leader, back).await;
    assert_eq!(cluster.view(leader, "a").unwrap().lease_expirations, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_delivered_by_a_retry_are_not_released() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    let claims = &cluster.member(leader).application.leader.claims;
    let Request::Claim { claim: first, .. } = claim("again", 0) else {
        unreachable!()
    };
    let lost = claims.enter(first, Instant::now()).unwrap().await.unwrap();
    let kept = tasks(cluster.call(leader, claim("again", 0)).await);
    assert_eq!(kept.len(), 1);
    drop(lost);
    // A release would be in the log before this create.
    cluster.call(leader, create("b")).await.unwrap();
    let done = cluster.call(leader, complete("a", kept[0].token)).await;
    assert!(
        matches!(&done, Ok(Response::Outcome(Outcome::Settled(each))) if each[0].is_ok()),
        "{done:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_during_the_first_response_gets_the_same_tasks() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let claims = &cluster.member(leader).application.leader.claims;
    let enter = |claim_id: &str| {
        let Request::Claim { claim, .. } = claim(claim_id, 0) else {
            unreachable!()
        };
        claims.enter(claim, Instant::now() + SOON).unwrap()
    };
    let ids = async |outcome: oneshot::Receiver<Result<Grant, AttemptError>>| {
        let outcome = tokio::time::timeout(SOON / 2, outcome).await;
        let grant = outcome.expect("not only when its time is over").unwrap();
        let claimed = grant.unwrap().take().into_iter();
        let ids = claimed.map(|claimed| claimed.task.id.to_string());
        ids.collect::<Vec<String>>()
    };
    cluster.call(leader, create("a")).await.unwrap();
    let (gone, again) = (enter("c"), enter("c"));
    drop(gone);
    assert_eq!(ids(again).await, ["a"]);

    // One caller has disconnected, and the service cannot know which, because calls may be reordered.
    let (one, other) = (enter("d"), enter("d"));
    cluster.parked(leader, 2).await;
    cluster.call(leader, create("b")).await.unwrap();
    assert_eq!(ids(one).await, ["b"]);
    assert_eq!(ids(other).await, ["b"]);

    // A caller that got an empty response is no longer waiting.
    let silent = enter("e");
    cluster.parked(leader, 1).await;
    assert!(tasks(cluster.call(leader, claim("e", 0)).await).is_empty());
    cluster.call(leader, create("c")).await.unwrap();
    assert_eq!(ids(silent).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_call_that_arrives_late_takes_no_task_from_its_retry() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    let claims = &cluster.member(leader).application.leader.claims;
    let enter = async || {
        let Request::Claim { claim, .. } = claim("c", 0) else {
            unreachable!()
        };
        let grant = claims.enter(claim, Instant::now()).unwrap().await;
        grant.unwrap().unwrap()
    };
    let (retry, cancelled) = (enter().await, enter().await);
    let kept = retry.take();
    drop(cancelled);
    // This copy arrives when no other call is open.
    drop(enter().await);
    // A release would be in the log before this settle.
    let done = cluster.call(leader, complete("a", kept[0].token)).await;
    assert!(
        matches!(&done, Ok(Response::Outcome(Outcome::Settled(each))) if each[0].is_ok()),
        "{done:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_are_released_when_the_last_call_of_their_claim_ends() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    let claims = &cluster.member(leader).application.leader.claims;
    for is_first_gone_first in [true, false] {
        let enter = async || {
            let Request::Claim { claim, .. } = claim("c", 0) else {
                unreachable!()
            };
            let grant = claims.enter(claim, Instant::now()).unwrap().await;
            let grant = grant.unwrap().unwrap();
            assert_eq!(grant.tasks().len(), 1);
            grant
        };
        let (first, second) = (enter().await, enter().await);
        let (gone, left) = match is_first_gone_first {
            true => (first, second),
            false => (second, first),
        };
        drop(gone);
        // A release would be in the log before this entry.
        let entry = Request::Write(Command::Tick);
        cluster.call(leader, entry).await.unwrap();
        assert_eq!(cluster.view(leader, "a").unwrap().attempts, 1);
        drop(left);
        let back = || cluster.view(leader, "a").unwrap().attempts == 0;
        cluster.until(leader, back).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiters_fail_immediately_when_leadership_is_lost() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let waiting = cluster.spawn_call(leader, claim("w", A_WHILE_MS), Origin::Peer);
    cluster.parked(leader, 1).await;
    let to = cluster.follower(leader);
    assert!(
        cluster
            .member(leader)
            .consensus
            .transfer_leadership(id(to), SOON)
            .await
    );
    let outcome = tokio::time::timeout(SOON / 4, waiting).await.unwrap();
    assert!(
        matches!(
            outcome.unwrap(),
            Err(Error::Unavailable {
                cause: UnavailableCause::NoLeader,
                ..
            })
        ),
        "nothing was appended"
    );
    cluster.parked(leader, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_retried_on_the_next_leader_gets_the_same_tasks() {
    let mut cluster = Cluster::start(3).await;
    let first = cluster.serving_leader().await;
    for id in ["a", "b"] {
        cluster.call(first, create(id)).await.unwrap();
    }
    let before = tasks(cluster.call(first, claim("c", 0)).await);
    assert_eq!(before.len(), 2);
    cluster.stop(first).await;
    let second = cluster.serving_leader().await;
    let after = tasks(cluster.call(cluster.follower(second), claim("c", 0)).await);
    let held = |tasks: &[Claimed<TaskView>]| -> Vec<_> {
        let of = |claimed: &Claimed<TaskView>| (claimed.task.task.id.clone(), claimed.token);
        tasks.iter().map(of).collect()
    };
    assert_eq!(held(&before), held(&after));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_gets_a_task_created_through_another_member() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    let waiting = cluster.spawn_call(follower, claim("w", A_WHILE_MS), Origin::Client);
    cluster.parked(leader, 1).await;
    cluster.call(follower, create("a")).await.unwrap();
    let got = tasks(waiting.await.unwrap());
    assert_eq!(got[0].task.task.payload, "work");
    cluster.parked(leader, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_store_writes_only_one_tick_per_deadline() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let short = create_with(&["a".to_owned()], 1_500, b"");
    cluster.call(leader, Request::Write(short)).await.unwrap();
    let got = tasks(cluster.call(leader, claim("c", 0)).await);
    assert_eq!(got.len(), 1);
    let claimed_at = cluster.last_applied(leader);
    let idle = cluster.spawn_call(leader, claim("idle", A_WHILE_MS), Origin::Client);
    cluster.parked(leader, 1).await;
    // One tick ends the lease, and one its backoff. The third entry is the idle claim, which takes the task.
    let abandoned = || cluster.view(leader, "a").unwrap().lease_expirations == 1;
    cluster.until(leader, abandoned).await;
    assert_eq!(tasks(idle.await.unwrap()).len(), 1);
    assert_eq!(cluster.last_applied(leader), claimed_at + 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_nearly_full_disk_rejects_creates_everywhere_but_not_settles() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    cluster.call(leader, create("a")).await.unwrap();
    let token = tasks(cluster.call(leader, claim("c", 0)).await)[0].token;
    let own = &cluster.member(follower).own;
    own.send_modify(|facts| facts.disk_high_water = true);
    let mut tries = 0;
    // The leader learns of it with the next heartbeat.
    loop {
        tries += 1;
        match cluster.call(leader, create(&format!("b{tries}"))).await {
            Err(Error::DiskHighWater) => break,
            other => assert!(other.is_ok() && tries < 10_000, "{other:?}"),
        }
    }
    for n in 1..=3 {
        assert_eq!(
            cluster.call(n, create("c")).await,
            Err(Error::DiskHighWater),
            "through member {n}"
        );
    }
    cluster.call(follower, complete("a", token)).await.unwrap();
    assert_eq!(
        tasks(cluster.call(leader, claim("d", 0)).await).len(),
        (tries - 1).min(10)
    );
    let own = &cluster.member(follower).own;
    own.send_modify(|facts| facts.disk_high_water = false);
    while cluster.call(leader, create("c")).await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_of_many_large_tasks_passes_through_a_follower() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let payload = vec![7; 100 << 10];
    for n in 0..90 {
        let create = create_with(&[format!("t{n}")], 60_000, &payload);
        cluster.call(leader, Request::Write(create)).await.unwrap();
    }
    let (mut after_seq, mut seen) = (0, 0);
    loop {
        let list = List {
            namespace: name("n"),
            queue: name("q"),
            selection: Selection::default(),
            page_size: 1_000,
            after_seq,
            with_payload: true,
        };
        let follower = cluster.follower(leader);
        let page: TaskPage = match cluster.call(follower, Request::List(list)).await {
            Ok(Response::Page(page)) => page,
            other => panic!("{:?}", other.err()),
        };
        let bytes: usize = page
            .tasks
            .iter()
            .map(|shown| shown.task.payload.len())
            .sum();
        assert!(bytes <= RESPONSE_BYTES_MAX);
        seen += page.tasks.len();
        after_seq = page.next_after_seq;
        if after_seq == 0 {
            break;
        }
    }
    assert_eq!(seen, 90);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_command_is_rejected_and_the_leader_continues() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let large = create_with(&["a".to_owned()], 60_000, &vec![7; COMMAND_BYTES_MAX]);
    let rejected = cluster.call(leader, Request::Write(large)).await;
    assert!(
        matches!(rejected, Err(Error::TooLarge { .. })),
        "{rejected:?}"
    );
    cluster.call(leader, create("b")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_without_a_quorum_does_not_report_an_empty_queue() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader_alone().await;
    let service = &cluster.member(leader).application;
    let deadline = Instant::now() + Duration::from_secs(2);
    let outcome = service.serve(claim("c", 0), Origin::Client, deadline).await;
    assert!(
        matches!(outcome, Err(Error::Unavailable { .. })),
        "{outcome:?}"
    );
    // The write was appended and may still commit, so its outcome is unknown.
    let deadline = Instant::now() + Duration::from_secs(1);
    let outcome = service.serve(create("a"), Origin::Client, deadline).await;
    assert!(
        matches!(
            outcome,
            Err(Error::OutcomeUnknown { .. } | Error::Unavailable { .. })
        ),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn queued_commands_fail_without_being_appended_after_quorum_loss() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader_alone().await;
    let proposer = cluster.member(leader).application.proposer();
    let log_end = || cluster.member(leader).consensus.metrics().last_log_index;
    // After a slow commit, a command does not wait for the entry before it. It always waits for a full pipeline.
    let full = log_end().map(|index| index + limits::ENTRIES_IN_FLIGHT_MAX as u64);
    let (small, mut on_their_way) = (create_with(&["a".to_owned()], 60_000, b""), Vec::new());
    let mut before = log_end();
    while before < full {
        let propose = |_| proposer.propose(small.clone()).unwrap();
        on_their_way.extend((0..PIPELINED_COMMANDS_MIN).map(propose));
        while log_end() == before {
            tokio::task::yield_now().await;
        }
        before = log_end();
    }
    let outcome = cluster.call(leader, create("b")).await;
    assert!(
        matches!(outcome, Err(Error::Unavailable { .. })),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_proposals_count_against_the_pool() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader_alone().await;
    let proposer = cluster.member(leader).application.proposer();
    let log_end = || cluster.member(leader).consensus.metrics().last_log_index;
    // These commands fill the pipeline and never commit: one entry of one command, and two of the minimum batch size.
    // All later commands wait.
    let small = create_with(&["a".to_owned()], 60_000, b"");
    let mut begun = Vec::new();
    for commands in [1, PIPELINED_COMMANDS_MIN, PIPELINED_COMMANDS_MIN] {
        let before = log_end();
        let propose = |_| proposer.propose(small.clone()).unwrap();
        begun.extend((0..commands).map(propose));
        while log_end() == before {
            tokio::task::yield_now().await;
        }
    }
    let large = create_with(&["b".to_owned()], 60_000, &vec![7; 1 << 20]);
    for _ in 0..8 {
        drop(proposer.propose(large.clone()).unwrap());
    }
    let pool = &cluster.member(leader).application.leader.reader.pool;
    assert!(pool.used_bytes() > 8 << 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_memory_rejects_forwarded_creates_and_then_large_claims() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    let large = |id: &str| Request::Write(create_with(&[id.into()], 60_000, &vec![7; 100_000]));
    for id in ["a", "b"] {
        cluster.call(follower, large(id)).await.unwrap();
    }
    let pool = &cluster.member(leader).application.leader.reader.pool;
    let fill = |priority| {
        std::iter::from_fn(|| pool.reserve(None, 70_000, priority).ok()).collect::<Vec<_>>()
    };
    let is_overloaded = |result: CallResult| matches!(result, Err(Error::Overloaded { .. }));
    // Otherwise the create would be the only one of its size, and get a loan.
    let _alike = pool.reserve(None, 400_000, Priority::Normal);
    let _producers = fill(Priority::Normal);
    assert!(is_overloaded(cluster.call(follower, large("c")).await));
    let workers = fill(Priority::Worker);
    assert!(is_overloaded(cluster.call(follower, claim("x", 0)).await));
    drop(workers);
    let claimed = tasks(cluster.call(follower, claim("y", A_WHILE_MS)).await);
    assert_eq!(claimed[0].task.task.attempts, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_memory_rejects_a_forwarded_conflict_with_a_large_record() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let large = write("first", vec![], vec![put("large", &"7".repeat(100_000))]);
    let large = Request::Write(Command::Write(large));
    cluster.call(leader, large).await.unwrap();
    let request = || Request::WriteRecords {
        write: write("second", vec![is_at("large", 0)], vec![put("large", "")]),
        wait_ms: 0,
    };
    let pool = &cluster.member(leader).application.leader.reader.pool;
    let full = std::iter::from_fn(|| pool.reserve(None, 100_000, Priority::Normal).ok());
    let full = Vec::from_iter(full);
    let rejected = cluster.call(cluster.follower(leader), request()).await;
    assert!(matches!(rejected, Err(Error::Overloaded { .. })));
    drop(full);
    let conflict = cluster.call(cluster.follower(leader), request()).await;
    let Ok(Response::Outcome(Outcome::Written(Ok(conflict)))) = conflict else {
        panic!("{conflict:?}");
    };
    assert_eq!(conflict.found[0].value.len(), 100_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_the_waiter_limit_the_namespace_with_the_most_loses_its_oldest_claim() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let claims = &cluster.member(leader).application.leader.claims;
    let until = Instant::now() + SOON;
    let enter = |n: usize| {
        let Request::Claim { mut claim, .. } = claim(&format!("c{n}"), 0) else {
            unreachable!()
        };
        if [0, WAITERS_MAX].contains(&n) {
            claim.namespace = name("bystander");
        }
        claims.enter(claim, until).unwrap()
    };
    let mut waiting: Vec<_> = (0..=WAITERS_MAX).map(enter).collect();
    let evicted = waiting.remove(1).await.unwrap().err().unwrap();
    assert!(matches!(evicted.into_error(), Error::Overloaded { .. }));
    cluster.parked(leader, WAITERS_MAX as u64).await;
    assert!(tasks(cluster.call(leader, claim("no wait", 0)).await).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_long_poll_fails_when_the_leader_is_lost() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let left = cluster.follower(leader);
    let call = ChangesAfter {
        namespace: name("n"),
        prefix: String::new(),
        after_revision: 0,
        after_key: None,
    };
    let changes = Request::Local(LocalRequest::Changes {
        query: call,
        wait_ms: A_WHILE_MS,
        by: None,
    });
    let waiting = cluster.spawn_call(left, changes, Origin::Client);
    cluster.parked(left, 1).await;
    for other in (1..=3).filter(|n| *n != left) {
        cluster.stop(other).await;
    }
    let ended = waiting.await.unwrap();
    let no_leader = UnavailableCause::NoLeader;
    assert!(
        matches!(&ended, Err(Error::Unavailable { cause, .. }) if *cause == no_leader),
        "{ended:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_for_a_deleted_task_returns_immediately() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    let read = |state: &state::State| state.get(&name("n"), &TaskId::parse("a").unwrap());
    let seen = cluster.member(leader).store.read(read).unwrap();
    let delete = Command::Act(TaskAction {
        namespace: name("n"),
        target: Target::Ids(vec![TaskId::parse("a").unwrap()]),
        action: Action::Delete,
        seen: None,
    });
    cluster.call(leader, Request::Write(delete)).await.unwrap();
    let waits = &cluster.member(leader).application.leader.long_polls;
    let ended = waits.finished(Box::new(seen), Instant::now() + SOON);
    let ended = tokio::time::timeout(SOON / 2, ended).await;
    ended.expect("not only when its time is over").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retried_acquire_returns_the_remaining_lease_time() {
    const LEASE_MS: u64 = 60_000;
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let key = Key::parse("lock").unwrap();
    let effect = Effect::Acquire(Acquire {
        key: key.clone(),
        holder: String::new(),
        lease_ms: LEASE_MS,
        ephemeral: false,
    });
    let acquire = |id: &str| Request::WriteRecords {
        write: write(id, Vec::new(), vec![effect.clone()]),
        wait_ms: 0,
    };
    let follower = cluster.follower(leader);
    let first = cluster.call(follower, acquire("a")).await;
    let Ok(Response::Acquired { written, .. }) = &first else {
        panic!("{first:?}");
    };
    let token = written.revision;
    // Each retry's entry advances lease time.
    let again = async |n| {
        tokio::time::sleep(Duration::from_millis(5)).await;
        let outcome = cluster.call(n, acquire("a")).await;
        let Ok(Response::Acquired { written, lease_ms }) = outcome else {
            panic!("{outcome:?}");
        };
        assert_eq!(written.revision, token);
        lease_ms
    };
    let (sooner, later) = (again(leader).await, again(follower).await);
    assert!(
        LEASE_MS > sooner && sooner > later && later > 0,
        "{sooner} {later}"
    );
    let held = HeldLease::Record {
        key,
        token: Token(token),
    };
    let shorten = Effect::Extend(ExtendLease { held, lease_ms: 1 });
    let shorten = Request::WriteRecords {
        write: write("b", Vec::new(), vec![shorten]),
        wait_ms: 0,
    };
    cluster.call(leader, shorten).await.unwrap();
    assert_eq!(again(leader).await, 0, "the lease has ended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_command_does_not_hide_the_other_outcomes() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let small = create_with(&["a".to_owned()], 60_000, b"");
    let large = create_with(&["b".to_owned()], 60_000, &vec![7; COMMAND_BYTES_MAX]);
    let each = Request::WriteEach(vec![small, large.clone()]);
    let outcome = cluster.call(leader, each).await;
    let Ok(Response::Outcomes(outcomes)) = &outcome else {
        panic!("{:?}", outcome.err());
    };
    assert!(matches!(&outcomes[0], Outcome::Created(each) if each[0].is_ok()));
    assert!(
        matches!(&outcomes[1], Outcome::Settled(each) if matches!(each[0], Err(Rejection::Quota { .. })))
    );
    let none = cluster.call(leader, Request::WriteEach(vec![large])).await;
    assert!(
        matches!(none, Err(Error::TooLarge { .. })),
        "nothing was done"
    );
}

/// Enough tasks for three entries of 10,000 each.
const MANY: usize = 25_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_bulk_action_reports_its_progress() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let ids: Vec<String> = (0..MANY).map(|number| format!("t{number}")).collect();
    for ids in ids.chunks(BATCH_ITEMS_MAX) {
        let create = Request::Write(create_with(ids, 60_000, b""));
        cluster.call(leader, create).await.unwrap();
    }
    let filter = TaskFilter {
        queue: name("q"),
        selection: Selection::default(),
        kind: String::new(),
        finished_from_ms: 0,
        finished_before_ms: 0,
        after_seq: 0,
    };
    let cancel = Command::Act(TaskAction {
        namespace: name("n"),
        target: Target::Filter(filter),
        action: Action::Cancel,
        seen: None,
    });
    let acting = cluster.spawn_call(leader, Request::Write(cancel), Origin::Client);
    let is_first_cancelled = || {
        let first = cluster.view(leader, "t0").unwrap();
        first.state() == v1::TaskState::Cancelled
    };
    cluster.until(leader, is_first_cancelled).await;
    cluster.member(leader).raft.shutdown().await.unwrap();
    let outcome = acting.await.unwrap();
    let Ok(Response::Outcome(Outcome::ActedOnAll {
        tasks,
        next_after_seq,
    })) = outcome
    else {
        panic!("{outcome:?}");
    };
    let changed = 10_000..MANY as u64;
    assert!(changed.contains(&tasks) && next_after_seq > 0, "{tasks}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_claim_gets_its_task_with_the_entry_that_creates_it() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let mut entries = Vec::new();
    for number in 0..20 {
        let waiting = claim(&format!("c{number}"), A_WHILE_MS);
        let waiting = cluster.spawn_call(leader, waiting, Origin::Client);
        cluster.parked(leader, 1).await;
        let before = cluster.last_applied(leader);
        let created = cluster.call(leader, create(&format!("t{number}"))).await;
        created.unwrap();
        assert_eq!(tasks(waiting.await.unwrap()).len(), 1);
        entries.push(cluster.last_applied(leader) - before);
    }
    assert_eq!(entries, [1; 20]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_early_claim_keeps_waiting_if_nothing_is_created() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create("a")).await.unwrap();
    assert_eq!(tasks(cluster.call(leader, claim("c", 0)).await).len(), 1);
    let waiting = cluster.spawn_call(leader, claim("w", A_WHILE_MS), Origin::Client);
    cluster.parked(leader, 1).await;
    // The task already exists, so nothing is created.
    cluster.call(leader, create("a")).await.unwrap();
    cluster.call(leader, create("b")).await.unwrap();
    let got = tasks(waiting.await.unwrap());
    assert_eq!(got[0].task.task.id, "b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_respond_like_the_leader() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    let traced = v1::NewTask {
        traceparent: "00-1".into(),
        ..Default::default()
    };
    let create = Command::CreateTasks(CreateTasks {
        namespace: name("n"),
        queue: name("q"),
        tasks: vec![creation("a", traced)],
    });
    cluster.call(leader, Request::Write(create)).await.unwrap();
    let get = Request::Get {
        namespace: name("n"),
        id: TaskId::parse("a").unwrap(),
        with_payload: true,
    };
    let got = cluster.call(follower, get.clone()).await.unwrap();
    assert!(!got.carried()[0].bytes().is_empty());
    assert_eq!(cluster.call(leader, get).await, Ok(got));
    let mut claimed = Vec::new();
    for n in [follower, leader] {
        claimed.push(tasks(cluster.call(n, claim("c", 0)).await).remove(0).task);
    }
    assert_eq!(claimed[0], claimed[1]);
    assert_eq!(claimed[0].task.payload, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_queue_delete_keeps_the_pause_and_the_limits() {
    use state::commands::{ConfigureQueue, SettingsChange};
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let settings = v1::QueueSettings {
        max_concurrency: 1,
        ..Default::default()
    };
    let set = |change| {
        let (namespace, queue) = (name("n"), name("q"));
        Command::ConfigureQueue(ConfigureQueue {
            namespace,
            queue,
            change,
        })
    };
    let ids: Vec<String> = (0..=limits::TICK_ITEMS_MAX)
        .map(|n| n.to_string())
        .collect();
    let creates = ids
        .chunks(BATCH_ITEMS_MAX)
        .map(|ids| create_with(ids, 1_000, b""));
    let setup = [
        set(SettingsChange::Settings(state::model::Encoded(settings))),
        set(SettingsChange::Paused(true)),
    ];
    for command in setup.into_iter().chain(creates) {
        cluster.call(leader, Request::Write(command)).await.unwrap();
    }
    let member = cluster.member(leader);
    let delete = Request::DeleteQueue {
        namespace: name("n"),
        queue: name("q"),
        with_tasks: true,
    };
    let queue = || {
        member
            .store
            .read(|state| state.queue(&name("n"), &name("q"), 0))
    };

    // The deadline leaves time for one entry at most, and one entry cannot delete all tasks.
    let deadline = Instant::now() + crate::bulk::ACT_MARGIN;
    let response = member
        .application
        .serve(delete.clone(), Origin::Client, deadline)
        .await;
    if let Ok(Response::QueueDeleted { outcome, .. }) = response {
        assert!(
            matches!(*outcome, Outcome::Queue(Ok(left)) if left.0.stats.unwrap().available == 1)
        );
    }
    assert_eq!((queue().paused, queue().settings), (true, Some(settings)));

    cluster.call(leader, delete).await.unwrap();
    assert_eq!(
        (queue().paused, queue().settings),
        (false, Some(Default::default()))
    );
    assert_eq!(member.store.read(|state| state.task_rows()), 0);
}
