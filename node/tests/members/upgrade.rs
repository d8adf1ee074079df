//! Tests rolling updates under load, from the baseline to this build and back. The baseline is the last release.

mod held;
mod switchover;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use limits::{LOG_BUDGET_BYTES_MIN, STATE_HASH_INTERVAL_MS};
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use taskstore_api::{Records, v1};
use tokio::time::timeout;
use uuid::Uuid;

use crate::support::{Cluster, Hashes, TASKSTORE, TIMEOUT, create_with, get, totals};

const PAYLOAD_BYTES: usize = 2_000;
const LONG_OUTAGE_TASKS: usize = 312;
const PACE: Pace = Pace {
    producer_rest: Duration::ZERO,
    worker_rest: Duration::ZERO,
    claim_tasks: 3,
    backlog: 50,
};

fn baseline() -> String {
    std::env::var("TASKSTORE_BASELINE").unwrap()
}

/// Tasks without end: alone, in groups and with unique keys.
struct Mixed;

impl Job for Mixed {
    fn next(&self) -> Vec<v1::NewTask> {
        let id = Uuid::now_v7().to_string();
        let mut task = v1::NewTask {
            id: id.clone(),
            payload: payload_of(&id).into(),
            ..Default::default()
        };
        match id.bytes().last().unwrap() % 3 {
            0 => task.group = "customer".into(),
            1 => task.unique_key = id,
            _ => {}
        }
        vec![task]
    }

    fn result(&self, task: &v1::Task) -> Bytes {
        assert_eq!(task.payload, payload_of(&task.id));
        "done".into()
    }
}

fn payload_of(id: &str) -> Vec<u8> {
    id.bytes().cycle().take(PAYLOAD_BYTES).collect()
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Outage {
    Short,
    /// The member misses more than a log holds. So the others reuse every segment, and must send it a snapshot.
    Long,
}

/// Three members, and what they must hold.
struct Upgrade {
    cluster: Cluster,
    completed: u64,
    /// The ids of tasks that nobody claims. Each step adds one.
    waiting: Vec<String>,
    hashes: Hashes,
}

impl Upgrade {
    async fn start(binary: &str) -> Upgrade {
        let mut cluster = Cluster::blank(3);
        for index in 0..3 {
            cluster.start_binary(index, binary);
        }
        cluster.bootstrap().await.unwrap();
        let mut upgrade = Upgrade {
            cluster,
            completed: 0,
            waiting: Vec::new(),
            hashes: Hashes::default(),
        };
        upgrade.under_load(async |_, _| {}).await;
        upgrade
    }

    /// After the step, each member takes a snapshot and leads. Then the load ends, and the members must be
    /// identical.
    async fn under_load(&mut self, step: impl AsyncFnOnce(&mut Cluster, &mut Work)) {
        let cluster = &mut self.cluster;
        let id = format!("waiting-{}", self.waiting.len());
        let create = v1::CreateRequest {
            queue: "waiting".into(),
            ..create_with(&id, payload_of(&id))
        };
        cluster.client(&[0]).create(create).await.unwrap();
        self.waiting.push(id);

        let mut work = Work::start(Arc::new(Mixed), PACE, queues(cluster), queues(cluster));
        advance(cluster, &mut work, 10).await;
        step(cluster, &mut work).await;
        for index in 0..3 {
            cluster.snapshot(index).await.unwrap();
            cluster.make_leader(index).await;
            advance(cluster, &mut work, 30).await;
            self.hashes.compare(cluster).await.unwrap();
            // A leader serves reads from its own files.
            let client = cluster.client(&[index]);
            for id in &self.waiting {
                assert_eq!(client.get(get(id)).await.unwrap().payload, payload_of(id));
            }
        }
        work.finish().await.unwrap();

        assert_eq!(work.ledger.seen().completed_twice().count(), 0);
        self.completed += work.ledger.progress.borrow().created as u64;
        assert_eq!(
            totals(&cluster.client(&[0])).await,
            (self.completed, self.completed)
        );
        self.hashes.compare_idle(cluster).await.unwrap();
    }

    async fn restart(&mut self, index: usize, binary: &str, outage: Outage) {
        println!(
            "restarting member {} with {binary}, outage: {outage:?}",
            index + 1
        );
        self.under_load(async |cluster, work| {
            cluster.terminate(index);
            assert!(cluster.exit(index, TIMEOUT).await.success());
            if outage == Outage::Long {
                tokio::join!(advance(cluster, work, LONG_OUTAGE_TASKS), fill_log(cluster));
            }
            cluster.start_binary(index, binary);
            cluster.until_ready(index).await;
        })
        .await;
    }

    /// Each member starts from its own files, and then from a snapshot.
    async fn roll(&mut self, binary: &str) {
        for index in 0..3 {
            self.restart(index, binary, Outage::Short).await;
            self.restart(index, binary, Outage::Long).await;
        }
    }

    /// Keeps the load on until recent hashes have been compared, which a short test may not have done.
    async fn until_recent_hashes_match(&mut self) {
        let matched = async {
            while self.hashes.recent_matches == 0 {
                self.under_load(async |_, _| {}).await;
            }
        };
        let limit = Duration::from_millis(STATE_HASH_INTERVAL_MS) + TIMEOUT;
        let matched = timeout(limit, matched).await;
        matched.expect("members report recent hashes at equal indexes");
    }
}

fn queues(cluster: &Cluster) -> Vec<Queue> {
    let queue = |first: usize| Queue {
        client: cluster
            .client(&[first, (first + 1) % 3, (first + 2) % 3])
            .with_deadline(TIMEOUT),
        namespace: "shop".into(),
        name: "mail".into(),
    };
    (0..3).map(queue).collect()
}

/// Overwrites one record, so that the state does not grow.
async fn fill_log(cluster: &Cluster) {
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    let records = Records::new(client, "shop");
    let put = v1::Put {
        key: "filler".into(),
        value: vec![1; 256 << 10].into(),
        ..Default::default()
    };
    for _ in 0..LOG_BUDGET_BYTES_MIN / put.value.len() as u64 {
        let write = records.write().effect(v1::effect::Effect::Put(put.clone()));
        write.send().await.unwrap();
    }
}

async fn advance(cluster: &Cluster, work: &mut Work, tasks: usize) {
    let advanced = work.advance(tasks, TIMEOUT).await;
    advanced.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_BASELINE names"]
async fn an_upgrade_from_the_baseline_loses_nothing_and_can_be_reverted() {
    let baseline = baseline();
    let mut upgrade = Upgrade::start(&baseline).await;
    // The second roll leaves each member with files from a delta, which the baseline must read.
    for binary in [TASKSTORE, TASKSTORE, &baseline, TASKSTORE] {
        upgrade.roll(binary).await;
    }
    upgrade.until_recent_hashes_match().await;
}
