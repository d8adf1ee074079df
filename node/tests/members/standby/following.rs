//! Tests that a standby has the primary's state, whatever happens to the shipped log.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use limits::{BACKUP_SEGMENTS_BESIDE_MAX, LOG_BUDGET_BYTES_MIN, PAYLOAD_BYTES_MAX};
use serde_json::json;
use taskstore_api::v1::{self, Promotion, StandbyBlocker};

use super::sites::{Bucket, Standby, first_member};
use crate::backup::{ordered, request};
use crate::harness::{CLUSTER, Cluster, TIMEOUT};
use crate::tasks::{claim_one, create};

/// More than retention keeps before the oldest backup.
const MISSED_SEGMENTS: u64 = BACKUP_SEGMENTS_BESIDE_MAX as u64 + 3;

/// Writes a task, and compares the hashes once the standby has it.
async fn assert_same_state(primary: &Cluster, standby: &mut Standby, id: &str) {
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create(id)).await.unwrap();
    let incarnation = primary.members[0].identity().incarnation;
    loop {
        let mut admin = primary.admin(0).await;
        let wanted = admin
            .snapshot(v1::SnapshotRequest {})
            .await
            .unwrap()
            .into_inner();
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

fn backups_loaded(standby: &Standby) -> usize {
    standby
        .cluster
        .output(0)
        .matches("loading a backup")
        .count()
}

fn add_key(cluster: &Cluster, id: &str) {
    let keys = cluster.credentials_dir().join("keys");
    fs::create_dir_all(&keys).unwrap();
    let unfinished = cluster.credentials_dir().join(id);
    fs::write(&unfinished, format!("{id}{}=", "A".repeat(42))).unwrap();
    fs::rename(unfinished, keys.join(id)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_keeps_the_same_state_across_key_rotation_retention_and_recovery() {
    let bucket = Bucket::new();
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
    let mut standby = Standby::start("b", vec![format!("--restore={spec}")]);
    add_key(&standby.cluster, "1");
    assert_same_state(&primary, &mut standby, "first").await;

    add_key(&primary, "2");
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("rotated")).await.unwrap();
    standby
        .until_standby(|it| it.blocker() == StandbyBlocker::Unreadable)
        .await;
    add_key(&standby.cluster, "2");
    assert_same_state(&primary, &mut standby, "with-the-key").await;

    // Retention deletes the log that the standby would continue with.
    standby.cluster.kill(0);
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
        ..request("", "newest")
    };
    ordered(&primary, 0, backup).await.unwrap();
    client.create(create("later")).await.unwrap();
    primary.ship(destination.clone()).await;
    let prune = v1::PruneBackupsRequest {
        destination: Some(destination.clone()),
        keep_count: 1,
        ..Default::default()
    };
    let pruned = primary
        .admin(0)
        .await
        .prune_backups(prune)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(pruned.kept, ["newest"]);
    standby.resume();
    assert_same_state(&primary, &mut standby, "after-the-gap").await;
    assert_eq!(backups_loaded(&standby), loaded + 1);

    primary.kill(0);
    primary.rewrite(0, first_member(1), first_member(2));
    primary.until(0, |status| status.raft.is_some()).await;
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
async fn disk_usage_stays_flat_and_a_restart_continues_from_the_volume() {
    let bucket = Bucket::new();
    let primary = bucket.primary(1).await;
    let mut standby = Standby::start("b", vec![bucket.follow(CLUSTER)]);
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    let budget_tasks = LOG_BUDGET_BYTES_MIN as usize / PAYLOAD_BYTES_MAX;
    for number in 0..trials::count(budget_tasks + 8, 8 * budget_tasks) {
        let mut large = create(&format!("t-{number}"));
        large.task.as_mut().unwrap().payload = vec![7; PAYLOAD_BYTES_MAX].into();
        client.create(large).await.unwrap();
        if number > 0 {
            let lease = Some(claim_one(&client).await);
            client
                .complete(v1::CompleteRequest {
                    lease,
                    ..Default::default()
                })
                .await
                .unwrap();
        }
        if number.is_multiple_of(16) {
            primary.ship(bucket.destination()).await;
        }
        let used = disk_bytes(&standby.cluster.data_dir(0));
        assert!(
            used < LOG_BUDGET_BYTES_MIN / 4,
            "{used} bytes after {number} tasks"
        );
    }
    assert_same_state(&primary, &mut standby, "last").await;

    standby.cluster.kill(0);
    let log = fs::read_dir(bucket.path().join(CLUSTER).join("1/log")).unwrap();
    let oldest = log.map(|segment| segment.unwrap().path()).min();
    fs::remove_file(oldest.unwrap()).unwrap();
    standby.resume();
    assert_same_state(&primary, &mut standby, "restarted").await;
    assert_eq!(backups_loaded(&standby), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_standby_stops_at_a_new_feature_level() {
    let bucket = Bucket::new();
    let mut primary = bucket.primary(1).await;
    primary.kill(0);
    primary.start_next_version(0);
    let level = primary
        .until(0, |status| status.ready)
        .await
        .feature_level_max;
    let raise = v1::RaiseFeatureLevelRequest { level };
    primary
        .admin(0)
        .await
        .raise_feature_level(raise)
        .await
        .unwrap();
    primary.ship(bucket.destination()).await;

    let mut standby = Standby::start("b", vec![bucket.follow(CLUSTER)]);
    standby.promote(Promotion::Failover, 0).await;
    let stopped = standby.until_standby(|it| it.blocker() == StandbyBlocker::MemberTooOld);
    assert!(stopped.await.log_id.is_some() && !bucket.has_successor());
}
