//! Point-in-time restores from a bucket, and restores that are rejected.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures::TryStreamExt;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt};

use crate::crash_test::{CrashTest, scratch};
use crate::member::Rig;
use crate::restores::{Written, is_restored, lineage};
use crate::rewrites::NEW_MEMBER;
use backup::error::Error;
use backup::layout::{self, BackupName};
use backup::log::replay::RecoveryTarget;
use backup::progress::ProgressReporter;
use backup::restore::{RestoreSummary, restore};
use backup::restore_test::{RestoreTestReport, check_same_state, test_restore};
use backup::testing::{Fault, FaultyStore, bucket_over, random_faults};
use member::Phase;
use member::config::RestoreRequest;
use storage::identity::{Content, Volume};
use storage::step::Step;
use storage::types::wall_time_ms_of;

/// Restores, and checks that the state is that of this entry.
async fn restored(rig: &Rig, order: &RestoreRequest, index: u64) -> RestoreSummary {
    let volume = scratch();
    let facts = rig.restore(volume.path(), order).await.unwrap();
    let last = rig.history.id(index);
    assert_eq!(
        (facts.log_id.term, facts.log_id.index),
        (last.leader_id.term, index)
    );
    let hash = format!("{:032x}", rig.history.hash(Some(last)));
    assert_eq!(facts.state_hash, hash);
    is_restored(rig, volume.path(), index).await.unwrap();
    facts
}

/// Checks that the restore fails with this message and leaves the volume blank.
async fn rejected(rig: &Rig, order: &RestoreRequest, words: &str) {
    let volume = scratch();
    let rejected = rig.restore(volume.path(), order).await.unwrap_err();
    assert!(rejected.is_final(), "{rejected}");
    assert!(rejected.to_string().contains(words), "{rejected}");
    let opened = Volume::open(volume.path()).unwrap();
    assert!(matches!(opened.content(), Ok(Content::Blank)));
}

fn named(order: RestoreRequest, name: &str) -> RestoreRequest {
    let mut order = order;
    order.wanted.backup = Some(BackupName::parse(name).unwrap());
    order
}

