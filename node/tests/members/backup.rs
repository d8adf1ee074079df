//! Tests backups of a running cluster, requested over the admin port and read by the CLI, which needs no cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use taskstore_api::v1;
use tonic::Code;

use crate::damage::copy;
use crate::support::{
    CLUSTER, Cluster, Store, TIMEOUT, claim_one, create, create_with, new_bucket, rejection,
    run_backup, run_restore,
};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_backs_up_under_load_and_the_backup_verifies_without_the_cluster() {
    let cluster = Cluster::serving(3).await;
    let bucket = new_bucket();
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
    let (phases, facts) = cluster
        .back_up(follower, bucket.backup("b-1"))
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
    let (phases, again) = cluster.back_up(leader, bucket.backup("b-1")).await.unwrap();
    assert_eq!(again, facts);
    assert!(!phases.contains(&v1::BackupPhase::Verifying), "{phases:?}");
    stop.store(true, Ordering::Relaxed);
    let created: u64 = load.await.unwrap();
    assert!(facts.tasks <= created);

    // Without load, a snapshot and a backup of it report the same facts.
    let snapshot = cluster.snapshot(leader).await.unwrap();
    let previous = v1::BackupRequest {
        previous: facts.r#ref.clone(),
        ..bucket.backup("b-2")
    };
    let second = cluster.backup(leader, previous).await;
    assert_eq!(second.log_id, snapshot.log_id);
    assert_eq!(
        (&second.state_hash, second.bytes),
        (&snapshot.state_hash, snapshot.bytes)
    );
    assert_eq!(second.tasks, created);

    let verified = run_backup(&bucket, &["verify", "b-2"]).ok();
    assert!(verified.contains(&snapshot.state_hash), "{verified}");
    let listed = run_backup(&bucket, &["list", "--json"]).json();
    assert_eq!(
        (&listed[0]["name"], &listed[1]["name"]),
        (&"b-1".into(), &"b-2".into())
    );
    assert_eq!(listed[1]["state"], "complete");
    let file = bucket.path().join("export.snapshot");
    run_backup(&bucket, &["export", "b-1", file.to_str().unwrap()]).ok();
    assert_eq!(std::fs::metadata(&file).unwrap().len(), facts.bytes);
    assert!(crate::defaults::is_private(&file));
    let inspected = run_backup(&bucket, &["inspect", "b-2"]).ok();
    assert!(
        inspected.contains(&facts.r#ref.unwrap().checksum),
        "{inspected}"
    );

    let pruned = cluster.prune_backups(follower, bucket.destination(), 1);
    let pruned = pruned.await.unwrap();
    assert_eq!(
        (pruned.deleted, pruned.kept),
        (vec!["b-1".into()], vec!["b-2".into()])
    );
    let gone = run_backup(&bucket, &["verify", "b-1"]);
    assert_ne!(gone.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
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
    let bucket = new_bucket();
    cluster.start(follower);
    cluster.until_raft(follower, |_| true).await;
    let facts = cluster.backup(follower, bucket.backup("b-1")).await;
    assert_eq!(facts.member_id, cluster.members[follower].id);
    assert_eq!(facts.tasks, acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_names_its_field_and_a_cancelled_backup_unblocks_the_next() {
    let cluster = Cluster::serving(1).await;
    cluster.client(&[0]).create(create("kept")).await.unwrap();
    let bucket = new_bucket();
    let mut with_credentials = bucket.backup("b-1");
    if let Some(destination) = &mut with_credentials.destination {
        destination.credentials = "../s3".into();
    }
    let rows = [
        (v1::BackupRequest::default(), "destination "),
        (request("ftp://host/x", "b-1"), "url "),
        (request("s3://user:secret@bucket/x", "b-1"), "url "),
        (bucket.backup("B"), "name "),
        (with_credentials, "credentials "),
    ];
    for (request, field) in rows {
        let rejected = rejection(cluster.back_up(0, request).await);
        assert_eq!(rejected.code(), Code::InvalidArgument);
        assert!(
            rejected.message().starts_with(field),
            "{}",
            rejected.message()
        );
        assert!(!rejected.message().contains("secret"));
    }
    let check = || v1::CheckDestinationRequest {
        destination: Some(bucket.destination()),
    };
    let mut admin = cluster.admin(0).await;
    let fine = admin.check_destination(check()).await.unwrap().into_inner();
    assert_eq!(fine.missing, "", "{}", fine.reason);

    // A backup that takes forever blocks all others until its caller disconnects.
    let slow = v1::BackupRequest {
        bytes_per_second_max: 1,
        ..bucket.backup("b-slow")
    };
    let under_way = admin.backup(slow).await.unwrap();
    let busy = rejection(cluster.back_up(0, bucket.backup("b-1")).await);
    assert_eq!(busy.code(), Code::Unavailable);
    drop(under_way);
    let made = loop {
        match cluster.back_up(0, bucket.backup("b-1")).await {
            Ok((_, facts)) => break facts,
            busy => assert_eq!(rejection(busy).code(), Code::Unavailable),
        }
    };
    assert_eq!(made.tasks, 1);
    let mut admin = cluster.admin(0).await;
    let known = admin.check_destination(check()).await.unwrap();
    assert_eq!(known.into_inner().incarnation_max, made.incarnation);
    let listed = run_backup(&bucket, &["list"]).ok();
    assert!(
        listed.contains("b-slow  unfinished") || !listed.contains("b-slow"),
        "{listed}"
    );
}

#[test]
fn the_backup_commands_print_json_on_request_including_check() {
    let bucket = new_bucket();
    let output = run_backup(&bucket, &["check", "--json"]).json();
    assert_eq!(output["fit"], true);
    let plain = run_backup(&bucket, &["check"]).ok();
    assert_eq!(plain, "the destination is writable\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn any_member_can_ship_the_log_and_continues_after_the_caller_disconnects() {
    let mut cluster = Cluster::serving(3).await;
    let bucket = new_bucket();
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
    let last = cluster.raft(leader).await.applied_index;
    let first = cluster.ship_to(one, bucket.destination(), last).await;
    assert_eq!((first.chains_started, first.problem.as_str()), (1, ""));
    // Nobody listens to the first shipper any more, and a second member ships at the same time.
    create_some(20).await;
    let last = cluster.raft(leader).await.applied_index;
    let both = cluster.ship_to(two, bucket.destination(), last).await;
    assert_eq!(both.chains_started, 0);
    assert!(both.wall_time_ms > first.wall_time_ms);
    // One shipper dies, the other one continues.
    cluster.kill(one);
    create_some(40).await;
    let last = cluster.raft(leader).await.applied_index;
    let report = cluster.ship_to(two, bucket.destination(), last).await;
    let index = report.shipped_to.map_or(0, |to| to.index);
    cluster
        .until_metric(two, &format!("taskstore_log_shipped_index {index}"))
        .await;
    cluster
        .until_metric(two, "taskstore_log_unshipped_milliseconds 0")
        .await;

    let listed = run_backup(&bucket, &["list", "--json"]).json();
    let backup = listed[0]["name"].as_str().unwrap().to_owned();
    assert!(backup.starts_with("chain-"), "{listed}");
    let verified = run_backup(&bucket, &["verify", &backup, "--with-log", "--json"]).json();
    assert!(
        verified["log"]["index"].as_u64() >= Some(last),
        "{verified}"
    );

    let mut ended = cluster.ship_log(two, None).await.unwrap();
    assert_eq!(ended.message().await.unwrap(), None);
}

/// The old disk belongs to the same incarnation, so only its log shows that the store was rolled back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_store_whose_disk_was_rolled_back_stops_shipping() {
    let mut cluster = Cluster::serving(1).await;
    let bucket = new_bucket();
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    let create_some = async |name: &str, count: u64| {
        for n in 0..count {
            client.create(create(&format!("{name}-{n}"))).await.unwrap();
        }
    };
    create_some("before", 5).await;
    cluster.kill(0);
    let (data, older) = (cluster.data_dir(0), cluster.dir.path().join("older"));
    copy(&data, &older);
    cluster.start(0);
    create_some("shipped", 20).await;
    cluster.ship(bucket.destination()).await;

    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&older, &data).unwrap();
    cluster.start(0);
    create_some("again", 5).await;
    let reports = cluster.ship_log(0, Some(bucket.destination())).await;
    let mut reports = reports.unwrap();
    let mut until_reported = async |problem: &str| {
        let is_reported = async || {
            let report = reports.message().await.unwrap().unwrap();
            report.problem.contains(problem)
        };
        cluster.until_true(problem, is_reported).await;
    };
    until_reported("the member's log ends at").await;
    create_some("further", 30).await;
    until_reported("its disks were rolled back").await;
}

/// Creates a task with a random payload, which no compression makes smaller.
async fn create_noise(cluster: &Cluster, bytes: usize) {
    let noise = std::iter::repeat_with(|| fastrand::u8(..)).take(bytes);
    let request = create_with("kept", noise.collect());
    cluster.client(&[0]).create(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_backup_of_a_chain_follows_its_rate_limit() {
    let cluster = Cluster::serving(1).await;
    create_noise(&cluster, 100_000).await;
    let bucket = new_bucket();
    let request = v1::ShipLogRequest {
        destination: Some(bucket.destination()),
        bytes_per_second_max: 50_000,
        ..Default::default()
    };
    let began = Instant::now();
    let applied = cluster.raft(0).await.applied_index;
    let stream = cluster.admin(0).await.ship_log(request).await.unwrap();
    let reports = cluster.until_shipped(stream.into_inner(), applied).await;
    assert_eq!(reports.unwrap().pop().unwrap().chains_started, 1);
    assert!(began.elapsed() >= Duration::from_secs(2));
}

/// If shipping began a chain of its own, no restore could reach the seconds between the backup and that chain.
#[tokio::test(flavor = "multi_thread")]
async fn shipping_continues_from_a_backup_that_was_in_progress() {
    let cluster = Cluster::serving(1).await;
    let bucket = new_bucket();
    // The directory does not exist yet.
    std::fs::remove_dir(bucket.path()).unwrap();
    create_noise(&cluster, 100_000).await;
    let check = v1::CheckDestinationRequest {
        destination: Some(bucket.destination()),
    };
    let mut admin = cluster.admin(0).await;
    let checked = admin.check_destination(check).await.unwrap().into_inner();
    assert_eq!(checked.missing, "", "{}", checked.reason);

    // The limit also applies to reading the backup back, so the backup is still in progress below.
    let slow = v1::BackupRequest {
        bytes_per_second_max: 50_000,
        ..bucket.backup("b-1")
    };
    let mut under_way = admin.backup(slow).await.unwrap().into_inner();
    let listen = async { while under_way.message().await.unwrap().is_some() {} };
    cluster.client(&[0]).create(create("later")).await.unwrap();
    let applied = cluster.raft(0).await.applied_index;
    let ((), shipped) = tokio::join!(listen, cluster.ship_to(0, bucket.destination(), applied));
    assert_eq!(shipped.chains_started, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_restores_from_the_bucket_of_a_lost_cluster() {
    let mut cluster = Cluster::serving(3).await;
    let bucket = new_bucket();
    let client = cluster.client(&[0, 1, 2]);
    let leader = cluster.leader().await;
    client.create(create("before")).await.unwrap();
    cluster.backup(leader, bucket.backup("b-1")).await;
    client.create(create("behind")).await.unwrap();
    let lease = claim_one(&client).await;
    let last = cluster.raft(leader).await.applied_index;
    cluster.ship_to(leader, bucket.destination(), last).await;
    for index in 0..3 {
        cluster.kill(index);
    }

    let tested = run_backup(&bucket, &["test-restore", "--json"]).json();
    assert_eq!(tested["restorable"]["tasks"], 2, "{tested}");

    let laptop = tempfile::tempdir().unwrap();
    let restore = |more: &[&str]| run_restore(&bucket, &laptop, more);
    let early = restore(&["--target-time", "2020-01-01T00:00:00Z"]);
    early.assert_failed("time must not be before the end of the backup b-1");
    let restored = restore(&["--json"]).json();
    assert_eq!(restored["tasks"], 2, "{restored}");
    assert!(
        restored["log_id"]["index"].as_u64() >= Some(last),
        "{restored}"
    );
    restore(&[]).assert_failed("already contains a store");

    let store = Store::spawn(laptop, &[]);
    let client = store.client();
    let again = [claim_one(&client).await, claim_one(&client).await];
    let mut ids = again.each_ref().map(|lease| lease.id.as_str());
    ids.sort_unstable();
    assert_eq!(ids, ["before", "behind"]);
    let lowest = again.iter().map(|lease| lease.lease_token).min();
    assert!(lowest > Some(lease.lease_token), "tokens only grow");
}
