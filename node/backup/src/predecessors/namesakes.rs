//! Finds the stores in a bucket that have a given name, or may have it. A store's record gives its name. A store of an
//! earlier version has none, and is identified by a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;

use super::Search;
use crate::bucket::Bucket;
use crate::error::Error;
use crate::heartbeat;
use crate::layout::{BackupName, lineage};
use crate::list::incarnations;
use crate::manifest::Manifest;
use crate::names::{self, Record};
use crate::verify::read_manifest;
use limits::BACKUP_MANIFESTS_IN_FLIGHT;

/// The directories of stores without a record that have another name. Later searches skip them.
#[derive(Debug, Default)]
pub struct Strangers(Mutex<BTreeSet<String>>);

impl Strangers {
    fn known(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// By cluster id.
pub type Namesakes = BTreeMap<String, Namesake>;

pub struct Namesake {
    /// With the time at which it was written.
    pub record: Option<(Record, u64)>,
    /// A backup of the latest incarnation that has one, or why none can be read.
    pub backup: Result<Option<Manifest>, String>,
}

impl Namesake {
    pub fn record(&self) -> Option<&Record> {
        self.record.as_ref().map(|(record, _)| record)
    }

    pub fn backup(&self) -> Option<&Manifest> {
        self.backup.as_ref().ok()?.as_ref()
    }

    /// Otherwise it only may have the name.
    pub fn is_identified(&self) -> bool {
        self.record.is_some() || self.backup().is_some()
    }

    /// The latest incarnation that has served, or 0.
    pub fn incarnation(&self) -> u16 {
        let recorded = self.record().map_or(0, |it| it.incarnation);
        recorded.max(self.backup().map_or(0, |it| it.lineage.incarnation))
    }

    /// Why the store cannot be recovered. Older data is never taken instead, but named.
    pub fn problem(&self) -> Option<String> {
        let latest = self.incarnation();
        Some(match (self.record(), &self.backup) {
            (
                Some(Record {
                    moved_to: Some(to), ..
                }),
                _,
            ) => {
                format!("it has moved to {to}, so set spec.backup.destination to that")
            }
            (_, Ok(Some(backup))) if backup.lineage.incarnation == latest => return None,
            (_, Ok(Some(backup))) => format!(
                "its incarnation {latest} has no backup, so the newest data is that of {}",
                backup.lineage
            ),
            (Some(record), Ok(None)) => match record.from.keys().next() {
                Some(source) => {
                    format!("it has no backup, so the newest data is that of cluster {source}")
                }
                None => "it has no backup".into(),
            },
            (Some(_), Err(error)) => error.clone(),
            (None, Ok(None)) => "its name is unknown, because it has no backup".into(),
            (None, Err(error)) => format!("its name is unknown, because {error}"),
        })
    }
}

impl Search<'_> {
    /// Includes the searching store.
    pub(super) async fn namesakes(&self, bucket: &Bucket) -> Result<Namesakes, Error> {
        let mut ids = BTreeSet::from_iter(bucket.dirs(&Path::default()).await?);
        let (own, others): (Vec<_>, _) = names::list(bucket)
            .await?
            .into_iter()
            .partition(|(_, it)| it.store == self.store);
        others.iter().for_each(|(id, _)| _ = ids.remove(id));
        ids.retain(|id| {
            !self
                .strangers
                .known()
                .contains(&bucket.name_of(&id.as_str().into()))
        });
        let recorded = BTreeMap::from_iter(own.into_iter().map(|(id, it)| (id, it.modified_ms)));
        ids.extend(
            recorded
                .keys()
                .cloned()
                .chain(self.own.map(|it| it.cluster_id.clone())),
        );
        ids.retain(|id| lineage(id, 1).is_ok());
        let read = futures::stream::iter(ids).map(|id| async {
            let found = self
                .namesake(bucket, &id, recorded.get(&id).copied())
                .await?;
            Ok(found.map(|it| (id, it)))
        });
        let read = read.buffered(BACKUP_MANIFESTS_IN_FLIGHT);
        read.try_filter_map(|it| async { Ok(it) })
            .try_collect()
            .await
    }

    async fn namesake(
        &self,
        bucket: &Bucket,
        id: &str,
        recorded_ms: Option<u64>,
    ) -> Result<Option<Namesake>, Error> {
        let mut record = match recorded_ms {
            Some(at_ms) => Some((names::read(bucket, self.store, id).await?, at_ms)),
            None => None,
        };
        if let Some((record, _)) = record.as_mut().filter(|_| !self.is_own(id)) {
            // The old bucket was copied here, or both locations name the same one.
            record.moved_to.take_if(|to| *to == bucket.location);
        }
        let backup = match latest_backup(bucket, id, record.is_some()).await {
            Err(error) if error.is_final_or_forbidden() => Err(error.to_string()),
            backup => Ok(backup?),
        };
        let may_have_name = match &backup {
            _ if record.is_some() || self.is_own(id) => true,
            Ok(Some(backup)) if backup.store().as_deref() != Some(self.store) => {
                self.strangers.known().insert(bucket.name_of(&id.into()));
                false
            }
            // Only a store that expects to be recovered writes a heartbeat.
            Ok(None) => has_heartbeat(bucket, id).await?,
            Ok(Some(_)) | Err(_) => true,
        };
        Ok(may_have_name.then_some(Namesake { record, backup }))
    }
}

/// Old backups may be archived, and each costs a request. But without a record, only an old one shows a copied bucket.
async fn latest_backup(
    bucket: &Bucket,
    cluster_id: &str,
    newest_first: bool,
) -> Result<Option<Manifest>, Error> {
    for archive in incarnations(bucket, cluster_id).await? {
        let mut unreadable = None;
        let mut names = bucket.dirs(&archive.backups()).await?;
        if newest_first {
            names.reverse();
        }
        for name in names {
            let Ok(name) = BackupName::parse(&name) else {
                continue;
            };
            match read_manifest(&archive, &name).await {
                Ok(manifest) => {
                    return Ok(Some(Manifest {
                        parts: Vec::new(),
                        ..manifest
                    }));
                }
                Err(Error::Missing { .. }) => {}
                Err(error) if error.is_final_or_forbidden() => unreadable = Some(error),
                Err(error) => return Err(error),
            }
        }
        unreadable.map_or(Ok(()), Err)?;
    }
    Ok(None)
}

async fn has_heartbeat(bucket: &Bucket, cluster_id: &str) -> Result<bool, Error> {
    match incarnations(bucket, cluster_id).await?.first() {
        Some(latest) => Ok(heartbeat::read(latest).await?.is_some()),
        None => Ok(false),
    }
}
