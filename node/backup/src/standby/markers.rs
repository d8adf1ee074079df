//! The objects through which a primary and its standbys coordinate.
//!
//! ```text
//! <prefix>/<cluster id>/successors/<number>.json     a standby that takes over; the first to create a number wins it
//! <prefix>/<cluster id>/successors/<number>.failover that standby no longer waits for the drain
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
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use object_store::path::Path;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::{Access, Error};
use crate::layout::Archive;
use limits::BACKUP_CLAIM_BYTES_MAX;
use state::State;
use state::model::{Namespaces, Split};

/// A request without a response is sent again after this time. The bucket's client would retry with growing pauses.
const RESEND_AFTER: Duration = Duration::from_secs(5);
const SENDS_MAX: u32 = 4;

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
pub(crate) struct Marker {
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

fn failover_path(cluster_id: &str, number: u32) -> Path {
    successors(cluster_id).join(format!("{number:05}.failover"))
}

fn marker_path(archive: &Archive) -> Path {
    archive.dir().join("primary.json")
}

/// Sends a request until one copy gets a response. Earlier copies stay open, so a slow bucket is not taken for a lost one.
async fn hedged<T, F: Future<Output = Result<T, Error>>>(
    bucket: &Bucket,
    path: &Path,
    request: impl Fn() -> F,
) -> Result<T, Error> {
    let mut open = FuturesUnordered::new();
    for _ in 0..SENDS_MAX {
        open.push(request());
        if let Ok(Some(response)) = tokio::time::timeout(RESEND_AFTER, open.next()).await {
            return response;
        }
    }
    let reason = format!("no response within {:?}", RESEND_AFTER * SENDS_MAX);
    Err(Error::unavailable(
        Access::Read,
        bucket.name_of(path),
        reason,
    ))
}

/// Returns `None` only if the bucket reports that there is no such object.
pub(super) async fn get(bucket: &Bucket, path: &Path) -> Result<Option<Bytes>, Error> {
    hedged(bucket, path, || bucket.find(path, BACKUP_CLAIM_BYTES_MAX)).await
}

pub(super) async fn create(bucket: &Bucket, path: &Path, content: Bytes) -> Result<(), Error> {
    let created = hedged(bucket, path, || bucket.create(path, content.clone()));
    created.await.map(drop)
}

async fn read<T: DeserializeOwned>(bucket: &Bucket, path: &Path) -> Result<Option<T>, Error> {
    let content = get(bucket, path).await?;
    let parsed = content.map(|it| serde_json::from_slice(&it)).transpose();
    parsed.map_err(|error| Error::damaged(bucket.name_of(path), error.to_string()))
}

pub async fn successor(
    bucket: &Bucket,
    cluster_id: &str,
    number: u32,
) -> Result<Option<SuccessorRecord>, Error> {
    read(bucket, &record_path(cluster_id, number)).await
}

/// Reads the successor records that follow this number, without a listing.
async fn successors_after(
    bucket: &Bucket,
    cluster_id: &str,
    last: u32,
) -> Result<Successors, Error> {
    let mut successors = Successors::new();
    for number in last + 1.. {
        match successor(bucket, cluster_id, number).await? {
            Some(record) => successors.insert(number, record),
            None => break,
        };
    }
    Ok(successors)
}

/// Adds the successor records that `known` lacks. This needs a listing, because a store that has changed its bucket since a split
/// continues with the next number.
pub(crate) async fn list_successors(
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

/// Marks the incarnation, unless a standby takes the whole store. Returns whether it did. `last` is the last successor
/// record that the state includes.
pub async fn mark(archive: &Archive, last: u32) -> Result<bool, Error> {
    let successors = successors_after(&archive.bucket, &archive.lineage.cluster_id, last).await?;
    if successors.values().any(|it| it.namespaces.is_all()) {
        return Ok(false);
    }
    let last_record = successors.keys().copied().fold(last, u32::max);
    let marker = json(&Marker { last_record });
    create(&archive.bucket, &marker_path(archive), marker).await?;
    Ok(true)
}

/// Whether the bucket has the incarnation's marker, which shows that it is the one that a standby would write to. A
/// recovered or restored store is marked here, if the bucket has an earlier incarnation of it.
pub async fn is_marked(archive: &Archive, last: u32) -> Result<bool, Error> {
    if marker(archive).await?.is_some() {
        return Ok(true);
    }
    let (bucket, dir) = (
        &archive.bucket,
        Path::from(archive.lineage.cluster_id.as_str()),
    );
    let names = hedged(bucket, &dir, || bucket.dirs(&dir)).await?;
    let mut incarnations = names.iter().filter_map(|name| name.parse::<u16>().ok());
    Ok(incarnations.any(|it| it < archive.lineage.incarnation) && mark(archive, last).await?)
}

pub fn missing_marker(archive: &Archive) -> Error {
    let reason = "it is missing, so this is not the bucket that takeover was allowed for; restore the bucket, or \
                  withdraw the permission and allow it again";
    Error::unavailable(Access::Read, archive.name_of(&marker_path(archive)), reason)
}

/// For a store whose cluster id is not unique. Another store's successor record would seal it for good.
pub async fn require_no_successor(archive: &Archive, last: u32) -> Result<(), Error> {
    let (bucket, cluster_id) = (&archive.bucket, &archive.lineage.cluster_id);
    let Some(record) = successor(bucket, cluster_id, last + 1).await? else {
        return Ok(());
    };
    Err(Error::Taken {
        object: bucket.name_of(&record_path(cluster_id, last + 1)),
        reason: format!(
            "the store {} has taken over from a store with the same cluster id; use another url",
            record.successor
        ),
    })
}

/// Whether all successors still wait for the drain of this record. The standby of a later record may not.
pub async fn is_drain_awaited(archive: &Archive, number: u32) -> Result<bool, Error> {
    let (bucket, cluster_id) = (&archive.bucket, &archive.lineage.cluster_id);
    let failover = failover_path(cluster_id, number);
    let (failover, later, own) = tokio::try_join!(
        get(bucket, &failover),
        successor(bucket, cluster_id, number + 1),
        successor(bucket, cluster_id, number),
    )?;
    Ok(own.is_some() && failover.is_none() && later.is_none())
}

/// Makes the primary seal without finishing the drain of this record.
pub(super) async fn end_drain(bucket: &Bucket, cluster_id: &str, number: u32) -> Result<(), Error> {
    create(bucket, &failover_path(cluster_id, number), Bytes::new()).await
}

pub(crate) async fn marker(archive: &Archive) -> Result<Option<Marker>, Error> {
    read(&archive.bucket, &marker_path(archive)).await
}

/// Writes the incarnation's marker again, and the records that name it as the successor of these stores, so that no
/// lifecycle rule expires them. A missing one stays missing.
pub(crate) async fn renew(
    archive: &Archive,
    sources: impl Iterator<Item = &String>,
) -> Result<(), Error> {
    let (bucket, mut paths) = (&archive.bucket, vec![marker_path(archive)]);
    for source in sources {
        let mut successors = Successors::new();
        list_successors(bucket, source, &mut successors).await?;
        successors.retain(|_, it| it.successor == archive.lineage.cluster_id);
        paths.extend(successors.keys().map(|number| record_path(source, *number)));
    }
    for path in paths {
        if let Some(content) = get(bucket, &path).await? {
            bucket.renew(&path, content).await?;
        }
    }
    Ok(())
}

/// For a restore: gives up the namespaces that have moved since the restored state.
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

pub(super) fn json(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(value).expect("plain values are always valid JSON");
    json.into()
}
