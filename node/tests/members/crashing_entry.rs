//! Tests an entry that crashes every member, restore and standby: their termination messages name it, and a recovery
//! stops before it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::ensure;
use cluster::member_id;
use serde_json::json;
use settings::entry_name::EntryName;
use taskstore_api::v1;

use crate::support::{CLUSTER, Cluster, FAULTY, TIMEOUT, create, get, new_bucket, plant};

/// Starts members of the faulty binary and reads their termination messages, as the kubelet does.
struct Kubelet<'a> {
    cluster: Cluster,
    command: &'a dyn Fn(usize) -> Command,
}

impl Kubelet<'_> {
    fn termination_log(&self, index: usize) -> PathBuf {
        self.cluster.data_dir(index).with_extension("termination")
    }

    fn start(&mut self, index: usize, more: &[String]) {
        self.cluster.kill(index);
        let path = self.termination_log(index);
        fs::write(&path, "").unwrap();
        let arguments = [more, &[format!("--termination-log={}", path.display())]].concat();
        let command = &mut (self.command)(index);
        cluster::Cluster::start_with(&mut self.cluster, index, command, &arguments).unwrap();
    }

    fn message(&self, index: usize) -> String {
        fs::read_to_string(self.termination_log(index)).unwrap()
    }

    /// Waits until a member has crashed, and returns it with the entry that it names.
    async fn next_crash(&mut self) -> (usize, Option<EntryName>) {
        let crashed = async || {
            for (index, member) in self.cluster.members.iter_mut().enumerate() {
                if let Some(process) = &mut member.process
                    && let Some(status) = process.0.try_wait()?
                {
                    ensure!(!status.success(), "member {} stopped", index + 1);
                    return Ok(index);
                }
            }
            anyhow::bail!("no member has crashed")
        };
        let index = cluster::eventually("a crash", TIMEOUT, crashed).await;
        let index = index.unwrap_or_else(|error| panic!("{error:#}\n{}", self.cluster.log_tails()));
        (
            index,
            EntryName::from_termination_message(&self.message(index)),
        )
    }
}

fn stop_before(entry: &EntryName) -> [String; 2] {
    ["--rewrite-any".into(), format!("--stop-before={entry}")]
}

async fn rewritten(cluster: &Cluster, index: usize) -> v1::RaftStatus {
    let is_done = |it: &v1::MemberStatus| it.raft.is_some() || !it.damage.is_empty();
    let status = cluster.until(index, is_done).await;
    assert_eq!(status.damage, "");
    status.raft.unwrap()
}

