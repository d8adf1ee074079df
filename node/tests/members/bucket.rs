//! Tests an encrypted bucket that others may read, and a bucket that is unavailable for longer than the log
//! keeps its entries.

use std::fs;
use std::path::Path;

use crate::backup::{applied_index, heard, ordered, request, shipped, taskstore, text};
use crate::harness::{Cluster, TIMEOUT};
use crate::tasks::{claim_one, create};
use limits::{LOG_BUDGET_BYTES_MIN, PAYLOAD_BYTES_MAX};
use taskstore_api::{TaskStoreClient, v1};

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_backup_can_be_read_only_with_its_key() {
    let cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    client.create(create("t")).await.unwrap();
    let keys = cluster.credentials_dir().join("keys");
    fs::create_dir_all(&keys).unwrap();
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let mut order = request(&url, "b");
    order.destination.as_mut().unwrap().encryption_keys = "keys".into();
    let refused = ordered(&cluster, 0, order.clone()).await.unwrap_err();
    assert_eq!(refused.message(), "encryption_keys contains no key");
    fs::write(keys.join("2026-01"), "A".repeat(43) + "=").unwrap();
    let (_, facts) = ordered(&cluster, 0, order.clone()).await.unwrap();
    assert_eq!((facts.tasks, facts.state_hash.as_str()), (1, ""));
    client.create(create("u")).await.unwrap();
    let last = applied_index(&cluster, 0).await;
    shipped(&cluster, 0, order.destination, last).await;

    let listed = text(&taskstore(&url, &["list"]));
    assert!(listed.contains("2026-01"), "{listed}");
    let verify = ["verify", "b", "--with-log"];
    let refused = taskstore(&url, &verify);
    let complaint = String::from_utf8_lossy(&refused.stderr).into_owned();
    let words = ".part is encrypted with the key 2026-01, and no encryption keys were given";
    assert!(
        !refused.status.success() && complaint.contains(words),
        "{complaint}"
    );
    let keys = keys.display().to_string();
    let verified = text(&taskstore(
        &url,
        &[&verify[..], &["--encryption-keys-dir", &keys]].concat(),
    ));
    assert!(verified.contains("shipped log verified"), "{verified}");
}

/// Creates and settles this many tasks, each of which fills a log entry.
async fn work(client: &TaskStoreClient, tasks: usize) {
    for _ in 0..tasks {
        let mut request = create(&format!("t-{}", fastrand::u64(..)));
        request.task.as_mut().unwrap().payload = vec![7; PAYLOAD_BYTES_MAX].into();
        client.create(request).await.unwrap();
        let done = v1::CompleteRequest {
            lease: Some(claim_one(client).await),
            ..Default::default()
        };
        client.complete(done).await.unwrap();
    }
}

/// Makes the bucket unavailable during this much work, and ships some other work before. Returns the last
/// report of shipping before the outage, and all reports after it.
async fn outage(
    cluster: &Cluster,
    url: &str,
    bucket: &Path,
    (before, meanwhile): (usize, usize),
) -> (v1::LogShipped, Vec<v1::LogShipped>) {
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    let aside = bucket.with_extension("aside");
    let destination = request(url, "").destination;
    client.create(create("before")).await.unwrap();
    work(&client, before).await;
    let last = applied_index(cluster, 0).await;
    let first = shipped(cluster, 0, destination.clone(), last).await;
    assert_eq!((first.chains_started, first.gap_to_ms), (1, 0));

    fs::rename(bucket, &aside).unwrap();
    // A file in the bucket's place keeps the member from creating a new directory there.
    fs::write(bucket, "").unwrap();
    // Each snapshot may purge the log after an earlier one.
    for _ in 0..3 {
        work(&client, meanwhile / 3).await;
        let mut admin = cluster.admin(0).await;
        admin.snapshot(v1::SnapshotRequest {}).await.unwrap();
    }
    fs::remove_file(bucket).unwrap();
    fs::rename(&aside, bucket).unwrap();

    // Request shipping again, because its own retry would come only after a minute.
    let stop = v1::ShipLogRequest::default();
    cluster.admin(0).await.ship_log(stop).await.unwrap();
    let last = applied_index(cluster, 0).await;
    let order = v1::ShipLogRequest {
        destination,
        ..Default::default()
    };
    (first, heard(cluster, 0, order, last).await)
}

/// How many entries of the largest size the smallest log holds.
const LOG: usize = LOG_BUDGET_BYTES_MIN as usize / PAYLOAD_BYTES_MAX;

/// The newest half of the log stays, whatever snapshots are taken meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_outage_shorter_than_half_the_log_leaves_no_gap() {
    let cluster = Cluster::serving(1).await;
    let bucket = tempfile::tempdir().unwrap();
    let bucket = bucket.path().join("bucket");
    fs::create_dir(&bucket).unwrap();
    let url = format!("file://{}", bucket.display());
    let (_, again) = outage(&cluster, &url, &bucket, (LOG / 8, LOG * 3 / 8)).await;
    let again = again.last().unwrap();
    let facts = (
        again.chains_started,
        again.gap_to_ms,
        again.problem.as_str(),
    );
    assert_eq!(facts, (0, 0, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_long_bucket_outage_a_new_chain_starts_and_the_gap_is_reported() {
    let cluster = Cluster::serving(1).await;
    let bucket = tempfile::tempdir().unwrap();
    let bucket = bucket.path().join("bucket");
    fs::create_dir(&bucket).unwrap();
    let url = format!("file://{}", bucket.display());
    // This work exceeds the log's budget, so entries that were not shipped are gone.
    let (first, mut heard) = outage(&cluster, &url, &bucket, (0, LOG + 30)).await;
    let again = heard.pop().unwrap();
    // The member writes a whole backup first. Until then no waiting entry is in the bucket.
    assert!(heard.iter().all(|said| said.starting), "{heard:?}");
    assert_eq!((again.chains_started, again.problem.as_str()), (1, ""));
    assert!(
        again.gap_from_ms >= first.wall_time_ms && again.gap_to_ms > again.gap_from_ms,
        "{again:?}"
    );
    let listed = text(&taskstore(&url, &["list", "--json"]));
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let last = again.shipped_to.map_or(0, |to| to.index);
    let newest = listed[1]["name"].as_str().expect("two chains").to_owned();
    let verified = taskstore(&url, &["verify", &newest, "--with-log", "--json"]);
    let verified: serde_json::Value = serde_json::from_str(&text(&verified)).unwrap();
    assert!(
        verified["log"]["index"].as_u64() >= Some(last),
        "{verified}"
    );
}
