//! Tests that a restore gets everything that was shipped, quickly, and that a store knows when it would not.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use tokio::time::Instant;

use super::entries::{Log, log};
use super::rig::{
    Fault, FaultyStore, backed_up, bucket_over, cut, keys, lineage, objects, order, ours,
};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::heartbeat;
use crate::layout::Archive;
use crate::list::complete;
use crate::log::chain::{ChainBackup, Start, repair};
use crate::log::replay::{RecoveryTarget, replay};
use crate::log::ship::{End, Step, step};
use crate::predecessors::Search;
use crate::progress::ProgressReporter;
use crate::recoverable::Check;
use crate::restore::{RestoreSource, restore};
use storage::codec::log_id;
use storage::types::Entry;

/// Writes a backup, and a segment for each later entry up to this index.
async fn ship(bucket: &Bucket, last_index: u64) -> End {
    let backup = backed_up(bucket, &cut("a", 0), "base").await;
    // A log starts with one of Raft's own entries, which changes no state.
    let blank = |index| Entry {
        log_id: log_id(backup.log_id.term, index),
        ..log(3).entries.remove(0)
    };
    let log = Log {
        entries: (1..=last_index).map(blank).collect(),
        segment_entries: 1,
        ..log(last_index)
    };
    let mut end = End::of_backup(backup.log_id, 0);
    while let Step::Shipped(next) = step(&ours(bucket), &end, &log).await.unwrap() {
        end = next;
    }
    end
}

async fn repair_at_entry_10(archive: &Archive, shipped: End) -> Start {
    let (snapshot, spec) = (cut("b", 9), order("unused"));
    let backup = ChainBackup {
        by: spec.created_by,
        now_ms: spec.created_at_ms + 1,
        bytes_per_second_max: None,
    };
    let snapshot = async || Ok(snapshot.handle.clone());
    repair(archive, shipped, backup, snapshot).await.unwrap()
}

async fn restored_index(bucket: &Bucket, upto: RecoveryTarget) -> Result<u64, Error> {
    let source = RestoreSource {
        lineage: lineage(),
        backup: None,
        upto,
    };
    let dir = tempfile::tempdir().unwrap();
    let restored = restore(bucket, &source, dir.path(), &ProgressReporter::default()).await;
    Ok(restored?.facts.log_id.index)
}

#[tokio::test]
async fn a_restore_without_a_target_needs_every_entry_that_the_heartbeat_reports() {
    let archive = ours(&bucket_over(Arc::new(InMemory::new())));
    let bucket = &archive.bucket;
    ship(bucket, 10).await;
    let heartbeat = r#"{"id": "x", "shipped": 10}"#;
    bucket
        .put(&archive.heartbeat(), heartbeat.into())
        .await
        .unwrap();
    assert_eq!(
        restored_index(bucket, RecoveryTarget::Latest)
            .await
            .unwrap(),
        10
    );

    bucket.delete(&archive.segment(10)).await.unwrap();
    let error = restored_index(bucket, RecoveryTarget::Latest)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("10.segment"), "{error}");
    assert_eq!(
        restored_index(bucket, RecoveryTarget::Index(9))
            .await
            .unwrap(),
        9
    );
}

#[tokio::test]
async fn the_check_finds_an_unreadable_segment_before_a_chain_that_has_none_yet() {
    let (dir, keys) = keys(&["key"]);
    let archive = ours(&bucket_over(Arc::new(InMemory::new())).with_keys(keys));
    let restore = || restored_index(&archive.bucket, RecoveryTarget::Latest);
    ship(&archive.bucket, 10).await;
    std::fs::write(dir.path().join("key"), format!("{}=", "A".repeat(43))).unwrap();
    let backup = backed_up(&archive.bucket, &cut("b", 9), "on-demand").await;
    let (resumed, mut check) = (End::of_backup(backup.log_id, 0), Check::default());
    assert!(restore().await.unwrap_err().is_unreadable());
    let error = check.run(&archive, &resumed).await.unwrap_err();
    assert!(error.is_unreadable(), "{error}");

    let start = repair_at_entry_10(&archive, resumed).await;
    check.run(&archive, &start.end).await.unwrap();
    assert_eq!(restore().await.unwrap(), 10);
}

