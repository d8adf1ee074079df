//! Writes a backup: uploads the parts, reads them back, then creates the manifest. A failure at any step leaves a
//! complete backup or none.
//!
//! A request is idempotent. It may be repeated on any member, even while the first attempt is running: the manifest is
//! a conditional create, and the later attempt returns the existing one.

use std::io;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use taskstore_proto::v1::BackupPhase;
use tokio::time::timeout;

use crate::encryption::keys::Key;
use crate::error::{Access, Error};
use crate::layout::{Archive, BackupName, part_name};
use crate::manifest::{Creator, Described, Encryption, Manifest, ManifestRef, Part, Snapshot};
use crate::parts::verify_parts;
use crate::progress::ProgressReporter;
use crate::rate_limit::RateLimit;
use crate::tombstone;
use crate::verify::read_manifest;
use limits::{BACKUP_MS_MAX, BACKUP_PART_BYTES, BACKUP_PARTS_IN_FLIGHT, BACKUP_PARTS_MAX};
use raft::transport::tls::sha256_hex;
use storage::background;
use storage::files::corrupt;
use storage::snapshot::format::FORMAT as SNAPSHOT_FORMAT;
use storage::snapshot::{Export, SnapshotHandle};

#[derive(Debug, Clone)]
pub struct BackupSpec {
    pub name: BackupName,
    /// UID of the Kubernetes object that requests the backup. An existing backup with the same name and another UID is
    /// an error.
    pub asked_by: Option<String>,
    pub previous: Option<ManifestRef>,
    pub created_at_ms: u64,
    pub created_by: Creator,
    /// Rate limit for the upload and the read-back. `None` and 0 mean no limit.
    pub bytes_per_second_max: Option<u64>,
}

