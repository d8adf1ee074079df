//! Names every operation that changes a file or directory. Each goes through `run_step`, which in production only runs
//! it. In tests, a watcher inspects the disk before and after the operation, or makes it fail.
//!
//! Each new call site needs its own step. A test fails if an operation has no step, or if no crash was simulated at a
//! step.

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
    // Cleanup before and after an identity rewrite.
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
    // Log recovery.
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
    // Opening the snapshot directory.
    SnapshotsFolder,
    HalfCutRemove,
    OlderBadRemove,
    BadRename,
    BadSync,
    // Taking a snapshot.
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
    // Opening the store.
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
