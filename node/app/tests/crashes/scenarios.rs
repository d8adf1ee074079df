//! The scenarios in which a member is crashed.

use std::fs;
use std::io;

use super::crash_test::{CrashTest, Report, scratch};
use super::expected::{Expected, VolumeState};
use super::history::{CHECKPOINT_LEVEL, SECOND_TERM};
use super::member::{Driver, GEOMETRY, Rig};
use super::restores::restore;
use super::rewrites::{rewrite, rewrite_on_a_full_disk};
use super::volume::Tree;
use storage::snapshot::list;
use storage::step::Step;
use storage::types::{MemberId, Vote};

/// Environment variable that selects one scenario.
pub const ONLY: &str = "CRASH_SCENARIO";

pub async fn run_all() -> Report {
    let rig = Rig::new();
    let mut report = Report::default();
    let only = std::env::var(ONLY).ok();
    macro_rules! run {
        ($($scenario:ident),* $(,)?) => {$(
            if only.as_deref().is_none_or(|only| only == stringify!($scenario)) {
                $scenario(&rig, &mut report).await;
            }
        )*};
    }
    run!(
        format,
        format_of_a_half_made_volume,
        first_frames,
        probes,
        load,
        log_erasure,
        log_growth,
        votes_and_truncations,
        cuts_on_a_bad_disk,
        compaction,
        bad_payload_file,
        lost_payload_file,
        transfer,
        transfer_nobody_needs,
        install_over_a_shorter_log,
        install_over_strays,
        install_from_elsewhere,
        delta_rounds,
        torn_tail,
        bad_newest_snapshot,
        full_log,
        removal,
        earlier_version,
        rewrite,
        rewrite_on_a_full_disk,
        restore,
    );
    report
}

async fn format(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::blank(rig, "format");
    test.expected.lock().unwrap().volume_states = vec![VolumeState::Blank, VolumeState::Member];
    test.watch();
    rig.format_if_blank(test.root()).unwrap();
    test.expected.lock().unwrap().volume_states = vec![VolumeState::Member];
    test.start().await.stop();
    test.finish(report).await;
}

async fn format_of_a_half_made_volume(rig: &Rig, report: &mut Report) {
    let mut first = CrashTest::blank(rig, "");
    first.watch();
    rig.format_if_blank(first.root()).unwrap();
    let recorded = first.recorded();
    let half = recorded.tree(Step::StoreDirRename, false);
    let ordered = Expected {
        volume_states: vec![VolumeState::Blank, VolumeState::Member],
        ..Expected::of(VolumeState::Blank)
    };
    let mut test = CrashTest::with(rig, "format of a half-made volume", half, ordered);
    test.watch();
    rig.format_if_blank(test.root()).unwrap();
    test.finish(report).await;
}

/// The stamp records that the log is in use before the first frame is acknowledged.
async fn first_frames(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "first frames");
    test.watch();
    let mut member = test.start().await;
    member.vote(Vote::new_committed(1, MemberId(1))).await;
    member.agree(rig.history.slice(0..3)).await;
    member.stop();
    test.start().await.stop();
    test.finish(report).await;
}

async fn probes(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "probes");
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..3)).await;
    test.watch();
    (0..2).for_each(|_| member.disk.home.probe().unwrap());
    member.stop();
    test.finish(report).await;
}

/// Segments are reused, snapshots are taken, and the log is purged up to the older one.
async fn load(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "load");
    test.watch();
    let mut member = test.start().await;
    let first_file = member.disk.home.path().join("log/segment-0000");
    let first_sector = || std::fs::read(&first_file).unwrap()[..512].to_vec();
    let mut first_frame = None;
    let mut next = 0;
    while next < 130 {
        let count = 1 + next % 3;
        member.agree(rig.history.slice(next..next + count)).await;
        first_frame.get_or_insert_with(first_sector);
        next += count;
        if next % 9 == 0 {
            member.cut().await.unwrap();
            member.purge_behind_the_older(&rig.history).await;
        }
    }
    member.stop();
    assert_ne!(first_frame, Some(first_sector()), "no segment was reused");
    test.finish(report).await;
}

/// The log is emptied and erased until its first files are reused.
async fn log_erasure(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "log erasure");
    let recorder = test.watch();
    let mut member = test.start().await;
    let mut next = 0;
    for _ in 0..=GEOMETRY.segments {
        member.agree(rig.history.slice(next..next + 3)).await;
        next += 3;
        member.disk.log.end_segment().await.unwrap();
        member.cut().await.unwrap();
        member.purge(rig.history.id(next - 1)).await;
        member.disk.log.erase(1..u32::MAX).await.unwrap();
    }
    member.stop();
    assert!(recorder.times(Step::StaleSectorsSync) > GEOMETRY.segments as usize);
    test.finish(report).await;
}

