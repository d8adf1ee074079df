//! Identity rewrites that succeed, and those that are rejected.

use std::fs;
use std::io;
use std::path::Path;

use crate::crash_test::{CrashTest, IMAGE};
use crate::history::{MEMBER, SECOND_TERM};
use crate::member::{Driver, GEOMETRY, Rig};
use crate::rewrites::{NEW_MEMBER, is_rewritten};
use crate::volume::Tree;
use app::{inspect, rewrite};
use member::Phase;
use storage::identity::Volume;
use storage::snapshot::list;
use storage::step::Step;
use storage::types::{MemberId, Vote};

const SNAPSHOTS: &str = "store-1/snapshots";

/// Adds entries until the member has `count` in all.
async fn upto(rig: &Rig, member: &mut Driver, count: u64) {
    let next = member.last().await.map_or(0, |last| last.index + 1);
    member.agree(rig.history.slice(next..count)).await;
}

/// Prepares a volume with two snapshots, and a log that is purged up to the older one.
async fn used(rig: &Rig) -> CrashTest<'_> {
    let test = CrashTest::formatted(rig, "");
    let mut member = test.start().await;
    for count in [10, 20, 30] {
        upto(rig, &mut member, count).await;
        if count < 30 {
            member.cut().await.unwrap();
        }
    }
    member.purge_behind_the_older(&rig.history).await;
    member.stop();
    test
}

/// Rewrites the identity, and checks what the new member has and what was reported.
async fn rewritten(rig: &Rig, root: &Path, last: u64, voted: u64) {
    let member = rig.rewrite(root, MEMBER, NEW_MEMBER).await.unwrap();
    let last = rig.history.id(last);
    let status = member.status();
    assert!(status.initialized);
    let identity = status.identity.unwrap();
    assert_eq!(
        (identity.incarnation, identity.member_id),
        (2, NEW_MEMBER.0)
    );
    let raft = status.raft.unwrap();
    assert_eq!(
        (raft.term, raft.last_log_index, raft.last_log_term),
        (voted + 1, last.index, last.leader_id.term)
    );
    let membership = raft.membership.unwrap();
    assert!(membership.committed && membership.voters_outgoing.is_empty());
    assert_eq!(
        (membership.voters, membership.learners),
        (vec![NEW_MEMBER.0], vec![])
    );
    assert_eq!(membership.members[0].name, "m-2");
    is_rewritten(rig, root, last, voted).await.unwrap();
}

/// Checks that the former member still has everything.
async fn is_as_before(rig: &Rig, root: &Path, last: u64) {
    let mut former = rig.start_as(root, MEMBER).await.unwrap();
    former.apply_all().await.unwrap();
    let last = rig.history.id(last);
    assert_eq!(former.applied(), Some(last));
    assert_eq!(former.hash(), rig.history.hash(Some(last)));
    assert_eq!(former.task_without_payload().await, None);
    former.stop();
}

/// Checks that the rewrite fails with this message and changes nothing on the volume.
async fn refused(rig: &Rig, root: &Path, from: MemberId, words: &str) {
    let before = Tree::of(root).id();
    let refused = rig.rewrite(root, from, NEW_MEMBER).await.err();
    let refused = refused.unwrap_or_else(|| panic!("not refused, expected {words:?}"));
    assert!(refused.contains(words), "{refused}");
    assert_eq!(Tree::of(root).id(), before, "{words}");
}

