//! Encrypted backups: the bucket reveals nothing of their content, a new key takes effect at once, and a reader
//! without the key learns which one is missing.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use object_store::memory::InMemory;

use super::entries::log;
use super::rig::{
    self, back_up, backed_up, bucket_over, cut, keys, name, newest, objects, order, ours,
};
use crate::bucket::Bucket;
use crate::delete::{delete, prune};
use crate::error::Error;
use crate::list::{State, backups};
use crate::log::ship::{End, Step, first_indexes, read, step};
use crate::progress::ProgressReporter;
use crate::verify::verify;
use crate::write::{find, write};
use storage::snapshot::Position;

async fn write_as(bucket: &Bucket, text: &str, salt: &str) {
    let cut = cut(salt, 5);
    backed_up(bucket, &cut, text).await;
}

async fn read_back(bucket: &Bucket, text: &str) -> Result<(), Error> {
    let read = verify(&ours(bucket), &name(text), &ProgressReporter::default()).await;
    read.map(drop)
}

/// Checks that the error names the object and the key.
fn is_locked(read: Result<(), Error>, object: &str, key: &str) {
    let Err(Error::Locked {
        object: named,
        key_id,
        ..
    }) = &read
    else {
        panic!("{read:?}");
    };
    assert!(named.contains(object), "{named}");
    assert_eq!(key_id, key);
    assert!(read.is_err_and(|error| error.is_final()));
}

#[tokio::test]
async fn the_bucket_reveals_nothing_about_the_content_of_a_backup() {
    let store = Arc::new(InMemory::new());
    let (_directory, keys) = keys(&["a"]);
    let bucket = bucket_over(store.clone()).with_keys(keys);
    let cut = cut("salt-that-is-in-every-row", 5);
    let reporter = ProgressReporter::default();
    let manifest = write(&ours(&bucket), &cut.handle, &order("b-1"), &reporter).await;
    let manifest = manifest.expect("written");
    let state_hash = format!("{:032x}", cut.handle.header.state_hash);
    for (path, content) in objects(&store).await {
        for secret in ["salt-that", &state_hash, &cut.handle.id] {
            let secret = secret.as_bytes();
            let is_leaked = content.windows(secret.len()).any(|window| window == secret);
            assert!(
                !is_leaked && !path.as_ref().contains(&cut.handle.id),
                "{path}"
            );
        }
    }
    // A retry finds the existing backup, also on another member with the same snapshot.
    let again = write(&ours(&bucket), &cut.handle, &order("b-1"), &reporter).await;
    assert_eq!(again.expect("there"), manifest);
}

#[tokio::test]
async fn a_backup_whose_keys_are_not_mounted_yet_is_retryable() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let (_directory, some) = keys(&["a"]);
    write_as(&bucket.clone().with_keys(some), "b-1", "salt").await;
    let (_directory, none) = keys(&[]);
    let read = read_back(&bucket.with_keys(none), "b-1").await;
    assert!(matches!(&read, Err(error) if !error.is_final()), "{read:?}");
}

#[tokio::test]
async fn a_new_key_applies_at_once_and_old_backups_stay_readable_with_theirs() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    write_as(&bucket, "plain", "plain").await;
    let (dir, keys) = keys(&["2026-01"]);
    let bucket = bucket.with_keys(keys);
    write_as(&bucket, "old", "old").await;
    let january = dir.path().join("2026-01");
    let february = dir.path().join("2026-02");
    fs::write(&february, "c2hvcnQ=").expect("written");
    let rejected = bucket.newest_key().await.expect_err("it is too short");
    let words = "encryption_keys has a file 2026-02 that must contain 32 bytes";
    assert!(rejected.to_string().starts_with(words), "{rejected}");
    assert!(!rejected.to_string().contains("c2hvcnQ"), "{rejected}");
    let (other, _) = rig::keys(&["2026-02"]);
    fs::copy(other.path().join("2026-02"), &february).expect("copied");
    write_as(&bucket, "new", "new").await;
    for (text, key) in [
        ("plain", None),
        ("old", Some("2026-01")),
        ("new", Some("2026-02")),
    ] {
        read_back(&bucket, text).await.expect("good");
        let manifest = find(&ours(&bucket), &name(text), None).await;
        let encryption = manifest.expect("read").expect("there").encryption;
        assert_eq!(encryption.map(|with| with.key_id).as_deref(), key);
    }
    // Another key now has the name of the first one.
    fs::copy(&february, &january).expect("copied");
    is_locked(read_back(&bucket, "old").await, "/old/", "2026-01");
    fs::remove_file(&january).expect("removed");
    is_locked(read_back(&bucket, "old").await, "/old/", "2026-01");
    read_back(&bucket, "new").await.expect("good");
    fs::remove_file(&february).expect("removed");
    let cut = cut("none", 0);
    let rejected = back_up(&bucket, &cut, &order("none")).await;
    let rejected = rejected.expect_err("it must not be written without a key");
    assert_eq!(rejected.to_string(), "encryption_keys contains no key");
    assert!(!rejected.is_final());
}

#[tokio::test]
async fn without_keys_backups_can_be_listed_and_deleted_but_not_read() {
    let store = Arc::new(InMemory::new());
    let (_directory, keys) = keys(&["a"]);
    let bucket = bucket_over(store.clone()).with_keys(keys);
    write_as(&bucket, "b-1", "one").await;
    write_as(&bucket, "b-2", "two").await;
    let log = log(20);
    let mut end = End::of_backup(Position { term: 0, index: 0 }, 0);
    while let Step::Shipped(next) = step(&ours(&bucket), &end, &log).await.expect("shipped") {
        end = next;
    }
    assert_eq!(end.last.index, log.committed.load(Ordering::Relaxed));

    let bucket = bucket_over(store.clone());
    let listed = backups(&ours(&bucket)).await.expect("listed");
    assert!(
        listed
            .iter()
            .all(|one| matches!(one.state, State::Complete(_)))
    );
    assert_eq!(listed.len(), 2);
    is_locked(read_back(&bucket, "b-1").await, "/b-1/", "a");
    let segment = read(&ours(&bucket), 1).await.map(drop);
    is_locked(segment, "/log/00000000000000000001.segment", "a");
    let keep = newest(1);
    let pruned = prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(pruned.deleted.len(), 1);
    let left = &pruned.kept[0];
    delete(&ours(&bucket), left).await.expect("deleted");
    let indexes = first_indexes(&ours(&bucket), 0, 99).await.expect("listed");
    let names = pruned.deleted.len() + 1;
    assert_eq!(objects(&store).await.len(), indexes.len() + names);
}