/// A wrapped ring grows while entries are appended. At first, the disk is full.
async fn log_growth(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "log growth");
    let mut member = test.start().await;
    let mut next = 0;
    let mut fill = async |member: &mut Driver, entries| {
        member.agree(rig.history.slice(next..next + entries)).await;
        next += entries;
        member.cut().await.unwrap();
        member.purge(rig.history.id(next - 1)).await;
    };
    for _ in 0..=GEOMETRY.segments {
        fill(&mut member, 3).await;
        member.disk.log.end_segment().await.unwrap();
    }
    assert!(member.disk.log.generations().end > GEOMETRY.segments + 1);
    let recorder = test.watch();
    let (log, home) = (member.disk.log.clone(), member.disk.home.clone());
    let doubled = 2 * GEOMETRY.budget_bytes();
    for step in [Step::GrowthOpen, Step::GrowthReserve] {
        recorder.fail_once(step, io::ErrorKind::StorageFull);
        log.grow(&home, doubled).await.unwrap_err();
        assert_eq!(log.disk().unwrap().budget_bytes, GEOMETRY.budget_bytes());
    }
    let (grown, ()) = tokio::join!(log.grow(&home, doubled), fill(&mut member, 3));
    grown.unwrap();
    let generation = log.generations().end;
    while log.disk().unwrap().used_bytes <= GEOMETRY.segment_bytes.into() {
        fill(&mut member, 8).await;
    }
    assert_eq!(log.generations().end, generation, "the new space is used");
    member.stop();
    drop((log, home));
    let member = test.start().await;
    assert_eq!(member.disk.log.disk().unwrap().budget_bytes, doubled);
    member.stop();
    test.finish(report).await;
}

async fn votes_and_truncations(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "votes and truncations");
    let mut member = test.start().await;
    member.vote(Vote::new_committed(1, MemberId(1))).await;
    member.agree(rig.history.slice(0..SECOND_TERM)).await;
    test.watch();
    member.append(rig.history.stray(3)).await;
    member.vote(Vote::new(2, MemberId(2))).await;
    member.vote(Vote::new_committed(2, MemberId(2))).await;
    let agreed = rig.history.id(SECOND_TERM - 1);
    member.truncate_after(agreed).await;
    member
        .agree(rig.history.slice(SECOND_TERM..SECOND_TERM + 4))
        .await;
    member.stop();
    test.finish(report).await;
}

/// On a full disk a snapshot takes the space of the ballast file. Any other error only delays the snapshot.
async fn cuts_on_a_bad_disk(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "cuts on a bad disk");
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..20)).await;
    member.cut().await.unwrap();
    let recorder = test.watch();
    member.agree(rig.history.slice(20..24)).await;
    recorder.fail_once(Step::SnapshotSync, io::ErrorKind::Other);
    member.cut().await.unwrap_err();
    recorder.fail_once(Step::SnapshotWrite, io::ErrorKind::StorageFull);
    member.cut().await.unwrap();
    member.agree(rig.history.slice(24..28)).await;
    recorder.fail_once(Step::BallastReserve, io::ErrorKind::StorageFull);
    member.cut().await.unwrap();
    member.purge_behind_the_older(&rig.history).await;
    member.stop();
    test.finish(report).await;
}

/// Starts a member whose only snapshot is from just before the level that has checkpoints.
async fn before_checkpoints(rig: &Rig, test: &CrashTest<'_>) -> Driver {
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..CHECKPOINT_LEVEL)).await;
    member.cut().await.unwrap();
    member.purge(rig.history.id(CHECKPOINT_LEVEL - 1)).await;
    member
        .agree(rig.history.slice(CHECKPOINT_LEVEL..CHECKPOINT_LEVEL + 8))
        .await;
    member
}

/// A snapshot becomes a payload file. That is compacted in place of the newest checkpoint, while the disk fills up.
async fn compaction(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "compaction");
    let mut member = before_checkpoints(rig, &test).await;
    let recorder = test.watch();
    recorder.fail_once(Step::PayloadsSync, io::ErrorKind::Other);
    member.cut().await.unwrap_err();
    member.cut().await.unwrap();
    recorder.fail_once(Step::PayloadsWrite, io::ErrorKind::StorageFull);
    member.erase().await;
    member.stop();
    assert!(recorder.times(Step::PayloadsLink) > 0 && recorder.times(Step::FallbackRemove) > 0);
    test.finish(report).await;
}

/// A payload file is truncated, and the next start falls back to the older snapshot.
async fn bad_payload_file(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "bad payload file");
    let mut member = before_checkpoints(rig, &test).await;
    member.cut().await.unwrap();
    let newest = member.disk.store.snapshots().newest().unwrap();
    let file = newest
        .paths()
        .into_iter()
        .rfind(|path| path != newest.path())
        .unwrap();
    fs::write(file, []).unwrap();
    test.expected.lock().unwrap().snapshots[0].remove(0);
    test.watch();
    newest.export().unwrap_err();
    member.stop();
    test.start().await.stop();
    test.finish(report).await;
}

