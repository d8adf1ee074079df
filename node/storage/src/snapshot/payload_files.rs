//! Payload files: the payloads of a range of tasks, back to back. Only a repair changes a file. It has no header and no
//! checksums, because a checkpoint has the offset, length and hash of each payload. So a snapshot can serve as one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use crc32c::{Crc32cReader, Crc32cWriter};
use rustix::fs::{Advice, fadvise};

use super::format::{BLOCK_BYTES, FileEntry, Header};
use super::read::FileAt;
use crate::files::{WritableFile, bail_corrupt, if_exists, paths_in, remove_if_exists};
use crate::step::Step;

const EXTENSION: &str = ".payloads";

#[derive(Debug, Clone)]
pub struct PayloadFile {
    pub entry: FileEntry,
    pub file: Arc<File>,
}

impl PayloadFile {
    pub fn open(checkpoint: &Path, entry: FileEntry) -> io::Result<PayloadFile> {
        let name = name(entry.number);
        match if_exists(File::open(checkpoint.with_file_name(&name)))? {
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
    let remove = |number| remove_if_exists(Step::PayloadsRemove, &dir.join(name(number)));
    numbers.into_iter().try_for_each(remove)
}

/// Writes a file, syncs it and reads it back from the disk.
pub fn write(path: &Path, payloads: impl Iterator<Item = io::Result<Bytes>>) -> io::Result<()> {
    let file = WritableFile::create_new(Step::PayloadsCreate, path)?;
    let mut out = BufWriter::with_capacity(
        BLOCK_BYTES,
        Crc32cWriter::new(file.writer(Step::PayloadsWrite)),
    );
    for payload in payloads {
        out.write_all(&payload?)?;
    }
    out.flush()?;
    file.sync(Step::PayloadsSync)?;
    fadvise(file.file(), 0, None, Advice::DontNeed)?;
    let mut read =
        io::BufReader::with_capacity(BLOCK_BYTES, Crc32cReader::new(FileAt::new(file.file())));
    io::copy(&mut read, &mut io::sink())?;
    if read.get_ref().crc32c() != out.get_ref().crc32c() {
        bail_corrupt!("{} does not hold what was written", path.display());
    }
    Ok(())
}
