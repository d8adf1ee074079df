//! Verifies a backup from the bucket alone: the manifest, every part, and the snapshot that the parts form.

use std::io;

use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::manifest::Manifest;
use crate::parts::verify_parts;
use crate::progress::ProgressReporter;
use crate::rate_limit::RateLimit;
use limits::BACKUP_MANIFEST_BYTES_MAX;

/// Reads the manifest of this name and checks it, but not the parts.
pub async fn read_manifest(archive: &Archive, name: &BackupName) -> Result<Manifest, Error> {
    let path = archive.manifest(name);
    let bytes = archive.bucket.get(&path, BACKUP_MANIFEST_BYTES_MAX).await?;
    Manifest::decode(&bytes, &archive.name_of(&path), &archive.lineage, name)
}

/// Verifies a backup. Needs neither disk space nor memory for the state. An error names the object that is wrong.
pub async fn verify(
    archive: &Archive,
    name: &BackupName,
    reporter: &ProgressReporter,
) -> Result<Manifest, Error> {
    let manifest = read_manifest(archive, name).await?;
    let unlimited = RateLimit::new(None);
    verify_parts(archive, &manifest, io::sink(), &unlimited, reporter).await?;
    Ok(manifest)
}