/// Returns the backup of this name if it is complete. Fails if `asked_by` is given and the backup was made for
/// another object.
pub async fn find(
    archive: &Archive,
    name: &BackupName,
    asked_by: Option<&String>,
) -> Result<Option<Manifest>, Error> {
    match read_manifest(archive, name).await {
        Ok(manifest) => match asked_by {
            Some(_) if manifest.asked_by.as_ref() != asked_by => Err(Error::Taken {
                object: archive.name_of(&archive.backup(name)),
                reason: "it was made for a different Kubernetes object; choose another name".into(),
            }),
            _ => Ok(Some(manifest)),
        },
        Err(Error::Missing { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Writes the snapshot, which must belong to this lineage. Returns the manifest in the bucket, which may come from an
/// earlier attempt at the same request.
pub async fn write(
    archive: &Archive,
    snapshot: &SnapshotHandle,
    spec: &BackupSpec,
    reporter: &ProgressReporter,
) -> Result<Manifest, Error> {
    let written = async {
        snapshot.header.check_identity(&archive.lineage)?;
        if let Some(manifest) = find(archive, &spec.name, spec.asked_by.as_ref()).await? {
            return Ok(manifest);
        }
        tombstone::check_name_is_free(archive, &spec.name).await?;
        let rate_limit = RateLimit::new(spec.bytes_per_second_max);
        let key = archive.bucket.newest_key().await?;
        let local = snapshot.clone();
        let snapshot = &background::run(move || local.export()).await??;
        let manifest = describe(snapshot, spec, key.as_ref())?;
        let parts = upload(archive, &manifest, snapshot, key, &rate_limit, reporter).await?;
        let manifest = Manifest { parts, ..manifest }.sealed();
        verify_parts(archive, &manifest, io::sink(), &rate_limit, reporter).await?;
        finish(archive, manifest).await
    };
    let longest = Duration::from_millis(BACKUP_MS_MAX);
    timeout(longest, written).await.unwrap_or_else(|_| {
        let hours = longest.as_secs() / 3600;
        let reason = format!("it did not finish within {hours} hours");
        let name = spec.name.as_str();
        Err(Error::unavailable(Access::Write, name, reason))
    })
}

async fn upload(
    archive: &Archive,
    manifest: &Manifest,
    snapshot: &Export,
    key: Option<Key>,
    rate_limit: &RateLimit,
    reporter: &ProgressReporter,
) -> Result<Vec<Part>, Error> {
    let count = usize::try_from(snapshot.bytes.div_ceil(BACKUP_PART_BYTES)).unwrap_or(usize::MAX);
    if count > BACKUP_PARTS_MAX {
        let reason = format!("would have {count} parts, but the limit is {BACKUP_PARTS_MAX}");
        return Err(Error::invalid("snapshot", reason));
    }
    reporter.enter(BackupPhase::Uploading, snapshot.bytes);
    futures::stream::iter(0..count)
        .map(|number| {
            let name = part_name(&manifest.snapshot.id, number);
            let path = archive.part(&manifest.name, &name);
            let (snapshot, key, to) = (snapshot.clone(), key.clone(), path.clone());
            let read = move || {
                let offset = number as u64 * BACKUP_PART_BYTES;
                let content = snapshot.read_at(offset, BACKUP_PART_BYTES as usize)?;
                let bytes = content.len() as u64;
                let object = match key {
                    None => content.into(),
                    Some(key) => key.encrypt(&to, &content)?,
                };
                io::Result::Ok((bytes, sha256_hex(&object), object))
            };
            async move {
                let (bytes, sha256, object) = background::run(read).await??;
                rate_limit.acquire(bytes).await;
                archive.bucket.put(&path, object).await?;
                reporter.add(bytes);
                Ok(Part {
                    name,
                    bytes,
                    sha256,
                })
            }
        })
        .buffered(BACKUP_PARTS_IN_FLIGHT)
        .try_collect()
        .await
}

/// Returns the manifest without its parts and checksum.
fn describe(snapshot: &Export, spec: &BackupSpec, key: Option<&Key>) -> Result<Manifest, Error> {
    let described = Described::of(&snapshot.source.header, key.is_some()).map_err(corrupt)?;
    let id = match key {
        None => snapshot.id.clone(),
        // The same snapshot encrypted again gives different bytes, so each attempt needs its own parts. The
        // snapshot's id would also reveal something about the content.
        Some(_) => host::random_uuid().simple().to_string(),
    };
    let encryption = key.map(|key| Encryption {
        key_id: key.id.clone(),
    });
    Ok(Manifest {
        format: Manifest::format_of(encryption.as_ref(), spec.asked_by.as_ref()),
        name: spec.name.clone(),
        lineage: snapshot.source.header.identity.clone(),
        created_at_ms: spec.created_at_ms,
        created_by: spec.created_by.clone(),
        log_id: described.log_id,
        wall_time_ms: described.wall_time_ms,
        membership: described.membership,
        feature_level: described.feature_level,
        snapshot: Snapshot {
            format: SNAPSHOT_FORMAT,
            id,
            bytes: snapshot.bytes,
            state_hash: described.state_hash,
        },
        counts: described.counts,
        parts: Vec::new(),
        encryption,
        asked_by: spec.asked_by.clone(),
        previous: spec.previous.clone(),
        checksum: String::new(),
    })
}

/// Creates the manifest and returns the one in the bucket, whatever the result of the create: its response may have
/// been lost, or another member may have been faster.
async fn finish(archive: &Archive, manifest: Manifest) -> Result<Manifest, Error> {
    let path = archive.manifest(&manifest.name);
    let created = archive.bucket.create(&path, manifest.encode().into()).await;
    let found = find(archive, &manifest.name, manifest.asked_by.as_ref()).await?;
    match (created, found) {
        (_, Some(found)) => {
            if found.snapshot.id != manifest.snapshot.id {
                drop_parts(archive, &manifest).await;
            }
            Ok(found)
        }
        (Err(error), None) => Err(error),
        (Ok(_), None) => Err(Error::unavailable(
            Access::Read,
            archive.name_of(&path),
            "it was created but cannot be found",
        )),
    }
}

/// Deletes parts that no manifest will ever name. If this fails, they are deleted together with the backup.
async fn drop_parts(archive: &Archive, manifest: &Manifest) {
    let parts = manifest.parts.iter();
    let paths = parts.map(|part| archive.part(&manifest.name, &part.name));
    if let Err(error) = archive.bucket.delete_all(paths.collect()).await {
        tracing::warn!(%error, "cannot delete the parts of a duplicate attempt; they stay until the backup is deleted");
    }
}
