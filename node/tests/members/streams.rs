//! Tests a client shared by many tasks, while members stop and restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::join_all;
use taskstore_api::TaskStoreClient;

use crate::support::{Cluster, TIMEOUT, complete_one, create, stats};

const TASKS: usize = 32;

/// Creates, claims and completes tasks until the end. Returns how many.
async fn work(client: TaskStoreClient, name: usize, is_over: Arc<AtomicBool>) -> usize {
    let mut done = 0;
    while !is_over.load(Ordering::Relaxed) {
        client
            .create(create(&format!("{name}-{done}")))
            .await
            .unwrap();
        complete_one(&client).await;
        done += 1;
    }
    done
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn calls_that_share_a_stream_outlive_the_stop_and_the_death_of_each_member() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]);
    let is_over = Arc::new(AtomicBool::new(false));
    let working = (0..TASKS).map(|name| tokio::spawn(work(client.clone(), name, is_over.clone())));
    let working: Vec<_> = working.collect();
    for index in 0..3 {
        cluster.terminate(index);
        assert_eq!(cluster.exit(index, TIMEOUT).await.code(), Some(0));
        cluster.start(index);
        cluster.until_ready(index).await;
        cluster.kill(index);
        cluster.start(index);
        cluster.until_ready(index).await;
    }
    is_over.store(true, Ordering::Relaxed);
    let done: Vec<usize> = join_all(working)
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect();
    assert!(done.iter().all(|done| *done > 0), "{done:?}");
    let stats = stats(&client).await;
    let left = (stats.available, stats.running, stats.completed);
    assert_eq!(left, (0, 0, done.iter().sum::<usize>() as u64));
}