fn wall_time_ms(rig: &Rig, index: u64) -> u64 {
    let entry = &rig.history.entries[index as usize];
    wall_time_ms_of(entry).unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_can_be_restored_to_any_index_and_any_time() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 100).await;
    assert_eq!(
        restored(&rig, &written.latest(), 100).await.backup.as_str(),
        "b-2"
    );
    for (index, backup) in [
        (20, "b-1"),
        (21, "b-1"),
        (60, "b-1"),
        (69, "b-1"),
        (70, "b-2"),
        (99, "b-2"),
    ] {
        let facts = restored(&rig, &written.at_index(index), index).await;
        assert_eq!(facts.backup.as_str(), backup);
        let moment_ms = wall_time_ms(&rig, index);
        let order = written.order(RecoveryTarget::WallTimeMs(moment_ms));
        assert_eq!(restored(&rig, &order, index).await.wall_time_ms, moment_ms);
    }
    // An older backup leads to the same end.
    restored(&rig, &named(written.latest(), "b-1"), 100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_store_that_expects_access_rules_denies_everyone() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20], 41).await;
    for is_closed in [false, true] {
        let volume = scratch();
        let mut order = written.latest();
        order.is_closed = is_closed;
        rig.restore(volume.path(), &order).await.unwrap();
        let member = rig.start_as(volume.path(), NEW_MEMBER).await.unwrap();
        let rules = member
            .disk
            .store
            .read(|state| state.access().map(|row| row.access.rules.len()));
        assert_eq!(rules, is_closed.then_some(0));
        member.stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_impossible_restore_names_the_cause_and_changes_nothing() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 100).await;
    let mut other = written.latest();
    other.wanted.lineage = layout::lineage("c", 2).unwrap();
    rejected(&rig, &other, "a backup in ").await;
    let missing = named(written.latest(), "b-3");
    rejected(&rig, &missing, "/b-3/manifest.json does not exist").await;
    let words = "index must not be before the end of the backup";
    rejected(&rig, &written.at_index(19), words).await;
    rejected(&rig, &written.at_index(101), "101.segment does not exist").await;
    let words = "time must not be before the end of the backup";
    let early = RecoveryTarget::WallTimeMs(wall_time_ms(&rig, 20) - 1);
    rejected(&rig, &written.order(early), words).await;
    let beyond = RecoveryTarget::WallTimeMs(wall_time_ms(&rig, 69));
    rejected(&rig, &named(written.order(beyond), "b-2"), words).await;

    let log = written.path().join("c/1/log");
    let hole = log.join("00000000000000000077.segment");
    let kept = fs::read(&hole).expect("a segment starts there");
    fs::remove_file(&hole).unwrap();
    rejected(&rig, &written.latest(), "77.segment does not exist").await;
    let mut bad = kept.clone();
    bad[40] ^= 1;
    fs::write(&hole, bad).unwrap();
    rejected(&rig, &written.latest(), "77.segment is damaged").await;
    restored(&rig, &written.at_index(76), 76).await;
    fs::write(&hole, kept).unwrap();

    // The newest backup may have what no other one has, so it is not skipped silently.
    let manifest = written.path().join("c/1/backups/b-2/manifest.json");
    let kept = fs::read(&manifest).unwrap();
    fs::write(&manifest, b"{}").unwrap();
    rejected(&rig, &written.latest(), "/b-2/manifest.json").await;
    restored(&rig, &named(written.latest(), "b-1"), 100).await;
    fs::write(&manifest, kept).unwrap();
    let part = parts(&written).pop().unwrap();
    let mut bytes = fs::read(&part).unwrap();
    bytes[100] ^= 1;
    fs::write(&part, bytes).unwrap();
    rejected(&rig, &written.latest(), ".part is damaged").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_in_a_gap_of_the_log_is_rejected_and_not_rounded_down() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 60).await;
    let at = |index| written.order(RecoveryTarget::WallTimeMs(wall_time_ms(&rig, index)));
    assert!(!restored(&rig, &at(59), 59).await.is_end);
    rejected(&rig, &at(65), "time must not be between").await;
    assert!(!restored(&rig, &at(70), 70).await.is_end);
    // Nobody knows what came between this entry and a later moment.
    let far = written.order(RecoveryTarget::WallTimeMs(u64::MAX));
    assert!(restored(&rig, &far, 70).await.is_end);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_never_skips_a_gap_before_a_new_chain() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 40).await;
    written.ship_behind(&rig.history, 1, 100).await;
    restored(&rig, &written.latest(), 100).await;
    let at = |index| written.order(RecoveryTarget::WallTimeMs(wall_time_ms(&rig, index)));
    restored(&rig, &at(39), 39).await;
    rejected(&rig, &at(55), "time must not be between").await;
    // If the older backup is asked for by name, its own log is replayed to its end.
    restored(&rig, &named(written.latest(), "b-1"), 40).await;
    let report = restore_test(&written).await.unwrap();
    assert!(report.gap.unwrap().ends_with("41.segment"));

    fs::remove_file(written.path().join("c/1/backups/b-2/manifest.json")).unwrap();
    let words = "the backup that";
    rejected(&rig, &written.latest(), words).await;
    rejected(&rig, &at(80), words).await;
}

