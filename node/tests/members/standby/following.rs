//! Tests that a standby has the primary's state, whatever happens to the shipped log.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cluster::member_id;
use limits::{BACKUP_SEGMENTS_BESIDE_MAX, LOG_BUDGET_BYTES_MIN, PAYLOAD_BYTES_MAX};
use serde_json::json;
use taskstore_api::v1::{self, Promotion, StandbyBlocker};

use crate::support::{
    CLUSTER, Cluster, NEXT_VERSION, TIMEOUT, complete_one, create, create_with, has_successor,
    new_bucket,
};

/// More than retention keeps before the oldest backup.
const MISSED_SEGMENTS: u64 = BACKUP_SEGMENTS_BESIDE_MAX as u64 + 3;

/// Writes a task, and compares the hashes once the standby has it.
async fn assert_same_state(primary: &Cluster, standby: &mut Cluster, id: &str) {
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create(id)).await.unwrap();
    let incarnation = primary.members[0].incarnation();
    loop {
        let wanted = primary.snapshot(0).await.unwrap();
        let index = |log_id: Option<v1::LogId>| log_id.map(|log_id| log_id.index);
        let has_it = |it: &v1::StandbyStatus| {
            it.incarnation == incarnation && index(it.log_id) >= index(wanted.log_id)
        };
        let found = standby.until_standby(has_it).await;
        // Otherwise the primary has logged a tick meanwhile.
        if found.log_id == wanted.log_id {
            return assert_eq!(found.state_hash, wanted.state_hash, "{id}");
        }
    }
}

fn backups_loaded(standby: &Cluster) -> usize {
    standby.log(0).matches("loading a backup").count()
}

fn add_key(cluster: &Cluster, id: &str) {
    let keys = cluster.credentials_dir().join("keys");
    fs::create_dir_all(&keys).unwrap();
    let unfinished = cluster.credentials_dir().join(id);
    fs::write(&unfinished, format!("{id}{}=", "A".repeat(42))).unwrap();
    fs::rename(unfinished, keys.join(id)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_keeps_the_same_state_across_key_rotation_retention_and_recovery() {
    let bucket = new_bucket();
    let mut primary = Cluster::serving(1).await;
    add_key(&primary, "1");
    let destination = v1::BackupDestination {
        encryption_keys: "keys".into(),
        ..bucket.destination()
    };
    primary.allow_takeover(destination.clone()).await;
    let spec = json!({
        "url": bucket.url(),
        "encryptionKeys": "keys",
        "clusterId": CLUSTER,
        "incarnation": 1,
        "follow": true,
    });
    let mut standby = Cluster::restoring("b", 2, vec![format!("--restore={spec}")]);
    add_key(&standby, "1");
    assert_same_state(&primary, &mut standby, "first").await;

    add_key(&primary, "2");
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("rotated")).await.unwrap();
    standby
        .until_standby(|it| it.blocker() == StandbyBlocker::Unreadable)
        .await;
    add_key(&standby, "2");
    assert_same_state(&primary, &mut standby, "with-the-key").await;

    // Retention deletes the log that the standby would continue with.
    standby.kill(0);
    let loaded = backups_loaded(&standby);
    for number in 0..MISSED_SEGMENTS {
        client
            .create(create(&format!("missed-{number}")))
            .await
            .unwrap();
        primary.ship(destination.clone()).await;
    }
    let backup = v1::BackupRequest {
        destination: Some(destination.clone()),
        ..bucket.backup("newest")
    };
    primary.backup(0, backup).await;
    client.create(create("later")).await.unwrap();
    primary.ship(destination.clone()).await;
    let pruned = primary.prune_backups(0, destination.clone(), 1).await;
    assert_eq!(pruned.unwrap().kept, ["newest"]);
    standby.start(0);
    assert_same_state(&primary, &mut standby, "after-the-gap").await;
    assert_eq!(backups_loaded(&standby), loaded + 1);

    primary.kill(0);
    primary.rewrite(0, member_id(1, 1), member_id(2, 1));
    primary.until_raft(0, |_| true).await;
    primary.kill(0);
    primary.start(0);
    primary.ship(destination).await;
    assert_same_state(&primary, &mut standby, "recovered").await;
    standby.promote(Promotion::Switchover, 0).await;
    let facts = standby.serve().await;
    assert_eq!(
        (facts.lossless, facts.incarnation, facts.tasks),
        (true, 2, 6 + MISSED_SEGMENTS)
    );
}

fn disk_bytes(path: &Path) -> u64 {
    // Files may disappear meanwhile.
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let own = fs::metadata(path).map_or(0, |metadata| 512 * metadata.blocks());
    own + entries.map(|entry| disk_bytes(&entry.path())).sum::<u64>()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn disk_usage_stays_flat_and_a_restart_continues_from_the_volume() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let mut standby = Cluster::standby("b", &bucket, &[]);
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    let budget_tasks = LOG_BUDGET_BYTES_MIN as usize / PAYLOAD_BYTES_MAX;
    for number in 0..trials::count(budget_tasks + 8, 8 * budget_tasks) {
        let large = create_with(&format!("t-{number}"), vec![7; PAYLOAD_BYTES_MAX]);
        client.create(large).await.unwrap();
        if number > 0 {
            complete_one(&client).await;
        }
        if number.is_multiple_of(16) {
            primary.ship(bucket.destination()).await;
        }
        let used = disk_bytes(&standby.data_dir(0));
        assert!(
            used < LOG_BUDGET_BYTES_MIN / 4,
            "{used} bytes after {number} tasks"
        );
    }
    assert_same_state(&primary, &mut standby, "last").await;

    standby.kill(0);
    let log = fs::read_dir(bucket.path().join(CLUSTER).join("1/log")).unwrap();
    let oldest = log.map(|segment| segment.unwrap().path()).min();
    fs::remove_file(oldest.unwrap()).unwrap();
    standby.start(0);
    assert_same_state(&primary, &mut standby, "restarted").await;
    assert_eq!(backups_loaded(&standby), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_standby_stops_at_a_new_feature_level() {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 1).await;
    primary.kill(0);
    primary.start_binary(0, NEXT_VERSION);
    let level = primary.until_ready(0).await.feature_level_max;
    primary.raise_feature_level(0, level).await.unwrap();
    primary.ship(bucket.destination()).await;

    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.promote(Promotion::Failover, 0).await;
    let stopped = standby.until_standby(|it| it.blocker() == StandbyBlocker::MemberTooOld);
    assert!(stopped.await.log_id.is_some() && !has_successor(&bucket));
}
