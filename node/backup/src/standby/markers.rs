//! The objects through which a primary and its standbys coordinate.
//!
//! ```text
//! <prefix>/<cluster id>/successors/<number>.json     a standby that takes over; the first to create a number wins it
//! <prefix>/<cluster id>/successors/write-test        shows a standby that it could create such a record
//! <prefix>/<cluster id>/<incarnation>/primary.json   this incarnation may have served clients
//! ```
//!
//! Successor records are numbered without gaps, and a namespace belongs to the first that names it. None follows a record for the
//! whole store.
//!
//! Each side writes its object before it reads the other's. So either the incarnation finds the successor and never
//! serves its namespaces, or the standby finds the incarnation. Neither object is ever removed.

use std::collections::BTreeMap;

use bytes::Bytes;
use object_store::path::Path;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use limits::BACKUP_CLAIM_BYTES_MAX;
use state::State;
use state::model::{Namespaces, Split};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuccessorRecord {
    /// The cluster id of the standby.
    pub successor: String,
    /// How long the primary's running tasks may take to finish.
    pub drain_ms: u64,
    #[serde(default, skip_serializing_if = "Namespaces::is_all", with = "texts")]
    pub namespaces: Namespaces,
}

impl SuccessorRecord {
    pub(super) fn split(&self) -> Split {
        Split::new(self.successor.clone(), self.namespaces.clone())
    }
}

/// Successor records by their numbers.
pub type Successors = BTreeMap<u32, SuccessorRecord>;

#[derive(Serialize, Deserialize)]
pub(super) struct Marker {
    /// The number of the last successor record at the incarnation's first check. It never served those namespaces.
    pub last_record: u32,
}

/// Stores patterns as a user writes them.
mod texts {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use state::model::Namespaces;

    pub fn serialize<S: Serializer>(namespaces: &Namespaces, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(namespaces.texts())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Namespaces, D::Error> {
        Namespaces::parse(&Vec::<String>::deserialize(from)?).map_err(D::Error::custom)
    }
}

fn successors(cluster_id: &str) -> Path {
    Path::from_iter([cluster_id, "successors"])
}

pub(super) fn record_path(cluster_id: &str, number: u32) -> Path {
    successors(cluster_id).join(format!("{number:05}.json"))
}

fn marker_path(archive: &Archive) -> Path {
    archive.dir().join("primary.json")
}

/// Returns `None` only if the bucket reports that there is no such object.
async fn read<T: DeserializeOwned>(bucket: &Bucket, path: &Path) -> Result<Option<T>, Error> {
    match bucket.get(path, BACKUP_CLAIM_BYTES_MAX).await {
        Err(Error::Missing { .. }) => Ok(None),
        read => serde_json::from_slice(&read?)
            .map(Some)
            .map_err(|error| Error::damaged(bucket.name_of(path), error.to_string())),
    }
}

/// Reads the successor records that follow this number, without a listing.
pub async fn successors_after(
    bucket: &Bucket,
    cluster_id: &str,
    last: u32,
) -> Result<Successors, Error> {
    let mut successors = Successors::new();
    for number in last + 1.. {
        match read(bucket, &record_path(cluster_id, number)).await? {
            Some(record) => successors.insert(number, record),
            None => break,
        };
    }
    Ok(successors)
}

/// Adds the successor records that `known` lacks. This needs a listing, because a store that has changed its bucket since a split
/// continues with the next number.
pub(super) async fn list_successors(
    bucket: &Bucket,
    cluster_id: &str,
    known: &mut Successors,
) -> Result<(), Error> {
    let number = |path: &Path| path.filename()?.strip_suffix(".json")?.parse::<u32>().ok();
    for object in bucket.objects(&successors(cluster_id)).await? {
        if let Some(number) = number(&object.path).filter(|it| !known.contains_key(it))
            && let Some(record) = read(bucket, &object.path).await?
        {
            known.insert(number, record);
        }
    }
    Ok(())
}

/// The primary's successor check, for a state that includes the successor records up to `last`. Returns the later ones. Unless
/// one of them takes the whole store, the incarnation is marked, and may serve once it has sealed their namespaces.
pub async fn check_and_mark(archive: &Archive, last: u32) -> Result<Successors, Error> {
    let (bucket, cluster_id) = (&archive.bucket, &archive.lineage.cluster_id);
    let is_marked = marker(archive).await?.is_some();
    let successors = successors_after(bucket, cluster_id, last).await?;
    if is_marked || successors.values().any(|it| it.namespaces.is_all()) {
        return Ok(successors);
    }
    let last_record = successors.keys().copied().fold(last, u32::max);
    let marker = json(&Marker { last_record });
    bucket.create(&marker_path(archive), marker).await?;
    successors_after(bucket, cluster_id, last).await
}

pub(super) async fn marker(archive: &Archive) -> Result<Option<Marker>, Error> {
    read(&archive.bucket, &marker_path(archive)).await
}

/// For an in-place restore: gives up the namespaces that have moved since the restored state.
pub async fn add_splits(bucket: &Bucket, cluster_id: &str, state: &mut State) -> Result<(), Error> {
    let successors = successors_after(bucket, cluster_id, state.last_successor_record()).await?;
    for (number, record) in successors {
        if !record.namespaces.is_all() {
            state.add_split(number, record.split());
        }
    }
    Ok(())
}

/// Creates the record, unless the number is taken.
pub async fn elect(
    bucket: &Bucket,
    cluster_id: &str,
    number: u32,
    record: &SuccessorRecord,
) -> Result<(), Error> {
    let path = record_path(cluster_id, number);
    bucket.create(&path, json(record)).await.map(drop)
}

/// Fails if `elect` would lack a permission.
pub(super) async fn test_write(bucket: &Bucket, cluster_id: &str) -> Result<(), Error> {
    let path = successors(cluster_id).join("write-test");
    bucket.create(&path, Bytes::new()).await.map(drop)
}

fn json(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(value).expect("plain values are always valid JSON");
    json.into()
}
