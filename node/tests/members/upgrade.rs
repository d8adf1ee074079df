//! Tests a rolling update under load, from an earlier release to this one.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use storage::version::feature_level_known;
use taskstore_api::v1;
use uuid::Uuid;

use crate::crashes::stats;
use crate::harness::{Cluster, TIMEOUT};
use crate::levels::{hand_over, raise};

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
            payload: "work".into(),
            ..Default::default()
        };
        match id.bytes().last().unwrap() % 3 {
            0 => task.group = "customer".into(),
            1 => task.unique_key = id,
            _ => {}
        }
        vec![task]
    }

    fn result(&self, _: &v1::Task) -> Bytes {
        "done".into()
    }
}

/// Lets each member lead until more tasks are completed.
async fn each_leads(cluster: &Cluster, work: &Work) {
    let mut progress = work.ledger.progress.subscribe();
    for index in 0..3 {
        hand_over(cluster, index).await;
        let wanted = progress.borrow().completed + 30;
        let more = progress.wait_for(|now| now.completed >= wanted);
        let is_done = tokio::time::timeout(TIMEOUT, more).await.is_ok();
        assert!(is_done, "the work stands still\n{}", cluster.log_tails());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the program that TASKSTORE_EARLIER names"]
async fn clients_without_a_token_keep_working_during_a_rolling_update() {
    let earlier = std::env::var("TASKSTORE_EARLIER").unwrap();
    let mut cluster = Cluster::blank(3);
    for index in 0..3 {
        cluster.kill(index);
        cluster.start_program(index, Path::new(&earlier));
    }
    cluster.initialize().await;
    let queues = |cluster: &Cluster| {
        let queue = |first: usize| Queue {
            client: cluster
                .client(&[first, (first + 1) % 3, (first + 2) % 3])
                .with_deadline(TIMEOUT),
            namespace: "shop".into(),
            name: "mail".into(),
        };
        (0..3).map(queue).collect()
    };
    let mut work = Work::start(Arc::new(Mixed), PACE, queues(&cluster), queues(&cluster));
    each_leads(&cluster, &work).await;
    for index in 0..3 {
        cluster.terminate(index);
        assert!(cluster.exit(index, TIMEOUT).await.success());
        cluster.start(index);
        cluster.until(index, |status| status.ready).await;
        each_leads(&cluster, &work).await;
    }

    let (leader, level) = (cluster.leader().await, feature_level_known());
    let all_know = |status: &v1::MemberStatus| {
        let peers = status.raft.iter().flat_map(|raft| &raft.peers);
        peers.filter(|peer| peer.feature_level_max == level).count() == 2
    };
    let before = cluster.until(leader, all_know).await.raft.unwrap();
    assert!(before.feature_level < level, "{earlier} is not earlier");
    raise(&cluster, leader, level).await.unwrap();
    each_leads(&cluster, &work).await;
    work.finish().await.unwrap();

    assert_eq!(work.ledger.seen().completed_twice().count(), 0);
    let tasks = work.ledger.progress.borrow().created as u64;
    for index in 0..3 {
        // A leader serves reads from its own rows.
        hand_over(&cluster, index).await;
        assert_eq!(stats(&cluster.client(&[index])).await, (tasks, tasks));
    }
}
