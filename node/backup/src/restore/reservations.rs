//! Incarnation reservations. A restored store needs a higher incarnation than its source and than every other store
//! restored from that source, as far as the bucket shows.
//!
//! ```text
//! <prefix>/<cluster id>/<incarnation>/…             data of one incarnation of the store
//! <prefix>/<cluster id>/claims/<incarnation>.json   the store that was restored from it with this incarnation
//! <prefix>/<cluster id>/claims/<incarnation>.tips   how far the source had written by then
//! <prefix>/<cluster id>/claims/<incarnation>.read   that store has finished reading
//! <prefix>/<cluster id>/claims/<any>.reading        a reader that reserves no incarnation
//! ```
//!
//! A reservation is written with a conditional create before anything is restored, and is never removed, so two
//! restores of one store never get the same incarnation. A read-only bucket cannot hold reservations and gives no such
//! guarantee.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;

use crate::bucket::{Bucket, Created};
use crate::error::Error;
use crate::tip::{self, Tip};
use limits::{BACKUP_CLAIM_BYTES_MAX, BACKUP_MANIFESTS_IN_FLIGHT};
use storage::identity::Lineage;

const READING: &str = ".reading";

/// Returns the highest incarnation of this store and of all that were restored from it, directly or indirectly; 0
/// if none is known.
pub async fn highest(bucket: &Bucket, cluster_id: &str) -> Result<u16, Error> {
    let mut highest = 0;
    let mut visited = BTreeSet::new();
    let mut next = vec![cluster_id.to_owned()];
    while let Some(cluster_id) = next.pop() {
        if !visited.insert(cluster_id.clone()) {
            continue;
        }
        let incarnations = bucket.dirs(&Path::from(cluster_id.as_str())).await?;
        let incarnations = incarnations.iter().filter_map(|name| name.parse().ok());
        highest = incarnations.fold(highest, u16::max);
        for reservation in reservations(bucket, &cluster_id).await? {
            highest = highest.max(reservation.incarnation);
            next.extend(reservation.owner);
        }
    }
    Ok(highest)
}

