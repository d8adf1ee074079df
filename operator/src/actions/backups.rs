//! Backup requests to members, and updates of the objects that report on them.

use std::collections::BTreeSet;

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::restore::RestorePhase;
use crds::{MemberId, TaskStoreRestoreStatus};
use jiff::Timestamp;

use super::info::Row;
use crate::described_enum::described_enum;
use crate::world::backups::Ask;
use crate::world::short;

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    BackupAction, row -> Row {
        /// Checks that a member can write to the destination.
        CheckDestination(ask: Ask) => Row::new("CheckDestination",
            format!("check backup destination from {}", short(ask.member)), "the check leaves no objects behind")
            .no_news().order();

        /// Creates a TaskStoreBackup for a scheduled or safety backup.
        Create { name: String } => Row::new("CreateBackup", format!("create backup {name}"),
            "backup names are deterministic, and an extra backup is harmless");

        /// Has a member write the backup, unless the bucket already contains it.
        Order {
            ask: Ask,
            name: String,
            /// Name and checksum of the previous backup.
            previous: Option<(String, String)>
        } => Row::new("OrderBackup", format!("start backup {name} on {}", short(ask.member)),
            "backups are atomic and idempotent by name").no_news().order();

        Note { name: String, version: String, status: Box<TaskStoreBackupStatus> } => noted_backup(name, status);

        /// Applies the retention policy, sparing `in_use`.
        Prune(ask: Ask, in_use: BTreeSet<String>) => {
            let but = if in_use.is_empty() { String::new() } else { format!(" except {in_use:?}") };
            Row::new("PruneBackups", format!("prune backups from {}{but}", short(ask.member)),
                "the spec was rechecked; the newest backup and those in use by a restore are kept").no_news().order()
        };

        NoteRestore { name: String, version: String, status: Box<TaskStoreRestoreStatus> } => {
            let kind = match status.phase {
                RestorePhase::Completed => "CompleteRestore",
                RestorePhase::Failed => "FailRestore",
                _ => "NoteRestore",
            };
            let words = format!("mark restore {name} {:?}", status.phase);
            noted(kind, words, &status.message, status.phase.is_final(), status.phase == RestorePhase::Failed)
        };

        /// Deletes the object of a backup that is no longer in the bucket.
        Delete { name: String, uid: String } => Row::new("DeleteBackup", format!("delete backup {name}"),
            "it has no data in the bucket; deleted by UID");

        CreateDrill {
            about: String,
            lineage: Lineage,
            /// How far the log is known to have been shipped.
            shipped_to: Option<Timestamp>
        } => Row::new("CreateDrill", "start restore test", "it only reads the bucket and contacts no member");

        DeleteDrill { uid: String } =>
            Row::new("DeleteDrill", "delete restore test pod", "it keeps no data; deleted by UID");

        /// Starts log shipping on one member and stops it on all others.
        Ship {
            ask: Ask,
            /// The previous shipper, if this operator knows it.
            instead_of: Option<MemberId>
        } => {
            let before = instead_of.map_or(String::new(), |before| format!(" instead of {}", short(before)));
            Row::new("ShipLog", format!("ship log from {}{before}", short(ask.member)),
                "log shipping is idempotent, even from two members at once").order()
        };

        StopShipping(ask: Ask) => Row::new("StopShipping",
            format!("stop shipping log from {}", short(ask.member)), "the spec was rechecked").order();
    }
}

fn noted_backup(name: &str, status: &TaskStoreBackupStatus) -> Row {
    let kind = match status.phase {
        BackupPhase::Completed if status.verified_at.is_some() => "VerifyBackup",
        BackupPhase::Completed => "CompleteBackup",
        BackupPhase::Failed => "FailBackup",
        _ => "NoteBackup",
    };
    let mut words = format!("mark backup {name} {:?}", status.phase);
    if let Some(percent) = status.progress_percent {
        words += &format!(" {percent}%");
    }
    if status.verified_at.is_some() {
        words += ", verified by a restore test";
    }
    let warns = status.phase == BackupPhase::Failed;
    noted(kind, words, &status.message, status.phase.is_final(), warns)
}

/// Describes a status update. Only a final phase produces an Event.
fn noted(
    kind: &'static str,
    words: String,
    why: &Option<String>,
    is_news: bool,
    warns: bool,
) -> Row {
    let told = why.iter().map(|message| format!(": {message}"));
    let words = words + &told.collect::<String>();
    let safe = "the update is conditional on the resourceVersion";
    Row {
        is_news,
        warns,
        ..Row::new(kind, words, safe)
    }
}
