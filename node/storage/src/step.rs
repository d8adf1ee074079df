//! Names every place where the storage changes a file or a directory. Each operation goes through `take`.
//! In production, `take` only runs the operation. In tests, a watcher sees the disk before and after it,
//! or makes it fail.
//!
//! Each new place needs a new step. A test fails if no crash was simulated at a step, or if an operation
//! has no step.

use std::path::Path;

#[cfg(any(test, feature = "testing"))]
pub use watch::take;

#[cfg(test)]
mod tests;
#[cfg(any(test, feature = "testing"))]
pub mod watch;

macro_rules! steps {
    ($($step:ident),* $(,)?) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Step { $($step),* }

        #[cfg(any(test, feature = "testing"))]
        impl Step {
            pub const ALL: &[Step] = &[$(Step::$step),*];
        }
    };
}

steps! {
    // The volume and its stamp.
    VolumeDirectory,
    VolumeLock,
    VolumeSync,
    HomeNamesSync,
    SnapshotNamesSync,
    UnusedCurrentRemove,
    UnusedCurrentSync,
    UnfinishedRemove,
    SnapshotsDirectory,
    StampWrite,
    CurrentReplace,
    HomeRename,
    HomeSync,
    StampChange,
    // Clean-up before and after a rewrite of the identity.
    SpareScratchRemove,
    SpareFileRemove,
    OldHomeEmpty,
    OldHomeRemove,
    OldHomeSync,
    // Creation of the log's files.
    LogDirectory,
    SegmentCreate,
    SegmentReserve,
    SegmentFill,
    SegmentSync,
    SegmentResize,
    SegmentResizeSync,
    LaterOpen,
    LaterReserve,
    LaterSync,
    MarkCreate,
    MarkFill,
    MarkSync,
    LogNamesSync,
    // Start of the log.
    LogForgetCached,
    TornCut,
    TornSync,
    LogTailSync,
    LogDirectorySync,
    // Normal operation of the log.
    FrameWrite,
    FrameSync,
    NextSegmentZero,
    NextSegmentSync,
    LogMarkWrite,
    LogMarkSync,
    // Start of the snapshot folder.
    SnapshotsFolder,
    HalfCutRemove,
    OlderBadRemove,
    BadRename,
    BadSync,
    // Cutting a snapshot.
    CutCreate,
    CutWrite,
    CutSync,
    CutRemove,
    PublishRename,
    PublishSync,
    OldSnapshotRemove,
    BallastCreate,
    BallastResize,
    BallastReserve,
    BallastRemove,
    // Receiving a snapshot.
    OtherTransferRemove,
    TransferOpen,
    ChunkWrite,
    TransferSync,
    TransferRestart,
    ArrivedMarkerWrite,
    ArrivedRename,
    ArrivedRemove,
    // Installing a snapshot.
    CopyCreate,
    CopyWrite,
    CopySync,
    MarkerRename,
    MarkerSync,
    MarkerReplace,
    MarkerRemove,
    MarkerRemoveSync,
    // Start of the store.
    ScratchRemove,
}

/// The kind of an operation, and the path that it changes.
#[derive(Debug, Clone, Copy)]
pub enum Act<'a> {
    Create(&'a Path),
    Write(&'a Path),
    Resize(&'a Path),
    Reserve(&'a Path),
    Sync(&'a Path),
    Rename(&'a Path),
    Remove(&'a Path),
    MakeDirectory(&'a Path),
    SyncDirectory(&'a Path),
}

impl Act<'_> {
    pub fn path(&self) -> &Path {
        match self {
            Act::Create(path)
            | Act::Write(path)
            | Act::Resize(path)
            | Act::Reserve(path)
            | Act::Sync(path)
            | Act::Rename(path)
            | Act::Remove(path)
            | Act::MakeDirectory(path)
            | Act::SyncDirectory(path) => path,
        }
    }
}

#[cfg(not(any(test, feature = "testing")))]
#[inline(always)]
pub fn take<T>(
    _: Step,
    _: Act<'_>,
    operation: impl FnOnce() -> std::io::Result<T>,
) -> std::io::Result<T> {
    operation()
}
