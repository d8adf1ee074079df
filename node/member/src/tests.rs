//! Tests a member before Raft has started.

use std::path::PathBuf;

use std::sync::Arc;

use tokio::time::Instant;

use super::*;
use crate::status::identity_message;
use raft::certs::Authority;
use service::Backend;
use service::request::{Error, Request};
use storage::identity::Identity;
use storage::types::MemberId;
use storage::watchdog::Call;

fn member() -> Member {
    let dir = tempfile::tempdir().expect("a directory");
    let id = MemberId::new(1, 1);
    let issued = Authority::new("c").and_then(|authority| authority.member(id));
    issued
        .expect("a certificate")
        .write_to(dir.path())
        .expect("written");
    let tls = TlsStore::load(dir.path()).expect("loaded");
    let identity = Identity {
        cluster_id: "c".into(),
        incarnation: 1,
        member_id: id,
        volume_uid: "v".into(),
    };
    let config = Config::new(PathBuf::new(), identity, "m".into(), PathBuf::new());
    Member::new(config, Arc::new(tls))
}

#[tokio::test]
async fn a_format_request_waits_until_the_volume_is_checked() {
    let member = Arc::new(member());
    let requested = identity_message(&member.config.member);
    let order = {
        let member = member.clone();
        tokio::spawn(async move { member.format(&requested).await })
    };
    tokio::task::yield_now().await;
    member.health.enter(Phase::Blank);
    member.bootstrap.format_requested().await;
    member.health.enter(Phase::Empty);
    order.await.expect("no panic").expect("formatted");
}

#[tokio::test]
async fn a_rejected_disk_is_reported_to_clients() {
    let member = member();
    member.health.enter(Phase::Damaged("bad sector".into()));
    let rejected = member.call(Request::ListMembers, Instant::now()).await;
    assert!(
        matches!(&rejected, Err(Error::Unavailable { reason, .. }) if reason == "the member is damaged"),
        "{rejected:?}"
    );
}

#[test]
fn a_stopping_member_is_never_ready() {
    let member = member();
    member.health.set_caught_up(true);
    member.health.enter(Phase::Serving);
    assert_eq!(member.readiness(), Readiness::Ready);
    assert!(member.status().ready);
    member.health.enter(Phase::Stopping);
    let reason = "the member is stopping".to_string();
    assert_eq!(member.readiness(), Readiness::NotReady(reason));
    assert!(!member.status().ready);
    assert!(!member.health.report().ready, "nobody hands over to it");
    assert!(member.health.watch_own().borrow().ready, "it still serves");
}

#[test]
fn a_fenced_member_is_not_ready_until_the_fence_is_lifted() {
    let member = member();
    member.health.enter(Phase::Serving);
    member.set_fenced(true);
    member.health.set_caught_up(true);
    let reason = "the member is fenced".to_string();
    assert_eq!(member.readiness(), Readiness::NotReady(reason));
    let status = member.status();
    assert_eq!((status.fenced, status.ready), (true, false));
    assert!(
        !member.health.watch_own().borrow().ready,
        "nobody hands over to it"
    );
    member.set_fenced(false);
    assert_eq!(member.readiness(), Readiness::Ready);
    assert!(member.health.watch_own().borrow().ready, "it had caught up");
}

#[tokio::test]
async fn a_hung_disk_is_reported_before_raft_runs() {
    let member = member();
    let _hung = member.watchdog.time(Call::BulkWrite);
    let flags = [9, 1, 20].map(|seconds| {
        for _ in 0..10 * seconds {
            member.watchdog.tick(Instant::now());
        }
        let status = member.status();
        (status.disk_stalled, status.sync_hung)
    });
    assert_eq!(flags, [(false, false), (true, false), (true, true)]);
}
