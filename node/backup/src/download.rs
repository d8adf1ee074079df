//! Downloads a backup as the snapshot file that it was made from, verifying it in transit and again on disk.

use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::Path;

use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::manifest::Manifest;
use crate::parts::verify_parts;
use crate::progress::ProgressReporter;
use crate::rate_limit::RateLimit;
use crate::verify::read_manifest;
use storage::background::blocking;
use storage::files::Download;
use storage::snapshot::SnapshotHandle;
use storage::watchdog::timed_write;

const BUFFER_BYTES: usize = 256 << 10;

/// Downloads a backup to `to`, which appears only once it is complete and fsynced. Never overwrites a file: fails if
/// `to` exists or appears meanwhile, or if a `.partial` file exists, even one left by a crashed download.
pub async fn download(
    archive: &Archive,
    name: &BackupName,
    to: &Path,
    reporter: &ProgressReporter,
) -> Result<Manifest, Error> {
    let manifest = read_manifest(archive, name).await?;
    if to.try_exists()? {
        return Err(named(to)(io::ErrorKind::AlreadyExists.into()).into());
    }
    let partial = to.with_added_extension("partial");
    let file = Download::create_new(&partial).map_err(named(&partial))?;
    let file = BufWriter::with_capacity(BUFFER_BYTES, file);
    let placed = async {
        let file = verify_parts(archive, &manifest, file, &RateLimit::new(None), reporter).await?;
        let (partial, to, lineage) = (partial.clone(), to.to_owned(), archive.lineage.clone());
        let placed = blocking(move || {
            let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
            file.sync()?;
            SnapshotHandle::open(&partial, &lineage)?;
            timed_write(&to, || place(&partial, &to))
        });
        placed.await.map_err(Error::Local)
    };
    placed
        .await
        .inspect_err(|_| drop(fs::remove_file(&partial)))?;
    Ok(manifest)
}

/// Gives the file its final name. Not every file system has hard links, or a rename that refuses to overwrite. The
/// `.partial` file keeps other downloads away.
fn place(partial: &Path, to: &Path) -> io::Result<()> {
    if fs::symlink_metadata(to).is_ok() {
        return Err(named(to)(io::ErrorKind::AlreadyExists.into()));
    }
    fs::rename(partial, to).map_err(named(to))?;
    let dir = to.parent().filter(|dir| !dir.as_os_str().is_empty());
    let synced = File::open(dir.unwrap_or(Path::new("."))).and_then(|dir| dir.sync_all());
    if synced.is_err() {
        let _ = fs::remove_file(to);
    }
    synced
}

fn named(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No file system links a directory, and some link no file either.
    #[test]
    fn a_download_is_placed_without_a_hard_link() {
        let dir = tempfile::tempdir().unwrap();
        let (partial, to) = (dir.path().join("a.partial"), dir.path().join("a"));
        fs::create_dir(&partial).unwrap();
        place(&partial, &to).unwrap();
        assert!(to.exists() && !partial.exists());
    }
}
