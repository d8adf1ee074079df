//! Tests that a damaged payload costs at most its own task.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use taskstore_api::{TaskStoreClient, v1};

use crate::support::{CLUSTER, Cluster, TIMEOUT, claim, create_in, create_with, get};

const TASKS: usize = 8;
const PAYLOAD_BYTES: usize = 1_000;

fn payload(number: usize) -> Vec<u8> {
    vec![b'a' + number as u8; PAYLOAD_BYTES]
}

/// Every member has the tasks `a0` to `a7` in one payload file, which both of its checkpoints name.
async fn with_payload_file(members: usize) -> (Cluster, TaskStoreClient) {
    let cluster = Cluster::with_small_logs(env!("CARGO_BIN_EXE_taskstore"), members).await;
    let all = Vec::from_iter(0..members);
    let client = cluster.client(&all).with_deadline(TIMEOUT);
    for number in 0..TASKS {
        let create = create_with(&format!("a{number}"), payload(number));
        client.create(create).await.unwrap();
    }
    checkpoint_all(&cluster).await;
    (cluster, client)
}

async fn checkpoint_all(cluster: &Cluster) {
    let written = cluster.raft(cluster.leader().await).await.last_log_index;
    for index in 0..cluster.members.len() {
        cluster
            .until_raft(index, |raft| raft.applied_index >= written)
            .await;
        cluster.snapshot(index).await.unwrap();
    }
}

/// Writes until no log has the payloads any more.
async fn purge_logs(cluster: &Cluster, client: &TaskStoreClient) {
    for number in 0..80 {
        let mut create = create_with(&format!("filler{number}"), vec![0; 16_000]);
        create.namespace = "other".into();
        let id = client.create(create).await.unwrap().id;
        let namespace = "other".into();
        client
            .delete(v1::DeleteRequest {
                namespace,
                id,
                force: false,
            })
            .await
            .unwrap();
    }
    // A compaction leaves a second copy, until both checkpoints are newer.
    for id in ["x", "y", "z"] {
        let mut empty = create_with(id, Vec::new());
        empty.namespace = "other".into();
        client.create(empty).await.unwrap();
        checkpoint_all(cluster).await;
    }
}

fn payload_file(cluster: &Cluster, index: usize) -> PathBuf {
    let files = bench::disk::files(&cluster.data_dir(index)).unwrap();
    let mut paths = files.into_iter().map(|(path, _)| path);
    let is_it = |path: &PathBuf| {
        path.extension().is_some_and(|it| it == "payloads")
            && fs::read(path).unwrap().starts_with(b"aaa")
    };
    paths.find(is_it).unwrap()
}

/// Restarts the member, so that it has no payload in memory.
async fn damage(cluster: &mut Cluster, index: usize, change: impl FnOnce(PathBuf)) {
    cluster.kill(index);
    change(payload_file(cluster, index));
    cluster.start(index);
    cluster.until_ready(index).await;
}

fn flip(numbers: &[usize]) -> impl FnOnce(PathBuf) {
    move |path| {
        let mut bytes = fs::read(&path).unwrap();
        numbers
            .iter()
            .for_each(|number| bytes[number * PAYLOAD_BYTES + 500] ^= 1);
        fs::write(path, bytes).unwrap();
    }
}

