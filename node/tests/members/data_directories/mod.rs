//! Opens the data directories of released versions. Each archive is the volume of a member that was killed, with tasks
//! both in its snapshots and in the log after them. An archive never changes.

pub mod archive;
mod buckets;
mod content;
mod fan_out;
mod replay_rules;
mod three_volumes;

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use state::model::Level;
use storage::files::paths_in;
use storage::log::sector::{SECTOR_BYTES, Sector, classify};

use crate::support::{Cluster, TASKSTORE, create, create_in};

/// The member is not running.
fn unpack(level: Level) -> Cluster {
    archive::volume(&format!("level-{}", level.0))
}

fn payload_files(cluster: &Cluster) -> usize {
    let files = paths_in(&cluster.data_dir(0).join("store-1/snapshots")).unwrap();
    files
        .iter()
        .filter(|path| path.extension() == Some("payloads".as_ref()))
        .count()
}

/// Whether a log segment has sectors of an earlier use beside its current ones.
fn has_stale_sectors(cluster: &Cluster) -> bool {
    let log = cluster.data_dir(0).join("store-1/log");
    let salt = cluster.volume_identity(0).salt();
    let generation = |sector: &[u8]| match classify(sector, salt) {
        Sector::Good { generation, .. } => Some(generation),
        Sector::Zero | Sector::Bad => None,
    };
    let mut segments = paths_in(&log)
        .unwrap()
        .into_iter()
        .filter(|path| !path.ends_with("synced"));
    segments.any(|path| {
        let bytes = fs::read(path).unwrap();
        BTreeSet::from_iter(bytes.chunks(SECTOR_BYTES).filter_map(generation)).len() > 1
    })
}

async fn opens_whole(mut cluster: Cluster, level: Level) {
    cluster.start(0);
    let raft = cluster.until_ready(0).await.raft.unwrap();
    let expected = match level {
        // A new store has this level too.
        Level::FIRST => Level::LATEST,
        _ => level.max(Level::FIRST_SERVED),
    };
    assert_eq!(raft.feature_level, expected.0);
    content::check(&cluster, 0, level).await;

    cluster
        .raise_feature_level(0, Level::LATEST.0)
        .await
        .unwrap();
    // A member keeps two snapshots, so the second round removes the archive's last one.
    for id in ["first", "second"] {
        cluster.client(&[0]).create(create(id)).await.unwrap();
        cluster.snapshot(0).await.unwrap();
        assert!(payload_files(&cluster) > 0);
        cluster.start(0);
        cluster.until_ready(0).await;
        content::check(&cluster, 0, level).await;
    }
}

/// Commit 8178984 wrote the archive.
#[tokio::test(flavor = "multi_thread")]
async fn level_1_opens_whole() {
    opens_whole(unpack(Level::FIRST), Level::FIRST).await;
}

/// Commit 5619874a wrote the archive.
#[tokio::test(flavor = "multi_thread")]
async fn level_6_opens_whole() {
    let cluster = unpack(Level(6));
    assert!(payload_files(&cluster) == 0 && !has_stale_sectors(&cluster));
    opens_whole(cluster, Level(6)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn level_7_opens_whole() {
    let cluster = unpack(Level(7));
    assert!(payload_files(&cluster) > 1 && has_stale_sectors(&cluster));
    opens_whole(cluster, Level(7)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn level_8_opens_whole() {
    opens_whole(unpack(Level(8)), Level(8)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn level_9_opens_whole() {
    opens_whole(unpack(Level(9)), Level(9)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn level_10_opens_whole() {
    opens_whole(unpack(Level(10)), Level(10)).await;
}

/// With `TASKSTORE_RECORD=BINARY`, tests that binary's directory instead, and saves it as the archive of its level.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_new_directory_opens_whole() {
    let recorded = std::env::var("TASKSTORE_RECORD").ok();
    let mut cluster = Cluster::with_small_logs(recorded.as_deref().unwrap_or(TASKSTORE), 1).await;
    let level = Level(cluster.status(0).await.feature_level_max);
    content::write(&cluster, level).await;
    cluster.kill(0);
    if recorded.is_some() {
        archive::create(&format!("level-{}", level.0), &cluster.data_dir(0));
        cluster = unpack(level);
    }
    opens_whole(cluster, level).await;
}

/// Replaces the members one by one, so that the architectures also replicate to each other, and then goes back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify arm64"]
async fn arm64_members_open_directories_from_x86_64() {
    let binary = std::env::var("TASKSTORE_ARM64").unwrap();
    let mut cluster = Cluster::with_small_logs(TASKSTORE, 3).await;
    cluster.make_leader(0).await;
    content::write(&cluster, Level::LATEST).await;
    let client = cluster.client(&[0, 1, 2]);
    for index in 0..3 {
        let mut qemu = Command::new("qemu-aarch64");
        // The default CPU has pointer authentication, which is slow to emulate.
        qemu.args(["-cpu", "neoverse-n1", &binary]);
        cluster::Cluster::start_with(&mut cluster, index, &mut qemu, &[]).unwrap();
        cluster.until_ready(index).await;
        client
            .create(create_in("arm64", &format!("mixed-{index}")))
            .await
            .unwrap();
    }
    content::check(&cluster, 0, Level::LATEST).await;

    let leader = cluster.leader().await;
    cluster.snapshot(leader).await.unwrap();
    cluster.kill(leader);
    let last = create_in("arm64", "after-failover");
    client.create(last.clone()).await.unwrap();

    (0..3).for_each(|index| cluster.start(index));
    for index in 0..3 {
        cluster.until_ready(index).await;
    }
    content::check(&cluster, 0, Level::LATEST).await;
    assert!(client.create(last).await.unwrap().existed);
}
