//! Tests what a member does beside shipping segments: the heartbeat, its last upload, and leaving a destination.

use std::fs;

use cluster::Bucket;
use taskstore_api::v1;
use tokio::time::timeout;

use crate::support::{Cluster, TIMEOUT, create, new_bucket, run_restore};

async fn ship_at_stop(cluster: &Cluster, index: usize, bucket: &Bucket) {
    let request = v1::ShipLogAtStopRequest {
        destination: Some(bucket.destination()),
    };
    cluster
        .admin(index)
        .await
        .ship_log_at_stop(request)
        .await
        .unwrap();
}

/// Has the first member ship, until one of its reports matches.
async fn ship_until(
    cluster: &Cluster,
    request: v1::ShipLogRequest,
    holds: impl Fn(v1::LogShipped) -> bool,
) {
    let mut reports = cluster
        .admin(0)
        .await
        .ship_log(request)
        .await
        .unwrap()
        .into_inner();
    let reported = async { while !holds(reports.message().await.unwrap().unwrap()) {} };
    timeout(TIMEOUT, reported).await.expect("it is reported");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_failing_heartbeat_is_reported_and_still_finds_a_successor() {
    let (cluster, bucket) = (Cluster::serving(1).await, new_bucket());
    let dir = bucket.path().join(&cluster.id);
    fs::create_dir_all(dir.join("1/heartbeat/in-the-way")).unwrap();
    fs::create_dir(dir.join("successors")).unwrap();
    let record = r#"{"successor": "other", "drain_ms": 0}"#;
    fs::write(dir.join("successors/00001.json"), record).unwrap();
    let request = v1::ShipLogRequest {
        destination: Some(bucket.destination()),
        heartbeat: true,
        ..Default::default()
    };
    ship_until(&cluster, request, |it| {
        it.heartbeat_problem.contains("heartbeat") && it.successor == "other"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_for_an_unreadable_segment_does_not_start_again_on_each_member() {
    let (cluster, bucket) = (Cluster::serving(1).await, new_bucket());
    cluster.ship(bucket.destination()).await;
    cluster.client(&[0]).create(create("a")).await.unwrap();
    cluster.ship(bucket.destination()).await;
    cluster.ship_log(0, None).await.unwrap();
    for segment in fs::read_dir(bucket.path().join(&cluster.id).join("1/log")).unwrap() {
        fs::write(segment.unwrap().path(), "unreadable").unwrap();
    }
    let request = v1::ShipLogRequest {
        destination: Some(bucket.destination()),
        failing_for_ms: 119_000,
        ..Default::default()
    };
    ship_until(&cluster, request, |it| it.chains_started == 1).await;
}

/// A sidecar may be killed long before its shutdown delay ends.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_upload_starts_at_sigterm() {
    let (mut cluster, bucket) = (Cluster::serving(3).await, new_bucket());
    cluster.start_with(2, &["--shutdown-delay-ms=600000".into()]);
    cluster.until_ready(2).await;
    cluster.make_leader(1).await;
    cluster.ship(bucket.destination()).await;
    cluster.ship_log(0, None).await.unwrap();
    ship_at_stop(&cluster, 2, &bucket).await;
    cluster.client(&[1]).create(create("last")).await.unwrap();
    cluster.terminate(2);
    let has_it = async || {
        run_restore(&bucket, &tempfile::tempdir().unwrap(), &["--json"]).json()["tasks"] == 1
    };
    cluster
        .until_true("the bucket to have the task", has_it)
        .await;
}

/// The new destination has other credentials, so this member only hears of it.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_marks_the_destination_that_its_store_has_left() {
    let (cluster, bucket) = (Cluster::serving(1).await, new_bucket());
    let mut admin = cluster.admin(0).await;
    let search = v1::FindPredecessorsRequest {
        destination: Some(bucket.destination()),
        store: "shop/demo".into(),
        ..Default::default()
    };
    admin.find_predecessors(search).await.unwrap();
    ship_at_stop(&cluster, 0, &bucket).await;
    let moved_to = Some(v1::BackupDestination {
        url: "file:///elsewhere".into(),
        credentials: "unmounted".into(),
        ..Default::default()
    });
    admin
        .ship_log(v1::ShipLogRequest {
            moved_to,
            ..Default::default()
        })
        .await
        .unwrap();
    let record = bucket
        .path()
        .join(format!("_names/shop/demo/{}.json", cluster.id));
    let is_marked = async || {
        fs::read_to_string(&record)
            .unwrap()
            .contains("file:///elsewhere")
    };
    cluster
        .until_true("the record to name the new destination", is_marked)
        .await;
}