/// Tries every kind of failure except outdated listings, which no supported destination gives.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_from_a_failing_object_store_is_complete_or_retried() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 100).await;
    let memory = Arc::new(InMemory::new());
    let files = LocalFileSystem::new_with_prefix(written.path()).unwrap();
    for file in files.list(None).try_collect::<Vec<_>>().await.unwrap() {
        let bytes = files.get(&file.location).await.unwrap().bytes().await;
        let within = ObjectPath::from(format!("team/a/{}", file.location));
        memory.put(&within, bytes.unwrap().into()).await.unwrap();
    }
    let first = trials::seed("--test crashes restore_trials");
    let last = rig.history.id(100);
    let hash = format!("{:032x}", rig.history.hash(Some(last)));
    let (mut failed, end) = (0, first + trials::count(8, 40));
    for seed in first.. {
        // A few seeds may well inject no fault that fails a restore.
        if seed >= end && failed > 0 {
            break;
        }
        assert!(seed < end + 1_000, "no restore has failed");
        let fault = Mutex::new(random_faults(seed, 40));
        let bucket = bucket_over(FaultyStore::new(
            memory.clone(),
            move |access, _| match fault.lock().unwrap()(access) {
                Fault::Stale => Fault::Refused,
                fault => fault,
            },
        ));
        let wanted = written.latest().wanted;
        let facts = loop {
            let directory = scratch();
            match restore(
                &bucket,
                &wanted,
                directory.path(),
                &ProgressReporter::default(),
            )
            .await
            {
                Ok(restored) => break restored.facts,
                Err(error) => assert!(!error.is_final(), "seed {seed}: {error}"),
            }
            failed += 1;
        };
        assert_eq!(
            (facts.log_id.index, &facts.state_hash),
            (100, &hash),
            "seed {seed}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_store_is_restored_only_with_its_keys() {
    let rig = Rig::new();
    let keys = scratch();
    let key = |byte: &str| byte.repeat(42) + "A=";
    fs::write(keys.path().join("a"), key("A")).unwrap();
    let directory = Some(keys.path().to_owned());
    let written = Written::encrypted(&rig.history, &[20, 70], 100, directory).await;
    restored(&rig, &written.latest(), 100).await;
    restored(&rig, &written.at_index(33), 33).await;
    let report = restore_test(&written).await.unwrap();
    assert_eq!(report.compared, BackupName::parse("b-1").ok());

    let mut without = written.latest();
    without.from.encryption_keys = None;
    let words = ".part is encrypted with the key a, and no encryption keys were given";
    rejected(&rig, &without, words).await;
    fs::write(keys.path().join("a"), key("B")).unwrap();
    let words = "with the key a, but the local key with that id is different";
    rejected(&rig, &written.latest(), words).await;
    fs::rename(keys.path().join("a"), keys.path().join("b")).unwrap();
    let words = "with the key a, which is not among the encryption keys";
    rejected(&rig, &written.latest(), words).await;
}

/// Returns the files with the parts of the second backup.
fn parts(written: &Written) -> Vec<PathBuf> {
    let backup = written.path().join("c/1/backups/b-2");
    let directories = fs::read_dir(backup)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut directories = directories.filter(|path| path.is_dir());
    let directory = directories.next().expect("the parts");
    let parts = fs::read_dir(directory).unwrap();
    parts.map(|entry| entry.unwrap().path()).collect()
}

/// Runs a restore test, and checks that it leaves nothing behind.
async fn restore_test(written: &Written) -> Result<RestoreTestReport, Error> {
    let (archive, directory) = (written.archive().await, scratch());
    let restore_test = test_restore(&archive, directory.path(), &ProgressReporter::default()).await;
    assert!(fs::read_dir(directory.path()).unwrap().next().is_none());
    restore_test
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_test_reports_the_restorable_state_and_the_compared_backup() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20, 70], 100).await;
    let report = restore_test(&written).await.unwrap();
    let compared = report.compared.map(|name| name.to_string());
    assert_eq!((compared.as_deref(), report.gap), (Some("b-1"), None));
    let last = rig.history.id(100);
    let hash = format!("{:032x}", rig.history.hash(Some(last)));
    assert_eq!(report.restorable.state_hash, hash);

    let only = Written::new(&rig.history, &[20], 41).await;
    let report = restore_test(&only).await.unwrap();
    assert_eq!((report.compared, report.gap), (None, None));

    // Without a log the two backups cannot be compared.
    let other = Written::new(&rig.history, &[20, 69], 100).await;
    let place = "c/1/backups/b-2";
    fs::remove_dir_all(other.path().join("c/1/log")).unwrap();
    let report = restore_test(&other).await.unwrap();
    let gap = report.gap.expect("there is no log");
    assert!(gap.ends_with("21.segment"), "{gap}");
    let manifest = fs::read(written.path().join(place).join("manifest.json")).unwrap();
    let mut lying: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
    lying["snapshot"]["state_hash"] = "0".repeat(32).into();
    fs::write(
        written.path().join(place).join("manifest.json"),
        serde_json::to_vec_pretty(&lying).unwrap(),
    )
    .unwrap();
    let rejected = restore_test(&written).await.unwrap_err().to_string();
    assert!(
        rejected.contains("b-2/manifest.json is damaged"),
        "{rejected}"
    );
}

/// The state's hash does not cover payloads. A wrong payload is found only when it is written to a volume.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_payload_fails_a_restore_test_and_a_restore_and_is_named() {
    let mut rig = Rig::new();
    rig.history.exchange_payload(97);
    let written = Written::new(&rig.history, &[20, 70], 100).await;
    let failed = restore_test(&written).await.unwrap_err();
    assert!(failed.is_final(), "{failed}");
    let words = failed.to_string();
    assert!(words.contains("b-2/manifest.json is damaged"), "{words}");
    rejected(&rig, &written.latest(), "payload").await;
}

