//! Tests volumes on which a member must not start Raft, and the volume of `taskstore dev`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use member::config::Ports;
use raft::loopback::own_address;
use taskstore_api::{Endpoints, TaskStoreClient, Trust, v1};

use crate::harness::{Cluster, POLL_INTERVAL, TIMEOUT};
use crate::tasks::create;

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
    let status = cluster
        .until(0, |status| status.phase() == v1::MemberPhase::Damaged)
        .await;
    assert!(status.raft.is_none() && !status.damage.is_empty());
    cluster.kill(0);
    cluster.members[0].volume_uid = right;
    let data = cluster.data_dir(0);
    let (mut directories, mut files) = (vec![data], Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path)
            } else {
                files.push(path)
            }
        }
    }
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
    let status = cluster
        .until(0, |status| status.phase() == v1::MemberPhase::Damaged)
        .await;
    assert!(status.raft.is_none(), "a damaged member starts no Raft");
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.start(0);
    let status = cluster
        .until(0, |status| status.phase() == v1::MemberPhase::Blank)
        .await;
    assert!(status.raft.is_none(), "a wiped member does not vote");
    client.create(create("after")).await.unwrap();
}

/// Copies a directory with its sparse files.
fn copy(from: &Path, to: &Path) {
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
    let written = cluster.status(leader).await.raft.unwrap().last_log_index;
    let has_all = |status: &v1::MemberStatus| {
        let raft = status.raft.as_ref();
        raft.is_some_and(|raft| raft.applied_index >= written)
    };
    cluster.until(back, has_all).await;
    // Only what the leader knows to be on a disk can go missing there.
    let id = cluster.members[back].identity().member_id;
    let knows_that = |status: &v1::MemberStatus| {
        let mut peers = status.raft.iter().flat_map(|raft| &raft.peers);
        peers.any(|peer| {
            peer.member_id == id
                && peer.health() == v1::PeerHealth::CaughtUp
                && peer.lag_entries == 0
        })
    };
    cluster.until(leader, knows_that).await;

    cluster.kill(back);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&older, &data).unwrap();
    cluster.start(back);
    let ended = cluster.exit(back, TIMEOUT).await;
    assert_eq!(ended.code(), Some(74), "{}", cluster.log_tails());
    cluster.start(back);
    let status = cluster
        .until(back, |status| status.phase() == v1::MemberPhase::Damaged)
        .await;
    assert!(status.raft.is_none(), "it does not vote");
    assert!(status.damage.contains("went back"), "{}", status.damage);
    client.create(create("after")).await.unwrap();
    assert_eq!(cluster.leader().await, leader);
}

pub fn dev(dir: &Path, address: Ipv4Addr) -> Child {
    Command::new(env!("CARGO_BIN_EXE_taskstore"))
        .args(["dev", "--listen-ip", &address.to_string(), "--data-dir"])
        .arg(dir)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

pub fn dev_client(address: Ipv4Addr) -> TaskStoreClient {
    let addresses = vec![format!("{address}:{}", Ports::default().client)];
    let client = TaskStoreClient::connect(&Endpoints {
        addresses,
        trust: Trust::Plain,
    });
    client.unwrap().with_deadline(TIMEOUT)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_in_dev_survives_a_kill() {
    let (dir, address) = (tempfile::tempdir().unwrap(), own_address());
    let client = dev_client(address);
    let mut process = dev(dir.path(), address);
    let created = client.create(create("kept")).await;
    process.kill().unwrap();
    process.wait().unwrap();
    created.unwrap();
    let mut process = dev(dir.path(), address);
    let get = v1::GetRequest {
        namespace: "shop".into(),
        id: "kept".into(),
        view: 0,
        ..Default::default()
    };
    let got = client.get(get).await;
    process.kill().unwrap();
    process.wait().unwrap();
    assert_eq!(got.unwrap().state(), v1::TaskState::Available);
}

/// Returns the file with the number of the newest frame that was on the disk.
fn mark(data: &Path) -> PathBuf {
    let homes = fs::read_dir(data.join("store")).unwrap();
    let mut marks = homes.map(|home| home.unwrap().path().join("log/synced"));
    marks.find(|mark| mark.exists()).unwrap()
}

/// The files of a running store are copied one after the other, so the mark can be later than the log.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_running_store_has_what_was_acknowledged_before() {
    let (dir, address) = (tempfile::tempdir().unwrap(), own_address());
    let (data, copied) = (dir.path().join("data"), dir.path().join("copied"));
    let client = dev_client(address);
    let mut process = dev(&data, address);
    client.create(create("before")).await.unwrap();
    copy(&data, &copied);
    client.create(create("meanwhile")).await.unwrap();
    let (mark, copied_mark) = (mark(&data), mark(&copied));
    let before = fs::read(&copied_mark).unwrap();
    while fs::read(&mark).unwrap() == before {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    fs::copy(&mark, &copied_mark).unwrap();
    process.kill().unwrap();
    process.wait().unwrap();

    let address = own_address();
    for _ in 0..2 {
        let mut process = dev(&copied, address);
        let get = v1::GetRequest {
            namespace: "shop".into(),
            id: "before".into(),
            ..Default::default()
        };
        let got = dev_client(address).get(get).await;
        process.kill().unwrap();
        process.wait().unwrap();
        assert_eq!(got.unwrap().state(), v1::TaskState::Available);
    }
}

#[test]
fn dev_exits_with_the_reason_if_it_cannot_start() {
    let (dir, address) = (tempfile::tempdir().unwrap(), own_address().to_string());
    let start = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_taskstore"));
        command.args(["dev", "--listen-ip", &address, "--data-dir"]);
        let command = command.arg(dir.path()).stdout(Stdio::null());
        command.stderr(Stdio::piped()).spawn().unwrap()
    };
    let mut process = start();
    let served = BufReader::new(process.stderr.take().unwrap()).lines();
    let mut served = served.map(Result::unwrap);
    assert!(served.any(|line| line.contains("Serving")));
    process.kill().unwrap();
    process.wait().unwrap();
    fs::remove_file(mark(dir.path())).unwrap();
    let mut process = start();
    // The log ends with the process.
    let log = std::io::read_to_string(process.stderr.take().unwrap()).unwrap();
    assert_eq!(process.wait().unwrap().code(), Some(74), "{log}");
    assert!(
        log.lines().last().unwrap().contains("synced is missing"),
        "{log}"
    );
}
