//! Round trips from a snapshot to a bucket and back.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use object_store::memory::InMemory;
use taskstore_proto::v1::BackupPhase;

use super::rig::{
    CLUSTER, Fault, FaultyStore, back_up, backed_up, bucket_over, cut, cut_at_level,
    destination_at, lineage, name, newest, objects, order, ours, proven,
};
use crate::bucket::Bucket;
use crate::bucket::credentials::Credentials;
use crate::delete::{delete, prune};
use crate::download::download;
use crate::error::{Access, Error};
use crate::layout;
use crate::list::{archives, backups};
use crate::log::replay::RecoveryTarget;
use crate::manifest::ManifestRef;
use crate::progress::ProgressReporter;
use crate::restore::reservations::{begin_reading, has_read, reserve};
use crate::restore::{RestoreSource, restore};
use crate::restore_test::test_restore;
use crate::retention::RetentionPolicy;
use crate::verify::verify;
use crate::write::{BackupSpec, write};
use limits::RESTORE_MS_MAX;
use state::model::Limits;
use state::testing::START_MS;
use storage::snapshot::{SnapshotHandle, load};
use storage::version::feature_level_known;

/// Returns the current time by the system's clock, which a bucket in memory uses too.
fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.expect("it is past 1970").as_millis() as u64
}

async fn local_bucket(dir: &std::path::Path) -> Bucket {
    let destination = destination_at(&format!("file://{}", dir.display()));
    let connected = destination.connect(&Credentials::Environment).await;
    connected.expect("a directory is a destination")
}

#[tokio::test]
async fn a_downloaded_backup_is_the_original_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    let memory = bucket_over(Arc::new(InMemory::new()));
    let cut = cut("whole", 9);
    for (at, bucket) in [memory, local_bucket(dir.path()).await]
        .into_iter()
        .enumerate()
    {
        let reporter = ProgressReporter::default();
        let progress = reporter.watch();
        let first = ManifestRef {
            name: name("b-0"),
            checksum: "00".repeat(32),
        };
        let asked = BackupSpec {
            previous: Some(first),
            ..order("b-1")
        };
        let manifest = write(&ours(&bucket), &cut.handle, &asked, &reporter)
            .await
            .expect("written");
        let state_hash = format!("{:032x}", cut.handle.header.state_hash);
        assert_eq!(manifest.snapshot.state_hash, state_hash);
        assert_eq!((manifest.parts.len(), manifest.counts.tasks), (3, 29));
        assert_eq!(manifest.previous, asked.previous);
        let last = progress.borrow().clone();
        assert_eq!(
            (last.phase(), last.bytes_done),
            (BackupPhase::Verifying, cut.handle.bytes)
        );

        let reporter = ProgressReporter::default();
        let verified = verify(&ours(&bucket), &name("b-1"), &reporter).await;
        assert_eq!(verified.expect("good"), manifest);
        let to = dir.path().join(format!("{at}.snapshot"));
        let back = download(&ours(&bucket), &name("b-1"), &to, &reporter).await;
        let again = back.expect("downloaded");
        let handle = SnapshotHandle::open(&to, &lineage()).expect("good");
        assert_eq!((again, &handle.id), (manifest, &cut.handle.id));
        let loaded = load(&handle, Limits::default()).expect("loaded");
        assert_eq!(loaded.state.hash(), cut.handle.header.state_hash);
        let rejected = download(&ours(&bucket), &name("b-1"), &to, &reporter).await;
        assert!(
            matches!(rejected, Err(Error::Local(_))),
            "nothing is overwritten"
        );
    }
}

#[tokio::test]
async fn a_download_overwrites_nothing_and_leaves_no_temporary_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = Arc::new(InMemory::new());
    let bucket = bucket_over(store.clone());
    let cut = cut("placed", 5);
    let reporter = ProgressReporter::default();
    backed_up(&bucket, &cut, "b-1").await;
    let to = dir.path().join("b-1.snapshot");
    // Somebody's file has the name that the unfinished download would use.
    let partial = dir.path().join("b-1.snapshot.partial");
    std::fs::write(&partial, "mine").expect("written");
    let rejected = download(&ours(&bucket), &name("b-1"), &to, &reporter).await;
    assert!(matches!(rejected, Err(Error::Local(_))), "{rejected:?}");
    assert_eq!(std::fs::read(&partial).expect("there"), b"mine");
    assert!(!to.exists());
    std::fs::remove_file(&partial).expect("removed");
    // Somebody's file appears while the download is in progress.
    let theirs = to.clone();
    let meanwhile = FaultyStore::new(store, move |_, path| {
        if path.as_ref().ends_with(".part") {
            std::fs::write(&theirs, "theirs").expect("written");
        }
        Fault::Fine
    });
    let bucket = bucket_over(meanwhile);
    let rejected = download(&ours(&bucket), &name("b-1"), &to, &reporter).await;
    assert!(matches!(rejected, Err(Error::Local(_))), "{rejected:?}");
    assert_eq!(std::fs::read(&to).expect("there"), b"theirs");
    assert!(!partial.exists());
}

