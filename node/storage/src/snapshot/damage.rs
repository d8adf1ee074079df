//! Detects damaged payload files.
//!
//! A start reads only the rows of a checkpoint. Whoever finds damage later leaves a marker, and the member exits. With
//! that marker, a start verifies every payload: it falls back to the older checkpoint, or reports the volume as damaged.

use std::io;
use std::path::Path;

use bytes::Bytes;
use rustix::fs::{Advice, fadvise};

use super::SnapshotHandle;
use super::format::Record;
use super::handle::Content;
use super::read::{Blocks, FileAt};
use crate::files::{WritableFile, corrupt, is_damage, remove_if_exists};
use crate::step::Step;
use state::format::Row;

const MARKER: &str = "verify-payloads";

pub fn is_marked(dir: &Path) -> bool {
    dir.join(MARKER).exists()
}

pub fn unmark(dir: &Path) -> io::Result<()> {
    match is_marked(dir) {
        true => remove_if_exists(Step::DamageUnmark, &dir.join(MARKER)),
        false => Ok(()),
    }
}

impl SnapshotHandle {
    /// Leaves the marker if a read has found damage. A snapshot needs none, because every start verifies all of it.
    pub(crate) fn report_damage<T>(&self, read: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &read
            && is_damage(error)
            && let Content::Checkpoint { .. } = self.content
        {
            tracing::error!(path = %self.path.display(), %error, "a checkpoint or one of its payload files is damaged");
            // If the marker is lost, the damage is found again.
            WritableFile::create(Step::DamageMark, &self.path.with_file_name(MARKER))?;
        }
        read
    }

    pub(super) fn verify_payload_files(&self) -> io::Result<()> {
        if let Content::Snapshot(_) = self.content {
            return Ok(());
        }
        let blocks = Blocks::begin(FileAt::new(&self.file))?;
        blocks
            .each(|record, _| self.verified_payload(&record).map(drop))
            .map(drop)
    }

    /// Reads the payload of a checkpoint's record. An error names the task, so that the user can delete it.
    pub(super) fn verified_payload(&self, record: &Record) -> io::Result<Option<Bytes>> {
        let (Row::Task(task), Some(wanted)) = (&record.row, record.row.payload()) else {
            return Ok(None);
        };
        match self.payload_at(&wanted, record.payload_offset()?) {
            Ok(payload) if wanted.check(&payload).is_ok() => Ok(Some(payload)),
            Err(error) if !is_damage(&error) => Err(error),
            _ => Err(corrupt(format!(
                "the payload of task {:?} is damaged",
                task.id.to_text()
            ))),
        }
    }

    /// Makes the next reads of payloads come from the disk.
    pub(crate) fn drop_cached_payloads(&self) -> io::Result<()> {
        let mut files = self.payload_files().iter();
        Ok(files.try_for_each(|it| fadvise(&it.file, 0, None, Advice::DontNeed))?)
    }
}