#[tokio::test]
async fn the_check_finds_what_fails_a_restore_and_a_new_backup_repairs_it() {
    for lost in [
        "manifest.json",
        "00000.part",
        "02.segment",
        "10.segment",
        "key",
    ] {
        let (store, (dir, keys)) = (Arc::new(InMemory::new()), keys(&["key"]));
        let archive = ours(&bucket_over(store.clone()).with_keys(keys));
        let (shipped, mut check) = (ship(&archive.bucket, 10).await, Check::default());
        assert_eq!(check.run(&archive, &shipped).await.unwrap(), Some(shipped));

        match objects(&store)
            .await
            .into_keys()
            .find(|it| it.as_ref().ends_with(lost))
        {
            Some(path) => store.delete(&path).await.unwrap(),
            None => std::fs::write(dir.path().join(lost), format!("{}=", "A".repeat(43))).unwrap(),
        }
        heartbeat::write(&archive, 10).await.unwrap();
        restored_index(&archive.bucket, RecoveryTarget::Latest)
            .await
            .unwrap_err();
        assert!(
            check.run(&archive, &shipped).await.unwrap_err().is_final(),
            "{lost}"
        );

        let start = repair_at_entry_10(&archive, shipped).await;
        check.run(&archive, &start.end).await.unwrap();
        assert_eq!(
            restored_index(&archive.bucket, RecoveryTarget::Latest)
                .await
                .unwrap(),
            10,
            "{lost}"
        );
    }
}

#[tokio::test]
async fn a_search_lists_only_the_end_of_the_log() {
    let store = FaultyStore::new(Arc::new(InMemory::new()), |_, _| Fault::Fine);
    let archive = ours(&bucket_over(store.clone()));
    ship(&archive.bucket, 500).await;
    heartbeat::write(&archive, 495).await.unwrap();
    let search = |own| Search {
        store: "shop/demo",
        own,
        ignored: &[],
        strangers: Box::leak(Box::default()),
    };
    search(Some(&archive.lineage))
        .run(&archive.bucket)
        .await
        .unwrap();
    let found = search(None).run(&archive.bucket).await.unwrap();
    assert_eq!(found[0].last_index, 500);
    assert!(store.listed.load(Relaxed) < 10);
}

/// A tenth of a day, with a segment every four seconds. The time is simulated.
#[tokio::test]
async fn a_replay_of_small_segments_does_not_wait_for_each_response() {
    let store = Arc::new(ThrottledStore::new(
        InMemory::new(),
        ThrottleConfig::default(),
    ));
    let bucket = bucket_over(store.clone()).with_timeout(Duration::from_hours(1));
    ship(&bucket, 2_160).await;
    tokio::time::pause();
    store.config_mut(|config| config.wait_get_per_call = Duration::from_millis(30));
    let (started, mut entries) = (Instant::now(), 0);
    let after = complete(&ours(&bucket)).await.unwrap()[0].log_id;
    let count = |_, _| {
        entries += 1;
        Ok(())
    };
    replay(&ours(&bucket), after, RecoveryTarget::Latest, count)
        .await
        .unwrap();
    assert_eq!(after.index + entries, 2_160);
    assert!(
        started.elapsed() < Duration::from_secs(2),
        "{:?}",
        started.elapsed()
    );
}

#[tokio::test]
async fn a_repeated_check_makes_a_few_requests_however_many_backups_there_are() {
    for archived in [0, 60] {
        let (inner, snapshot) = (Arc::new(InMemory::new()), cut("a", 0));
        let plain = bucket_over(inner.clone());
        for number in 0..89 {
            let tier = if number < archived {
                "archived"
            } else {
                "available"
            };
            backed_up(&plain, &snapshot, &format!("{tier}-{number}")).await;
        }
        let shipped = ship(&plain, 10).await;
        let requests = Arc::new(std::sync::atomic::AtomicUsize::new(0));
        let counted = requests.clone();
        let archive = ours(&bucket_over(FaultyStore::new(
            inner,
            move |access, path| {
                counted.fetch_add(1, Relaxed);
                match access == crate::error::Access::Read && path.as_ref().contains("archived") {
                    true => Fault::Forbidden,
                    false => Fault::Fine,
                }
            },
        )));
        let mut check = Check::default();
        check.run(&archive, &shipped).await.unwrap();
        let first = requests.swap(0, Relaxed);
        check.run(&archive, &shipped).await.unwrap();
        let second = requests.load(Relaxed);
        println!("with {archived} archived backups: {first} requests, then {second}");
        assert!(second * 10 < first);

        // A backup that was unfinished at one check counts at the next.
        let newer = backed_up(&plain, &cut("b", 9), "newer").await;
        let manifest = archive.manifest(&newer.name);
        plain.delete(&manifest).await.unwrap();
        check.run(&archive, &shipped).await.unwrap();
        plain.put(&manifest, newer.encode().into()).await.unwrap();
        plain
            .delete(&archive.part(&newer.name, &newer.parts[0].name))
            .await
            .unwrap();
        assert!(check.run(&archive, &shipped).await.is_err());
    }
}
