//! Tests backups of a running cluster, requested over the admin port and read by the CLI, which needs no cluster.

use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use raft::loopback::own_address;
use taskstore_api::v1;
use tonic::{Code, Status};

use crate::damage::{dev, dev_client};
use crate::harness::{CLUSTER, Cluster, TIMEOUT};
use crate::tasks::{claim_one, create};

pub fn request(url: &str, name: &str) -> v1::BackupRequest {
    v1::BackupRequest {
        destination: Some(v1::BackupDestination {
            url: url.into(),
            ..Default::default()
        }),
        name: name.into(),
        ..Default::default()
    }
}

/// Follows a backup to its end. Returns the phases that were seen and the facts.
pub async fn ordered(
    cluster: &Cluster,
    index: usize,
    request: v1::BackupRequest,
) -> Result<(Vec<v1::BackupPhase>, v1::BackupFacts), Status> {
    let mut stream = cluster
        .admin(index)
        .await
        .backup(request)
        .await?
        .into_inner();
    let mut phases = Vec::new();
    while let Some(progress) = stream.message().await? {
        phases.push(progress.phase());
        if let Some(facts) = progress.facts {
            return Ok((phases, facts));
        }
    }
    panic!("the stream ended without a word");
}

pub fn taskstore(url: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_taskstore"));
    command.args(["backup", "--url", url]).args(arguments);
    command.output().expect("the program runs")
}

