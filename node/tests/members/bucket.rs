//! Tests an encrypted bucket that others may read, and a bucket that is unavailable for longer than the log
//! keeps its entries.

use std::fs;

use cluster::Bucket;
use limits::{LOG_BUDGET_BYTES_MIN, PAYLOAD_BYTES_MAX};
use taskstore_api::{TaskStoreClient, v1};

use crate::support::{
    Cluster, TIMEOUT, complete_one, create, create_with, new_bucket, rejection, run_backup,
};

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_backup_can_be_read_only_with_its_key() {
    let cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    client.create(create("t")).await.unwrap();
    let keys = cluster.credentials_dir().join("keys");
    fs::create_dir_all(&keys).unwrap();
    let bucket = new_bucket();
    let mut request = bucket.backup("b");
    request.destination.as_mut().unwrap().encryption_keys = "keys".into();
    let rejected = rejection(cluster.back_up(0, request.clone()).await);
    assert_eq!(rejected.message(), "encryption_keys contains no key");
    fs::write(keys.join("2026-01"), "A".repeat(43) + "=").unwrap();
    let facts = cluster.backup(0, request.clone()).await;
    assert_eq!((facts.tasks, facts.state_hash.as_str()), (1, ""));
    client.create(create("u")).await.unwrap();
    cluster.ship(request.destination.unwrap()).await;

    let listed = run_backup(&bucket, &["list"]).ok();
    assert!(listed.contains("2026-01"), "{listed}");
    let verify = ["verify", "b", "--with-log"];
    let rejected = run_backup(&bucket, &verify);
    rejected.assert_failed(
        ".part is encrypted with the key 2026-01, and no encryption keys were given",
    );
    let keys = keys.display().to_string();
    let with_keys = [&verify[..], &["--encryption-keys-dir", &keys]].concat();
    let verified = run_backup(&bucket, &with_keys).ok();
    assert!(verified.contains("shipped log verified"), "{verified}");
}

/// Creates and settles this many tasks, each of which fills a log entry.
async fn work(client: &TaskStoreClient, tasks: usize) {
    for _ in 0..tasks {
        let id = format!("t-{}", fastrand::u64(..));
        let request = create_with(&id, vec![7; PAYLOAD_BYTES_MAX]);
        client.create(request).await.unwrap();
        complete_one(client).await;
    }
}

/// Makes the bucket unavailable during this much work, and ships some other work before. Returns the last
/// report of shipping before the outage, and all reports after it.
async fn outage(
    cluster: &Cluster,
    bucket: &Bucket,
    (before, meanwhile): (usize, usize),
) -> (v1::LogShipped, Vec<v1::LogShipped>) {
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("before")).await.unwrap();
    work(&client, before).await;
    let first = cluster.ship(bucket.destination()).await;
    assert_eq!(first.chains_started, 1);
    assert_eq!(with_gaps(cluster, bucket).await.gaps, []);

    bucket.toggle_outage().unwrap();
    // Each snapshot may purge the log after an earlier one.
    for _ in 0..3 {
        work(&client, meanwhile / 3).await;
        cluster.snapshot(0).await.unwrap();
    }
    bucket.toggle_outage().unwrap();

    // Request shipping again, because its own retry would come only after a minute.
    cluster.ship_log(0, None).await.unwrap();
    let last = cluster.raft(0).await.applied_index;
    let stream = cluster.ship_log(0, Some(bucket.destination())).await;
    let reports = cluster.until_shipped(stream.unwrap(), last).await;
    (first, reports.unwrap())
}

/// Returns the first report whose gaps are complete.
async fn with_gaps(cluster: &Cluster, bucket: &Bucket) -> v1::LogShipped {
    let mut stream = cluster
        .ship_log(0, Some(bucket.destination()))
        .await
        .unwrap();
    loop {
        let report = tokio::time::timeout(TIMEOUT, stream.message()).await;
        let report = report.unwrap().unwrap().unwrap();
        if report.shipped_to.is_some() && !report.finding_gaps {
            return report;
        }
    }
}

/// How many entries of the largest size the smallest log holds.
const LOG: usize = LOG_BUDGET_BYTES_MIN as usize / PAYLOAD_BYTES_MAX;

/// The newest half of the log stays, whatever snapshots are taken meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_outage_shorter_than_half_the_log_leaves_no_gap() {
    let cluster = Cluster::serving(1).await;
    let bucket = new_bucket();
    outage(&cluster, &bucket, (LOG / 8, LOG * 3 / 8)).await;
    let again = with_gaps(&cluster, &bucket).await;
    let facts = (
        again.chains_started,
        again.gaps.len(),
        again.problem.as_str(),
    );
    assert_eq!(facts, (0, 0, ""));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn after_a_long_bucket_outage_a_new_chain_starts_and_the_gap_is_reported() {
    let cluster = Cluster::serving(1).await;
    let bucket = new_bucket();
    // This work exceeds the log's budget, so entries that were not shipped are gone.
    let (first, mut reports) = outage(&cluster, &bucket, (0, LOG + 30)).await;
    reports.pop();
    let again = with_gaps(&cluster, &bucket).await;
    // The member writes a whole backup first. Until then no waiting entry is in the bucket.
    assert!(reports.iter().all(|report| report.starting), "{reports:?}");
    assert_eq!((again.chains_started, again.problem.as_str()), (1, ""));
    assert!(
        matches!(&again.gaps[..], [gap] if gap.from_ms >= first.wall_time_ms && gap.to_ms > gap.from_ms),
        "{again:?}"
    );
    // A later shipper continues the new chain, and still reports the gap.
    cluster.client(&[0]).create(create("after")).await.unwrap();
    cluster.ship(bucket.destination()).await;
    cluster.ship_log(0, None).await.unwrap();
    let later = with_gaps(&cluster, &bucket).await;
    assert_eq!((later.chains_started, &later.gaps), (0, &again.gaps));
    let listed = run_backup(&bucket, &["list", "--json"]).json();
    let last = again.shipped_to.map_or(0, |to| to.index);
    let newest = listed[1]["name"].as_str().expect("two chains").to_owned();
    let verified = run_backup(&bucket, &["verify", &newest, "--with-log", "--json"]).json();
    assert!(
        verified["log"]["index"].as_u64() >= Some(last),
        "{verified}"
    );
}
