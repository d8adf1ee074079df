//! Test fixtures: snapshots of small states, in-memory buckets and encryption keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};
use tempfile::TempDir;

use crate::bucket::Bucket;
use crate::bucket::destination::Destination;
use crate::encryption::keys::Keys;
use crate::error::{Access, Error};
use crate::layout::{self, Archive, BackupName};
use crate::list::{State, backups};
use crate::manifest::{Creator, Manifest};
use crate::progress::ProgressReporter;
use crate::retention::RetentionPolicy;
pub use crate::testing::{Fault, FaultyStore, SLOW, bucket_over};
use crate::verify::verify;
use crate::write::{BackupSpec, write};
use state::model::{Level, Limits, NewTask, PayloadFacts};
use state::testing::records::{acquire, put};
use state::testing::{START_MS, World, task};
use storage::codec;
use storage::identity::Lineage;
use storage::snapshot::{
    Frozen, PayloadSource, Position, SnapshotHandle, Snapshots, Verification, scan,
};
use storage::types::{MemberId, MemberName, Membership, StoredMembership};

pub const CLUSTER: &str = "c-1";
pub const PERMISSIONS: [Access; 5] = [
    Access::Write,
    Access::Read,
    Access::Create,
    Access::List,
    Access::Delete,
];

pub fn lineage() -> Lineage {
    layout::lineage(CLUSTER, 1).expect("a lineage")
}

/// Returns what this bucket holds of the lineage that all tests share.
pub fn ours(bucket: &Bucket) -> Archive {
    Archive {
        bucket: bucket.clone(),
        lineage: lineage(),
    }
}

pub fn destination_at(url: &str) -> Destination {
    Destination {
        url: url.into(),
        ..Destination::default()
    }
}

pub fn name(text: &str) -> BackupName {
    BackupName::parse(text).expect("a name")
}

pub fn order(text: &str) -> BackupSpec {
    BackupSpec {
        name: name(text),
        asked_by: None,
        previous: None,
        created_at_ms: START_MS,
        created_by: Creator {
            member_id: MemberId::new(1, 2),
            version: "0.1.0".into(),
        },
        bytes_per_second_max: None,
    }
}

pub async fn back_up(bucket: &Bucket, cut: &Cut, spec: &BackupSpec) -> Result<Manifest, Error> {
    let reporter = ProgressReporter::default();
    write(&ours(bucket), &cut.handle, spec, &reporter).await
}

pub async fn backed_up(bucket: &Bucket, cut: &Cut, name: &str) -> Manifest {
    back_up(bucket, cut, &order(name)).await.expect("written")
}

/// Returns the policy that keeps this many backups.
pub fn newest(count: usize) -> RetentionPolicy {
    RetentionPolicy {
        count: Some(count),
        ..RetentionPolicy::default()
    }
}

/// A verified snapshot. Its directory is removed when this is dropped.
pub struct Cut {
    pub handle: SnapshotHandle,
    _dir: TempDir,
}

/// Takes a snapshot of a state with `large` tasks of 1 MiB, and with records if there are such tasks. Each `salt` gives
/// another snapshot.
pub fn cut(salt: &str, large: usize) -> Cut {
    let mut world = World::before_first_entry(Limits::default());
    if large > 0 {
        world = World::at_level(2, Limits::default());
        world.done(vec![put(salt, "kept"), acquire("lock", salt, false)]);
        // Tests count the entries from the first task on.
        world.index = 0;
    }
    world.create("q", (0..20).map(|n| task(&format!("{salt}-{n}"))).collect());
    for n in 0..large {
        let mut payload = vec![n as u8; 1 << 20];
        payload[..salt.len()].copy_from_slice(salt.as_bytes());
        let large = NewTask {
            payload_hash: state::model::payload_hash(&payload),
            payload: payload.into(),
            ..task(&format!("{salt}-large-{n}"))
        };
        world.create("large", vec![large]);
    }
    cut_of(&world, world.state.tables().meta.feature_level)
}

/// Takes a snapshot after this entry of `entries::log`, with its time.
pub fn cut_at(index: u64) -> Cut {
    let mut world = World::before_first_entry(Limits::default());
    (world.index, world.wall_time_ms) = (index - 1, super::entries::time_at(index));
    world.create("q", vec![task("t")]);
    cut_of(&world, world.state.tables().meta.feature_level)
}

/// Takes a snapshot of this feature level, which may be that of a later version.
pub fn cut_at_level(feature_level: Level) -> Cut {
    cut_of(&World::before_first_entry(Limits::default()), feature_level)
}

fn cut_of(world: &World, feature_level: Level) -> Cut {
    let dir = tempfile::tempdir().expect("a directory");
    let scanned = scan(dir.path(), &lineage(), Verification::Full).expect("scanned");
    let snapshots = Snapshots::open(dir.path(), lineage(), scanned).expect("opened");
    let members = BTreeMap::from([(
        MemberId::new(1, 1),
        MemberName("demo-1-1.demo-peers".into()),
    )]);
    let voters = BTreeSet::from([MemberId::new(1, 1)]);
    let membership = Membership::new(vec![voters], members).expect("a configuration");
    let stored = StoredMembership::new(Some(codec::log_id(1, 1)), membership);
    let mut encoded = Vec::new();
    codec::put_stored_membership(&stored, &mut encoded);
    let mut tables = world.state.tables().clone();
    tables.meta.feature_level = feature_level;
    let frozen = Frozen {
        position: Position {
            term: 3,
            index: world.index,
        },
        membership: encoded,
        tables,
    };
    let written = snapshots
        .write(&frozen, &mut Payloads(&world.payloads))
        .expect("written");
    Cut {
        handle: snapshots.publish(written).expect("published"),
        _dir: dir,
    }
}

struct Payloads<'a>(&'a BTreeMap<u64, Bytes>);

impl PayloadSource for Payloads<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> std::io::Result<Bytes> {
        Ok(self.0[&wanted.seq].clone())
    }
}

/// Creates a directory with these keys, laid out like a mounted Secret. The same id always gives the same key.
pub fn keys(ids: &[&str]) -> (TempDir, Keys) {
    let dir = tempfile::tempdir().expect("a directory");
    for id in ids {
        let secret = BASE64_STANDARD.encode(blake3::hash(id.as_bytes()).as_bytes());
        std::fs::write(dir.path().join(id), secret + "\n").expect("written");
    }
    std::fs::create_dir(dir.path().join("..data")).expect("made");
    let keys = Keys::Mounted(dir.path().to_owned());
    (dir, keys)
}

/// Returns the manifests of all complete backups after reading each back. Panics if a listed backup is bad.
pub async fn proven(store: &Arc<InMemory>) -> Vec<Manifest> {
    let bucket = bucket_over(store.clone());
    let mut whole = Vec::new();
    for listed in backups(&ours(&bucket)).await.expect("listed") {
        match listed.state {
            State::Complete(manifest) => {
                let read = verify(&ours(&bucket), &listed.name, &ProgressReporter::default()).await;
                let read = read.expect("what is listed is good");
                assert_eq!(read.checksum, manifest.checksum);
                whole.push(read);
            }
            State::Unfinished { .. } => {}
            State::Unreadable(error) => panic!("{error}"),
        }
    }
    whole
}

pub async fn objects(store: &InMemory) -> BTreeMap<Path, Bytes> {
    let metas: Vec<ObjectMeta> = store.list(None).try_collect().await.expect("listed");
    let mut found = BTreeMap::new();
    for meta in metas {
        let got = store.get(&meta.location).await.expect("there");
        found.insert(meta.location, got.bytes().await.expect("whole"));
    }
    found
}