fn damage(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_comes_from_a_snapshot_or_from_the_log_alone() {
    let rig = Rig::new();
    let test = used(&rig).await;
    rewritten(&rig, test.root(), 29, 1).await;

    let test = used(&rig).await;
    damage(&list(&test.root().join(SNAPSHOTS)).unwrap()[0].path);
    rewritten(&rig, test.root(), 29, 1).await;

    let test = CrashTest::formatted(&rig, "");
    let mut member = test.start().await;
    upto(&rig, &mut member, SECOND_TERM + 5).await;
    member.stop();
    rewritten(&rig, test.root(), SECOND_TERM + 4, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_enough_if_the_log_has_nothing_after_it() {
    let rig = Rig::new();
    let test = CrashTest::formatted(&rig, "");
    let mut member = test.start().await;
    upto(&rig, &mut member, 21).await;
    member.cut().await.unwrap();
    member.purge(rig.history.id(20)).await;
    member.vote(Vote::new(7, MemberId(3))).await;
    member.stop();
    rewritten(&rig, test.root(), 20, 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaders_snapshot_that_was_being_installed_counts_as_installed() {
    let rig = Rig::new();
    let elsewhere = tempfile::tempdir().unwrap();
    let sent = rig.history.snapshot(elsewhere.path(), 50).await;
    let test = used(&rig).await;
    let member = test.start().await;
    let received = member.receive(&sent, usize::MAX).unwrap();
    let snapshots = member.disk.store.snapshots();
    snapshots.mark_installing(&received).unwrap();
    snapshots.publish(received).unwrap();
    member.stop();
    rewritten(&rig, test.root(), 50, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_uncommitted_tail_is_kept_for_the_new_member_but_not_applied_by_the_old_one() {
    let rig = Rig::new();
    let mut test = used(&rig).await;
    let mut member = test.start().await;
    member.append(rig.history.slice(30..40)).await;
    member.stop();
    // After half a rewrite the former member may start again. It must not apply its last entries, because other
    // members may know that they were never committed.
    let recorder = test.watch();
    recorder.fail_once(Step::StoreDirRename, io::ErrorKind::Other);
    let refused = rig.rewrite(test.root(), MEMBER, NEW_MEMBER).await;
    assert!(refused.is_err());
    drop(test.recorded());
    let former = rig.start_as(test.root(), MEMBER).await.unwrap();
    let known = rig.history.id(29);
    assert_eq!(former.applied(), Some(known));
    assert_eq!(former.hash(), rig.history.hash(Some(known)));
    former.stop();
    rewritten(&rig, test.root(), 39, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewrite_may_be_repeated_and_followed_by_another() {
    let rig = Rig::new();
    let test = used(&rig).await;
    for _ in 0..2 {
        rewritten(&rig, test.root(), 29, 1).await;
    }
    let before = Tree::of(test.root()).id();
    rig.rewrite(test.root(), MEMBER, NEW_MEMBER).await.unwrap();
    assert_eq!(Tree::of(test.root()).id(), before, "nothing is left to do");
    let third = MemberId::new(4, 2);
    let member = rig.rewrite(test.root(), NEW_MEMBER, third).await.unwrap();
    let raft = member.status().raft.unwrap();
    assert_eq!((raft.term, raft.last_log_index), (3, 29));
    let mut member = rig.start_as(test.root(), third).await.unwrap();
    assert_eq!(member.disk.home.stamp().log, GEOMETRY);
    assert_eq!(member.last().await, Some(rig.history.id(29)));
    member.stop();
    refused(&rig, test.root(), MEMBER, "stamped with incarnation 4").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_volume_or_that_of_another_member_is_not_rewritten() {
    let rig = Rig::new();
    let test = CrashTest::blank(&rig, "");
    drop(Volume::open(test.root()).unwrap());
    refused(&rig, test.root(), MEMBER, "Blank").await;

    let test = used(&rig).await;
    refused(&rig, test.root(), MemberId(MEMBER.0 + 1), "member id").await;
    let segment = test.root().join("store-1/log/segment-0000");
    let whole = fs::read(&segment).unwrap();
    let at = whole.iter().position(|byte| *byte != 0).unwrap() + 40;
    let mut bad = whole.clone();
    bad[at] ^= 1;
    fs::write(&segment, bad).unwrap();
    refused(&rig, test.root(), MEMBER, "segment 0").await;
    fs::write(&segment, whole).unwrap();
    is_as_before(&rig, test.root(), 29).await;
    for snapshot in list(&test.root().join(SNAPSHOTS)).unwrap() {
        damage(&snapshot.path);
    }
    refused(&rig, test.root(), MEMBER, "no valid snapshot").await;

    let test = used(&rig).await;
    let member = test.start().await;
    member.disk.home.mark_removed().unwrap();
    member.stop();
    refused(&rig, test.root(), MEMBER, "Removed").await;

    let test = CrashTest::formatted(&rig, "");
    refused(&rig, test.root(), MEMBER, "the log is empty").await;
    let mut member = test.start().await;
    member.vote(Vote::new(1, MemberId(1))).await;
    member.stop();
    refused(&rig, test.root(), MEMBER, "the log is empty").await;

    for (from, to, words) in [
        (MEMBER, MEMBER, "rewrite-from must be"),
        (NEW_MEMBER, MEMBER, "rewrite-from must be"),
        (MemberId(1), MEMBER, "rewrite-from must be"),
        (MemberId::new(1, 0), NEW_MEMBER, "rewrite-from must be"),
    ] {
        let refused = rig.rewrite(test.root(), from, to).await.err().unwrap();
        assert!(refused.contains(words), "{from} {to}: {refused}");
    }
}

/// A volume from a VolumeSnapshot has another PVC, and often another cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_volume_of_another_pvc_is_reported_and_adopted_only_on_request() {
    let rig = Rig::new();
    let test = used(&rig).await;
    let member = test.start().await;
    member.disk.home.mark_removed().unwrap();
    member.stop();
    let elsewhere = |member_id| {
        let mut config = rig.config_of(test.root(), member_id);
        config.member.cluster_id = "another".into();
        config.member.volume_uid = "came-back".into();
        config
    };
    let before = Tree::of(test.root()).id();
    let mut config = elsewhere(MemberId(MEMBER.0 + 7));
    config.inspect = true;
    let member = rig.member(config);
    inspect::run(&member).await.unwrap();
    let status = member.status();
    assert!(status.damage.contains("cluster id c"), "{}", status.damage);
    let stamped = status.stamped.expect("it says whose volume that is");
    assert_eq!((stamped.member_id, &*stamped.volume_uid), (MEMBER.0, "v"));
    assert_eq!(status.raft.expect("it was read").last_log_index, 29);

    let takes = async |member_id| {
        let mut config = elsewhere(member_id);
        config.rewrite_any = true;
        config.validate().unwrap();
        let member = rig.member(config);
        rewrite::run(&member, None).await.unwrap();
        member
    };
    let refused = takes(MemberId(MEMBER.0 + 7)).await.status().damage;
    assert!(refused.contains("not below 1"), "{refused}");
    assert_eq!(Tree::of(test.root()).id(), before, "nothing has changed");
    for _ in 0..2 {
        let taken = takes(NEW_MEMBER).await;
        assert_eq!(taken.health.phase(), Phase::Recovering);
        assert_eq!(taken.status().stamped, None);
    }
    let mut member = rig.start_with(elsewhere(NEW_MEMBER)).await.unwrap();
    let last = rig.history.id(29);
    assert_eq!(member.last().await, Some(last));
    assert_eq!(member.hash(), rig.history.hash_rewritten(last, NEW_MEMBER));
    assert_eq!(member.task_without_payload().await, None);
    member.stop();
}

async fn has_no_room(rig: &Rig, root: &Path) {
    let refused = rig.rewrite(root, MEMBER, NEW_MEMBER).await.err();
    let said = refused.expect("it is refused");
    assert!(
        said.contains("has no space for a second directory"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewrite_on_a_full_disk_removes_only_redundant_data() {
    let rig = Rig::new();
    let mut test = used(&rig).await;
    test.leave_an_image();
    let recorder = test.watch();
    let full = io::ErrorKind::StorageFull;
    recorder.fail_once(Step::SegmentFill, full);
    recorder.fail_once(Step::SnapshotWrite, full);
    has_no_room(&rig, test.root()).await;
    let left = list(&test.root().join(SNAPSHOTS)).unwrap();
    assert_eq!(left.len(), 1);
    assert_eq!(left[0].position.index, 19);
    assert!(!test.root().join(IMAGE).exists());
    assert!(
        !test.root().join("store-2.rewriting").exists(),
        "its space is free"
    );
    recorder.fail_once(Step::SnapshotWrite, full);
    has_no_room(&rig, test.root()).await;
    assert_eq!(
        fs::read_dir(test.root().join(SNAPSHOTS)).unwrap().count(),
        1
    );
    drop(test.recorded());
    is_as_before(&rig, test.root(), 29).await;
    rewritten(&rig, test.root(), 29, 1).await;
}
