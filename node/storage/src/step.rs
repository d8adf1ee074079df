//! Names every operation that changes a file or directory. Each goes through `run_step`, which in production only times
//! it. In tests, a watcher inspects the disk before and after the operation, or makes it fail.
//!
//! Each new call site needs its own step. A test fails if an operation has no step, or if no crash was simulated at a
//! step.

use std::path::Path;

use crate::watchdog::{Call, Watchdog};

pub mod simulated;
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
    StoreDirNamesSync,
    SnapshotNamesSync,
    UnusedCurrentRemove,
    UnusedCurrentSync,
    UnfinishedRemove,
    SnapshotsDirectory,
    StampWrite,
    CurrentReplace,
    StoreDirRename,
    StoreDirSync,
    StampChange,
    // Cleanup before and after an identity rewrite.
    FreeScratchRemove,
    FreeFileRemove,
    OldStoreDirEmpty,
    OldStoreDirRemove,
    OldStoreDirSync,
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
    LogDropCache,
    TornCut,
    TornSync,
    LogTailSync,
    LogDirectorySync,
    // Normal operation of the log.
    FrameWrite,
    FrameSync,
    StaleSectorsZero,
    StaleSectorsSync,
    LogMarkWrite,
    LogMarkSync,
    // Growth of the log.
    GrowthOpen,
    GrowthReserve,
    GrowthSync,
    TrimOpen,
    TrimResize,
    // Opening the snapshot directory.
    SnapshotsOpen,
    SnapshotsOpenSync,
    PartialSnapshotRemove,
    OlderBadRemove,
    BadRename,
    BadSync,
    // Taking a snapshot.
    SnapshotCreate,
    SnapshotWrite,
    SnapshotSync,
    SnapshotRemove,
    PublishRename,
    PublishSync,
    OldSnapshotRemove,
    BallastCreate,
    BallastResize,
    BallastReserve,
    BallastRemove,
    // Payload files.
    PayloadsCreate,
    PayloadsWrite,
    PayloadsSync,
    PayloadsLink,
    PayloadNamesSync,
    PayloadsRemove,
    FallbackRemove,
    PayloadsExtend,
    PayloadsRepair,
    // Receiving a snapshot.
    OtherTransferRemove,
    TransferOpen,
    ChunkWrite,
    TransferSync,
    TransferRestart,
    ReceivedMarkerWrite,
    ReceivedRename,
    ReceivedRemove,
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
    // Probing an idle disk.
    ProbeOpen,
    ProbeWrite,
    ProbeSync,
}

impl Step {
    /// Whether the step is part of a call that is timed as a whole.
    fn is_part_of_sync(self) -> bool {
        use Step::*;
        matches!(
            self,
            FrameWrite
                | FrameSync
                | LogMarkWrite
                | LogMarkSync
                | ProbeOpen
                | ProbeWrite
                | ProbeSync
        )
    }
}

/// The kind of an operation, and the path that it changes.
#[derive(Debug, Clone, Copy)]
pub enum FileOp<'a> {
    Create(&'a Path),
    /// With the offset and the length.
    Write(&'a Path, u64, usize),
    Resize(&'a Path),
    /// With the size.
    Reserve(&'a Path, u64),
    Sync(&'a Path),
    /// Also a hard link: an existing file gets this name.
    Rename(&'a Path),
    Remove(&'a Path),
    MakeDirectory(&'a Path),
    SyncDirectory(&'a Path),
}

impl FileOp<'_> {
    pub fn path(&self) -> &Path {
        match self {
            FileOp::Create(path)
            | FileOp::Write(path, ..)
            | FileOp::Resize(path)
            | FileOp::Reserve(path, _)
            | FileOp::Sync(path)
            | FileOp::Rename(path)
            | FileOp::Remove(path)
            | FileOp::MakeDirectory(path)
            | FileOp::SyncDirectory(path) => path,
        }
    }
}

#[inline(always)]
pub fn run_step<T>(
    step: Step,
    file_op: FileOp<'_>,
    operation: impl FnOnce() -> std::io::Result<T>,
) -> std::io::Result<T> {
    let _timer = match step.is_part_of_sync() {
        true => None,
        false => Watchdog::time_at(file_op.path(), Call::BulkWrite),
    };
    if host::IS_SIMULATED {
        return simulated::run_step(step, file_op, operation);
    }
    #[cfg(any(test, feature = "testing"))]
    return watch::run_step(step, file_op, operation);
    #[cfg(not(any(test, feature = "testing")))]
    operation()
}

/// Reads are no steps, but the simulator's disk can delay them.
#[inline(always)]
pub(crate) fn before_read() {
    if let Some(disk) = host::provided::<simulated::Disk>() {
        (disk.before_read)();
    }
}
