//! Lengthens the segment files while the log is in use. Their number stays, so every generation keeps its file, and no
//! frame moves. An older segment then ends in zeros, as if its last frame had not fitted.
//!
//! ```text
//! all files preallocated ─▶ fsynced ─▶ the stamp names the new size ─▶ the writer may use it
//! ```
//!
//! After a crash, the files have the stamp's size or more, and only zeros beyond it.

use std::io;
use std::sync::atomic::Ordering;

use super::Geometry;
use super::disk::Disk;
use super::segment::Segments;
use crate::files::WritableFile;
use crate::step::Step;

#[derive(Debug, thiserror::Error)]
pub enum GrowthError {
    /// The log keeps its size, for example because the disk is full or has no `fallocate`.
    #[error(transparent)]
    NotReserved(io::Error),
    /// The process must exit (I6).
    #[error(transparent)]
    NotDurable(io::Error),
}

impl<D: Disk> Segments<D> {
    /// `stamp` must durably record the new size. Calls must not overlap.
    pub(crate) fn grow(
        &self,
        to: Geometry,
        stamp: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), GrowthError> {
        let reserve = |path| {
            let file = WritableFile::open_existing(Step::GrowthOpen, path)?;
            file.reserve(Step::GrowthReserve, to.segment_bytes.into())?;
            Ok(file)
        };
        let files: Vec<WritableFile> = match self.paths().map(reserve).collect() {
            Ok(files) => files,
            Err(error) => {
                self.trim().map_err(GrowthError::NotReserved)?;
                return Err(GrowthError::NotReserved(error));
            }
        };
        let synced = files.iter().try_for_each(|it| it.sync(Step::GrowthSync));
        let stamped = synced.and_then(|()| stamp());
        stamped.map_err(GrowthError::NotDurable)?;
        self.segment_bytes
            .store(to.segment_bytes, Ordering::Release);
        Ok(())
    }

    /// Frees the space that an unfinished growth has reserved.
    pub(crate) fn trim(&self) -> io::Result<()> {
        let bytes = self.geometry().segment_bytes.into();
        self.paths().try_for_each(|path| {
            WritableFile::open_existing(Step::TrimOpen, path)?.resize(Step::TrimResize, bytes)
        })
    }

    pub(crate) fn has_unfinished_growth(&self) -> bool {
        self.has_unfinished_growth
    }
}
