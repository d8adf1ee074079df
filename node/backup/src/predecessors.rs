//! Finds the predecessors of a store: the stores in a bucket that have its Kubernetes name and namespace, and that no
//! other such store has replaced.
//!
//! The newest backup never decides, because a store that was recreated empty would shadow the real one.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use taskstore_proto::v1::Predecessor;

use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::list::incarnations;
use crate::restore::reservations::reservations;
use crate::standby::markers::{Successors, list_successors, marker};
use crate::verify::read_manifest;
use limits::BACKUP_MANIFESTS_IN_FLIGHT;

pub struct Search<'a> {
    /// `NAMESPACE/NAME`
    pub store: &'a str,
    /// The cluster id of the searching store, once it has its data. It then replaces the store that it was restored
    /// from, even before its first backup.
    pub own: Option<&'a str>,
    /// These are left out last, so that ignoring a store never revives its ancestor.
    pub ignored: &'a [String],
}

/// The latest incarnation with a backup, by cluster id.
type Namesakes = BTreeMap<String, Archive>;

impl Search<'_> {
    /// Fails if a store that is not ignored cannot be identified, since it could be the predecessor.
    pub async fn run(&self, bucket: &Bucket) -> Result<Vec<Predecessor>, Error> {
        let namesakes = self.namesakes(bucket).await?;
        let mut found = Vec::new();
        for (cluster_id, archive) in &namesakes {
            if self.ignored.contains(cluster_id) {
                continue;
            }
            let mut successors = Successors::new();
            list_successors(bucket, cluster_id, &mut successors).await?;
            let replaced_ms = self.replaced_ms(archive, &successors, &namesakes).await?;
            let is_taken_over = successors.values().any(|it| it.namespaces.is_all());
            if replaced_ms.is_some() && is_taken_over && marker(archive).await?.is_some() {
                continue;
            }
            // Nothing has fenced this store. If it went on writing, its descendant may be a rehearsal.
            let last_write_ms = last_write_ms(archive).await?;
            if replaced_ms.is_none_or(|replaced_ms| last_write_ms > replaced_ms) {
                let cluster_id = cluster_id.clone();
                found.push(Predecessor {
                    cluster_id,
                    last_write_ms,
                });
            }
        }
        Ok(found)
    }

    async fn namesakes(&self, bucket: &Bucket) -> Result<Namesakes, Error> {
        let mut ids = bucket.dirs(&Path::default()).await?;
        ids.retain(|id| Some(id.as_str()) != self.own);
        let identified = futures::stream::iter(ids).map(|id| async move {
            match identify(bucket, &id).await {
                Ok(Some((store, archive))) if store == self.store => Ok(Some((id, archive))),
                Err(error) if !(self.ignored.contains(&id) && error.is_final_or_forbidden()) => {
                    Err(error)
                }
                _ => Ok(None),
            }
        });
        let all: Vec<_> = identified
            .buffered(BACKUP_MANIFESTS_IN_FLIGHT)
            .try_collect()
            .await?;
        Ok(all.into_iter().flatten().collect())
    }

    /// Returns when the last restore began that led from this store to a namesake, by the bucket's clock.
    async fn replaced_ms(
        &self,
        archive: &Archive,
        successors: &Successors,
        namesakes: &Namesakes,
    ) -> Result<Option<u64>, Error> {
        let (bucket, id) = (&archive.bucket, &archive.lineage.cluster_id);
        let splits = successors.values().filter(|it| !it.namespaces.is_all());
        // Neither a split nor an in-place restore replaces the store.
        let mut visited =
            BTreeSet::from_iter(splits.map(|it| it.successor.clone()).chain([id.clone()]));
        let mut restores = reservations(bucket, id).await?;
        restores.sort_by_key(|it| std::cmp::Reverse(it.modified_ms));
        for restore in restores {
            let mut descendants = Vec::from_iter(restore.owner);
            while let Some(id) = descendants.pop() {
                if !visited.insert(id.clone()) {
                    continue;
                }
                if namesakes.contains_key(&id) || self.own == Some(&id) {
                    return Ok(Some(restore.modified_ms));
                }
                let next = reservations(bucket, &id).await?;
                descendants.extend(next.into_iter().filter_map(|it| it.owner));
            }
        }
        Ok(None)
    }
}

/// Returns a store's name, and its latest incarnation with a backup. `None` if it has no backup or no name.
async fn identify(bucket: &Bucket, cluster_id: &str) -> Result<Option<(String, Archive)>, Error> {
    for archive in incarnations(bucket, cluster_id).await? {
        let mut unreadable = None;
        for name in bucket.dirs(&archive.backups()).await? {
            let Ok(name) = BackupName::parse(&name) else {
                continue;
            };
            match read_manifest(&archive, &name).await {
                Ok(manifest) => return Ok(manifest.store().map(|store| (store, archive))),
                Err(Error::Missing { .. }) => {}
                Err(error) if error.is_final_or_forbidden() => unreadable = Some(error),
                Err(error) => return Err(error),
            }
        }
        unreadable.map_or(Ok(()), Err)?;
    }
    Ok(None)
}

/// Skips tombstones, which the CLI writes too.
async fn last_write_ms(archive: &Archive) -> Result<u64, Error> {
    let (dir, own) = (
        archive.dir(),
        [archive.log(), archive.backups(), archive.heartbeat()],
    );
    let mut last_ms = 0;
    let listed = archive.bucket.each(&dir, None, usize::MAX, |object| {
        if own.iter().any(|prefix| object.path.prefix_matches(prefix)) {
            last_ms = last_ms.max(object.modified_ms);
        }
    });
    listed.await?;
    Ok(last_ms)
}