/// Claims every task, and returns the numbers of those that are dead-lettered instead.
async fn lost(client: &TaskStoreClient) -> Vec<usize> {
    let all = v1::ClaimRequest {
        max_tasks: 100,
        ..claim(0)
    };
    let claimed = client.claim(all).await.unwrap().tasks;
    let mut lost = Vec::new();
    for number in 0..TASKS {
        let id = format!("a{number}");
        match claimed
            .iter()
            .flat_map(|it| &it.task)
            .find(|it| it.id == id)
        {
            Some(task) => assert_eq!(task.payload, payload(number)),
            None => {
                let task = client.get(get(&id)).await.unwrap();
                assert_eq!(task.state(), v1::TaskState::Discarded, "{id}");
                assert!(task.error.contains("payload was lost"), "{}", task.error);
                lost.push(number);
            }
        }
    }
    client.create(create_in("bystander", "b")).await.unwrap();
    lost
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_lone_member_dead_letters_only_the_tasks_whose_payloads_are_lost() {
    let truncate = |path: PathBuf| {
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(6_500).unwrap();
    };
    type Change = Box<dyn FnOnce(PathBuf)>;
    let cases: [(Change, Vec<usize>); 3] = [
        (Box::new(flip(&[3, 4])), vec![3, 4]),
        (Box::new(truncate), vec![6, 7]),
        (
            Box::new(|path| fs::remove_file(path).unwrap()),
            Vec::from_iter(0..TASKS),
        ),
    ];
    for (change, expected) in cases {
        let (mut cluster, client) = with_payload_file(1).await;
        purge_logs(&cluster, &client).await;
        damage(&mut cluster, 0, change).await;
        assert_eq!(lost(&client).await, expected);
        let count = format!("taskstore_payloads_lost_total {}", expected.len());
        cluster.until_metric(0, &count).await;
        for number in expected {
            cluster.until_logged(0, &format!("id=\"a{number}\"")).await;
        }
        cluster.snapshot(0).await.unwrap();
        cluster.kill(0);
        cluster.start(0);
        cluster.until_ready(0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_member_repairs_recent_payloads_from_its_log() {
    let (mut cluster, client) = with_payload_file(1).await;
    damage(&mut cluster, 0, flip(&[0, 7])).await;
    assert_eq!(lost(&client).await, [0; 0]);
    cluster
        .until_metric(0, "taskstore_payloads_repaired_total 2")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_lone_member_repairs_a_spill_file_from_its_log() {
    for is_found_by_checkpoint in [false, true] {
        let mut cluster = Cluster::without_members(CLUSTER);
        // With a smaller log, a checkpoint would be due. If the first spill is slow, it copies the payloads from memory.
        let log = format!("--log-budget-bytes={}", 256 << 20);
        cluster.arguments = vec![log, "--memory-limit=1GiB".into()];
        cluster.add_founders(1).unwrap();
        cluster.bootstrap().await.unwrap();
        let client = cluster.client(&[0]).with_deadline(TIMEOUT);
        for number in 0..TASKS {
            client
                .create(create_with(&format!("a{number}"), payload(number)))
                .await
                .unwrap();
        }
        // Twice what memory holds, so these creates wait for the first spill.
        for number in 0..16 {
            let mut filler = create_with(&format!("filler{number}"), vec![0; 1 << 20]);
            filler.namespace = "other".into();
            client.create(filler).await.unwrap();
        }
        let files = bench::disk::files(&cluster.data_dir(0)).unwrap();
        let (path, _) = files
            .into_iter()
            .find(|(path, _)| path.ends_with("payloads-0"))
            .unwrap();
        let spill = fs::File::options().write(true).open(path).unwrap();
        spill.write_all_at(b"??", PAYLOAD_BYTES as u64 - 1).unwrap();
        if is_found_by_checkpoint {
            cluster
                .until_true("a checkpoint", async || cluster.snapshot(0).await.is_ok())
                .await;
        }
        assert_eq!(lost(&client).await, [0; 0]);
        cluster
            .until_metric(0, "taskstore_payloads_repaired_total 2")
            .await;
        cluster.snapshot(0).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn members_repair_each_other_and_lose_only_what_none_has() {
    let (mut cluster, client) = with_payload_file(3).await;
    purge_logs(&cluster, &client).await;
    let intact = fs::read(payload_file(&cluster, 0)).unwrap();
    for (index, numbers) in [[1, 2, 5], [2, 3, 5], [1, 3, 5]].iter().enumerate() {
        damage(&mut cluster, index, flip(numbers)).await;
    }
    let leader = cluster.leader().await;
    assert_eq!(lost(&client).await, [5]);
    cluster
        .until_metric(leader, "taskstore_payloads_repaired_total 2")
        .await;
    let repaired = fs::read(payload_file(&cluster, leader)).unwrap();
    assert!(repaired[..5 * PAYLOAD_BYTES] == intact[..5 * PAYLOAD_BYTES]);
}