/// Reserves the incarnation of `successor`, which is being restored from the store `cluster_id`. Each retry renews the
/// reservation, so that retention keeps what the restore reads. Returns false if there is no such store or the bucket
/// is read-only. Fails if another store has this incarnation or a higher one.
pub async fn reserve(
    bucket: &Bucket,
    cluster_id: &str,
    successor: &Lineage,
) -> Result<bool, Error> {
    let is_reserved = create(bucket, cluster_id, successor).await?;
    if is_reserved && successor.cluster_id != cluster_id {
        let tips = tip::read(bucket, cluster_id, &[]).await?;
        let json = serde_json::to_vec(&tips).expect("tips are valid JSON");
        match bucket
            .renew(&tips_path(cluster_id, successor.incarnation), json.into())
            .await
        {
            Ok(()) | Err(Error::Forbidden { .. } | Error::Unsupported { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(is_reserved)
}

async fn create(bucket: &Bucket, cluster_id: &str, successor: &Lineage) -> Result<bool, Error> {
    let path = path(cluster_id, successor.incarnation);
    let content: Bytes = serde_json::to_vec(successor)
        .expect("a lineage is always valid JSON")
        .into();
    if read(bucket, &path).await?.as_ref() == Some(successor) {
        let renewed = async {
            bucket.put(&path, content).await?;
            let has_read = read_path(cluster_id, successor.incarnation);
            bucket.delete(&has_read).await
        };
        return match renewed.await {
            // The reservation holds even if it cannot be renewed: some buckets forbid overwriting.
            Ok(()) | Err(Error::Forbidden { .. } | Error::Unsupported { .. }) => Ok(true),
            Err(error) => Err(error),
        };
    }
    let outlived = |highest| Error::Outlived {
        object: bucket.name_of(&Path::from(cluster_id)),
        highest,
        incarnation: successor.incarnation,
    };
    let highest = highest(bucket, cluster_id).await?;
    if highest == 0 {
        return Ok(false);
    }
    if highest >= successor.incarnation {
        return Err(outlived(highest));
    }
    match bucket.create(&path, content).await {
        Ok(Created::Now) => Ok(true),
        // This may be our own reservation, if the response to an earlier create was lost.
        Ok(Created::Before) if read(bucket, &path).await?.as_ref() == Some(successor) => Ok(true),
        Ok(Created::Before) => Err(outlived(successor.incarnation)),
        Err(Error::Forbidden { .. } | Error::Unsupported { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Records that `successor` has finished reading.
pub async fn has_read(bucket: &Bucket, cluster_id: &str, successor: &Lineage) -> Result<(), Error> {
    let path = read_path(cluster_id, successor.incarnation);
    bucket.create(&path, Bytes::new()).await.map(drop)
}

/// Suspends retention for a reader that reserves no incarnation. Returns `None` if the marker cannot be written; the
/// reader then continues unprotected.
pub async fn begin_reading(bucket: &Bucket, cluster_id: &str) -> Option<Path> {
    let name = format!("{}{READING}", host::random_uuid().simple());
    let path = dir(cluster_id).join(name);
    match bucket.put(&path, Bytes::new()).await {
        Ok(()) => Some(path),
        Err(error) => {
            tracing::warn!(%error, "cannot suspend retention while the backups are being read");
            None
        }
    }
}

/// The start time, by the bucket's clock, of the latest reader that may still be active.
pub async fn reading_since_ms(bucket: &Bucket, cluster_id: &str) -> Result<Option<u64>, Error> {
    let found = bucket.objects(&dir(cluster_id)).await?;
    let has_read = |incarnation| {
        let path = read_path(cluster_id, incarnation);
        found.iter().any(|found| found.path == path)
    };
    let reading = found.iter().filter(|found| {
        let name = found.path.filename().unwrap_or_default();
        name.ends_with(READING) || reserved(name).is_some_and(|incarnation| !has_read(incarnation))
    });
    Ok(reading.map(|reserve| reserve.modified_ms).max())
}

fn dir(cluster_id: &str) -> Path {
    Path::from_iter([cluster_id, "claims"])
}

fn path(cluster_id: &str, incarnation: u16) -> Path {
    dir(cluster_id).join(format!("{incarnation:05}.json"))
}

fn read_path(cluster_id: &str, incarnation: u16) -> Path {
    dir(cluster_id).join(format!("{incarnation:05}.read"))
}

fn tips_path(cluster_id: &str, incarnation: u16) -> Path {
    dir(cluster_id).join(format!("{incarnation:05}.tips"))
}

fn reserved(name: &str) -> Option<u16> {
    name.strip_suffix(".json")?.parse().ok()
}

pub(crate) struct Reservation {
    incarnation: u16,
    /// The cluster id of the restored store, unless the object is unreadable.
    pub owner: Option<String>,
    /// By the bucket's clock.
    pub modified_ms: u64,
}

impl Reservation {
    /// Returns the tips of the source, `cluster_id`, when the restore began. Earlier versions did not record them.
    pub async fn tips(&self, bucket: &Bucket, cluster_id: &str) -> Result<Option<Vec<Tip>>, Error> {
        let content = bucket
            .find(
                &tips_path(cluster_id, self.incarnation),
                BACKUP_CLAIM_BYTES_MAX,
            )
            .await?;
        Ok(content.and_then(|it| serde_json::from_slice(&it).ok()))
    }
}

pub(crate) async fn reservations(
    bucket: &Bucket,
    cluster_id: &str,
) -> Result<Vec<Reservation>, Error> {
    let found = bucket.objects(&dir(cluster_id)).await?.into_iter();
    let found = found.filter_map(|found| Some((reserved(found.path.filename()?)?, found)));
    futures::stream::iter(Vec::from_iter(found))
        .map(|(incarnation, found)| async move {
            Ok(Reservation {
                incarnation,
                owner: read(bucket, &found.path).await?.map(|it| it.cluster_id),
                modified_ms: found.modified_ms,
            })
        })
        .buffered(BACKUP_MANIFESTS_IN_FLIGHT)
        .try_collect()
        .await
}

async fn read(bucket: &Bucket, path: &Path) -> Result<Option<Lineage>, Error> {
    match bucket.get(path, BACKUP_CLAIM_BYTES_MAX).await {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
        Err(Error::Missing { .. } | Error::Damaged { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