pub fn text(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}{complaint}");
    said
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_backs_up_under_load_and_the_backup_verifies_without_the_cluster() {
    let cluster = Arc::new(Cluster::serving(3).await);
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let stop = Arc::new(AtomicBool::new(false));
    let load = {
        let (client, stop) = (cluster.client(&[0, 1, 2]), stop.clone());
        tokio::spawn(async move {
            let mut created = 0;
            while !stop.load(Ordering::Relaxed) {
                client
                    .create(create(&format!("t-{created}")))
                    .await
                    .unwrap();
                created += 1;
            }
            created
        })
    };
    let (phases, facts) = ordered(&cluster, follower, request(&url, "b-1"))
        .await
        .unwrap();
    assert_eq!(phases.last(), Some(&v1::BackupPhase::Done));
    assert_eq!(
        (
            facts.cluster_id.as_str(),
            facts.incarnation,
            facts.member_id
        ),
        (CLUSTER, 1, cluster.members[follower].id)
    );
    // Another member that is asked for the same name reports the same backup, although the state has moved on.
    let (phases, again) = ordered(&cluster, leader, request(&url, "b-1"))
        .await
        .unwrap();
    assert_eq!(again, facts);
    assert!(!phases.contains(&v1::BackupPhase::Verifying), "{phases:?}");
    stop.store(true, Ordering::Relaxed);
    let created: u64 = load.await.unwrap();
    assert!(facts.tasks <= created);

    // Without load, a snapshot and a backup of it report the same facts.
    let snapshot = v1::SnapshotRequest {};
    let cut = cluster.admin(leader).await.snapshot(snapshot).await;
    let cut = cut.unwrap().into_inner();
    let previous = v1::BackupRequest {
        previous: facts.r#ref.clone(),
        ..request(&url, "b-2")
    };
    let (_, second) = ordered(&cluster, leader, previous).await.unwrap();
    assert_eq!(second.log_id, cut.log_id);
    assert_eq!(
        (&second.state_hash, second.bytes),
        (&cut.state_hash, cut.bytes)
    );
    assert_eq!(second.tasks, created);

    let verified = text(&taskstore(&url, &["verify", "b-2"]));
    assert!(verified.contains(&cut.state_hash), "{verified}");
    let listed = text(&taskstore(&url, &["list", "--json"]));
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(
        (&listed[0]["name"], &listed[1]["name"]),
        (&"b-1".into(), &"b-2".into())
    );
    assert_eq!(listed[1]["state"], "complete");
    let file = bucket.path().join("export.snapshot");
    text(&taskstore(&url, &["export", "b-1", file.to_str().unwrap()]));
    assert_eq!(std::fs::metadata(&file).unwrap().len(), facts.bytes);
    let inspected = text(&taskstore(&url, &["inspect", "b-2"]));
    assert!(
        inspected.contains(&facts.r#ref.unwrap().checksum),
        "{inspected}"
    );

    let prune = v1::PruneBackupsRequest {
        destination: request(&url, "").destination,
        keep_count: 1,
        ..Default::default()
    };
    let pruned = cluster.admin(follower).await.prune_backups(prune).await;
    let pruned = pruned.unwrap().into_inner();
    assert_eq!(
        (pruned.deleted, pruned.kept),
        (vec!["b-1".into()], vec!["b-2".into()])
    );
    let gone = taskstore(&url, &["verify", "b-1"]);
    assert!(!gone.status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_member_backs_up_what_was_acknowledged_while_it_was_down() {
    let mut cluster = Cluster::serving(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    cluster.kill(follower);
    let others: Vec<usize> = (0..3).filter(|index| *index != follower).collect();
    let client = cluster.client(&others);
    let acknowledged = 300;
    for task in 0..acknowledged {
        client.create(create(&format!("t-{task}"))).await.unwrap();
    }
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    cluster.start(follower);
    cluster
        .until(follower, |status| status.raft.is_some())
        .await;
    let (_, facts) = ordered(&cluster, follower, request(&url, "b-1"))
        .await
        .unwrap();
    assert_eq!(facts.member_id, cluster.members[follower].id);
    assert_eq!(facts.tasks, acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_names_its_field_and_a_cancelled_backup_unblocks_the_next() {
    let cluster = Cluster::serving(1).await;
    cluster.client(&[0]).create(create("kept")).await.unwrap();
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let mut with_credentials = request(&url, "b-1");
    if let Some(destination) = &mut with_credentials.destination {
        destination.credentials = "../s3".into();
    }
    let rows = [
        (v1::BackupRequest::default(), "destination "),
        (request("ftp://host/x", "b-1"), "url "),
        (request("s3://user:secret@bucket/x", "b-1"), "url "),
        (request(&url, "B"), "name "),
        (with_credentials, "credentials "),
    ];
    for (request, field) in rows {
        let refused = ordered(&cluster, 0, request).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert!(
            refused.message().starts_with(field),
            "{}",
            refused.message()
        );
        assert!(!refused.message().contains("secret"));
    }
    let check = |url: &str| v1::CheckDestinationRequest {
        destination: request(url, "").destination,
    };
    let mut admin = cluster.admin(0).await;
    let fine = admin
        .check_destination(check(&url))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(fine.missing, "", "{}", fine.reason);

    // A backup that takes forever blocks all others until its caller disconnects.
    let slow = v1::BackupRequest {
        bytes_per_second_max: 1,
        ..request(&url, "b-slow")
    };
    let under_way = admin.backup(slow).await.unwrap();
    let busy = ordered(&cluster, 0, request(&url, "b-1"))
        .await
        .unwrap_err();
    assert_eq!(busy.code(), Code::Unavailable);
    drop(under_way);
    let made = loop {
        match ordered(&cluster, 0, request(&url, "b-1")).await {
            Ok((_, facts)) => break facts,
            Err(status) => assert_eq!(status.code(), Code::Unavailable, "{status}"),
        }
    };
    assert_eq!(made.tasks, 1);
    let mut admin = cluster.admin(0).await;
    let known = admin.check_destination(check(&url)).await.unwrap();
    assert_eq!(known.into_inner().incarnation_max, made.incarnation);
    let listed = text(&taskstore(&url, &["list"]));
    assert!(
        listed.contains("b-slow  unfinished") || !listed.contains("b-slow"),
        "{listed}"
    );
}

#[test]
fn the_backup_commands_print_json_on_request_including_check() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let said = text(&taskstore(&url, &["check", "--json"]));
    let said: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert_eq!(said["fit"], true);
    let plain = text(&taskstore(&url, &["check"]));
    assert_eq!(plain, "the destination is writable\n");
}

/// Ships the log and waits until the bucket has this entry.
async fn shipped_to(cluster: &Cluster, index: usize, url: &str, entry: u64) -> v1::LogShipped {
    let destination = request(url, "").destination;
    shipped(cluster, index, destination, entry).await
}

pub async fn shipped(
    cluster: &Cluster,
    index: usize,
    destination: Option<v1::BackupDestination>,
    entry: u64,
) -> v1::LogShipped {
    let order = v1::ShipLogRequest {
        destination,
        ..Default::default()
    };
    follow(cluster, index, order, entry).await
}

async fn follow(
    cluster: &Cluster,
    index: usize,
    order: v1::ShipLogRequest,
    entry: u64,
) -> v1::LogShipped {
    let heard = heard(cluster, index, order, entry).await;
    heard.last().expect("something was said").clone()
}

/// Ships the log and returns all reports until the bucket has this entry.
pub async fn heard(
    cluster: &Cluster,
    index: usize,
    order: v1::ShipLogRequest,
    entry: u64,
) -> Vec<v1::LogShipped> {
    let stream = cluster.admin(index).await.ship_log(order).await;
    let mut stream = stream.unwrap().into_inner();
    let listen = async {
        let mut heard = Vec::new();
        loop {
            let shipped = stream.message().await.unwrap().expect("shipping goes on");
            let is_there = shipped.shipped_to.is_some_and(|to| to.index >= entry);
            heard.push(shipped);
            if is_there {
                return heard;
            }
        }
    };
    match tokio::time::timeout(TIMEOUT, listen).await {
        Ok(heard) => heard,
        Err(_) => panic!("entry {entry} never came\n{}", cluster.log_tails()),
    }
}

pub async fn applied_index(cluster: &Cluster, index: usize) -> u64 {
    cluster.status(index).await.raft.unwrap().applied_index
}

#[tokio::test(flavor = "multi_thread")]
async fn any_member_can_ship_the_log_and_continues_after_the_caller_disconnects() {
    let mut cluster = Cluster::serving(3).await;
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let client = cluster.client(&[0, 1, 2]);
    let create_some = async |from: u64| {
        for n in from..from + 20 {
            client.create(create(&format!("t-{n}"))).await.unwrap();
        }
    };
    create_some(0).await;
    // There is no backup yet, so the first shipper makes one to start the chain.
    let leader = cluster.leader().await;
    let (one, two) = ((leader + 1) % 3, (leader + 2) % 3);
    let first = shipped_to(&cluster, one, &url, applied_index(&cluster, leader).await).await;
    assert_eq!((first.chains_started, first.problem.as_str()), (1, ""));
    // Nobody listens to the first shipper any more, and a second member ships at the same time.
    create_some(20).await;
    let both = shipped_to(&cluster, two, &url, applied_index(&cluster, leader).await).await;
    assert_eq!(both.chains_started, 0);
    assert!(both.wall_time_ms > first.wall_time_ms);
    // One shipper dies, the other one continues.
    cluster.kill(one);
    create_some(40).await;
    let last = applied_index(&cluster, leader).await;
    let told = shipped_to(&cluster, two, &url, last).await;
    let index = told.shipped_to.map_or(0, |to| to.index);
    cluster
        .until_metric(two, &format!("taskstore_log_shipped_index {index}"))
        .await;
    cluster
        .until_metric(two, "taskstore_log_unshipped_milliseconds 0")
        .await;

    let listed = text(&taskstore(&url, &["list", "--json"]));
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let backup = listed[0]["name"].as_str().unwrap().to_owned();
    assert!(backup.starts_with("chain-"), "{listed}");
    let verified = taskstore(&url, &["verify", &backup, "--with-log", "--json"]);
    let verified: serde_json::Value = serde_json::from_str(&text(&verified)).unwrap();
    assert!(
        verified["log"]["index"].as_u64() >= Some(last),
        "{verified}"
    );

    let stop = v1::ShipLogRequest::default();
    let ended = cluster.admin(two).await.ship_log(stop).await.unwrap();
    assert_eq!(ended.into_inner().message().await.unwrap(), None);
}

/// The old disk belongs to the same incarnation, so only its log shows that the store was rolled back.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_whose_disk_was_rolled_back_stops_shipping() {
    let mut cluster = Cluster::serving(1).await;
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    let create_some = async |name: &str, count: u64| {
        for n in 0..count {
            client.create(create(&format!("{name}-{n}"))).await.unwrap();
        }
    };
    create_some("before", 5).await;
    cluster.kill(0);
    let (data, kept) = (cluster.data_dir(0), tempfile::tempdir().unwrap());
    let copy = |from: &Path, to: &Path| {
        let mut copy = Command::new("cp");
        let done = copy.arg("-a").arg(from.join(".")).arg(to).status();
        assert!(done.unwrap().success());
    };
    copy(&data, kept.path());
    cluster.start(0);
    create_some("shipped", 20).await;
    shipped_to(&cluster, 0, &url, applied_index(&cluster, 0).await).await;

    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::create_dir(&data).unwrap();
    copy(kept.path(), &data);
    cluster.start(0);
    create_some("again", 5).await;
    let order = v1::ShipLogRequest {
        destination: request(&url, "").destination,
        ..Default::default()
    };
    let told = cluster.admin(0).await.ship_log(order).await;
    let mut told = told.unwrap().into_inner();
    let mut until_told = async |words: &str| {
        let hears = async {
            while !told
                .message()
                .await
                .unwrap()
                .unwrap()
                .problem
                .contains(words)
            {}
        };
        let heard = tokio::time::timeout(TIMEOUT, hears).await;
        heard.unwrap_or_else(|_| panic!("nobody says {words}\n{}", cluster.log_tails()));
    };
    until_told("the member's log ends at").await;
    create_some("further", 30).await;
    until_told("its disks were rolled back").await;
}

/// Creates a task with a random payload, which no compression makes smaller.
async fn create_noise(cluster: &Cluster, bytes: usize) {
    let mut order = create("kept");
    let noise = std::iter::repeat_with(|| fastrand::u8(..)).take(bytes);
    order.task.as_mut().unwrap().payload = noise.collect();
    cluster.client(&[0]).create(order).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_backup_of_a_chain_follows_its_rate_limit() {
    let cluster = Cluster::serving(1).await;
    create_noise(&cluster, 100_000).await;
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let order = v1::ShipLogRequest {
        destination: request(&url, "").destination,
        bytes_per_second_max: 50_000,
    };
    let began = Instant::now();
    let shipped = follow(&cluster, 0, order, applied_index(&cluster, 0).await).await;
    assert_eq!(shipped.chains_started, 1);
    assert!(began.elapsed() >= Duration::from_secs(2));
}

/// If shipping began a chain of its own, no restore could reach the seconds between the backup and that chain.
#[tokio::test(flavor = "multi_thread")]
async fn shipping_continues_from_a_backup_that_was_in_progress() {
    let cluster = Cluster::serving(1).await;
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}/below", bucket.path().display());
    create_noise(&cluster, 100_000).await;
    let check = v1::CheckDestinationRequest {
        destination: request(&url, "").destination,
    };
    let mut admin = cluster.admin(0).await;
    let checked = admin.check_destination(check).await.unwrap().into_inner();
    assert_eq!(checked.missing, "", "{}", checked.reason);

    // The limit also applies to reading the backup back, so the backup is still in progress below.
    let slow = v1::BackupRequest {
        bytes_per_second_max: 50_000,
        ..request(&url, "b-1")
    };
    let mut under_way = admin.backup(slow).await.unwrap().into_inner();
    let listen = async { while under_way.message().await.unwrap().is_some() {} };
    cluster.client(&[0]).create(create("later")).await.unwrap();
    let applied = applied_index(&cluster, 0).await;
    let ((), shipped) = tokio::join!(listen, shipped_to(&cluster, 0, &url, applied));
    assert_eq!(shipped.chains_started, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_restores_from_the_bucket_of_a_lost_cluster() {
    let mut cluster = Cluster::serving(3).await;
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let client = cluster.client(&[0, 1, 2]);
    let leader = cluster.leader().await;
    client.create(create("before")).await.unwrap();
    ordered(&cluster, leader, request(&url, "b-1"))
        .await
        .unwrap();
    client.create(create("behind")).await.unwrap();
    let lease = claim_one(&client).await;
    let last = applied_index(&cluster, leader).await;
    shipped_to(&cluster, leader, &url, last).await;
    for index in 0..3 {
        cluster.kill(index);
    }

    let drilled = text(&taskstore(&url, &["drill", "--json"]));
    let drilled: serde_json::Value = serde_json::from_str(&drilled).unwrap();
    assert_eq!(drilled["restorable"]["tasks"], 2, "{drilled}");

    let laptop = tempfile::tempdir().unwrap();
    let restore = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_taskstore"));
        command.args(["restore", "--json", "--url", &url, "--data-dir"]);
        command.arg(laptop.path()).args(more);
        command.output().expect("the program runs")
    };
    let early = restore(&["--upto-time", "2020-01-01T00:00:00Z"]);
    let complaint = String::from_utf8_lossy(&early.stderr).into_owned();
    assert!(
        complaint.contains("time must not be before the end of the backup b-1"),
        "{complaint}"
    );
    let restored = text(&restore(&[]));
    let restored: serde_json::Value = serde_json::from_str(&restored).unwrap();
    assert_eq!(restored["tasks"], 2, "{restored}");
    assert!(
        restored["log_id"]["index"].as_u64() >= Some(last),
        "{restored}"
    );
    let again = restore(&[]);
    let complaint = String::from_utf8_lossy(&again.stderr).into_owned();
    assert!(
        complaint.contains("already contains a store"),
        "{complaint}"
    );

    let address = own_address();
    let mut process = dev(laptop.path(), address);
    let client = dev_client(address);
    let again = [claim_one(&client).await, claim_one(&client).await];
    process.kill().unwrap();
    process.wait().unwrap();
    let mut ids = again.each_ref().map(|lease| lease.id.as_str());
    ids.sort_unstable();
    assert_eq!(ids, ["before", "behind"]);
    let lowest = again.iter().map(|lease| lease.lease_token).min();
    assert!(lowest > Some(lease.lease_token), "tokens only grow");
}
