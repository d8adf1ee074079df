//! Tests that mistakes with `taskstore dev` and `taskstore restore` never mix two stores, or leave two that serve.

use std::fs;
use std::path::Path;
use std::time::Duration;

use cluster::Bucket;
use serde_json::json;
use taskstore_api::v1::{Promotion, StandbyBlocker};
use tempfile::{TempDir, tempdir};

use super::command_line::{start, until_backed_up};
use crate::support::{Cluster, Store, TASKSTORE, create, get, new_bucket, run, run_restore};

const SWITCHOVER: [&str; 2] = ["--follow", "--promote=switchover"];

/// A directory for a store with the cluster id of earlier versions.
fn with_shared_id() -> TempDir {
    let dir = tempdir().unwrap();
    fs::create_dir(dir.path().join("data")).unwrap();
    fs::write(dir.path().join("data/cluster-id"), "dev").unwrap();
    dir
}

/// The task is in the first backup.
async fn primary_with(task: &str, dir: TempDir, bucket: &Bucket) -> Store {
    let mut store = Store::spawn(dir, &[]);
    store.client().create(create(task)).await.unwrap();
    let arguments = ["--allow-takeover", "--url", &bucket.url()];
    store.0.restart(TASKSTORE, &arguments).unwrap();
    until_backed_up(&store, bucket);
    store
}

fn cluster_ids(bucket: &Bucket) -> Vec<String> {
    let entries = fs::read_dir(bucket.path()).unwrap();
    let name = |entry: fs::DirEntry| entry.file_name().into_string().unwrap();
    entries.flatten().map(name).collect()
}

