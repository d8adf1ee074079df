//! Payload files: the payloads of a range of tasks, back to back. Only a repair changes a file. It has no header and no
//! checksums, because a checkpoint has the offset, length and hash of each payload. So a snapshot can serve as one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crc32c::{Crc32cReader, crc32c_append};
use host::os::{Advice, advise};

use super::format::{BLOCK_BYTES, FileEntry, Header};
use super::read::FileAt;
use crate::files::{
    WritableFile, bail_corrupt, if_exists, open_shared, paths_in, remove_gradually,
};
use crate::step::Step;
use limits::PAYLOAD_FILE_BYTES;
use state::format::Tables;

const EXTENSION: &str = ".payloads";

#[derive(Debug, Clone)]
pub struct PayloadFile {
    pub entry: FileEntry,
    pub file: Arc<File>,
}

impl PayloadFile {
    pub fn open(checkpoint: &Path, entry: FileEntry) -> io::Result<PayloadFile> {
        let name = name(entry.number);
        match if_exists(open_shared(&checkpoint.with_file_name(&name)))? {
            Some(file) if file.metadata()?.len() >= entry.bytes => Ok(PayloadFile {
                entry,
                file: file.into(),
            }),
            Some(_) => bail_corrupt!("{name} does not have its {} bytes", entry.bytes),
            None => bail_corrupt!("{name} is missing"),
        }
    }

    /// It has the number 0, which no real payload file has.
    pub fn of_snapshot(header: &Header, file: &Arc<File>, bytes: u64) -> PayloadFile {
        let entry = FileEntry {
            number: 0,
            last_seq: header.meta.last_seq,
            bytes,
            created_ms: header.meta.wall_time_ms.0,
        };
        PayloadFile {
            entry,
            file: file.clone(),
        }
    }

    /// `owner` is the path of the snapshot or checkpoint.
    pub fn path(&self, owner: &Path) -> PathBuf {
        match self.entry.number {
            0 => owner.into(),
            number => owner.with_file_name(name(number)),
        }
    }
}

pub fn name(number: u64) -> String {
    format!("{number:010}{EXTENSION}")
}

pub fn numbers_in(dir: &Path) -> io::Result<BTreeSet<u64>> {
    let number = |path: &PathBuf| {
        path.file_name()?
            .to_str()?
            .strip_suffix(EXTENSION)?
            .parse()
            .ok()
    };
    Ok(paths_in(dir)?.iter().filter_map(number).collect())
}

pub fn remove(dir: &Path, numbers: impl IntoIterator<Item = u64>) -> io::Result<()> {
    let remove = |number| remove_file(&dir.join(name(number)));
    numbers.into_iter().try_for_each(remove)
}

fn remove_file(path: &Path) -> io::Result<()> {
    remove_gradually(Step::PayloadsRemove, path)
}

/// A payload file that no checkpoint names yet. A checkpoint, a spill or a transfer writes it.
#[derive(Debug, Clone)]
pub struct NewFile {
    pub file: Arc<WritableFile>,
    pub last_seq: u64,
    pub bytes: u64,
    checksum: u32,
}

impl NewFile {
    pub fn create(path: &Path) -> io::Result<NewFile> {
        Ok(NewFile {
            file: WritableFile::create_new(Step::PayloadsCreate, path)?.into(),
            last_seq: 0,
            bytes: 0,
            checksum: 0,
        })
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= PAYLOAD_FILE_BYTES
    }

    /// Appends consecutive payloads, up to that of task `last_seq`.
    pub fn append(&mut self, payloads: &[u8], last_seq: u64) -> io::Result<()> {
        self.file
            .append(Step::PayloadsWrite, payloads, self.bytes)?;
        self.checksum = crc32c_append(self.checksum, payloads);
        (self.last_seq, self.bytes) = (last_seq, self.bytes + payloads.len() as u64);
        Ok(())
    }

    /// Syncs the file and reads it back from the disk.
    pub fn finish(&self) -> io::Result<()> {
        let file = &self.file;
        file.sync(Step::PayloadsSync)?;
        advise(file.file(), Advice::DontNeed)?;
        // Read-ahead would put megabytes in front of the log's next sync.
        advise(file.file(), Advice::Random)?;
        let read = Crc32cReader::new(FileAt::timed(file.file(), file.path()));
        let mut read = io::BufReader::with_capacity(BLOCK_BYTES, read);
        io::copy(&mut read, &mut io::sink())?;
        if read.get_ref().crc32c() != self.checksum {
            bail_corrupt!("{} does not hold what was written", file.path().display());
        }
        Ok(())
    }

    /// No clone may be in use.
    pub fn remove(self) -> io::Result<()> {
        remove_file(self.file.path())
    }

    /// The file's entry in a checkpoint of this state. A spill may have continued with newer tasks.
    pub(super) fn entry(&self, number: u64, tables: &Tables) -> FileEntry {
        let meta = &tables.meta;
        FileEntry {
            number,
            last_seq: self.last_seq.min(meta.last_seq),
            bytes: self.bytes,
            created_ms: meta.wall_time_ms.0,
        }
    }
}