/// The file that both checkpoints name is lost. The next start recreates it, and repairs it from the log.
async fn lost_payload_file(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "lost payload file");
    let mut member = before_checkpoints(rig, &test).await;
    member.cut().await.unwrap();
    member
        .agree(
            rig.history
                .slice(CHECKPOINT_LEVEL + 8..CHECKPOINT_LEVEL + 9),
        )
        .await;
    member.cut().await.unwrap();
    let newest = member.disk.store.snapshots().newest().unwrap();
    let mut files = newest
        .paths()
        .into_iter()
        .filter(|path| path != newest.path());
    member.stop();
    fs::remove_file(files.nth(1).unwrap()).unwrap();
    test.expected.lock().unwrap().snapshots.push(Vec::new());
    let recorder = test.watch();
    let member = test.start().await;
    assert_eq!(member.task_without_payload().await, None);
    member.stop();
    assert!(recorder.times(Step::PayloadsExtend) > 0 && recorder.times(Step::PayloadsRepair) > 0);
    test.finish(report).await;
}

/// A transfer is interrupted and continues after a restart. If a crash has damaged its first part, it starts over.
async fn transfer(rig: &Rig, report: &mut Report) {
    let leader = scratch();
    let older = rig.history.snapshot(&leader.path().join("a"), 70).await;
    let sent = rig.history.snapshot(&leader.path().join("b"), 90).await;
    let mut test = CrashTest::formatted(rig, "transfer");
    test.sent = Some(sent.clone());
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..20)).await;
    test.watch();
    assert!(member.receive(&older, 2).is_none());
    assert!(member.receive(&sent, 2).is_none());
    member.stop();
    let member = test.start().await;
    assert!(member.receive(&sent, 2).is_none());
    member.stop();
    test.finish(report).await;
}

async fn transfer_nobody_needs(rig: &Rig, report: &mut Report) {
    let leader = scratch();
    let sent = rig.history.snapshot(leader.path(), 90).await;
    let mut test = CrashTest::formatted(rig, "transfer nobody needs");
    test.sent = Some(sent.clone());
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..20)).await;
    assert!(member.receive(&sent, 2).is_none());
    member.stop();
    // The received bytes never reached the disk.
    let names = fs::read_dir(test.snapshots_directory()).unwrap();
    let paths: Vec<_> = names.map(|entry| entry.unwrap().path()).collect();
    let half = paths
        .iter()
        .find(|path| path.extension().is_some_and(|is| is == "tmp"));
    let half = half.expect("a half transfer");
    let bytes = fs::read(half).unwrap().len();
    fs::write(half, vec![0; bytes]).unwrap();
    test.watch();
    let member = test.start().await;
    let received = member.receive(&sent, usize::MAX).expect("anew");
    drop(received);
    member.stop();
    test.finish(report).await;
}

async fn install(rig: &Rig, name: &'static str, strays: u64, upto: u64, report: &mut Report) {
    let leader = scratch();
    let sent = rig.history.snapshot(leader.path(), upto).await;
    let mut test = CrashTest::formatted(rig, name);
    test.sent = Some(sent.clone());
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..30)).await;
    member.cut().await.unwrap();
    member.agree(rig.history.slice(30..SECOND_TERM)).await;
    if strays > 0 {
        member.append(rig.history.stray(strays)).await;
    }
    test.watch();
    let received = member.receive(&sent, usize::MAX).expect("all of it");
    member.install(&rig.history, received).await;
    member.agree(rig.history.slice(upto + 1..upto + 4)).await;
    member.stop();
    test.start().await.stop();
    test.finish(report).await;
}

async fn install_over_a_shorter_log(rig: &Rig, report: &mut Report) {
    install(rig, "install over a shorter log", 0, 90, report).await;
}

async fn install_over_strays(rig: &Rig, report: &mut Report) {
    install(rig, "install over strays", 8, SECOND_TERM + 3, report).await;
}

/// A snapshot in another directory is copied first.
async fn install_from_elsewhere(rig: &Rig, report: &mut Report) {
    let leader = scratch();
    let sent = rig.history.snapshot(leader.path(), 90).await;
    let mut test = CrashTest::formatted(rig, "install from elsewhere");
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..SECOND_TERM)).await;
    test.watch();
    member.install(&rig.history, sent).await;
    member.stop();
    test.finish(report).await;
}

