//! Tests that the gate rejects new requests and ends long polls.

use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{A_WHILE_MS, CallResult, Cluster, Serving, claim, create, name, tasks};
use crate::gate::Moment;
use crate::request::{ChangesAfter, Error, LocalRequest, Origin, Request, UnavailableCause};
use state::commands::{Command, Drain};
use state::model::Encoded;

fn watch() -> Request {
    let query = ChangesAfter {
        namespace: name("n"),
        prefix: String::new(),
        after_revision: 0,
        after_key: None,
    };
    Request::Local(LocalRequest::Changes {
        query,
        wait_ms: A_WHILE_MS,
        by: None,
    })
}

/// Starts a store of one member, on which a claim and a watch are waiting.
async fn waiting() -> (Cluster, [JoinHandle<CallResult>; 2]) {
    let cluster = Cluster::start(1).await;
    cluster.serving_leader().await;
    let polls = [claim("early", A_WHILE_MS), watch()];
    let polls = polls.map(|poll| cluster.spawn_call(1, poll, Origin::Client));
    cluster.parked(1, 2).await;
    (cluster, polls)
}

#[track_caller]
fn assert_not_ready(result: CallResult, expected: &str) {
    assert!(
        matches!(&result, Err(Error::Unavailable { cause: UnavailableCause::NotReady, reason, .. }) if reason.contains(expected)),
        "{result:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_ends_waiting_claims_at_once_and_other_long_polls_when_the_port_closes() {
    let (cluster, [early, watching]) = waiting().await;
    let gate = cluster.member(1).application.gate();
    gate.stop();
    assert_not_ready(early.await.unwrap(), "stopping");
    cluster.parked(1, 1).await;
    let late = cluster.spawn_call(1, claim("late", A_WHILE_MS), Origin::Client);
    cluster.parked(1, 2).await;
    assert!(!watching.is_finished());

    gate.close();
    assert_not_ready(late.await.unwrap(), "stopping");
    assert_not_ready(watching.await.unwrap(), "stopping");
    assert_not_ready(cluster.call(1, claim("c", A_WHILE_MS)).await, "stopping");
    assert!(tasks(cluster.call(1, claim("c", 0)).await).is_empty());
    cluster.call(1, create("a")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fence_rejects_new_and_waiting_requests_until_it_is_lifted() {
    let (cluster, polls) = waiting().await;
    let gate = cluster.member(1).application.gate();
    gate.set_fenced(true);
    for poll in polls {
        assert_not_ready(poll.await.unwrap(), "fenced");
    }
    assert_not_ready(cluster.call(1, create("a")).await, "fenced");
    gate.set_fenced(false);
    cluster.call(1, create("a")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_ends_when_the_clearance_expires() {
    let (cluster, [_claiming, watching]) = waiting().await;
    let service = &cluster.member(1).application;
    service.gate().clearance().grant(Moment::now());
    let allow = Command::SetTakeover(Some(Box::new(Encoded::default())));
    service
        .propose(allow, Instant::now() + super::SOON)
        .await
        .unwrap();
    assert!(!service.gate().awaits_check());
    // Like an expiration, this is not an event.
    service.gate().clearance().revoke();
    assert_not_ready(watching.await.unwrap(), "check the bucket");
    assert!(service.gate().awaits_check());
    assert_not_ready(cluster.call(1, watch()).await, "check the bucket");
}

/// With a second thread, the write could commit during its first poll.
#[tokio::test]
async fn a_write_just_before_a_late_seal_is_not_acknowledged() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.serving_leader().await;
    let service = &cluster.member(leader).application;
    let propose = async |command| service.propose(command, Instant::now() + super::SOON).await;
    service.gate().clearance().grant(Moment::now());
    propose(Command::SetTakeover(Some(Box::new(Encoded::default()))))
        .await
        .unwrap();

    // The call goes on only when it is polled, so it is as if the process froze here.
    let mut call = std::pin::pin!(cluster.call(leader, create("a")));
    assert!(futures::poll!(&mut call).is_pending());
    service.gate().clearance().revoke();
    let seal = Command::Drain(Drain {
        successor: "s".into(),
        drain_ms: 0,
        record: 1,
        namespaces: Default::default(),
    });
    propose(seal).await.unwrap();
    assert!(cluster.view(leader, "a").is_some());
    call.await.unwrap_err();
}