#[test]
fn a_log_that_gives_a_different_state_is_detected() {
    let rig = Rig::new();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let written = runtime.block_on(Written::new(&rig.history, &[20, 70], 100));
    let order = written.at_index(70);
    let named = named(order, "b-1");
    let volume = scratch();
    let facts = runtime
        .block_on(rig.restore(volume.path(), &named))
        .unwrap();
    let backup = &written.backups[1];
    check_same_state(&facts, backup, "b-2").unwrap();
    for change in [
        |facts: &mut RestoreSummary| facts.tasks += 1,
        |facts: &mut RestoreSummary| facts.log_id.term += 1,
        |facts: &mut RestoreSummary| facts.state_hash.replace_range(..1, "x"),
    ] {
        let mut other = facts.clone();
        change(&mut other);
        let reported = check_same_state(&other, backup, "b-2")
            .unwrap_err()
            .to_string();
        assert!(
            reported.contains("the log after b-1 gives a different state")
                && reported.contains("may have diverged")
                && !reported.contains("damaged"),
            "{reported}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_fails_at_its_last_step_leaves_a_blank_volume() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20], 41).await;
    for step in [
        Step::StoreDirRename,
        Step::CurrentReplace,
        Step::SnapshotWrite,
    ] {
        let mut test = CrashTest::blank(&rig, "failing");
        let recorder = test.watch();
        recorder.fail_once(step, io::ErrorKind::StorageFull);
        let order = written.latest();
        let failed = rig.restore(test.root(), &order).await.unwrap_err();
        assert!(!failed.is_final(), "{failed}");
        test.recorded();
        let opened = Volume::open(test.root()).unwrap();
        assert!(matches!(opened.content(), Ok(Content::Blank)), "{step:?}");
        drop(opened);
        rig.restore(test.root(), &order).await.unwrap();
        is_restored(&rig, test.root(), 41).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_reports_its_restore_also_after_a_restart() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20], 41).await;
    let volume = scratch();
    let mut config = rig.config_of(volume.path(), NEW_MEMBER);
    config.log_budget_bytes = limits::LOG_BUDGET_BYTES_MIN;
    config.restore = Some(written.at_index(99));
    let run = async |config: &member::config::Config| {
        config.validate().unwrap();
        let member = rig.member(config.clone());
        let order = config.restore.clone().unwrap();
        app::restore_volume::run(&member, &order).await.unwrap();
        (member.health.phase(), member.status())
    };
    let (phase, status) = run(&config).await;
    let reported = status.restore.unwrap();
    assert_eq!((phase, reported.refused), (Phase::Blank, true));
    assert!(
        reported.problem.contains("42.segment does not exist"),
        "{}",
        reported.problem
    );
    config.restore = Some(written.latest());
    for _ in 0..2 {
        let (phase, status) = run(&config).await;
        assert_eq!((phase, status.initialized), (Phase::Recovering, true));
        let voters = status.raft.unwrap().membership.unwrap().voters;
        assert_eq!(voters, [NEW_MEMBER.0]);
        let facts = status.restore.unwrap().facts.unwrap();
        let index = facts.log_id.unwrap().index;
        assert_eq!((facts.backup.as_str(), index), ("b-1", 41));
        assert!(facts.is_claimed);
    }
    config.restore.as_mut().unwrap().wanted.lineage = layout::lineage("c", 2).unwrap();
    let same = config.validate().unwrap_err().to_string();
    assert!(same.contains("an incarnation below 2"), "{same}");
    assert_eq!(lineage().incarnation, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_is_rejected_if_the_store_already_has_that_incarnation() {
    let rig = Rig::new();
    let written = Written::new(&rig.history, &[20], 41).await;
    fs::create_dir_all(written.path().join("c/6/backups")).unwrap();
    fs::write(written.path().join("c/6/backups/any"), "").unwrap();
    let volume = scratch();
    let mut config = rig.config_of(volume.path(), NEW_MEMBER);
    config.restore = Some(written.latest());
    let member = rig.member(config.clone());
    app::restore_volume::run(&member, &written.latest())
        .await
        .unwrap();
    let reported = member.status().restore.unwrap();
    assert_eq!(
        (reported.refused, reported.outlived_by),
        (true, 6),
        "{}",
        reported.problem
    );
    assert_eq!(member.health.phase(), Phase::Blank);
}