/// The first round builds on a snapshot and is interrupted. The second builds on its checkpoint, and meets a disk error.
async fn delta_rounds(rig: &Rig, report: &mut Report) {
    let leader = scratch();
    let first = rig.history.snapshot(&leader.path().join("a"), 100).await;
    let second = rig.history.snapshot(&leader.path().join("b"), 120).await;
    let mut test = CrashTest::formatted(rig, "delta rounds");
    (test.sent, test.sends_deltas) = (Some(second.clone()), true);
    let mut member = before_checkpoints(rig, &test).await;
    let recorder = test.watch();
    for chunks in 2.. {
        assert!(member.receive_delta(&first, chunks).unwrap().is_none());
        if recorder.times(Step::PayloadsWrite) > 0 {
            break;
        }
    }
    let received = member.receive_delta(&first, usize::MAX).unwrap().unwrap();
    member.install(&rig.history, received).await;
    recorder.fail_once(Step::PayloadsWrite, io::ErrorKind::StorageFull);
    member.receive_delta(&second, usize::MAX).unwrap_err();
    let received = member.receive_delta(&second, usize::MAX).unwrap().unwrap();
    member.install(&rig.history, received).await;
    member.stop();
    assert!(recorder.times(Step::PayloadsLink) > 0);
    test.finish(report).await;
}

/// Only the first changed sector of the last frame has reached the disk.
async fn torn_tail(rig: &Rig, report: &mut Report) {
    let mut first = CrashTest::formatted(rig, "");
    let mut member = first.start().await;
    member.agree(rig.history.slice(0..9)).await;
    // After a pause, the log records this commit in a frame of one sector, which cannot tear. A stop writes it now.
    member.stop();
    let mut member = first.start().await;
    let before = first.expected.lock().unwrap().clone();
    first.watch();
    member.append(rig.history.slice(9..20)).await;
    member.stop();
    let recorded = first.recorded();
    let (whole, not_yet) = (
        recorded.tree(Step::FrameWrite, true),
        recorded.tree(Step::FrameWrite, false),
    );
    let mut test = CrashTest::with(rig, "torn tail", not_yet, before);
    let (path, new, old) = whole.changed(not_yet).remove(0);
    let mut torn = old.to_vec();
    let at = (0..new.len()).find(|at| new[*at] != old[*at]).unwrap() / 512 * 512;
    torn[at..at + 512].copy_from_slice(&new[at..at + 512]);
    fs::write(test.root().join(path), torn).unwrap();
    let recorder = test.watch();
    test.start().await.stop();
    assert!(recorder.times(Step::TornCut) > 0);
    test.finish(report).await;
}

/// The newest snapshot fails its verification, and an older one is still there.
async fn bad_newest_snapshot(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "bad newest snapshot");
    let mut next = 0;
    for _ in 0..2 {
        let mut member = test.start().await;
        for _ in 0..2 {
            member.agree(rig.history.slice(next..next + 10)).await;
            member.cut().await.unwrap();
            next += 10;
        }
        member.stop();
        let newest = list(&test.snapshots_directory()).unwrap().remove(0);
        let mut bytes = fs::read(&newest.path).unwrap();
        bytes[100] ^= 1;
        fs::write(&newest.path, bytes).unwrap();
        fs::write(test.snapshots_directory().join("cut.tmp"), b"half").unwrap();
    }
    let good = test.expected.lock().unwrap().snapshots[0][1];
    test.expected.lock().unwrap().snapshots = vec![vec![good]];
    test.watch();
    test.start().await.stop();
    test.finish(report).await;
}

/// The log is full, so the start takes a snapshot and purges the log before Raft would run.
async fn full_log(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "full log");
    let mut member = test.start().await;
    let mut next = 0;
    while !member.disk.log.disk().unwrap().is_high() {
        member.agree(rig.history.slice(next..next + 1)).await;
        next += 1;
    }
    member.stop();
    let twin = CrashTest::with(
        rig,
        "",
        &Tree::of(test.root()),
        Expected::of(VolumeState::Member),
    );
    let cut = twin.start().await;
    let cut_to = cut.disk.store.snapshots().positions();
    assert_eq!(cut_to.len(), 1);
    cut.stop();
    test.expected.lock().unwrap().snapshots.push(cut_to);
    test.watch();
    let member = test.start().await;
    assert!(!member.disk.log.disk().unwrap().is_high());
    member.stop();
    test.finish(report).await;
}

async fn removal(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "removal");
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..5)).await;
    test.expected.lock().unwrap().volume_states = vec![VolumeState::Member, VolumeState::Removed];
    test.watch();
    member.disk.home.mark_removed().unwrap();
    test.expected.lock().unwrap().volume_states = vec![VolumeState::Removed];
    member.stop();
    test.finish(report).await;
}

async fn earlier_version(rig: &Rig, report: &mut Report) {
    let mut test = CrashTest::formatted(rig, "earlier version");
    let mut member = test.start().await;
    member.agree(rig.history.slice(0..20)).await;
    member.stop();
    test.leave_an_image();
    test.watch();
    test.start().await.stop();
    test.finish(report).await;
}
