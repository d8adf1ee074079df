//! Finds the incarnations of a primary that a standby may follow.

use object_store::path::Path;

use super::markers::is_marked;
use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::{Archive, lineage};
use crate::log::replay::RecoveryTarget;
use crate::manifest::Manifest;
use crate::restore::{RestoreSource, choose};

#[derive(Debug, Default)]
pub struct Incarnations {
    /// The highest marked incarnation and all earlier ones, latest first. All of them if none is marked.
    pub candidates: Vec<Archive>,
    /// The highest marked incarnation, or 0.
    pub marked: u16,
    /// A later incarnation has backups. It does not allow takeover, or it found the successor and never served.
    pub has_unmarked_later: bool,
}

pub async fn list(bucket: &Bucket, cluster_id: &str) -> Result<Incarnations, Error> {
    let names = bucket.dirs(&Path::from(cluster_id)).await?;
    let lineages = names
        .iter()
        .filter_map(|name| lineage(cluster_id, name.parse().ok()?).ok());
    let archive = |lineage| Archive {
        bucket: bucket.clone(),
        lineage,
    };
    let mut all: Vec<Archive> = lineages.map(archive).collect();
    all.sort_by_key(|archive| std::cmp::Reverse(archive.lineage.incarnation));
    let mut has_unmarked_later = false;
    for (position, archive) in all.iter().enumerate() {
        if is_marked(archive).await? {
            return Ok(Incarnations {
                marked: archive.lineage.incarnation,
                candidates: all.split_off(position),
                has_unmarked_later,
            });
        }
        has_unmarked_later |= !bucket.dirs(&archive.backups()).await?.is_empty();
    }
    Ok(Incarnations {
        candidates: all,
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
