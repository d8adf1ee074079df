//! Fills a volume up to the storage budget, through the worst case of compaction, and drains it. The volume is mounted
//! for the member's process alone.

use std::collections::BTreeSet;

use cluster::member_id;
use taskstore_api::{TaskStoreClient, v1};

use crate::support::{Cluster, TIMEOUT, Tmpfs, claim, complete, create_with, lease_of};

const PAYLOAD_BYTES: usize = 256 << 10;

fn payload(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(PAYLOAD_BYTES / 8)
}

/// Creates tasks until the budget rejects one. A nearly full disk must make room by itself.
async fn fill(cluster: &Cluster, client: &TaskStoreClient, tasks: &mut BTreeSet<u64>) {
    for number in tasks.last().map_or(0, |last| last + 1).. {
        let has_ended = async || match client
            .create(create_with(&number.to_string(), payload(number)))
            .await
        {
            Ok(_) => tasks.insert(number),
            Err(error) => error.reason() == "QUEUE_FULL",
        };
        cluster
            .until_true("a create is accepted, or exceeds the budget", has_ended)
            .await;
        if !tasks.contains(&number) {
            return;
        }
    }
}

/// Returns the size of the payloads that one namespace has held.
async fn fill_and_drain(volume_bytes: usize) -> usize {
    let mut cluster = Cluster::without_members("full");
    cluster.arguments = vec![format!("--log-budget-bytes={}", volume_bytes / 10)];
    cluster.add(member_id(1, 1)).unwrap();
    cluster.kill(0);
    // A file system keeps about this much for itself.
    let volume = Tmpfs::mount(&cluster.data_dir(0), volume_bytes / 100 * 97);
    cluster.start_within(0, &mut volume.enter());
    cluster.bootstrap().await.unwrap();
    let (client, mut tasks) = (cluster.client(&[0]).with_deadline(TIMEOUT), BTreeSet::new());
    fill(&cluster, &client, &mut tasks).await;
    let held = tasks.len();
    println!("{} MiB of payloads", (held * PAYLOAD_BYTES) >> 20);

    // Every file stays just over half live, so that only a tight disk makes it worth compacting.
    for number in Vec::from_iter(tasks.extract_if(.., |number| number % 9 < 4)) {
        client
            .call(v1::DeleteRequest {
                namespace: "shop".into(),
                id: number.to_string(),
                force: false,
            })
            .await
            .unwrap();
    }
    fill(&cluster, &client, &mut tasks).await;
    assert!(tasks.len() + 1 >= held);

    for number in tasks {
        let claimed = client.claim(claim(0)).await.unwrap().tasks.remove(0);
        assert!(
            claimed.task.as_ref().unwrap().payload == payload(number),
            "task {number}"
        );
        client.complete(complete(lease_of(claimed))).await.unwrap();
    }
    held * PAYLOAD_BYTES
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_volume_fills_to_its_budget_and_drains() {
    // The default volume needs 10 GiB of memory here.
    let (volume_bytes, held_bytes) = trials::count((960 << 20, 350 << 20), (10 << 30, 4 << 30));
    assert!(fill_and_drain(volume_bytes).await >= held_bytes);
}
