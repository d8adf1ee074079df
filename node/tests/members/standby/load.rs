//! A load that continues through a takeover, and checks that nothing was lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use taskstore_api::v1;
use tokio::time::timeout;

use super::sites::connect;
use crate::harness::{Cluster, TIMEOUT};

struct Echo;

impl Job for Echo {
    fn next(&self) -> Vec<v1::NewTask> {
        let id = uuid::Uuid::now_v7().to_string();
        vec![v1::NewTask {
            payload: id.clone().into(),
            id,
            // A claim whose response is lost in a kill delays the drain by this much.
            lease_ms: 5_000,
            ..Default::default()
        }]
    }

    fn result(&self, task: &v1::Task) -> Bytes {
        task.payload.clone()
    }
}

/// Producers and workers that know the addresses of the given sites.
pub struct Load {
    work: Work,
    queue: Queue,
}

impl Load {
    pub fn start(namespace: &str, sites: &[&Cluster]) -> Load {
        let queue = || Queue {
            client: connect(sites).with_deadline(3 * TIMEOUT),
            namespace: namespace.into(),
            name: format!("load-{}", sites[0].id),
        };
        let pace = Pace {
            producer_rest: Duration::from_millis(150),
            worker_rest: Duration::from_millis(50),
            claim_tasks: 10,
            backlog: usize::MAX,
        };
        let work = Work::start(
            Arc::new(Echo),
            pace,
            vec![queue(), queue()],
            vec![queue(), queue()],
        );
        Load {
            work,
            queue: queue(),
        }
    }

    pub async fn advance(&mut self) {
        let mut progress = self.work.ledger.progress.subscribe();
        let wanted = progress.borrow().completed + 10;
        let advanced = timeout(TIMEOUT, progress.wait_for(|now| now.completed >= wanted));
        let namespace = &self.queue.namespace;
        tokio::select! {
            advanced = advanced => assert!(advanced.is_ok(), "the load in {namespace} is stuck"),
            ended = self.work.done() => panic!("the load in {namespace} has ended: {ended:?}"),
        }
    }

    /// Checks that the serving store has every acknowledged task, and that each was completed once.
    pub async fn finish(mut self) {
        self.advance().await;
        timeout(TIMEOUT, self.work.finish())
            .await
            .expect("no task is lost")
            .unwrap();
        let mut tasks = self.queue.tasks().await.unwrap();
        tasks.sort_by(|one, other| one.id.cmp(&other.id));
        let seen = self.work.ledger.seen();
        assert!(tasks.iter().map(|task| &task.id).eq(seen.created.keys()));
        for task in tasks {
            assert_eq!(task.result, task.id.as_bytes(), "{task:?}");
        }
        assert_eq!(seen.completed_twice().next(), None);
    }
}
