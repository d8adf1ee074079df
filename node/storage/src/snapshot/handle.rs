//! An open, checked snapshot file.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::{Header, Position};
use super::read::{PayloadOffsets, peek, verify};
use crate::files::remove_if_exists;
use crate::identity::Lineage;
use crate::step::Step;

/// A finished snapshot file, open for reading. It stays readable after its name is removed.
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
}

/// The files of a received snapshot. Dropping the last handle removes them unless the snapshot was
/// installed.
#[derive(Debug)]
pub(super) struct ReceivedFiles {
    pub content: PathBuf,
    /// Already holds the text of the `installing` marker, because a rename works even on a full disk.
    pub marker: PathBuf,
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
        let file = File::open(path)?;
        let checked = match verification {
            Verification::Full => verify(&file)?,
            Verification::HeaderOnly => peek(&file)?,
        };
        checked.header.check_identity(identity)?;
        let bytes = file.metadata()?.len();
        Ok(SnapshotHandle {
            header: Arc::new(checked.header),
            id: checked.id,
            bytes,
            file: Arc::new(file),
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

    pub fn position(&self) -> Position {
        self.header.position
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads up to `length` bytes from `offset`. Returns fewer only at the end of the file.
    pub fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let rest = self.bytes.saturating_sub(offset);
        let mut bytes = vec![0; length.min(usize::try_from(rest).unwrap_or(usize::MAX))];
        std::os::unix::fs::FileExt::read_exact_at(&*self.file, &mut bytes, offset)?;
        Ok(bytes)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verification {
    Full,
    /// Only the header is checked, and the id is taken from the last hash.
    HeaderOnly,
}
