//! `--restore`: fills a blank volume from a bucket, and reports what the volume then holds. The volume is for a
//! member of a later incarnation, which becomes its cluster's only voter. The member neither votes nor serves.
//!
//! | The volume is | Done |
//! |---|---|
//! | blank | restored, then reported; after a failure it stays blank, and unless refused it is retried |
//! | the member's | reported, because the restore is done |
//! | anything else, or damaged | reported as what it is; nothing is changed |
//!
//! The restore may be interrupted at any moment and repeated: the volume is blank until the last rename.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::disk;
use super::inspect;
use backup::claims::{begin_reading, claim, has_read};
use backup::error::Error;
use backup::layout::lineage;
use backup::progress::Noted;
use backup::restore::{Facts, restore};
use member::config::RestoreOrder;
use member::{Member, Phase, log_id};
use storage::files::if_there;
use storage::identity::{RESTORING, Volume};
use storage::log::Geometry;
use storage::rewrite::Successor;
use storage::start::StartError;

/// Pause before a retry. It doubles with every failure, up to the maximum.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);
const REPORT_PAUSE: Duration = Duration::from_secs(1);
/// The file with the `Note`. It is never deleted.
const FACTS: &str = "facts.json";

/// A record of what the volume was filled with.
#[derive(Serialize, Deserialize)]
struct Note {
    #[serde(flatten)]
    facts: Facts,
    #[serde(default)]
    is_claimed: bool,
}

/// Restores and reports. An error says nothing about the disk: the next attempt may succeed.
pub async fn run(member: &Arc<Member>, order: &RestoreOrder) -> anyhow::Result<()> {
    inspect::enter(member, restore_and_look(member, order).await)
}

async fn restore_and_look(member: &Member, order: &RestoreOrder) -> Result<Phase, StartError> {
    let volume = &disk::open_volume(member).await?;
    let mut pause = RETRY_PAUSE_MIN;
    while disk::stamped(volume).await?.is_none() {
        member.enter(Phase::Blank);
        let Err(error) = fill_noting(member, volume, order).await else {
            break;
        };
        let is_refused = error.is_final();
        tracing::warn!(%error, is_refused, "the restore has failed");
        let outlived_by = match &error {
            Error::Outlived { highest, .. } => (*highest).into(),
            _ => 0,
        };
        member.note_restore(v1::RestoreStatus {
            problem: error.to_string(),
            refused: is_refused,
            outlived_by,
            ..v1::RestoreStatus::default()
        });
        if is_refused {
            return Ok(Phase::Blank);
        }
        tokio::time::sleep(pause).await;
        pause = RETRY_PAUSE_MAX.min(2 * pause);
    }
    let note = read_note(&folder(volume))?;
    let phase = inspect::look(member, volume).await?;
    member.note_restore(v1::RestoreStatus {
        facts: note.map(facts_message),
        ..v1::RestoreStatus::default()
    });
    Ok(phase)
}

/// Fills the volume, and reports progress in the member's status, at most once per `REPORT_PAUSE`.
async fn fill_noting(
    member: &Member,
    volume: &Arc<Volume>,
    order: &RestoreOrder,
) -> Result<(), Error> {
    let noted = Noted::default();
    let mut progress = noted.watch();
    let tell = async {
        loop {
            let now = progress.borrow_and_update().clone();
            member.note_restore(v1::RestoreStatus {
                bytes_done: now.bytes_done,
                bytes_total: now.bytes_total,
                ..v1::RestoreStatus::default()
            });
            tokio::time::sleep(REPORT_PAUSE).await;
            // The wait cannot fail, because `noted` outlives this loop.
            let _ = progress.changed().await;
        }
    };
    let log = Geometry::for_budget(member.config.log_budget_bytes);
    let successor = disk::successor(&member.config, log);
    tokio::select! {
        filled = fill(volume, successor, order, &noted) => filled.map(drop),
        never = tell => never,
    }
}

/// Makes a blank volume that of the successor. The volume stays blank until this returns.
pub async fn fill(
    volume: &Arc<Volume>,
    successor: Successor,
    order: &RestoreOrder,
    noted: &Noted,
) -> Result<Facts, Error> {
    let folder = folder(volume);
    // An earlier attempt may have left files.
    if_there(fs::remove_dir_all(&folder))?;
    fs::create_dir(&folder)?;
    let bucket = order.from.connect(&order.credentials).await?;
    let store = &order.wanted.lineage.cluster_id;
    let identity = &successor.identity;
    let heir = lineage(&identity.cluster_id, identity.incarnation)?;
    let is_claimed = order.claims_incarnation && claim(&bucket, store, &heir).await?;
    let reading = match order.claims_incarnation {
        true => None,
        false => begin_reading(&bucket, store).await,
    };
    let filled = async {
        let mut restored = restore(&bucket, &order.wanted, &folder, noted).await?;
        if order.is_closed {
            restored.rescued.state.let_nobody_in();
        }
        tracing::info!(facts = ?restored.facts, is_claimed, "the bucket is read");
        let note = Note {
            facts: restored.facts.clone(),
            is_claimed,
        };
        write_note(&folder, &note)?;
        restored.settle(volume, successor).await?;
        Ok::<_, Error>(note.facts)
    };
    let filled = filled.await;
    let reads_on = filled.as_ref().is_err_and(|error| !error.is_final());
    if is_claimed
        && !reads_on
        && let Err(error) = has_read(&bucket, store, &heir).await
    {
        tracing::warn!(%error, "the backups are kept for up to a day longer");
    }
    if let Some(reading) = reading
        && let Err(error) = bucket.delete(&reading).await
    {
        tracing::warn!(%error, "the backups are kept for up to a day longer");
    }
    filled
}

fn folder(volume: &Volume) -> PathBuf {
    volume.root().join(RESTORING)
}

fn write_note(folder: &Path, note: &Note) -> io::Result<()> {
    let mut file = File::create_new(folder.join(FACTS))?;
    file.write_all(&serde_json::to_vec_pretty(note)?)?;
    file.sync_all()?;
    File::open(folder)?.sync_all()
}

/// Reads the note of a volume that was filled. Returns `None` if it was lost: a member does not need it.
fn read_note(folder: &Path) -> io::Result<Option<Note>> {
    let bytes = if_there(fs::read(folder.join(FACTS)))?;
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

fn facts_message(Note { facts, is_claimed }: Note) -> v1::RestoredFacts {
    v1::RestoredFacts {
        backup: facts.backup.to_string(),
        log_id: Some(log_id(facts.log_id)),
        wall_time_ms: facts.wall_time_ms,
        state_hash: facts.state_hash,
        tasks: facts.tasks,
        cluster_id: facts.lineage.cluster_id,
        incarnation: facts.lineage.incarnation.into(),
        is_claimed,
        is_end: facts.is_end,
    }
}
