//! The objects through which a primary and its standbys coordinate.
//!
//! ```text
//! <prefix>/<cluster id>/successors/00001.json        the standby that takes over; the first to create it wins
//! <prefix>/<cluster id>/successors/write-test        shows a standby that it could create that record
//! <prefix>/<cluster id>/<incarnation>/primary.json   this incarnation may have served clients
//! ```
//!
//! Each side writes its object before it reads the other's. So either the incarnation finds the successor and never
//! serves, or the standby finds the incarnation. Neither object is ever removed.

use bytes::Bytes;
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::{Access, Error};
use crate::layout::Archive;
use limits::BACKUP_CLAIM_BYTES_MAX;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuccessorRecord {
    /// The cluster id of the standby.
    pub successor: String,
    /// How long the primary's running tasks may take to finish.
    pub drain_ms: u64,
}

fn successors(cluster_id: &str) -> Path {
    Path::from_iter([cluster_id, "successors"])
}

pub(super) fn record_path(cluster_id: &str) -> Path {
    successors(cluster_id).join("00001.json")
}

fn marker_path(archive: &Archive) -> Path {
    archive.dir().join("primary.json")
}

async fn read(bucket: &Bucket, path: &Path) -> Result<Option<Bytes>, Error> {
    match bucket.get(path, BACKUP_CLAIM_BYTES_MAX).await {
        Err(Error::Missing { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// Returns `None` only if the bucket reports that there is no record.
pub async fn successor(
    bucket: &Bucket,
    cluster_id: &str,
) -> Result<Option<SuccessorRecord>, Error> {
    let path = record_path(cluster_id);
    let record = read(bucket, &path).await?;
    let record = record.map(|bytes| serde_json::from_slice(&bytes));
    let damaged =
        |error: serde_json::Error| Error::damaged(bucket.name_of(&path), error.to_string());
    record.transpose().map_err(damaged)
}

/// The primary's successor check. If it finds none, the incarnation is marked and may serve.
pub async fn check_and_mark(archive: &Archive) -> Result<Option<SuccessorRecord>, Error> {
    let (bucket, cluster_id) = (&archive.bucket, &archive.lineage.cluster_id);
    let is_marked = is_marked(archive).await?;
    let record = successor(bucket, cluster_id).await?;
    if is_marked || record.is_some() {
        return Ok(record);
    }
    let marker = json(&archive.lineage);
    bucket.create(&marker_path(archive), marker).await?;
    successor(bucket, cluster_id).await
}

pub(super) async fn is_marked(archive: &Archive) -> Result<bool, Error> {
    let marker = read(&archive.bucket, &marker_path(archive)).await?;
    Ok(marker.is_some())
}

/// Creates the record unless there is one, and returns the one that the bucket has.
pub async fn elect(
    bucket: &Bucket,
    cluster_id: &str,
    record: &SuccessorRecord,
) -> Result<SuccessorRecord, Error> {
    let path = record_path(cluster_id);
    bucket.create(&path, json(record)).await?;
    let gone = || Error::unavailable(Access::Read, bucket.name_of(&path), "it has disappeared");
    successor(bucket, cluster_id).await?.ok_or_else(gone)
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
