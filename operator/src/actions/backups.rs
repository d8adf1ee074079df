//! Backup requests to members, and updates of the objects that report on them.

use std::collections::BTreeSet;

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::restore::RestorePhase;
use crds::{MemberId, TaskStoreRestoreStatus};
use jiff::Timestamp;

use super::info::ActionInfo;
use crate::described_enum::described_enum;
use crate::world::backups::Call;

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    BackupAction, info(names) -> ActionInfo {
        /// Checks that a member can write to the destination.
        CheckDestination(call: Call) => ActionInfo::new("CheckDestination",
            format!("check backup destination from {}", names.of(call.member)), "the check leaves no objects behind")
            .no_event().tracked_in_memory();

        FindPredecessors(call: Call) => ActionInfo::new("FindPredecessors",
            format!("search the bucket for predecessors from {}", names.of(call.member)), "it writes only the store's own record")
            .no_event().tracked_in_memory();

        /// Creates a TaskStoreBackup for a scheduled or safety backup.
        Create { name: String } => ActionInfo::new("CreateBackup", format!("create backup {name}"),
            "backup names are deterministic, and an extra backup is harmless");

        /// Has a member write the backup, unless the bucket already contains it.
        Write {
            call: Call,
            name: String,
            /// Name and checksum of the previous backup.
            previous: Option<(String, String)>
        } => ActionInfo::new("OrderBackup", format!("start backup {name} on {}", names.of(call.member)),
            "backups are atomic and idempotent by name").no_event().tracked_in_memory();

        UpdateStatus { name: String, version: String, status: Box<TaskStoreBackupStatus> } => describe_backup(name, status);

        /// Applies the retention policy, sparing `in_use`.
        Prune(call: Call, in_use: BTreeSet<String>) => {
            let but = if in_use.is_empty() { String::new() } else { format!(", also keeping {in_use:?}") };
            ActionInfo::new("PruneBackups", format!("apply backup retention from {}{but}", names.of(call.member)),
                "the spec was rechecked; the newest backup and those in use by a restore are kept").no_event().tracked_in_memory()
        };

        UpdateRestoreStatus { name: String, version: String, status: Box<TaskStoreRestoreStatus> } => {
            let kind = match status.phase {
                RestorePhase::Completed => "CompleteRestore",
                RestorePhase::Failed => "FailRestore",
                _ => "NoteRestore",
            };
            let message = format!("mark restore {name} {:?}", status.phase);
            describe(kind, message, &status.message, status.phase.is_final(), status.phase == RestorePhase::Failed)
        };

        /// Deletes the object of a backup that is no longer in the bucket.
        Delete { name: String, uid: String } => ActionInfo::new("DeleteBackup", format!("delete backup {name}"),
            "it has no data in the bucket; deleted by UID");

        CreateRestoreTest {
            location: String,
            lineage: Lineage,
            /// How far the log is known to have been shipped.
            shipped_to: Option<Timestamp>
        } => ActionInfo::new("CreateDrill", "start restore test", "it only reads the bucket and contacts no member");

        DeleteRestoreTest { uid: String } =>
            ActionInfo::new("DeleteDrill", "delete restore test pod", "it keeps no data; deleted by UID");

        /// Starts log shipping on one member and stops it on all others.
        Ship {
            call: Call,
            /// The previous shipper, if this operator knows it.
            instead_of: Option<MemberId>
        } => {
            let before = instead_of.map_or(String::new(), |before| format!(" instead of {}", names.of(before)));
            ActionInfo::new("ShipLog", format!("ship log from {}{before}", names.of(call.member)),
                "log shipping is idempotent, even from two members at once").tracked_in_memory()
        };

        ShipAtStop(call: Call, members: Vec<MemberId>) =>
            ActionInfo::new("ShipLogAtStop", format!("let {} ship the log when they stop", names.list(members)),
                "log shipping is idempotent, even from several members at once").no_event().tracked_in_memory();
        StopShipping(call: Call) => ActionInfo::new("StopShipping",
            format!("stop shipping log from {}", names.of(call.member)), "the spec was rechecked").tracked_in_memory();
    }
}

fn describe_backup(name: &str, status: &TaskStoreBackupStatus) -> ActionInfo {
    let kind = match status.phase {
        BackupPhase::Completed if status.verified_at.is_some() => "VerifyBackup",
        BackupPhase::Completed => "CompleteBackup",
        BackupPhase::Failed => "FailBackup",
        _ => "NoteBackup",
    };
    let mut message = format!("mark backup {name} {:?}", status.phase);
    if let Some(percent) = status.progress_percent {
        message += &format!(" {percent}%");
    }
    if status.verified_at.is_some() {
        message += ", verified by a restore test";
    }
    let warns = status.phase == BackupPhase::Failed;
    describe(
        kind,
        message,
        &status.message,
        status.phase.is_final(),
        warns,
    )
}

/// Describes a status update. Only a final phase produces an Event.
fn describe(
    kind: &'static str,
    message: String,
    why: &Option<String>,
    emits_event: bool,
    warns: bool,
) -> ActionInfo {
    let detail = why.iter().map(|message| format!(": {message}"));
    let message = message + &detail.collect::<String>();
    let safe = "the update is conditional on the resourceVersion";
    ActionInfo {
        emits_event,
        warns,
        ..ActionInfo::new(kind, message, safe)
    }
}
