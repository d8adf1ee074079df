//! Tests volumes on which a member must not start Raft, and the volume of `taskstore dev`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use taskstore_api::v1;

use crate::support::{Cluster, Store, TIMEOUT, create, get};

#[tokio::test(flavor = "multi_thread")]
async fn foreign_wiped_and_damaged_volumes_are_reported_without_starting_raft() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    for number in 0..50 {
        client.create(create(&format!("d{number}"))).await.unwrap();
    }
    let right = cluster.members[0].volume_uid.clone();
    cluster.kill(0);
    cluster.members[0].volume_uid = "another".into();
    cluster.start(0);
    let status = cluster.until_phase(0, v1::MemberPhase::Damaged).await;
    assert!(status.raft.is_none() && !status.damage.is_empty());
    cluster.kill(0);
    cluster.members[0].volume_uid = right;
    let data = cluster.data_dir(0);
    let files = bench::disk::files(&data).unwrap().into_iter();
    let mut files: Vec<_> = files.map(|(path, _)| path).collect();
    files.retain(|path| path.to_string_lossy().contains("segment"));
    files.sort();
    let mut flipped = false;
    for file in files {
        let mut bytes = fs::read(&file).unwrap();
        // The id of a task is in the middle of an acknowledged frame.
        if let Some(at) = bytes.windows(2).position(|two| two == b"d1") {
            bytes[at] ^= 1;
            fs::write(&file, bytes).unwrap();
            flipped = true;
            break;
        }
    }
    assert!(flipped, "no frame with the task was found");
    cluster.start(0);
    let status = cluster.until_phase(0, v1::MemberPhase::Damaged).await;
    assert!(status.raft.is_none(), "a damaged member starts no Raft");
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.start(0);
    let status = cluster.until_phase(0, v1::MemberPhase::Blank).await;
    assert!(status.raft.is_none(), "a wiped member does not vote");
    client.create(create("after")).await.unwrap();
}

/// Copies a directory with its sparse files.
pub fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

/// The older copy of the volume is whole, so the member itself finds nothing wrong.
#[tokio::test(flavor = "multi_thread")]
async fn leader_heartbeats_detect_a_disk_that_was_rolled_back() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    client.create(create("before")).await.unwrap();
    let leader = cluster.leader().await;
    let back = (leader + 1) % 3;
    let (data, older) = (cluster.data_dir(back), cluster.dir.path().join("older"));
    cluster.kill(back);
    copy(&data, &older);
    cluster.start(back);
    for number in 0..20 {
        client.create(create(&format!("b{number}"))).await.unwrap();
    }
    let written = cluster.raft(leader).await.last_log_index;
    cluster
        .until_raft(back, |raft| raft.applied_index >= written)
        .await;
    // Only what the leader knows to be on a disk can go missing there.
    let id = cluster.members[back].id;
    let has_all = |peer: &v1::PeerStatus| {
        peer.member_id == id && peer.health() == v1::PeerHealth::CaughtUp && peer.lag_entries == 0
    };
    cluster
        .until_raft(leader, |raft| raft.peers.iter().any(has_all))
        .await;

    cluster.kill(back);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&older, &data).unwrap();
    cluster.start(back);
    let ended = cluster.exit(back, TIMEOUT).await;
    assert_eq!(ended.code(), Some(74), "{}", cluster.log_tails());
    cluster.start(back);
    let status = cluster.until_phase(back, v1::MemberPhase::Damaged).await;
    assert!(status.raft.is_none(), "it does not vote");
    assert!(status.damage.contains("went back"), "{}", status.damage);
    client.create(create("after")).await.unwrap();
    assert_eq!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_in_dev_survives_a_kill() {
    let mut store = Store::start();
    let client = store.client();
    client.create(create("kept")).await.unwrap();
    store.restart();
    let task = client.get(get("kept")).await.unwrap();
    assert_eq!(task.state(), v1::TaskState::Available);
}

/// Returns the file with the number of the newest frame that was on the disk.
fn mark(data: &Path) -> PathBuf {
    let homes = fs::read_dir(data.join("store")).unwrap();
    let mut marks = homes.map(|home| home.unwrap().path().join("log/synced"));
    marks.find(|mark| mark.exists()).unwrap()
}

/// The files of a running store are copied one after the other, so the mark can be later than the log.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_copy_of_a_running_store_has_what_was_acknowledged_before() {
    let (store, dir) = (Store::start(), tempfile::tempdir().unwrap());
    let (data, copied) = (store.dir.path().join("data"), dir.path().join("data"));
    let client = store.client();
    client.create(create("before")).await.unwrap();
    copy(&data, &copied);
    client.create(create("meanwhile")).await.unwrap();
    let (mark, copied_mark) = (mark(&data), mark(&copied));
    let before = fs::read(&copied_mark).unwrap();
    store.until(|| fs::read(&mark).unwrap() != before);
    fs::copy(&mark, &copied_mark).unwrap();
    drop(store);

    let mut store = Store::spawn(dir, &[]);
    for _ in 0..2 {
        let task = store.client().get(get("before")).await.unwrap();
        assert_eq!(task.state(), v1::TaskState::Available);
        store.restart();
    }
}

#[tokio::test]
async fn dev_exits_with_the_reason_if_it_cannot_start() {
    let mut store = Store::start();
    store.until(|| store.log().contains("Serving"));
    store.0.process.kill();
    fs::remove_file(mark(&store.dir.path().join("data"))).unwrap();
    store.restart();
    let status = store.0.process.exit(TIMEOUT).await.unwrap();
    let log = store.log();
    assert_eq!(status.code(), Some(74), "{log}");
    assert!(
        log.lines().last().unwrap().contains("synced is missing"),
        "{log}"
    );
}
