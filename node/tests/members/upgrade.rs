//! Tests a rolling update under load, from an earlier release to this one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use storage::version::feature_level_known;
use taskstore_api::v1;
use uuid::Uuid;

use crate::levels::until_peers_support;
use crate::support::{Cluster, TIMEOUT, totals};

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
async fn each_leads(cluster: &Cluster, work: &mut Work) {
    for index in 0..3 {
        cluster.make_leader(index).await;
        let advanced = work.advance(30, TIMEOUT).await;
        advanced.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the program that TASKSTORE_EARLIER names"]
async fn clients_without_a_token_keep_working_during_a_rolling_update() {
    let earlier = std::env::var("TASKSTORE_EARLIER").unwrap();
    let mut cluster = Cluster::blank(3);
    for index in 0..3 {
        cluster.kill(index);
        cluster.start_binary(index, &earlier);
    }
    cluster.bootstrap().await.unwrap();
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
    each_leads(&cluster, &mut work).await;
    for index in 0..3 {
        cluster.terminate(index);
        assert!(cluster.exit(index, TIMEOUT).await.success());
        cluster.start(index);
        cluster.until_ready(index).await;
        each_leads(&cluster, &mut work).await;
    }

    let (leader, level) = (cluster.leader().await, feature_level_known().0);
    let before = until_peers_support(&cluster, leader, level).await;
    assert!(before.feature_level < level, "{earlier} is not earlier");
    cluster.raise_feature_level(leader, level).await.unwrap();
    each_leads(&cluster, &mut work).await;
    work.finish().await.unwrap();

    assert_eq!(work.ledger.seen().completed_twice().count(), 0);
    let tasks = work.ledger.progress.borrow().created as u64;
    for index in 0..3 {
        // A leader serves reads from its own rows.
        cluster.make_leader(index).await;
        assert_eq!(totals(&cluster.client(&[index])).await, (tasks, tasks));
    }
}
