//! An open, checked snapshot or checkpoint.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use super::damage::Damage;
use super::export::Parts;
use super::format::{Header, Kind, Position};
use super::payload_files::PayloadFile;
use super::read::{PayloadOffsets, peek, verify};
use super::staged::Staged;
use crate::files::{corrupt, open_shared, remove_if_exists};
use crate::identity::Lineage;
use crate::step::Step;
use state::State;
use state::model::{Feature, PayloadFacts};

/// A finished snapshot or checkpoint, open for reading. It stays readable after its files are removed.
#[derive(Debug, Clone)]
pub struct SnapshotHandle {
    pub header: Arc<Header>,
    /// Derived from a hash of the content: the same id means the same bytes.
    pub id: String,
    pub bytes: u64,
    pub(super) file: Arc<File>,
    pub(super) path: Arc<Path>,
    pub(super) arrived: Option<Arc<ReceivedFiles>>,
    /// Empty unless this process wrote or loaded the snapshot.
    pub(super) payload_offsets: Arc<PayloadOffsets>,
    /// Whether every byte was checked. If not, whoever receives or loads the snapshot checks it.
    pub(super) is_verified: bool,
    pub(crate) content: Content,
    pub(crate) damage: Damage,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// Rows and payloads. The file is its own payload file.
    Snapshot(PayloadFile),
    /// The rows alone.
    Checkpoint {
        files: Arc<[PayloadFile]>,
        /// Set by the first export.
        parts: Arc<OnceLock<Parts>>,
    },
}

/// The files of a received snapshot. Dropping the last handle removes them unless the snapshot was
/// installed.
#[derive(Debug)]
pub(super) struct ReceivedFiles {
    pub content: PathBuf,
    /// Already holds the text of the `installing` marker, because a rename works even on a full disk.
    pub marker: PathBuf,
    pub prepared: Mutex<Option<Prepared>>,
}

/// What a received delta hands to its install.
pub(crate) struct Prepared {
    pub state: State,
    pub lock: OwnedMutexGuard<Staged>,
}

impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prepared").finish_non_exhaustive()
    }
}

impl Drop for ReceivedFiles {
    fn drop(&mut self) {
        for path in [&self.content, &self.marker] {
            if let Err(error) = remove_if_exists(Step::ReceivedRemove, path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove a received snapshot; the next start will");
            }
        }
    }
}

impl SnapshotHandle {
    /// Opens a snapshot file after verifying all of it.
    pub fn open(path: &Path, identity: &Lineage) -> io::Result<SnapshotHandle> {
        SnapshotHandle::open_with(path, identity, Verification::Full)
    }

    pub(super) fn open_with(
        path: &Path,
        identity: &Lineage,
        verification: Verification,
    ) -> io::Result<SnapshotHandle> {
        let file = open_shared(path)?;
        let checked = match verification {
            Verification::Full => verify(&file, path)?,
            Verification::HeaderOnly => peek(&file)?,
        };
        checked.header.check_identity(identity)?;
        let bytes = file.metadata()?.len();
        let file = Arc::new(file);
        let content = match checked.kind {
            Kind::Snapshot => {
                Content::Snapshot(PayloadFile::of_snapshot(&checked.header, &file, bytes))
            }
            Kind::Checkpoint(entries) => {
                let files = entries
                    .into_iter()
                    .map(|entry| PayloadFile::open(path, entry));
                Content::Checkpoint {
                    files: files.collect::<io::Result<_>>()?,
                    parts: Arc::default(),
                }
            }
        };
        Ok(SnapshotHandle {
            content,
            damage: Damage::default(),
            header: Arc::new(checked.header),
            id: checked.id,
            bytes,
            file,
            path: path.into(),
            arrived: None,
            payload_offsets: Arc::default(),
            is_verified: verification == Verification::Full,
        })
    }

    /// Frees the memory of the payload offsets, which only payload reads need.
    pub(super) fn without_offsets(self) -> SnapshotHandle {
        SnapshotHandle {
            payload_offsets: Arc::default(),
            ..self
        }
    }

    pub(crate) fn take_prepared(&self) -> Option<Prepared> {
        self.arrived.as_ref()?.prepared.lock().ok()?.take()
    }

    pub fn position(&self) -> Position {
        self.header.position
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn payload_files(&self) -> &[PayloadFile] {
        match &self.content {
            Content::Snapshot(file) => std::slice::from_ref(file),
            Content::Checkpoint { files, .. } => files,
        }
    }

    /// The size of the next file of this state that this member would write.
    pub fn next_bytes(&self) -> u64 {
        match self.content {
            Content::Snapshot(_) if self.header.meta.feature_level.has(Feature::Checkpoints) => {
                self.bytes - self.header.payload_bytes
            }
            Content::Snapshot(_) | Content::Checkpoint { .. } => self.bytes,
        }
    }

    /// Reads a payload without verifying it. Returns `None` if the files do not have it, or if this process has
    /// neither written nor loaded the snapshot.
    pub fn payload(&self, wanted: &PayloadFacts) -> io::Result<Option<Bytes>> {
        let offset = self.payload_offsets.get(wanted.seq);
        offset
            .map(|offset| self.payload_at(wanted, offset))
            .transpose()
    }

    /// Like `payload`, but it never waits for the disk, and any failure is `None`.
    pub fn cached_payload(&self, wanted: &PayloadFacts) -> Option<Bytes> {
        let offset = self.payload_offsets.get(wanted.seq)?;
        let file = &self.payload_files()[self.file_of(wanted.seq)?].file;
        let mut payload = vec![0; wanted.bytes];
        host::os::read_cached(file, &mut payload, offset).then(|| payload.into())
    }

    pub(super) fn payload_at(&self, wanted: &PayloadFacts, offset: u64) -> io::Result<Bytes> {
        // An empty payload is in no file.
        if wanted.bytes == 0 {
            return Ok(Bytes::new());
        }
        let missing = || corrupt(format!("no file has the payload of task {}", wanted.seq));
        let slot = self.file_of(wanted.seq).ok_or_else(missing)?;
        let PayloadFile { entry, file } = &self.payload_files()[slot];
        if offset.saturating_add(wanted.bytes as u64) > entry.bytes {
            return Err(missing());
        }
        let mut payload = vec![0; wanted.bytes];
        file.read_exact_at(&mut payload, offset)?;
        Ok(payload.into())
    }

    /// Returns an index into `payload_files`.
    pub(crate) fn file_of(&self, seq: u64) -> Option<usize> {
        let slot = self
            .payload_files()
            .partition_point(|file| file.entry.last_seq < seq);
        (slot < self.payload_files().len()).then_some(slot)
    }

    /// Reads up to `length` bytes of the file itself. Returns fewer only at its end.
    pub fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = buffer(self.bytes, offset, length);
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}

pub(super) fn buffer(file_bytes: u64, offset: u64, length: usize) -> Vec<u8> {
    let rest = usize::try_from(file_bytes.saturating_sub(offset));
    vec![0; length.min(rest.unwrap_or(usize::MAX))]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verification {
    Full,
    /// Only the header is checked, and the id is taken from the last hash.
    HeaderOnly,
}
