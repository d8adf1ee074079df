//! Tests that a burst of commands makes no entry costly, and leases no task that is not delivered.

use futures::future::join_all;

use super::*;
use crate::claims::MEMORY_WAIT;
use crate::pool::Permit;
use limits::ENTRY_WEIGHT_MAX;

fn create_large(id: &str) -> Request {
    Request::Write(create_with(&[id.into()], 60_000, &vec![7; 100_000]))
}

fn use_all_memory(cluster: &Cluster, member: u64) -> Vec<Permit> {
    let pool = &cluster.member(member).application.leader.reader.pool;
    Vec::from_iter(std::iter::from_fn(|| {
        pool.reserve(None, 70_000, Priority::Claim).ok()
    }))
}

/// On one thread, all commands are queued before the proposer runs.
#[tokio::test]
async fn an_entry_is_closed_at_its_weight_limit() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let proposer = cluster.member(leader).application.proposer();
    let full = ENTRY_WEIGHT_MAX / BATCH_ITEMS_MAX;
    let claim = |max_tasks| Command::Claim(claim_of(&["q"], "c", max_tasks));
    let everything = Target::Filter(TaskFilter::new(name("q"), Selection::default()));
    let bulk = Command::Act(state::testing::action_of(everything, Action::Cancel));
    for (count, command, entries) in [
        (3 * full, claim(1), 1),
        (3 * full, claim(1_000), 3),
        (3 * full + 1, claim(1_000), 4),
        (24, bulk, 3),
    ] {
        let before = cluster.last_applied(leader);
        let propose = |_| proposer.propose(command.clone()).unwrap();
        for outcome in Vec::from_iter((0..count).map(propose)) {
            outcome.await.unwrap().unwrap();
        }
        assert_eq!(cluster.last_applied(leader) - before, entries);
    }
}

#[tokio::test]
async fn concurrent_claims_cannot_gather_more_under_one_id_than_a_claim_returns() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let queues = ["a", "b", "c", "d"];
    for queue in queues {
        let ids = Vec::from_iter((0..600).map(|at| format!("{queue}{at}")));
        let Command::CreateTasks(mut create) = create_with(&ids, 60_000, b"") else {
            unreachable!()
        };
        create.queue = name(queue);
        let create = Request::Write(Command::CreateTasks(create));
        cluster.call(leader, create).await.unwrap();
    }
    let reuse = |queues: &[&str]| {
        let claim = Claim {
            namespace: name("n"),
            ..claim_of(queues, "reused", 1_000)
        };
        cluster.call(leader, Request::Claim { claim, wait_ms: 0 })
    };
    let each = queues.iter().map(|it| reuse(std::slice::from_ref(it)));
    let results = join_all(each.chain([reuse(&queues)])).await;
    let counts = results.into_iter().map(|result| match result {
        Err(Error::TooLarge { bound }) if bound.contains("claim_id") => None,
        result => Some(tasks(result).len()),
    });
    assert_eq!(
        Vec::from_iter(counts),
        [Some(600), Some(600), None, None, None]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_leases_nothing_until_its_response_has_memory() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    cluster.call(leader, create_large("a")).await.unwrap();
    let (used, before) = (
        use_all_memory(&cluster, leader),
        cluster.last_applied(leader),
    );
    let rejected = cluster.call(leader, claim("short", 0)).await;
    assert!(
        matches!(rejected, Err(Error::Overloaded { .. })),
        "{rejected:?}"
    );
    assert_eq!(cluster.last_applied(leader), before);

    let waiting = cluster.spawn_call(leader, claim("long", A_WHILE_MS), Origin::Client);
    tokio::time::sleep(2 * MEMORY_WAIT).await;
    assert_eq!(cluster.last_applied(leader), before);
    drop(used);
    assert_eq!(tasks(waiting.await.unwrap())[0].task.task.attempts, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_without_memory_returns_the_tasks_of_a_claim() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    cluster.call(leader, create_large("a")).await.unwrap();
    let used = use_all_memory(&cluster, follower);
    let rejected = cluster.call(follower, claim("first", 0)).await;
    assert!(
        matches!(rejected, Err(Error::Overloaded { .. })),
        "{rejected:?}"
    );
    drop(used);
    let claimed = tasks(cluster.call(follower, claim("second", 0)).await);
    let task = &claimed[0].task.task;
    assert_eq!((task.attempts, task.lease_expirations), (1, 0));
}
