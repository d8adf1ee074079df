//! Tests members under a real memory limit, each in its own cgroup.

mod cgroup;

use std::time::Duration;

use taskstore_api::{CallError, TaskStoreClient, v1};
use tokio::time::{Instant, sleep};

use self::cgroup::Cgroup;
use crate::support::{Cluster, TIMEOUT, claim, complete, lease_of, stats};

/// The smallest limit in the manual's sizing table.
const LIMIT_BYTES: u64 = 256 << 20;
const BATCH_TASKS: usize = 250;
/// With this size, filling the store spills payloads and writes more than the log can hold.
const PAYLOAD_BYTES: usize = 6_000;
/// Far more than fit within the limit.
const TASKS_MAX: usize = 200_000;

struct LimitedCluster {
    // The processes must end before their cgroups are removed.
    cluster: Cluster,
    cgroups: Vec<Cgroup>,
}

impl LimitedCluster {
    async fn serving(count: u64, environment: &[(&str, &str)]) -> LimitedCluster {
        let mut limited = LimitedCluster {
            cluster: Cluster::blank(count),
            cgroups: (0..count).map(|_| Cgroup::create(LIMIT_BYTES)).collect(),
        };
        for index in 0..count as usize {
            limited.cluster.kill(index);
            limited.start(index, environment);
        }
        limited.cluster.bootstrap().await.unwrap();
        limited
    }

    fn start(&mut self, index: usize, environment: &[(&str, &str)]) {
        let mut command = self.cgroups[index].command();
        command.envs(environment.iter().copied());
        self.cluster.start_within(index, &mut command);
    }

    fn client(&self, indexes: &[usize]) -> TaskStoreClient {
        self.cluster.client(indexes).with_deadline(TIMEOUT)
    }
}

/// Each task has its own group and the largest labels, so that few tasks fill the memory.
fn batch(first: usize, payload_bytes: usize) -> v1::CreateBatchRequest {
    let tasks = (first..first + BATCH_TASKS).map(|number| v1::NewTask {
        id: format!("task-{number}"),
        group: format!("customer-{number}"),
        labels: (0..8).map(|label| format!("{label:0128}")).collect(),
        payload: vec![7; payload_bytes].into(),
        lease_ms: 3_600_000,
        ..Default::default()
    });
    v1::CreateBatchRequest {
        namespace: "shop".into(),
        queue: "mail".into(),
        tasks: tasks.collect(),
    }
}

async fn create(client: &TaskStoreClient, batch: v1::CreateBatchRequest) -> Result<(), CallError> {
    for item in client.create_batch(batch).await?.results {
        let is_created = matches!(item.result, Some(v1::create_result::Result::Created(_)));
        assert!(is_created, "{item:?}");
    }
    Ok(())
}

/// Creates tasks until a batch fails, and returns its error. `created` counts all tasks so far.
async fn fill(client: &TaskStoreClient, created: &mut usize, payload_bytes: usize) -> CallError {
    while *created < TASKS_MAX {
        match create(client, batch(*created, payload_bytes)).await {
            Ok(()) => *created += BATCH_TASKS,
            Err(error) => return error,
        }
    }
    panic!("the store accepted {created} tasks");
}

/// Fills the store until it rejects a create, having accepted at least `wanted` tasks in all.
async fn fill_to(client: &TaskStoreClient, created: &mut usize, wanted: usize) -> CallError {
    let mut deadline = Instant::now() + TIMEOUT;
    loop {
        let before = *created;
        let error = fill(client, created, PAYLOAD_BYTES).await;
        assert_eq!(error.reason(), "QUEUE_FULL", "{error}");
        if *created >= wanted {
            return error;
        }
        if *created > before {
            deadline = Instant::now() + TIMEOUT;
        }
        assert!(Instant::now() < deadline, "{created} of {wanted}: {error}");
        sleep(Duration::from_millis(200)).await;
    }
}

async fn drain(client: &TaskStoreClient, mut left: usize) {
    while left > 0 {
        let request = v1::ClaimRequest {
            tasks_max: 1_000,
            ..claim(30_000)
        };
        let claimed = client.claim(request).await.unwrap().tasks;
        assert!(!claimed.is_empty(), "{left} tasks are lost");
        left = left
            .checked_sub(claimed.len())
            .expect("a rejected task ran");
        let settles = claimed.into_iter().map(|claimed| {
            let action = Some(v1::settle::Action::Complete(complete(lease_of(claimed))));
            v1::Settle { action }
        });
        let settles = settles.collect();
        let settled = client.call(v1::SettleBatchRequest { settles }).await;
        assert!(!settled.unwrap().results.is_empty());
    }
    let stats = stats(client).await;
    assert_eq!((stats.available, stats.running), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this if it can create cgroups"]
async fn a_full_store_rejects_creates_stays_up_and_recovers_when_drained() {
    let mut limited = LimitedCluster::serving(3, &[]).await;
    let leader = limited.cluster.leader().await;
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let client = limited.client(&[follower, other]);
    let mut created = 0;
    let error = fill_to(&client, &mut created, 5_000).await;
    assert!(error.message.contains("memory limit of 256 MiB"), "{error}");
    let resent = create(&client, batch(0, PAYLOAD_BYTES)).await;
    resent.expect("a resent create is not rejected");

    // The next leader rejects creates too. Completed tasks are retained for a day, so only eviction makes room.
    limited.cluster.kill(leader);
    let at_failover = created;
    fill_to(&client, &mut created, at_failover).await;
    let capacity = created;
    drain(&client, capacity).await;
    fill_to(&client, &mut created, capacity + capacity * 9 / 10).await;

    // The old leader loads a full state, and the log has moved on so far that it needs a full snapshot too.
    let applied = limited.cluster.raft(follower).await.applied_index;
    limited.start(leader, &[]);
    let has_caught_up = |status: &v1::MemberStatus| {
        let raft = status.raft.as_ref();
        status.ready && raft.is_some_and(|raft| raft.applied_index >= applied)
    };
    limited.cluster.until(leader, has_caught_up).await;

    // A higher limit takes effect without a restart.
    for (index, cgroup) in limited.cgroups.iter().enumerate() {
        assert_eq!(cgroup.oom_kills(), 0);
        cgroup.set_limit(2 * LIMIT_BYTES);
        let limit = format!("taskstore_memory_limit_bytes {}", 2 * LIMIT_BYTES);
        for line in [&limit, "taskstore_memory_full 0"] {
            limited.cluster.until_metric(index, line).await;
        }
    }
    create(&client, batch(created, 0)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this if it can create cgroups"]
async fn without_the_guard_a_member_is_oom_killed() {
    let mut limited = LimitedCluster::serving(1, &[("TASKSTORE_MEMORY_LIMIT", "0")]).await;
    let client = limited.client(&[0]);
    let killed = async {
        while limited.cgroups[0].oom_kills() == 0 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    let mut created = 0;
    tokio::select! {
        () = killed => {}
        error = fill(&client, &mut created, 0) => assert_ne!(error.reason(), "QUEUE_FULL", "{error}"),
    }
    limited.cluster.exit(0, TIMEOUT).await;
    assert!(limited.cgroups[0].oom_kills() > 0);
}
