//! Tests the feature level: when it may be raised, and what a member does that is too old for its volume.

use std::fs;
use std::process::Command;
use std::time::Duration;

use cluster::Dev;
use state::model::Level;
use storage::identity::{Content, Volume};
use storage::version::feature_level_known;
use taskstore_api::{CallError, v1};
use tonic::Code;

use crate::support::{Cluster, NEXT_VERSION, Output, Store, TASKSTORE, create, rejection};

const TOO_LOW: &str = "feature level 9 is too low: this version serves only from level 10";

fn unknown() -> u32 {
    feature_level_known().next().0
}

/// Waits until the leader knows that both other members support this level.
pub async fn until_peers_support(cluster: &Cluster, leader: usize, level: u32) -> v1::RaftStatus {
    let supports = |peer: &v1::PeerStatus| peer.feature_level_max == level;
    let all_do = |raft: &v1::RaftStatus| raft.peers.len() == 2 && raft.peers.iter().all(supports);
    cluster.until_raft(leader, all_do).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_that_a_member_does_not_support_is_rejected_with_its_name() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let raft = until_peers_support(&cluster, leader, feature_level_known().0).await;
    assert_eq!(raft.feature_level, feature_level_known().0);
    cluster
        .raise_feature_level(leader, raft.feature_level)
        .await
        .unwrap();
    let rejected = rejection(cluster.raise_feature_level(leader, 9).await);
    assert_eq!(
        (rejected.code(), rejected.message()),
        (Code::FailedPrecondition, TOO_LOW)
    );
    for index in 0..3 {
        let rejected = rejection(cluster.raise_feature_level(index, unknown()).await);
        assert_eq!(rejected.code(), Code::FailedPrecondition);
        let why = match index == leader {
            true => format!("supports up to feature level {}", feature_level_known().0),
            false => "is not the leader".into(),
        };
        assert!(rejected.message().contains(&why), "{rejected}");
    }
}

#[test]
fn a_limit_below_the_first_served_level_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut dev = Command::new(TASKSTORE);
    dev.args([
        "dev",
        "--feature-level=9",
        "--client-port=0",
        "--health-port=0",
    ]);
    Output::of(dev.arg("--data-dir").arg(dir.path())).assert_failed(TOO_LOW);
}

#[tokio::test]
async fn a_store_without_an_operator_keeps_to_its_limit() {
    let limit = format!("--feature-level={}", feature_level_known());
    let store = Store::start_binary(NEXT_VERSION, &[&limit]);
    let rejected = store.client().create(of_new_kind("a")).await.unwrap_err();
    assert_eq!(rejected.reason(), "FEATURE_NOT_ACTIVE", "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgraded_store_keeps_its_level_until_it_is_raised() {
    let mut cluster = Cluster::serving(1).await;
    cluster.kill(0);
    cluster.start_binary(0, NEXT_VERSION);
    cluster.until_ready(0).await;
    cluster.client(&[0]).create(create("held")).await.unwrap();
    assert_eq!(cluster.raft(0).await.feature_level, feature_level_known().0);

    cluster.raise_feature_level(0, unknown()).await.unwrap();
    create_new_kind(&cluster, 0, "new").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quorum_is_enough_for_the_level_and_the_budgets() {
    let mut cluster = Cluster::blank(3);
    for index in 0..3 {
        cluster.format(index).await.unwrap();
    }
    cluster.kill(2);
    cluster.initialize(0).await.unwrap();
    for index in 0..2 {
        let raft = cluster.until_ready(index).await.raft.unwrap();
        assert_eq!(raft.feature_level, Level::FIRST_SERVED.0);
        cluster
            .until(index, |status| status.capacity.is_some())
            .await;
    }
    cluster.start(2);
    cluster.until_ready(2).await;
    cluster.client(&[2]).create(create("late")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_too_old_for_its_volume_reports_it_and_changes_nothing() {
    let mut cluster = Cluster::serving(3).await;
    let old = (cluster.leader().await + 1) % 3;
    cluster.kill(old);
    let dir = cluster.data_dir(old);
    let stamp = dir.join("store-1/identity");
    let before = fs::read(&stamp).unwrap();
    {
        let volume = Volume::open(&dir).unwrap();
        let Content::Stamped(home) = volume.content().unwrap() else {
            panic!("the volume is blank");
        };
        home.raise_feature_level(unknown().into()).unwrap();
    }

    cluster.start(old);
    let status = cluster.until_phase(old, v1::MemberPhase::TooOld).await;
    assert_eq!(
        (status.feature_level_max, status.feature_level_needed),
        (feature_level_known().0, unknown())
    );
    assert!(status.raft.is_none() && status.damage.is_empty() && !status.ready);
    let expected = format!("the store is at feature level {}", unknown());
    assert!(cluster.log(old).contains(&expected));
    let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
    let client = cluster.client(&others);
    client.create(create("without-it")).await.unwrap();

    // The old stamp stands in for a newer build, because this build knows its level.
    cluster.kill(old);
    fs::write(&stamp, before).unwrap();
    cluster.start(old);
    cluster.until_ready(old).await;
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
    let store = Store(Dev::start(NEXT_VERSION, tempfile::tempdir().unwrap(), &[]).unwrap());
    let created = store.client().create(of_new_kind("a")).await;
    created.unwrap_or_else(|error| panic!("{error}\n{}", store.log()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_new_store_serves_at_the_highest_level_that_all_members_support() {
    for (old, level) in [(None, unknown()), (Some(2), feature_level_known().0)] {
        let mut cluster = Cluster::blank(3);
        for index in (0..3).filter(|index| Some(*index) != old) {
            cluster.kill(index);
            cluster.start_binary(index, NEXT_VERSION);
        }
        for index in 0..3 {
            cluster.format(index).await.unwrap();
        }
        cluster.initialize(0).await.unwrap();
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
            let status = cluster.until_ready(index).await;
            assert_eq!(status.raft.unwrap().feature_level, level, "{old:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn features_of_the_next_level_wait_for_it_whichever_version_leads() {
    let mut cluster = Cluster::serving(3).await;
    let (old, new) = (0, [1, 2]);
    for index in new {
        cluster.kill(index);
        cluster.start_binary(index, NEXT_VERSION);
        cluster.until_ready(index).await;
    }
    for leader in [old, new[0]] {
        cluster.make_leader(leader).await;
        for index in 0..3 {
            let client = cluster.client(&[index]);
            let id = format!("known-{leader}-{index}");
            client.create(create(&id)).await.unwrap();
        }
        for index in new {
            let rejected = create_new_kind(&cluster, index, "early").await;
            let rejected = rejected.unwrap_err();
            assert_eq!(rejected.reason(), "FEATURE_NOT_ACTIVE", "{rejected}");
            let level = ("level".to_owned(), unknown().to_string());
            assert_eq!(rejected.facts, [level]);
        }
    }
    let rejected = rejection(cluster.raise_feature_level(new[0], unknown()).await);
    assert!(rejected.message().contains("supports up to"), "{rejected}");

    cluster.kill(old);
    cluster.start_binary(old, NEXT_VERSION);
    cluster.until_ready(old).await;
    let leader = cluster.leader().await;
    until_peers_support(&cluster, leader, unknown()).await;
    cluster
        .raise_feature_level(leader, unknown())
        .await
        .unwrap();
    for index in 0..3 {
        cluster
            .until_raft(index, |raft| raft.feature_level == unknown())
            .await;
        create_new_kind(&cluster, index, &format!("new-{index}"))
            .await
            .unwrap();
    }
}
