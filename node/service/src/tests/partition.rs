//! Tests requests that are in flight when the leader is cut off.

use super::*;
use crate::Backend;
use raft::testing::links::LinkState;
use state::commands::{ConfigureQueue, SettingsChange};
use state::model::Encoded;
use storage::watchdog::Call;

fn set_links(cluster: &Cluster, member: u64, state: LinkState) {
    for other in (1..=3).filter(|n| *n != member) {
        cluster.links.set(member, other, state);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_full_queue_is_no_verdict_on_a_forward_in_doubt() {
    let cluster = Cluster::wired(3).await;
    let leader = cluster.serving_leader().await;
    let follower = cluster.follower(leader);
    let limit = Command::ConfigureQueue(ConfigureQueue {
        namespace: name("n"),
        queue: name("q"),
        change: SettingsChange::Settings(Encoded(v1::QueueSettings {
            max_length: 1,
            ..Default::default()
        })),
    });
    cluster.call(leader, Request::Write(limit)).await.unwrap();
    cluster.call(follower, create("first")).await.unwrap();

    set_links(&cluster, leader, LinkState::Silent);
    let in_doubt = cluster.call(follower, create("second")).await;
    assert!(
        matches!(in_doubt, Err(Error::OutcomeUnknown { .. })),
        "{in_doubt:?}"
    );
    assert!(
        cluster
            .call(follower, create("third"))
            .await
            .unwrap()
            .lacks_space()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leaderless_member_ends_its_long_polls_and_rejects_requests_until_it_hears_a_leader() {
    let cluster = Cluster::wired(3).await;
    let leader = cluster.serving_leader().await;
    let member = cluster.member(leader);
    let waiting = cluster.spawn_call(leader, claim("waiting", A_WHILE_MS), Origin::Client);
    cluster.parked(leader, 1).await;

    set_links(&cluster, leader, LinkState::Silent);
    let ended = tokio::time::timeout(Duration::from_millis(A_WHILE_MS / 2), waiting).await;
    assert!(ended.expect("it ends early").unwrap().is_err());
    assert!(member.application.check_leader(&create("a")).is_err());
    assert!(
        member
            .application
            .check_leader(&Request::ListMembers)
            .is_ok()
    );

    let mut heartbeats = member.peers.led_by();
    set_links(&cluster, leader, LinkState::Whole);
    heartbeats.changed().await.unwrap();
    assert!(member.application.check_leader(&create("a")).is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_follower_read_reports_a_leaderless_or_stalled_member() {
    let cluster = Cluster::wired(3).await;
    let leader = cluster.serving_leader().await;
    let (cut_off, stalled) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let is_unhealthy = async |member, min_revision| {
        let (namespace, keys) = (name("n"), vec![Key::parse("k").unwrap()]);
        let read = Request::Local(LocalRequest::Read {
            read: Box::new(Request::GetRecords { namespace, keys }),
            min_revision,
            wait_ms: 0,
        });
        match cluster.call(member, read).await {
            Ok(Response::Records(records)) => records.is_member_unhealthy,
            other => panic!("{other:?}"),
        }
    };
    let applied = cluster.last_applied(leader);
    for member in [cut_off, stalled] {
        let has_caught_up = || cluster.last_applied(member) >= applied;
        cluster.until(member, has_caught_up).await;
        assert!(!is_unhealthy(member, Some(0)).await);
    }

    let liveness = |member| cluster.member(member).consensus.liveness();
    let _hung = cluster.member(stalled).log.watchdog().time(Call::Read);
    set_links(&cluster, cut_off, LinkState::Silent);
    liveness(cut_off).cannot_lead().await;
    let mut disk = liveness(stalled).watch_disk();
    disk.wait_for(|disk| disk.is_stalled()).await.unwrap();
    assert!(is_unhealthy(cut_off, Some(0)).await);
    assert!(is_unhealthy(stalled, Some(0)).await);
    assert!(!is_unhealthy(stalled, None).await, "the leader serves it");
}
