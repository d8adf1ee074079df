//! Reads a backup's parts as one stream. Prefetches a few, checks each against the manifest, and verifies the whole
//! snapshot on a separate thread.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};
use futures::{StreamExt, TryStreamExt};
use taskstore_proto::v1::BackupPhase;
use tokio::sync::mpsc;

use crate::error::{Access, Error};
use crate::layout::Archive;
use crate::manifest::{Manifest, Part};
use crate::progress::ProgressReporter;
use crate::rate_limit::RateLimit;
use limits::BACKUP_PARTS_READ_AHEAD;
use raft::transport::tls::sha256_hex;
use storage::background;
use storage::snapshot::verify_stream;

/// Reads every part and checks its size and hash. Together they must form the snapshot that the manifest describes,
/// with rows that match its state hash. Writes the bytes to `sink` and returns it. An error names the faulty object.
pub async fn verify_parts<W: Write + Send + 'static>(
    archive: &Archive,
    manifest: &Manifest,
    sink: W,
    rate_limit: &RateLimit,
    reporter: &ProgressReporter,
) -> Result<W, Error> {
    reporter.enter(BackupPhase::Verifying, manifest.snapshot.bytes);
    let (sender, parts) = mpsc::channel(1);
    let verified = background::run(move || {
        let mut input = Assembled {
            parts,
            part: Bytes::new(),
            sink,
            failed: None,
        };
        let checked = verify_stream(&mut input);
        (checked, input.failed, input.sink)
    });
    let mut fetched = futures::stream::iter(0..manifest.parts.len())
        .map(|number| fetch(archive, manifest, &manifest.parts[number], rate_limit))
        .buffered(BACKUP_PARTS_READ_AHEAD);
    while let Some(part) = fetched.try_next().await? {
        reporter.add(part.len() as u64);
        if sender.send(part).await.is_err() {
            break;
        }
    }
    drop(sender);
    let (checked, failed, sink) = verified.await?;
    if let Some(error) = failed {
        return Err(Error::Local(error));
    }
    let object = archive.name_of(&archive.manifest(&manifest.name));
    let invalid = |error| format!("its parts do not form a valid snapshot: {error}");
    let checked = checked.map_err(|error| Error::damaged(&object, invalid(error)))?;
    manifest.check_snapshot(&checked, &object)?;
    Ok(sink)
}

async fn fetch(
    archive: &Archive,
    manifest: &Manifest,
    part: &Part,
    rate_limit: &RateLimit,
) -> Result<Bytes, Error> {
    rate_limit.acquire(part.bytes).await;
    let path = archive.part(&manifest.name, &part.name);
    let bytes = manifest.object_bytes(part);
    let content = archive.bucket.get(&path, bytes).await?;
    let object = archive.name_of(&path);
    if content.len() as u64 != bytes {
        let reason = format!("it has {} bytes instead of {bytes}", content.len());
        return Err(Error::damaged(object, reason));
    }
    let keys = archive.bucket.keys.clone();
    let keys = manifest.encryption.is_some().then_some(keys);
    let (sha256, name) = (part.sha256.clone(), object.clone());
    let checked = background::run(move || {
        if sha256_hex(&content) != sha256 {
            let reason = "its hash does not match the manifest";
            return Err(Error::damaged(name, reason));
        }
        match keys {
            Some(keys) => keys.decrypt(content, &path, &name),
            None => Ok(content),
        }
    });
    checked
        .await
        .map_err(|error| Error::unavailable(Access::Read, &object, error))?
}

/// The parts joined to one stream. Bytes are written to the sink as they are read.
struct Assembled<W> {
    parts: mpsc::Receiver<Bytes>,
    part: Bytes,
    sink: W,
    /// The sink's error. It does not mean that the backup is damaged.
    failed: Option<io::Error>,
}

impl<W: Write> Read for Assembled<W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.is_empty() {
            match host::thread::block_on(self.parts.recv()) {
                Some(part) => self.part = part,
                None => return Ok(0),
            }
        }
        let bytes = buffer.len().min(self.part.len());
        self.part.copy_to_slice(&mut buffer[..bytes]);
        if let Err(error) = self.sink.write_all(&buffer[..bytes]) {
            let kind = error.kind();
            self.failed = Some(error);
            return Err(kind.into());
        }
        Ok(bytes)
    }
}