/// Leaves a standby in `dir` that has loaded a backup.
fn follow_briefly(primary: &Store, bucket: &Bucket, dir: &Path) {
    let mut follow =
        primary.command(&["restore", "--follow", "--url", &bucket.url(), "--data-dir"]);
    let mut follow = follow.arg(dir.join("data")).spawn().unwrap();
    primary.until(|| dir.join("data/store/restoring/standby/current").exists());
    follow.kill().unwrap();
    follow.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn new_and_restored_stores_share_a_bucket_without_sealing_each_other() {
    let bucket = new_bucket();
    let first = primary_with("a", tempdir().unwrap(), &bucket).await;
    let (id, copy) = (cluster_ids(&bucket).remove(0), tempdir().unwrap());
    run_restore(&bucket, &copy, &[]).ok();
    let others = [copy, tempdir().unwrap()].map(|dir| start(dir, &bucket));
    for (_, client) in &others {
        client.create(create("b")).await.unwrap();
    }
    assert_eq!(cluster_ids(&bucket).len(), 3);

    let arguments = [&SWITCHOVER[..], &["--cluster-id", &id]].concat();
    run_restore(&bucket, &tempdir().unwrap(), &arguments).ok();
    assert!(first.log().contains("a standby is taking over"));
    for (store, client) in &others {
        client.create(create("c")).await.unwrap();
        assert!(!store.log().contains("a standby is taking over"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn stores_with_the_shared_cluster_id_are_not_mixed_up() {
    let (wrong, right, dir) = (new_bucket(), new_bucket(), tempdir().unwrap());
    let other = primary_with("wrong", with_shared_id(), &wrong).await;
    let _primary = primary_with("right", with_shared_id(), &right).await;
    follow_briefly(&other, &wrong, dir.path());
    run_restore(&right, &dir, &SWITCHOVER).ok();
    let promoted = Store::spawn(dir, &[]);
    promoted.client().get(get("right")).await.unwrap();
    promoted.client().get(get("wrong")).await.unwrap_err();

    let (late, _) = start(with_shared_id(), &right);
    late.until(|| late.log().contains("use another url") || late.log().contains("is taking over"));
    assert!(!late.log().contains("is taking over"), "{}", late.log());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn dev_does_not_start_on_a_standby() {
    let (bucket, dir) = (new_bucket(), tempdir().unwrap());
    let primary = primary_with("a", tempdir().unwrap(), &bucket).await;
    follow_briefly(&primary, &bucket, dir.path());
    let data = dir.path().join("data");
    // The address is taken, so a store that starts anyway exits too.
    let taken = format!("--listen-ip={}", primary.address().replace(":7400", ""));
    let dev = run("", &["dev", &taken, "--data-dir", data.to_str().unwrap()]);
    dev.assert_failed("a standby that has not been promoted");
    run_restore(&bucket, &dir, &SWITCHOVER).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_without_the_flags_ships_the_withdrawal() {
    let bucket = new_bucket();
    let mut primary = primary_with("a", tempdir().unwrap(), &bucket).await;
    let follow = bucket.follow(&cluster_ids(&bucket)[0], &[]);
    let mut standby = Cluster::restoring("b", 2, vec![follow]);
    standby.until_following().await;
    primary.restart();
    standby
        .until_standby(|it| it.blocker() == StandbyBlocker::TakeoverNotAllowed)
        .await;
    primary.client().create(create("b")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_without_the_flags_still_seals_and_encrypts() {
    let (bucket, dir) = (new_bucket(), tempdir().unwrap());
    let keys = dir.path().join("keys");
    let add_key = |keys: &Path| {
        fs::create_dir_all(keys).unwrap();
        fs::write(keys.join("1"), format!("{}=", "A".repeat(43))).unwrap();
    };
    add_key(&keys);
    let (url, keys) = (
        bucket.url(),
        format!("--encryption-keys-dir={}", keys.display()),
    );
    let mut primary = Store::spawn(dir, &["--allow-takeover", "--url", &url, &keys]);
    primary
        .client()
        .create(create("secret-task"))
        .await
        .unwrap();
    until_backed_up(&primary, &bucket);
    let id = cluster_ids(&bucket).remove(0);
    let spec = json!({"url": url, "encryptionKeys": "keys", "clusterId": id, "incarnation": 1, "follow": true});
    let mut standby = Cluster::restoring("b", 2, vec![format!("--restore={spec}")]);
    add_key(&standby.credentials_dir().join("keys"));
    standby.until_following().await;
    primary
        .client()
        .create(create("secret-unshipped"))
        .await
        .unwrap();
    primary.0.process.kill();
    standby.elect(Promotion::Switchover, 0).await;

    primary.restart();
    let facts = standby.serve().await;
    assert_eq!((facts.lossless, facts.tasks), (true, 2));
    for segment in fs::read_dir(bucket.path().join(id).join("1/log")).unwrap() {
        let content = fs::read(segment.unwrap().path()).unwrap();
        assert!(!String::from_utf8_lossy(&content).contains("secret-"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_withdrawal_that_was_not_shipped_survives_a_restart() {
    let bucket = new_bucket();
    let mut primary = primary_with("a", tempdir().unwrap(), &bucket).await;
    primary.0.process.kill();
    bucket.toggle_outage().unwrap();
    primary.restart();
    primary.client().create(create("b")).await.unwrap();
    primary.0.process.kill();
    bucket.toggle_outage().unwrap();

    run_restore(
        &bucket,
        &tempdir().unwrap(),
        &["--follow", "--promote=failover"],
    )
    .ok();
    primary.restart();
    let client = primary.client().with_deadline(Duration::from_secs(3));
    client
        .create(create("c"))
        .await
        .expect_err("two stores accept writes");
    primary.until(|| primary.log().contains("a standby is taking over"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_copy_of_a_standby_is_not_promoted_too() {
    let (bucket, dir, copy) = (new_bucket(), tempdir().unwrap(), tempdir().unwrap());
    let primary = primary_with("a", tempdir().unwrap(), &bucket).await;
    follow_briefly(&primary, &bucket, dir.path());
    let mut cp = std::process::Command::new("cp");
    assert!(
        cp.arg("-r")
            .arg(dir.path().join("data"))
            .arg(copy.path())
            .status()
            .unwrap()
            .success()
    );

    run_restore(&bucket, &dir, &SWITCHOVER).ok();
    run_restore(&bucket, &copy, &SWITCHOVER).assert_failed("has taken over");
}
