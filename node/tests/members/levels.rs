//! Tests the feature level: when it may be raised, and what a member does that is too old for its volume.

use std::fs;
use std::process::Command;
use std::time::Duration;

use member::config::Ports;
use raft::loopback::own_address;
use storage::identity::{Content, Volume};
use storage::version::feature_level_known;
use taskstore_api::{CallError, Endpoints, TaskStoreClient, Trust, v1};
use tonic::Code;

use crate::harness::Cluster;
use crate::tasks::create;

fn unknown() -> u32 {
    feature_level_known() + 1
}

pub async fn raise(cluster: &Cluster, index: usize, level: u32) -> Result<(), tonic::Status> {
    let request = v1::RaiseFeatureLevelRequest { level };
    let mut admin = cluster.admin(index).await;
    admin.raise_feature_level(request).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_that_a_member_does_not_support_is_rejected_with_its_name() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let status = cluster
        .until(leader, |status| {
            let peers = status.raft.iter().flat_map(|raft| &raft.peers);
            let knows = |peer: &&v1::PeerStatus| peer.feature_level_max == feature_level_known();
            peers.filter(knows).count() == 2
        })
        .await;
    assert_eq!(status.raft.unwrap().feature_level, feature_level_known());
    raise(&cluster, leader, 1).await.unwrap();
    for index in 0..3 {
        let refused = raise(&cluster, index, unknown()).await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
        let why = match index == leader {
            true => format!("supports up to feature level {}", feature_level_known()),
            false => "is not the leader".into(),
        };
        assert!(refused.message().contains(&why), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_too_old_for_its_volume_reports_it_and_changes_nothing() {
    let mut cluster = Cluster::serving(3).await;
    let old = (cluster.leader().await + 1) % 3;
    cluster.kill(old);
    let folder = cluster.data_dir(old);
    let stamp = folder.join("store-1/identity");
    let before = fs::read(&stamp).unwrap();
    {
        let volume = Volume::open(&folder).unwrap();
        let Content::Stamped(home) = volume.content().unwrap() else {
            panic!("the volume is blank");
        };
        home.raise_feature_level(unknown()).unwrap();
    }

    cluster.start(old);
    let status = cluster
        .until(old, |status| status.phase() == v1::MemberPhase::TooOld)
        .await;
    assert_eq!(
        (status.feature_level_max, status.feature_level_needed),
        (feature_level_known(), unknown())
    );
    assert!(status.raft.is_none() && status.damage.is_empty() && !status.ready);
    let words = format!("the store is at feature level {}", unknown());
    assert!(cluster.output(old).contains(&words));
    let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
    let client = cluster.client(&others);
    client.create(create("without-it")).await.unwrap();

    // The old stamp stands in for a newer build, because this build knows its level.
    cluster.kill(old);
    fs::write(&stamp, before).unwrap();
    cluster.start(old);
    cluster.until(old, |status| status.ready).await;
    let client = cluster.client(&[old]);
    client.create(create("with-it")).await.unwrap();
}

/// Returns a request for a task of a kind that the next version has from its feature level on.
fn of_new_kind(id: &str) -> v1::CreateRequest {
    let mut request = create(id);
    request.task.as_mut().unwrap().kind = "of-the-next-version".into();
    request
}

async fn create_new_kind(cluster: &Cluster, index: usize, id: &str) -> Result<(), CallError> {
    let client = cluster.client(&[index]);
    let client = client.with_deadline(Duration::from_secs(20));
    client.create(of_new_kind(id)).await.map(drop)
}

#[tokio::test]
async fn a_store_without_an_operator_raises_its_level_itself() {
    let (dir, address) = (tempfile::tempdir().unwrap(), own_address().to_string());
    let mut command = Command::new(env!("CARGO_BIN_EXE_taskstore-next-version"));
    let command = command.args(["dev", "--listen-ip", &address, "--data-dir"]);
    let log = fs::File::create(dir.path().join("log")).unwrap();
    let mut store = command
        .arg(dir.path().join("data"))
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap();
    let endpoints = Endpoints {
        addresses: vec![format!("{address}:{}", Ports::default().client)],
        trust: Trust::Plain,
    };
    let client = TaskStoreClient::connect(&endpoints).unwrap();
    let created = client.create(of_new_kind("a")).await;
    store.kill().unwrap();
    store.wait().unwrap();
    let said = fs::read_to_string(dir.path().join("log")).unwrap();
    created.unwrap_or_else(|error| panic!("{error}\n{said}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_store_serves_at_the_highest_level_that_all_members_support() {
    for (old, level) in [(None, unknown()), (Some(2), feature_level_known())] {
        let mut cluster = Cluster::blank(3);
        for index in (0..3).filter(|index| Some(*index) != old) {
            cluster.kill(index);
            cluster.start_next_version(index);
        }
        for index in 0..3 {
            cluster.format(index).await.unwrap();
        }
        let voters = cluster.founders();
        let mut founder = cluster.admin(0).await;
        founder
            .initialize(v1::InitializeRequest { voters })
            .await
            .unwrap();
        // The clients do not wait until the members report that they are ready.
        for index in 0..3 {
            match old {
                None => create_new_kind(&cluster, index, &format!("new-{index}")).await,
                Some(_) => {
                    let created = cluster.client(&[index]).create(create("known")).await;
                    created.map(drop)
                }
            }
            .unwrap();
            let status = cluster.until(index, |status| status.ready).await;
            assert_eq!(status.raft.unwrap().feature_level, level, "{old:?}");
        }
    }
}

pub async fn hand_over(cluster: &Cluster, to: usize) {
    let leader = cluster.leader().await;
    if leader == to {
        return;
    }
    let raft = cluster.status(leader).await.raft.unwrap();
    let request = v1::TransferLeaderRequest {
        to: cluster.members[to].id,
        expected_term: raft.term,
    };
    let mut admin = cluster.admin(leader).await;
    admin.transfer_leader(request).await.unwrap();
    let leads = |status: &v1::MemberStatus| status.raft.as_ref().is_some_and(|raft| raft.leads);
    cluster.until(to, leads).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn features_of_the_next_level_wait_for_it_whichever_version_leads() {
    let mut cluster = Cluster::serving(3).await;
    let (old, new) = (0, [1, 2]);
    for index in new {
        cluster.kill(index);
        cluster.start_next_version(index);
        cluster.until(index, |status| status.ready).await;
    }
    for leader in [old, new[0]] {
        hand_over(&cluster, leader).await;
        for index in 0..3 {
            let client = cluster.client(&[index]);
            let id = format!("known-{leader}-{index}");
            client.create(create(&id)).await.unwrap();
        }
        for index in new {
            let refused = create_new_kind(&cluster, index, "early").await;
            let refused = refused.unwrap_err();
            assert_eq!(refused.reason(), "FEATURE_NOT_ACTIVE", "{refused}");
            let level = ("level".to_owned(), unknown().to_string());
            assert_eq!(refused.facts, [level]);
        }
    }
    let refused = raise(&cluster, new[0], unknown()).await.unwrap_err();
    assert!(refused.message().contains("supports up to"), "{refused}");

    cluster.kill(old);
    cluster.start_next_version(old);
    cluster.until(old, |status| status.ready).await;
    let leader = cluster.leader().await;
    let knows = |peer: &v1::PeerStatus| peer.feature_level_max == unknown();
    let is_known = |status: &v1::MemberStatus| {
        let raft = status.raft.as_ref();
        raft.is_some_and(|raft| raft.peers.len() == 2 && raft.peers.iter().all(knows))
    };
    cluster.until(leader, is_known).await;
    raise(&cluster, leader, unknown()).await.unwrap();
    for index in 0..3 {
        let has_risen = |status: &v1::MemberStatus| {
            let raft = status.raft.as_ref();
            raft.is_some_and(|raft| raft.feature_level == unknown())
        };
        cluster.until(index, has_risen).await;
        create_new_kind(&cluster, index, &format!("new-{index}"))
            .await
            .unwrap();
    }
}
