//! Computes the initial state of a restored store: a backup, plus the log after it up to the target. Never writes to
//! the bucket.
//!
//! ```text
//! newest backup up to the target ─▶ snapshot file, verified ─▶ state ─▶ + log after it ─▶ state, last log id
//!                                   (unlinked once open)                (payloads are re-read when needed)
//! ```

mod reread;
pub mod reservations;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::reread::Segments;
use crate::bucket::Bucket;
use crate::download::download;
use crate::error::{Access, Error};
use crate::heartbeat;
use crate::layout::{Archive, BackupName};
use crate::list::{Listed, State, backups, complete, written_ms};
use crate::log::replay::{RecoveryTarget, ReplaySummary, replay};
use crate::manifest::Manifest;
use crate::progress::ProgressReporter;
use crate::verify::read_manifest;
use storage::background::blocking;
use storage::identity::{Lineage, Volume};
use storage::log::end_process;
use storage::rewrite::payloads::Payloads;
use storage::rewrite::replay::Replay;
use storage::rewrite::{RecoveredState, Successor, rewrite};
use storage::snapshot::{Position, SnapshotHandle};
use storage::types::Entry;
use storage::version::{bounds, feature_level_known};
use storage::watchdog::timed_write;

const SNAPSHOT: &str = "backup.snapshot";

/// The lineage, backup and recovery target to restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSource {
    pub lineage: Lineage,
    /// `None` means the newest backup that is not beyond `upto`.
    pub backup: Option<BackupName>,
    pub upto: RecoveryTarget,
}

/// Summary of a restored state, for display and comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreSummary {
    pub lineage: Lineage,
    pub backup: BackupName,
    /// The last restored entry, from the backup or from the log after it.
    pub log_id: Position,
    /// The old store's clock at `log_id`.
    pub wall_time_ms: u64,
    /// Hash of the state at `log_id`, before it is changed for the new store.
    pub state_hash: String,
    pub tasks: u64,
    /// The target time is later than everything in the bucket.
    #[serde(default)]
    pub is_end: bool,
    /// A standby was promoted from a sealed state, so no acknowledged write is missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lossless: bool,
    /// The old store had access rules. The new one does not inherit them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_access_rules: bool,
}

pub struct Restored {
    pub facts: RestoreSummary,
    /// The full name of the manifest, for errors.
    object: String,
    /// The manifest of the backup that the restore began with. Its state hash is filled in even if the backup is
    /// encrypted.
    pub backup: Manifest,
    pub rescued: RecoveredState,
    pub payloads: Payloads,
}

impl Restored {
    /// Writes the state to the volume, for the successor. The volume keeps its old content until this returns. Payloads
    /// are re-read from the bucket.
    pub async fn settle(self, volume: &Arc<Volume>, successor: Successor) -> Result<(), Error> {
        let (state, payloads) = (self.rescued, self.payloads);
        let written = rewrite(volume, successor, state, payloads, end_process());
        written.await.map_err(|error| match error.kind() {
            ErrorKind::InvalidData => Error::damaged(self.object, error.to_string()),
            _ => error.into(),
        })
    }
}

/// Restores a state. The snapshot needs space in `dir` until the result is dropped. An error names the object
/// that is wrong or missing.
pub async fn restore(
    bucket: &Bucket,
    source: &RestoreSource,
    dir: &Path,
    reporter: &ProgressReporter,
) -> Result<Restored, Error> {
    let archive = Archive {
        bucket: bucket.clone(),
        lineage: source.lineage.clone(),
    };
    let shipped = match (source.upto, &source.backup) {
        (RecoveryTarget::Latest, None) => heartbeat::shipped(&archive).await?,
        _ => 0,
    };
    let chosen = choose(&archive, source).await?;
    let object = archive.name_of(&archive.manifest(&chosen.name));
    let (found, known) = (chosen.feature_level, feature_level_known());
    if found > known {
        return Err(Error::newer(object, "feature level", found.0, known.0));
    }
    let file = dir.join(SNAPSHOT);
    let mut manifest = download(&archive, &chosen.name, &file, reporter).await?;
    let lineage = source.lineage.clone();
    let loaded = blocking(move || {
        let handle = SnapshotHandle::open(&file, &lineage)?;
        // Unlink the open file, so that nothing is left behind however the restore ends.
        timed_write(&file, || fs::remove_file(&file))?;
        let loaded = Replay::begin(Some(&handle), lineage.incarnation, bounds())?;
        io::Result::Ok((handle.header.state_hash, loaded))
    });
    let (state_hash, mut state) = loaded.await?;
    manifest.snapshot.state_hash = format!("{state_hash:032x}");
    let mut segments = Segments::default();
    let each = |first_index: u64, entry: Entry| {
        let index = entry.log_id.index;
        segments.add(first_index, &entry);
        reporter.applying(&source.lineage, index);
        // Applying an entry reads no other data. So the entry itself is wrong, or a newer version wrote it.
        state.apply(entry).map_err(|error| {
            let reason = format!("entry {index} cannot be applied: {error}");
            Error::damaged(archive.segment_name(first_index), reason)
        })
    };
    let reached = replay(&archive, manifest.log_id, source.upto, each).await;
    reporter.idle();
    let reached = reached?;
    let is_all = match source.upto {
        RecoveryTarget::Index(_) => true,
        // Naming a backup without a target means the end of the chain after that backup.
        RecoveryTarget::Latest => source.backup.is_some() || reached.starts_chain.is_none(),
        RecoveryTarget::WallTimeMs(_) => !reached.is_end,
    };
    if !is_all {
        check_no_gap(&archive, &manifest, source.upto, &reached).await?;
    }
    heartbeat::require_shipped(&archive, reached.last.index, shipped)?;
    let (mut state, last, payloads) = state.finish(segments.reader(archive));
    let last = last.filter(|last| Position::of(*last) == reached.last);
    let elsewhere = || Error::damaged(&object, "its snapshot ends at a different log entry");
    let last = last.ok_or_else(elsewhere)?;
    let facts = RestoreSummary {
        lineage: source.lineage.clone(),
        backup: manifest.name.clone(),
        log_id: reached.last,
        wall_time_ms: reached.wall_time_ms.max(manifest.wall_time_ms),
        state_hash: format!("{:032x}", state.hash()),
        tasks: state.tables().tasks.len() as u64,
        is_end: reached.is_end && is_after_end(source.upto, &manifest, &reached),
        lossless: false,
        had_access_rules: state.access().is_some(),
    };
    state.reset_access();
    state.reset_takeover();
    Ok(Restored {
        facts,
        object,
        backup: manifest,
        rescued: RecoveredState {
            state,
            last,
            term: last.leader_id.term,
        },
        payloads,
    })
}

