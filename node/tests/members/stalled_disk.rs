//! Tests members whose syncs hang. A preloaded library blocks them while a file exists.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::{Cluster, TASKSTORE, create_with};

const LIBRARY: &str = r#"
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int when_free(long call, int file) {
    while (access(getenv("HANG_WHILE_EXISTS"), F_OK) == 0) usleep(10000);
    return syscall(call, file);
}
int fsync(int file) { return when_free(SYS_fsync, file); }
int fdatasync(int file) { return when_free(SYS_fdatasync, file); }
"#;

/// Returns a store whose first member leads.
async fn serving() -> Cluster {
    let mut cluster = Cluster::blank(3);
    let [source, library] = ["c", "so"].map(|it| cluster.log_file(0).with_extension(it));
    fs::write(&source, LIBRARY).unwrap();
    let mut compile = Command::new("cc");
    compile
        .args(["-shared", "-fPIC", "-o"])
        .args([&library, &source]);
    assert!(compile.status().unwrap().success());
    for index in 0..3 {
        cluster.kill(index);
        let mut command = Command::new(TASKSTORE);
        command.env("LD_PRELOAD", &library);
        command.env("HANG_WHILE_EXISTS", switch(&cluster, index));
        cluster::Cluster::start_with(&mut cluster, index, &mut command, &[]).unwrap();
    }
    cluster.bootstrap().await.unwrap();
    if cluster.leader().await != 0 {
        cluster.make_leader(0).await;
    }
    cluster
}

fn switch(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.log_file(index).with_extension("hangs")
}

fn hang(cluster: &Cluster, index: usize) {
    fs::write(switch(cluster, index), "").unwrap();
}

fn thaw(cluster: &Cluster, index: usize) {
    fs::remove_file(switch(cluster, index)).unwrap();
}

/// Makes every member sync its log. The create may fail.
fn start_create(cluster: &Cluster, id: &str) {
    let (client, request) = (cluster.client(&[0]), create_with(id, vec![1]));
    tokio::spawn(async move { client.create(request).await });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stalled_leader_transfers_to_followers_that_have_just_recovered() {
    let cluster = serving().await;
    [1, 2].into_iter().for_each(|index| hang(&cluster, index));
    start_create(&cluster, "first");
    for index in [1, 2] {
        cluster.until(index, |it| it.disk_stalled).await;
    }
    [1, 2].into_iter().for_each(|index| thaw(&cluster, index));

    hang(&cluster, 0);
    let hung_at = Instant::now();
    start_create(&cluster, "second");
    cluster
        .until_logged(0, "the disk is stalled; transferred")
        .await;
    let took = hung_at.elapsed();
    assert!(took < Duration::from_secs(5), "{took:?}");
    let leader = cluster.leader().await;
    assert!(leader != 0 && cluster.status(leader).await.disk_stalled);
    let client = cluster.client(&[leader]);
    client.create(create_with("third", vec![1])).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_idle_store_reports_hung_disks_and_then_that_it_cannot_commit() {
    let cluster = serving().await;
    let has_probed = async || (0..3).all(|it| cluster.data_dir(it).join("store-1/probe").exists());
    cluster.until_true("a probe", has_probed).await;
    let last_index = cluster.raft(0).await.last_log_index;
    [1, 2].into_iter().for_each(|index| hang(&cluster, index));
    for index in [1, 2] {
        assert!(!cluster.until(index, |it| it.disk_stalled).await.sync_hung);
    }
    assert_eq!(cluster.raft(0).await.last_log_index, last_index, "idle");

    start_create(&cluster, "waits");
    let leader = cluster.until(0, |it| it.commit_stalled).await;
    assert!(!leader.disk_stalled && !leader.sync_hung);
    for index in [1, 2] {
        cluster.until(index, |it| it.sync_hung).await;
        thaw(&cluster, index);
        cluster.until(index, |it| !it.sync_hung).await;
    }
    cluster.until(0, |it| !it.commit_stalled).await;
}
