//! The write-ahead log: entries, vote and committed id, stored as frames in a ring of segment files. It is the only
//! complete record of acknowledged entries, so a member that cannot read its whole log does not start Raft (I5).
//!
//! ```text
//! append, vote, truncate, purge ─▶ queue ─▶ writer: one frame = one write + one fdatasync ─▶ callbacks
//!                       │                                       │
//!                       └─▶ ring of recent entries ◀─ read ─▶ segment files (verified)
//! ```

pub mod budget;
pub mod disk;
pub mod erasure;
pub mod frame;
pub mod growth;
pub mod index;
pub mod queue;
pub mod read;
pub mod recovery;
pub mod sector;
pub mod segment;
pub mod writer;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::files::is_damage;
use super::types::LogId;
use limits::{ENTRY_BYTES_MAX, LOG_SEGMENT_MIB_MAX, LOG_SEGMENT_MIB_MIN, scaled};
use sector::SECTOR_BYTES;

const PAGE_BYTES: u32 = 4 << 10;

/// The number and size of the log's files. Their number is fixed when the volume is formatted, and they only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Geometry {
    pub segment_bytes: u32,
    pub segments: u32,
}

impl Geometry {
    /// Splits a budget into segments of 64 MiB. A smaller budget gets about eight smaller segments, each
    /// still large enough for the largest entry.
    pub fn for_budget(budget_bytes: u64) -> Geometry {
        const MIB: u64 = scaled(1 << 20) as u64;
        let mib = (budget_bytes / 8 / MIB).clamp(LOG_SEGMENT_MIB_MIN, LOG_SEGMENT_MIB_MAX);
        let segments = (budget_bytes / (mib * MIB)).clamp(3, u64::from(u32::MAX));
        Geometry {
            segment_bytes: (mib * MIB) as u32,
            segments: segments as u32,
        }
    }

    /// The same number of segments, lengthened to fill at most this budget.
    pub fn grown_to(self, budget_bytes: u64) -> Geometry {
        let bytes = (budget_bytes / u64::from(self.segments)).min(u32::MAX.into()) as u32;
        Geometry {
            segment_bytes: (bytes - bytes % PAGE_BYTES).max(self.segment_bytes),
            ..self
        }
    }

    pub fn sectors(&self) -> usize {
        self.segment_bytes as usize / SECTOR_BYTES
    }

    pub fn budget_bytes(&self) -> u64 {
        u64::from(self.segment_bytes) * u64::from(self.segments)
    }

    pub fn entry_bytes_max(&self) -> usize {
        writer::room_bytes(self.sectors()).min(ENTRY_BYTES_MAX)
    }

    /// The bytes that entries may fill. The last free segment is kept for votes and purges.
    pub fn usable_bytes(&self) -> u64 {
        self.budget_bytes() - u64::from(self.segment_bytes)
    }

    /// Checks that there are at least three segments: one being written, one being prepared, and one kept
    /// for the votes and purges of a full log.
    pub fn check(&self) -> io::Result<()> {
        let segment_bytes = self.segment_bytes as usize;
        if self.segments >= 3 && segment_bytes > 0 && segment_bytes.is_multiple_of(SECTOR_BYTES) {
            return Ok(());
        }
        Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "a log needs at least 3 segments of whole sectors",
        ))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Acknowledged data is missing, or the files are too corrupt to rule that out.
    #[error("the log is damaged: {0}")]
    Damage(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LogError {
    pub fn damage(reason: impl ToString) -> LogError {
        LogError::Damage(reason.to_string())
    }

    /// Classifies a failed read of `what`. Data that the disk cannot return is damage; other errors may be transient.
    pub fn of_read(what: &str, error: io::Error) -> LogError {
        match is_damage(&error) {
            true => LogError::Damage(format!("{what} cannot be read: {error}")),
            false => LogError::Io(error),
        }
    }
}

/// Returns `LogError::Damage` early. Takes `format!` arguments.
macro_rules! bail_damage {
    ($($reason:tt)+) => {
        return Err($crate::log::LogError::Damage(format!($($reason)+)))
    };
}
pub(crate) use bail_damage;

/// Called once if the log, the vote or the identity cannot be written. Production exits the process (I6); tests record
/// the call.
pub type FatalHook = Arc<dyn Fn(&'static str, &io::Error) + Send + Sync>;

/// Called once the first frame is durable, before it is acknowledged.
pub type FirstFrameHook = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// Called with the purge point once it is durable.
pub type PurgedHook = Arc<dyn Fn(LogId) -> io::Result<()> + Send + Sync>;

/// Called with the duration of one write and its fsync.
pub type WroteHook = Arc<dyn Fn(Duration) + Send + Sync>;

/// Hooks that the writer calls on its own thread, before it acknowledges a frame.
pub struct LogHooks {
    /// Called before the first frame of this run is acknowledged. It records that an empty log now means
    /// lost data.
    pub first_frame: Option<FirstFrameHook>,
    pub purged: Option<PurgedHook>,
    pub wrote: Option<WroteHook>,
    pub fatal: FatalHook,
}

impl LogHooks {
    pub fn only_fatal(fatal: FatalHook) -> LogHooks {
        LogHooks {
            first_frame: None,
            purged: None,
            wrote: None,
            fatal,
        }
    }
}

/// The production hook. It exits immediately, so that no response depends on state that may not be durable.
pub fn end_process() -> FatalHook {
    Arc::new(|what, error| {
        tracing::error!(what, %error, "storage failed; exiting");
        eprintln!("storage failed ({what}): {error}; exiting");
        host::exit(74)
    })
}