/// Selects the base backup. An unreadable backup is skipped only if it is older than the selected one, because a newer
/// one may hold data that no other backup has.
pub async fn choose(archive: &Archive, source: &RestoreSource) -> Result<Manifest, Error> {
    let Some(name) = &source.backup else {
        return choose_among(archive, source.upto, backups(archive).await?).await;
    };
    let manifest = read_manifest(archive, name).await?;
    match is_beyond(&manifest, source.upto) {
        true => Err(too_early(&manifest, source.upto)),
        false => Ok(manifest),
    }
}

fn is_beyond(backup: &Manifest, upto: RecoveryTarget) -> bool {
    match upto {
        RecoveryTarget::Latest => false,
        RecoveryTarget::Index(index) => backup.log_id.index > index,
        RecoveryTarget::WallTimeMs(moment_ms) => backup.wall_time_ms > moment_ms,
    }
}

fn too_early(backup: &Manifest, upto: RecoveryTarget) -> Error {
    let field = match upto {
        RecoveryTarget::WallTimeMs(_) => "time",
        RecoveryTarget::Latest | RecoveryTarget::Index(_) => "index",
    };
    Error::invalid(field, at_least(backup))
}

pub(crate) async fn choose_among(
    archive: &Archive,
    upto: RecoveryTarget,
    all: Vec<Listed>,
) -> Result<Manifest, Error> {
    let mut unreadable = Vec::new();
    let mut oldest = None;
    let mut chosen: Option<Box<Manifest>> = None;
    for listed in all {
        match listed.state {
            State::Complete(manifest) if is_beyond(&manifest, upto) => {
                oldest.get_or_insert(manifest);
            }
            State::Complete(manifest) => chosen = Some(manifest),
            State::Unreadable(error) => unreadable.push((listed.name, error)),
            State::Unfinished { .. } => {}
        }
    }
    if let Some(example) = unreadable.first().map(|(_, error)| error.to_string()) {
        let chosen_ms = match &chosen {
            Some(chosen) => written_ms(archive, &chosen.name).await?,
            None => None,
        };
        let count = unreadable.len();
        for (name, error) in unreadable {
            if written_ms(archive, &name).await? > chosen_ms {
                return Err(error);
            }
        }
        tracing::warn!(count, example, "skipping older, unreadable backups");
    }
    match (chosen, oldest) {
        (Some(manifest), _) => Ok(*manifest),
        (None, Some(oldest)) => Err(too_early(&oldest, upto)),
        (None, None) => Err(Error::Missing {
            object: format!("a backup in {}", archive.name_of(&archive.backups())),
        }),
    }
}

/// Whether the target time is later than everything in the bucket. A backup covers the time up to its creation, rounded
/// up to a whole second.
fn is_after_end(upto: RecoveryTarget, backup: &Manifest, reached: &ReplaySummary) -> bool {
    let known_ms = backup.created_at_ms.max(backup.wall_time_ms);
    let known_ms = known_ms.max(reached.wall_time_ms).div_ceil(1_000) * 1_000;
    matches!(upto, RecoveryTarget::WallTimeMs(moment_ms) if moment_ms > known_ms)
}

/// Fails if the bucket proves that there are later entries missing from its log, since some may precede the target
/// time. A later backup proves that, and so does a later chain, even if its backup is missing.
async fn check_no_gap(
    archive: &Archive,
    from: &Manifest,
    upto: RecoveryTarget,
    reached: &ReplaySummary,
) -> Result<(), Error> {
    let mut complete = complete(archive).await?.into_iter();
    let Some(later) = complete.find(|later| later.log_id.index > reached.last.index) else {
        let Some(first_index) = reached.starts_chain else {
            return Ok(());
        };
        let segment = archive.segment_name(first_index);
        let object = format!("the backup that {segment} follows");
        return Err(Error::Missing { object });
    };
    if upto == RecoveryTarget::Latest {
        let reason = "a newer backup has appeared meanwhile";
        let name = later.name.as_str();
        return Err(Error::unavailable(Access::Read, name, reason));
    }
    let reason = format!(
        "must not be between {} and {} (Unix time in ms): the log after the backup {} does not reach the next \
         one, {}",
        reached.wall_time_ms.max(from.wall_time_ms),
        later.wall_time_ms,
        from.name,
        later.name
    );
    Err(Error::invalid("time", reason))
}

fn at_least(backup: &Manifest) -> String {
    format!(
        "must not be before the end of the backup {}: index {}, Unix time {} ms",
        backup.name, backup.log_id.index, backup.wall_time_ms
    )
}
