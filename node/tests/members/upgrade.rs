//! Tests rolling updates under load, from earlier releases to this one and back.

mod buckets;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use limits::{LOG_BUDGET_BYTES_MIN, STATE_HASH_INTERVAL_MS};
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use state::model::{Feature, Level};
use storage::version::feature_level_known;
use taskstore_api::{Records, v1};
use tokio::time::timeout;
use uuid::Uuid;

use crate::levels::until_peers_support;
use crate::support::{Cluster, Hashes, TASKSTORE, TIMEOUT, create_with, get, totals};

const PAYLOAD_BYTES: usize = 2_000;
const LONG_OUTAGE_TASKS: usize = 312;
const PACE: Pace = Pace {
    producer_rest: Duration::ZERO,
    worker_rest: Duration::ZERO,
    claim_tasks: 3,
    backlog: 50,
};

/// Tasks without end: alone, in groups and with unique keys, since each kind has its own command up to level 4.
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

    /// After the step, each member takes a snapshot and leads. Then the load ends, because earlier releases report
    /// only the hash of their current state.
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
    async fn roll(&mut self, binary: &str, expected_level: u32) {
        for index in 0..3 {
            self.restart(index, binary, Outage::Short).await;
            self.restart(index, binary, Outage::Long).await;
            assert_eq!(self.cluster.raft(index).await.feature_level, expected_level);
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

    async fn finalize(&mut self) {
        self.under_load(async |cluster, _| {
            let (leader, level) = (cluster.leader().await, feature_level_known().0);
            let before = until_peers_support(cluster, leader, level).await;
            assert!(before.feature_level < level, "the level has already risen");
            cluster.raise_feature_level(leader, level).await.unwrap();
        })
        .await;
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
        // The limit at level 6.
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
#[ignore = "cargo verify upgrade runs this with the program that TASKSTORE_EARLIER names"]
async fn clients_without_a_token_keep_working_during_a_rolling_update() {
    let earlier = std::env::var("TASKSTORE_EARLIER").unwrap();
    let mut upgrade = Upgrade::start(&earlier).await;
    for index in 0..3 {
        upgrade.restart(index, TASKSTORE, Outage::Short).await;
    }
    upgrade.finalize().await;
}

/// Holds the level of the earlier binary, goes back to that binary, upgrades again, and finalizes if there is a later
/// level.
async fn upgrade_revert_and_finalize(variable: &str, level: u32) {
    let earlier = std::env::var(variable).unwrap();
    let mut upgrade = Upgrade::start(&earlier).await;
    if Level(level).has(Feature::Checkpoints) {
        // Then the next roll leaves each member with files from a delta, which the earlier version must read.
        upgrade.roll(TASKSTORE, level).await;
    }
    for binary in [TASKSTORE, &earlier, TASKSTORE] {
        upgrade.roll(binary, level).await;
    }
    upgrade.until_recent_hashes_match().await;
    if Level(level) == feature_level_known() {
        return;
    }
    upgrade.finalize().await;

    let cluster = &mut upgrade.cluster;
    cluster.start_binary(0, &earlier);
    cluster.until_phase(0, v1::MemberPhase::TooOld).await;
    cluster.start(0);
    cluster.until_ready(0).await;
    upgrade.roll(TASKSTORE, feature_level_known().0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_LEVEL_6 names"]
async fn an_upgrade_from_level_6_can_be_reverted_until_it_is_finalized() {
    upgrade_revert_and_finalize("TASKSTORE_LEVEL_6", 6).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_LEVEL_7 names"]
async fn an_upgrade_from_level_7_can_be_reverted_until_it_is_finalized() {
    upgrade_revert_and_finalize("TASKSTORE_LEVEL_7", 7).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_LEVEL_8 names"]
async fn an_upgrade_from_level_8_can_be_reverted_until_it_is_finalized() {
    upgrade_revert_and_finalize("TASKSTORE_LEVEL_8", 8).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_LEVEL_9 names"]
async fn an_upgrade_from_level_9_can_be_reverted_until_it_is_finalized() {
    upgrade_revert_and_finalize("TASKSTORE_LEVEL_9", 9).await;
}