#[tokio::test]
async fn a_repeated_request_returns_the_existing_backup() {
    let store = Arc::new(InMemory::new());
    let bucket = bucket_over(store.clone());
    let (first, second) = (cut("first", 5), cut("second", 5));
    let reporter = ProgressReporter::default();
    let written = backed_up(&bucket, &first, "b-1").await;
    let before = objects(&store).await;
    let later = BackupSpec {
        created_at_ms: START_MS + 1,
        ..order("b-1")
    };
    let again = write(&ours(&bucket), &second.handle, &later, &reporter)
        .await
        .expect("succeeded");
    assert_eq!(again, written);
    assert_eq!(objects(&store).await, before);
}

#[tokio::test]
async fn a_recreated_object_does_not_adopt_the_backup_of_its_predecessor() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let cut = cut("asked", 0);
    let request = async |uid: Option<&str>| {
        let asked = BackupSpec {
            asked_by: uid.map(str::to_owned),
            ..order("b-1")
        };
        back_up(&bucket, &cut, &asked).await
    };
    let first = request(Some("one")).await.expect("written");
    assert_eq!(request(Some("one")).await.expect("it is there"), first);
    assert_eq!(request(None).await.expect("anybody's will do"), first);
    let other = request(Some("two")).await;
    assert!(matches!(other, Err(Error::Taken { .. })), "{other:?}");

    let by_hand = back_up(&bucket, &cut, &order("b-2")).await;
    assert_eq!(by_hand.expect("written").asked_by, None);
    let asked = BackupSpec {
        asked_by: Some("one".into()),
        ..order("b-2")
    };
    let other = back_up(&bucket, &cut, &asked).await;
    assert!(matches!(other, Err(Error::Taken { .. })), "{other:?}");
}

#[tokio::test]
async fn an_inaccessible_manifest_does_not_block_other_backups() {
    let memory = Arc::new(InMemory::new());
    for (text, large) in [("b-1", 1), ("b-2", 2), ("b-3", 3)] {
        let cut = cut(text, large);
        let bucket = bucket_over(memory.clone());
        backed_up(&bucket, &cut, text).await;
    }
    let archived = FaultyStore::new(memory, |access, path| {
        match access == Access::Read && path.as_ref().contains("/b-1/") {
            true => Fault::Forbidden,
            false => Fault::Fine,
        }
    });
    let keep = newest(1);
    let bucket = bucket_over(archived);
    let dir = tempfile::tempdir().expect("a directory");
    let tested = test_restore(&ours(&bucket), dir.path(), &ProgressReporter::default()).await;
    let tested = tested.expect("restored");
    assert_eq!(tested.restorable.backup, name("b-3"));
    let pruned = prune(&ours(&bucket), &keep, START_MS).await;
    let pruned = pruned.expect("pruned");
    assert_eq!(pruned.deleted, [name("b-2")]);
    assert!(pruned.kept.contains(&name("b-1")), "{pruned:?}");
}

#[tokio::test]
async fn two_members_writing_one_name_leave_one_backup_and_no_extra_parts() {
    let store = Arc::new(InMemory::new());
    let bucket = bucket_over(store.clone());
    let (one, two) = (cut("one", 5), cut("two", 5));
    let (asked, reporter) = (order("b-1"), ProgressReporter::default());
    let archive = ours(&bucket);
    let (one, two) = tokio::join!(
        write(&archive, &one.handle, &asked, &reporter),
        write(&archive, &two.handle, &asked, &reporter),
    );
    let (one, two) = (one.expect("succeeded"), two.expect("succeeded"));
    assert_eq!(one, two);
    assert_eq!(objects(&store).await.len(), one.parts.len() + 1);
    assert_eq!(proven(&store).await, [one]);
}

#[tokio::test]
async fn a_fast_clock_does_not_make_a_backup_the_newest_forever() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let (older, newer) = (cut("older", 0), cut("newer", 2));
    assert!(older.handle.position() < newer.handle.position());
    for (text, cut, created_at_ms) in [
        ("ahead", &older, START_MS + 1_000_000),
        ("right", &newer, START_MS),
    ] {
        let asked = BackupSpec {
            created_at_ms,
            ..order(text)
        };
        back_up(&bucket, cut, &asked).await.expect("written");
    }
    let listed = backups(&ours(&bucket)).await.expect("listed");
    let listed: Vec<_> = listed.iter().map(|listed| listed.name.as_str()).collect();
    assert_eq!(listed, ["ahead", "right"], "oldest first");
    let keep = newest(1);
    let pruned = prune(&ours(&bucket), &keep, START_MS).await;
    assert_eq!(pruned.expect("pruned").deleted, [name("ahead")]);
}