/// `command` runs the faulty binary for a member.
pub async fn recover_from(fault: &str, members: usize, command: &dyn Fn(usize) -> Command) {
    let cluster = Cluster::blank(members as u64);
    let mut kubelet = Kubelet { cluster, command };
    let all = Vec::from_iter(0..members);
    all.iter().for_each(|index| kubelet.start(*index, &[]));
    kubelet.cluster.bootstrap().await.unwrap();
    let client = kubelet.cluster.client(&all).with_deadline(TIMEOUT);
    client.create(create("in-checkpoint")).await.unwrap();
    for index in 0..members {
        kubelet.cluster.snapshot(index).await.unwrap();
    }
    client.create(create("in-log")).await.unwrap();

    let first = tokio::select! {
        crash = kubelet.next_crash() => crash,
        created = client.create(plant(fault)) => panic!("{created:?}"),
    };
    assert_eq!(first.1, None, "a member that has caught up names no entry");
    kubelet.start(first.0, &[]);
    let mut named = Vec::new();
    while named.len() < 2 {
        let (index, entry) = kubelet.next_crash().await;
        named.extend(entry.map(|entry| (index, entry)));
        kubelet.start(index, &[]);
    }
    let (survivor, entry) = named.remove(0);
    assert_eq!(entry, named[0].1);
    assert_eq!((&entry.cluster_id[..], entry.incarnation), (CLUSTER, 1));
    all.iter().for_each(|index| kubelet.cluster.kill(*index));

    // A plain recovery replays the entry too.
    kubelet.cluster.members[survivor].id = member_id(2, 7);
    kubelet.start(survivor, &["--rewrite-any".into()]);
    assert_eq!(kubelet.next_crash().await, (survivor, Some(entry.clone())));

    // The kubelet may restart the container after it has finished.
    for _ in 0..2 {
        kubelet.start(survivor, &stop_before(&entry));
        let raft = rewritten(&kubelet.cluster, survivor).await;
        assert_eq!(raft.last_log_index, entry.index - 1);
        assert_eq!(kubelet.message(survivor), "");
    }
    assert!(
        kubelet
            .cluster
            .log(survivor)
            .contains("dropping log entries")
    );
    kubelet.start(survivor, &[]);
    kubelet.cluster.until_ready(survivor).await;
    let client = kubelet.cluster.client(&[survivor]).with_deadline(TIMEOUT);
    for id in ["in-checkpoint", "in-log"] {
        assert_eq!(client.get(get(id)).await.unwrap().payload, "work");
    }
    let dropped = client.get(get("planted")).await.unwrap_err();
    assert_eq!(dropped.reason(), "TASK_NOT_FOUND");
    client.create(create("after")).await.unwrap();
    assert_eq!(kubelet.message(survivor), "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_single_member_is_recovered_from_an_entry_that_panics() {
    recover_from("panic", 1, &|_| Command::new(FAULTY)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn three_members_are_recovered_from_an_entry_that_panics() {
    recover_from("panic", 3, &|_| Command::new(FAULTY)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_stops_only_before_an_entry_of_its_store_that_follows_a_checkpoint() {
    let mut cluster = Cluster::serving(1).await;
    assert!(cluster.status(0).await.supports_stop_before);
    let mut indexes = Vec::new();
    for id in ["older", "newer"] {
        cluster.client(&[0]).create(create(id)).await.unwrap();
        indexes.push(cluster.snapshot(0).await.unwrap().log_id.unwrap().index);
    }
    let entry = |cluster_id: &str, incarnation, index| EntryName {
        cluster_id: cluster_id.into(),
        incarnation,
        index,
    };
    let rejects = async |cluster: &mut Cluster, id, entry: EntryName, reason: &str| {
        cluster.start_as(0, id, &stop_before(&entry));
        let status = cluster.until_phase(0, v1::MemberPhase::Damaged).await;
        let expected = format!("cannot stop before entry {entry}: {reason}");
        assert!(status.damage.starts_with(&expected), "{}", status.damage);
    };
    let (second, index) = (member_id(2, 1), indexes[0] + 1);
    let owner = format!("the volume belongs to cluster {CLUSTER}, incarnation 1");
    rejects(&mut cluster, second, entry("other", 1, index), &owner).await;
    rejects(&mut cluster, second, entry(CLUSTER, 2, index), &owner).await;
    rejects(&mut cluster, second, entry(CLUSTER, 1, 0), "no entry").await;

    // The newer checkpoint includes the entry.
    cluster.start_as(0, second, &stop_before(&entry(CLUSTER, 1, index)));
    assert_eq!(rewritten(&cluster, 0).await.last_log_index, indexes[0]);
    // Now the only checkpoint includes this one.
    let included = entry(CLUSTER, 2, indexes[0]);
    rejects(&mut cluster, member_id(3, 1), included, "no checkpoint").await;

    let missing = cluster.dir.path().join("termination-log");
    let flag = format!("--termination-log={}", missing.display());
    cluster.start_as(0, second, &[flag]);
    cluster.until_ready(0).await;
    let client = cluster.client(&[0]);
    client.get(get("older")).await.unwrap();
    let dropped = client.get(get("newer")).await.unwrap_err();
    assert_eq!(dropped.reason(), "TASK_NOT_FOUND");
    assert!(!missing.exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restore_and_a_standby_name_the_shipped_entry_that_crashes_them() {
    let bucket = new_bucket();
    // The primary's own binary has no such bug.
    let primary = Cluster::primary(&bucket, 1).await;
    let before = primary.raft(0).await.applied_index;
    primary.client(&[0]).create(plant("panic")).await.unwrap();
    let after = primary.raft(0).await.applied_index;
    primary.ship(bucket.destination()).await;

    let restore = json!({"url": bucket.url(), "clusterId": CLUSTER, "incarnation": 1});
    let mut named = Vec::new();
    for argument in [bucket.follow(CLUSTER, &[]), format!("--restore={restore}")] {
        let mut kubelet = faulty_copy(argument);
        let entry = kubelet.next_crash().await.1.expect("an entry is named");
        assert_eq!((&entry.cluster_id[..], entry.incarnation), (CLUSTER, 1));
        assert!((before + 1..=after).contains(&entry.index), "{entry}");
        named.push(entry.index);
    }

    let mut restore = restore;
    restore["uptoIndex"] = (named[1] - 1).into();
    let mut kubelet = faulty_copy(format!("--restore={restore}"));
    kubelet.cluster.until_restore(|it| it.facts.is_some()).await;
    assert_eq!(kubelet.message(0), "");
}

/// Starts a member that copies the store from its bucket.
fn faulty_copy(argument: String) -> Kubelet<'static> {
    let mut cluster = Cluster::without_members("copy");
    // This start has no argument to restore, so it leaves the volume blank.
    cluster.add(member_id(2, 1)).unwrap();
    let command = &|_| Command::new(FAULTY);
    let mut kubelet = Kubelet { cluster, command };
    kubelet.start(0, &[argument]);
    kubelet
}
