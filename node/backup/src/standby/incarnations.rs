//! Finds the incarnations of a primary that a standby may follow.

use super::markers::marker;
use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use crate::list::incarnations;
use crate::log::replay::RecoveryTarget;
use crate::manifest::Manifest;
use crate::restore::{RestoreSource, choose};

#[derive(Debug, Default)]
pub struct Incarnations {
    /// The highest marked incarnation and all earlier ones, latest first. All of them if none is marked, or if
    /// no permission is needed.
    pub candidates: Vec<Archive>,
    /// The highest marked incarnation, or 0.
    pub marked: u16,
    /// A later incarnation has backups. It does not allow takeover, or it found the successor and never served.
    pub has_unmarked_later: bool,
}

/// Ignores incarnations that began after the standby's own record. They never served its namespaces, and their copy of
/// them may have been rolled back.
pub async fn list(
    bucket: &Bucket,
    cluster_id: &str,
    own_record: Option<u32>,
    needs_permission: bool,
) -> Result<Incarnations, Error> {
    let mut all = incarnations(bucket, cluster_id).await?;
    let (mut unmarked, mut has_unmarked_later) = (Vec::new(), false);
    for (position, archive) in all.iter().enumerate() {
        match marker(archive).await? {
            Some(marker) if own_record.is_some_and(|own| own <= marker.last_record) => {}
            Some(_) => {
                let mut candidates = if needs_permission {
                    Vec::new()
                } else {
                    unmarked
                };
                let marked = archive.lineage.incarnation;
                candidates.extend(all.split_off(position));
                return Ok(Incarnations {
                    marked,
                    candidates,
                    has_unmarked_later,
                });
            }
            None => {
                has_unmarked_later |= !bucket.dirs(&archive.backups()).await?.is_empty();
                unmarked.push(archive.clone());
            }
        }
    }
    Ok(Incarnations {
        candidates: unmarked,
        ..Incarnations::default()
    })
}

/// Fails if the newest backup is unreadable, because it may hold writes that no other backup has.
pub async fn newest_backup(archive: &Archive) -> Result<Option<Manifest>, Error> {
    let source = RestoreSource {
        lineage: archive.lineage.clone(),
        backup: None,
        upto: RecoveryTarget::Latest,
    };
    match choose(archive, &source).await {
        Err(Error::Missing { .. }) => Ok(None),
        chosen => chosen.map(Some),
    }
}