#[tokio::test]
async fn retention_deletes_nothing_while_a_restore_may_be_reading() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let cut = cut("kept", 0);
    for text in ["b-1", "b-2"] {
        backed_up(&bucket, &cut, text).await;
    }
    let successor = layout::lineage("elsewhere", 2).expect("a lineage");
    let claimed = reserve(&bucket, CLUSTER, &successor).await;
    assert!(claimed.expect("claimed"));
    let keep = newest(1);
    let soon = prune(&ours(&bucket), &keep, now_ms()).await;
    let soon = soon.expect("looked at");
    assert_eq!((soon.is_put_off, soon.kept.len()), (true, 2));
    let later = now_ms() + RESTORE_MS_MAX;
    let later = prune(&ours(&bucket), &keep, later).await;
    assert_eq!(later.expect("pruned").deleted.len(), 1);

    backed_up(&bucket, &cut, "b-3").await;
    has_read(&bucket, CLUSTER, &successor).await.expect("noted");
    // The restored store loses its volume, so its restore begins again.
    let again = reserve(&bucket, CLUSTER, &successor).await;
    assert!(again.expect("it is its own"));
    let soon = prune(&ours(&bucket), &keep, now_ms()).await;
    assert!(soon.expect("looked at").is_put_off);
    has_read(&bucket, CLUSTER, &successor).await.expect("noted");
    // Someone reads the backup on a laptop, without reserving an incarnation.
    let reading = begin_reading(&bucket, CLUSTER).await;
    let soon = prune(&ours(&bucket), &keep, now_ms()).await;
    assert!(soon.expect("looked at").is_put_off);
    let reading = reading.expect("it may be written");
    bucket.delete(&reading).await.expect("deleted");
    let soon = prune(&ours(&bucket), &keep, now_ms()).await;
    assert_eq!(soon.expect("pruned").deleted.len(), 1);
}

#[tokio::test]
async fn lineages_are_independent_and_retention_keeps_the_newest() {
    let dir = tempfile::tempdir().expect("a directory");
    let bucket = local_bucket(dir.path()).await;
    let cut = cut("kept", 0);
    for n in 0..4 {
        let asked = BackupSpec {
            created_at_ms: START_MS + n,
            ..order(&format!("b-{n}"))
        };
        back_up(&bucket, &cut, &asked).await.expect("written");
    }
    let found = archives(&bucket).await.expect("listed");
    let found: Vec<_> = found.into_iter().map(|archive| archive.lineage).collect();
    assert_eq!(found, [lineage()]);
    let keep = RetentionPolicy {
        in_use: [name("b-1")].into(),
        ..newest(1)
    };
    let pruned = prune(&ours(&bucket), &keep, START_MS).await;
    let pruned = pruned.expect("pruned");
    assert_eq!(pruned.deleted, [name("b-0"), name("b-2")]);
    assert_eq!(pruned.kept, [name("b-1"), name("b-3")]);
    let left = backups(&ours(&bucket)).await.expect("listed");
    let left: Vec<_> = left.iter().map(|listed| listed.name.as_str()).collect();
    assert_eq!(left, ["b-1", "b-3"]);
    delete(&ours(&bucket), &name("b-3")).await.expect("deleted");
    delete(&ours(&bucket), &name("b-3"))
        .await
        .expect("twice is once");
    let gone = verify(&ours(&bucket), &name("b-3"), &ProgressReporter::default()).await;
    assert!(matches!(gone, Err(Error::Missing { .. })));
}

#[tokio::test]
async fn a_backup_from_a_newer_version_is_rejected_permanently_and_named() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let later = cut_at_level(feature_level_known().next());
    backed_up(&bucket, &later, "b-1").await;
    let wanted = RestoreSource {
        lineage: lineage(),
        backup: None,
        upto: RecoveryTarget::Latest,
    };
    let dir = tempfile::tempdir().expect("a directory");
    let rejected = restore(&bucket, &wanted, dir.path(), &ProgressReporter::default()).await;
    let error = rejected.err().expect("it cannot be read");
    let words = error.to_string();
    assert!(error.is_final(), "{words}");
    assert!(
        words.contains("b-1") && words.contains("feature level"),
        "{words}"
    );
}
