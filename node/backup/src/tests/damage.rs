//! Damage at rest: whatever happens to any object of a backup, reading it back reports the damage and names a
//! wrong object, and a download leaves no file.

use std::collections::BTreeMap;
use std::io::{Write, stderr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutPayload};

use super::entries::log;
use super::rig::{back_up, bucket_over, cut, keys, name, objects, order, ours};
use crate::bucket::Bucket;
use crate::download::download;
use crate::encryption::keys::Keys;
use crate::error::Error;
use crate::log::replay::{RecoveryTarget, replay};
use crate::log::ship::{End, Step, step};
use crate::manifest::Manifest;
use crate::progress::ProgressReporter;
use crate::verify::verify;
use crate::write::BackupSpec;
use state::testing::START_MS;
use storage::snapshot::Position;

const TRIALS_MIN: usize = 500;
const FLIPS: usize = 50;
const CUTS: usize = 20;

/// One change to one object.
struct Corruption {
    what: String,
    object: Path,
    /// `None` means that the object is removed.
    content: Option<Bytes>,
}

/// Returns the changes to try on one object. Bytes are flipped and cut at random places and at both ends.
fn corruptions(
    rng: &mut fastrand::Rng,
    object: &Path,
    others: &BTreeMap<Path, Bytes>,
) -> Vec<Corruption> {
    let content = &others[object];
    let corruption = |what: String, content: Option<Bytes>| Corruption {
        what,
        object: object.clone(),
        content,
    };
    let mut corruptions = vec![corruption("removed".into(), None)];
    for n in 0..FLIPS {
        let at = match n {
            0 => 0,
            1 => content.len() - 1,
            _ => rng.usize(..content.len()),
        };
        let mut bad = content.to_vec();
        bad[at] ^= 1 << rng.u8(..8);
        corruptions.push(corruption(format!("byte {at} flipped"), Some(bad.into())));
    }
    for n in 0..CUTS {
        let at = match n {
            0 => 0,
            1 => content.len() - 1,
            _ => rng.usize(..content.len()),
        };
        corruptions.push(corruption(
            format!("cut at {at}"),
            Some(content.slice(..at)),
        ));
    }
    let longer = [content.clone(), Bytes::from_static(b"\0")].concat();
    corruptions.push(corruption("longer by a byte".into(), Some(longer.into())));
    let swapped = others.iter().filter(|(_, other)| *other != content);
    corruptions
        .extend(swapped.map(|(from, other)| corruption(format!("is {from}"), Some(other.clone()))));
    corruptions
}

/// Ships a log that continues after the newest backup, and returns its last position.
async fn ship_all(bucket: &Bucket, backup: Position) -> Position {
    let log = log(backup.index + 40);
    log.first.store(backup.index + 1, Ordering::Relaxed);
    // The backup was cut in the log's first term.
    let mut end = End::of_backup(Position { term: 1, ..backup }, START_MS);
    loop {
        match step(&ours(bucket), &end, &log).await.expect("shipped") {
            Step::Shipped(next) => end = next,
            Step::Idle => return end.last,
            Step::Gap | Step::Skipped(_) => panic!("nothing is gone"),
        }
    }
}

async fn read_log(bucket: &Bucket, manifest: &Manifest, upto: Position) -> Result<(), Error> {
    let after = Position {
        term: 1,
        index: manifest.log_id.index,
    };
    let upto = RecoveryTarget::Index(upto.index);
    replay(&ours(bucket), after, upto, |_, _| Ok(()))
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_damage_to_a_backup_is_detected_and_named() {
    damage_all("backup damage", Keys::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_damage_to_an_encrypted_backup_is_detected_and_named() {
    let (_directory, keys) = keys(&["a"]);
    damage_all("encrypted backup damage", keys).await;
}

async fn damage_all(what: &str, keys: Keys) {
    let seed = trials::seed("--lib backup::tests::damage");
    let one_in = trials::count(6, 1);
    let mut rng = fastrand::Rng::with_seed(seed);
    let store = Arc::new(InMemory::new());
    let bucket = bucket_over(store.clone()).with_keys(keys);
    // An older backup, one of the same state under another name, and the one to damage.
    let (older, newest) = (cut("older", 5), cut("newest", 9));
    for (text, cut, created_at_ms) in [
        ("b-1", &older, START_MS),
        ("b-2", &newest, START_MS + 1),
        ("b-3", &newest, START_MS + 2),
    ] {
        let asked = BackupSpec {
            created_at_ms,
            ..order(text)
        };
        back_up(&bucket, cut, &asked).await.expect("written");
    }
    let behind = ship_all(&bucket, newest.handle.position()).await;
    let all = objects(&store).await;
    let of_newest: Vec<&Path> = all
        .keys()
        .filter(|path| path.as_ref().contains("/b-3/") || path.as_ref().contains("/log/"))
        .collect();
    let dir = tempfile::tempdir().expect("a directory");
    let (mut trials, mut silent, mut unnamed) = (0, 0, Vec::new());
    for object in &of_newest {
        for corruption in corruptions(&mut rng, object, &all) {
            if rng.usize(..one_in) != 0 {
                continue;
            }
            match &corruption.content {
                Some(content) => {
                    let payload = PutPayload::from_bytes(content.clone());
                    store.put(&corruption.object, payload).await.expect("put");
                }
                None => store.delete(&corruption.object).await.expect("deleted"),
            }
            let (reporter, at) = (ProgressReporter::default(), name("b-3"));
            // Every tenth case downloads the backup, as a restore does.
            let read = match trials % 10 {
                0 => {
                    let to = dir.path().join("b-3.snapshot");
                    let read = download(&ours(&bucket), &at, &to, &reporter).await;
                    let left = std::fs::read_dir(dir.path()).expect("a directory").count();
                    assert_eq!(left, usize::from(read.is_ok()), "a file is left behind");
                    let _ = std::fs::remove_file(&to);
                    read
                }
                _ => verify(&ours(&bucket), &at, &reporter).await,
            };
            let read = match read {
                Ok(manifest) => read_log(&bucket, &manifest, behind).await,
                Err(error) => Err(error),
            };
            trials += 1;
            match read {
                Ok(_) => {
                    silent += 1;
                    unnamed.push(format!("silent: {} {}", corruption.object, corruption.what));
                }
                Err(error) => {
                    let is_named = error.to_string().contains(corruption.object.as_ref());
                    let is_damage = matches!(
                        error,
                        Error::Damaged { .. } | Error::Missing { .. } | Error::Newer { .. }
                    ) || matches!(error, Error::Foreign { .. });
                    if !is_named || !is_damage {
                        unnamed.push(format!(
                            "{} {}: {error}",
                            corruption.object, corruption.what
                        ));
                    }
                }
            }
            let payload = PutPayload::from_bytes(all[*object].clone());
            store.put(object, payload).await.expect("put back");
        }
    }
    verify(&ours(&bucket), &name("b-3"), &ProgressReporter::default())
        .await
        .expect("undamaged, it is good");
    // Printed to stderr, because the test's own output is shown only on failure.
    let objects = of_newest.len();
    let printed = writeln!(
        stderr(),
        "{what}: objects={objects} trials={trials} silent={silent}"
    );
    printed.expect("the output is writable");
    assert_eq!(silent, 0, "{unnamed:#?}");
    assert!(unnamed.is_empty(), "seed {seed}: {unnamed:#?}");
    assert!(trials * one_in * 2 >= TRIALS_MIN, "{trials}");
}
