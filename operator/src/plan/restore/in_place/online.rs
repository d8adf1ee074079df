//! The steps of an in-place restore that run while the store is serving: before the cutover and after it.

use crds::backup::BackupPhase;
use crds::job::{InPlaceStep, InPlaceTarget, Job};
use crds::restore::RestorePhase;
use crds::status::Restored;
use crds::{MemberId, TaskStoreRestoreStatus, names};

use super::progress::{current, report_waits, set_phase, set_status, source_error, staged_volume};
use crate::actions::{BackupAction, DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::health::Disk;
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::backups::Backup;
use crate::world::{
    InPlaceRestore, Lifecycle, Phase, PodProblem, Report, RestoreProgress, StartMode, cluster_name,
};

pub fn prepare(draft: &mut Draft<'_>) {
    match current(draft) {
        Some((InPlaceStep::Fill(job), Some(restore))) => fill(draft, restore, job),
        Some((InPlaceStep::Fill(job), None)) => roll_back(draft, job.new),
        Some((InPlaceStep::Start(job), restore)) => end(draft, restore, job.new),
        // `cutover` handles these steps.
        Some((InPlaceStep::StopMembers(_) | InPlaceStep::Retire(_), _)) | None => {}
    }
}

/// Has a new member restore the bucket into its own volume.
fn fill(
    draft: &mut Draft<'_>,
    restore: &InPlaceRestore,
    job @ InPlaceTarget { new, .. }: InPlaceTarget,
) {
    let observed = draft.observed;
    if draft.leader.is_none() {
        // Members of an earlier attempt are only retired when there is a leader, and may occupy the only node that this
        // one fits on.
        let pods = observed.present_pods();
        for pod in pods.filter(|pod| pod.start == StartMode::Restore && pod.member != new) {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Cancelled));
        }
    }
    if staged_volume(draft, new).is_none() {
        match observed.volume_of(new).is_none() && draft.recorded_volume(new).is_none() {
            true => draft.act(VolumeAction::Create(new)),
            false => draft.wait(Waiting::VolumeLost(new)),
        }
        return report_waits(draft, restore, RestorePhase::Restoring);
    }
    healing::start(draft, new, StartMode::Restore, MemberRole::Joining);
    let report = observed.report_of(new);
    let filled = report.and_then(|report| report.restore_progress.clone());
    let waits = observed.pod_of(new).filter(|pod| !pod.runs());
    match (report, filled) {
        (Some(report), _) if report.phase == Phase::Damaged => {
            let damaged = Waiting::Damaged(new, report.damage.clone());
            set_phase(
                draft,
                restore,
                RestorePhase::Failed,
                damaged.message(draft.names),
            );
        }
        (_, Some(RestoreProgress::IncarnationTaken(highest))) if highest >= new.incarnation() => {
            // The next member gets a new PVC, because none is reassigned while the store is serving.
            let new = draft.next_member(highest);
            draft.step(Job::RestoreInPlace(InPlaceStep::Fill(InPlaceTarget {
                new,
                ..job
            })));
        }
        (_, Some(RestoreProgress::Rejected(message))) => {
            set_phase(draft, restore, RestorePhase::Failed, message)
        }
        (Some(report), _) if report.is_sole_voter(new) => {
            prepare_cutover(draft, restore, job, report)
        }
        // The restore needs a timeout, because it blocks member replacement.
        (_, Some(RestoreProgress::Failing(message))) if draft.is_overdue() => {
            let message = format!("timed out reading from the bucket: {message}");
            set_phase(draft, restore, RestorePhase::Failed, message);
        }
        (None, _) if draft.is_overdue() && waits.is_some() => {
            let problem = waits.and_then(|pod| pod.problem.as_ref());
            let message = problem.map_or("the kubelet reports no reason", PodProblem::message);
            let new = draft.names.of(new);
            let message = format!("timed out waiting for the pod of {new} to start: {message}");
            set_phase(draft, restore, RestorePhase::Failed, message);
        }
        // The new member has reported before and is only briefly disconnected.
        (None, _) if restore.status.restored.is_some() => {
            draft.wait(Waiting::Reports(vec![new]));
            report_waits(draft, restore, restore.status.phase);
        }
        (_, filled) => {
            if let Some(RestoreProgress::Reading { percent: 1.. }) = filled
                && draft.plan.health.member(new).disk != Disk::Hung
            {
                draft.extend_deadline();
            }
            draft.wait(Waiting::Restore(new, filled));
            report_waits(draft, restore, RestorePhase::Restoring);
        }
    }
}

/// Once the restored data is ready, takes the safety backup and then starts the cutover.
fn prepare_cutover(
    draft: &mut Draft<'_>,
    restore: &InPlaceRestore,
    job: InPlaceTarget,
    report: &Report,
) {
    if draft.leader.is_some() {
        draft.extend_deadline();
    }
    // The cluster may have started serving, or been split, while the bucket was being read.
    if let Some(message) = source_error(draft, restore) {
        return set_phase(draft, restore, RestorePhase::Failed, message);
    }
    let restored = match &report.restore_progress {
        Some(RestoreProgress::Done { restored, is_end }) => {
            if let Some(message) =
                target_beyond_bucket(draft, restore, restored).filter(|_| *is_end)
            {
                return set_phase(draft, restore, RestorePhase::Failed, message);
            }
            let request = restore.request.as_ref();
            Some(Restored {
                upto: request.map_or_else(Default::default, |request| request.upto.recorded()),
                restore: Some(restore.name.clone()),
                ..(**restored).clone()
            })
        }
        _ => None,
    };
    let (phase, message) = match back_up(draft, restore) {
        SafetyBackup::Waiting(message) => (RestorePhase::BackingUp, Some(message)),
        SafetyBackup::Failed(message) => (RestorePhase::Failed, Some(message)),
        SafetyBackup::Done if reports_stopping(restore, restored.as_ref()) => {
            draft.plan.progress.restored = restored;
            return draft.step(Job::RestoreInPlace(InPlaceStep::StopMembers(job)));
        }
        SafetyBackup::Done => (RestorePhase::Stopping, None),
    };
    let status = TaskStoreRestoreStatus {
        phase,
        message,
        restored,
        ..restore.status.clone()
    };
    set_status(draft, restore, status);
}

/// Rejects a target time past the end of the bucket while the store is serving: the restore would silently lose more
/// than the user asked for.
fn target_beyond_bucket(
    draft: &Draft<'_>,
    restore: &InPlaceRestore,
    restored: &Restored,
) -> Option<String> {
    let request = restore.request.as_ref()?;
    let is_own = request.source.lineage == restore.identity;
    (is_own && request.upto.time.is_some() && draft.leader.is_some()).then(|| {
        let (ends, index) = (restored.restored_to.0, restored.log_id.index);
        format!(
            "the cluster is serving and the bucket ends at {ends}, so writes between then and spec.upto.time would be \
             lost too; to accept that, set spec.upto.index to {index} instead"
        )
    })
}

/// Whether the TaskStoreRestore already reports the Stopping phase for this data.
fn reports_stopping(restore: &InPlaceRestore, restored: Option<&Restored>) -> bool {
    let status = &restore.status;
    status.phase == RestorePhase::Stopping && status.restored.as_ref() == restored
}

/// State of the backups that must complete before the cutover.
enum SafetyBackup {
    Waiting(String),
    Done,
    Failed(String),
}

fn back_up(draft: &mut Draft<'_>, restore: &InPlaceRestore) -> SafetyBackup {
    let cluster = cluster_name(draft.cluster);
    // An on-demand backup created before the restore is meant to capture the old data.
    let is_wanted = |backup: &&Backup| {
        let scheduled_at = names::scheduled_at(cluster, draft.identity.incarnation, &backup.name);
        backup.is_open() && backup.created <= restore.created && scheduled_at.is_none()
    };
    let mut objects = draft.observed.backups.objects.values();
    // A store that stays leaderless can never take that backup, so stop waiting once overdue.
    let may_be_made = draft.leader.is_some() || !draft.is_overdue();
    if let Some(backup) = objects.find(is_wanted).filter(|_| may_be_made) {
        let name = &backup.name;
        return SafetyBackup::Waiting(format!(
            "waiting for backup {name}, which was requested before this restore; delete it to continue without it"
        ));
    }
    if !restore.safety_backup {
        return SafetyBackup::Done;
    }
    let name = names::safety_backup(cluster, draft.identity.incarnation, &restore.uid);
    let Some(backup) = draft.observed.backups.objects.get(&name) else {
        draft.act(BackupAction::Create { name: name.clone() });
        return SafetyBackup::Waiting(format!("waiting for backup {name}"));
    };
    let status = &backup.status;
    let message = status.message.clone().unwrap_or_default();
    match status.phase {
        BackupPhase::Completed if status.is_adopted() => SafetyBackup::Failed(format!(
            "the cluster was not stopped, because safety backup {name} was deleted after it completed: {message}"
        )),
        BackupPhase::Completed => SafetyBackup::Done,
        BackupPhase::Failed => SafetyBackup::Failed(format!(
            "the cluster was not stopped, because safety backup {name} failed: {message}"
        )),
        _ if message.is_empty() => SafetyBackup::Waiting(format!("waiting for backup {name}")),
        _ => SafetyBackup::Waiting(format!("waiting for backup {name}: {message}")),
    }
}

/// Rolls back a cancelled or failed restore. The store is unchanged.
fn roll_back(draft: &mut Draft<'_>, new: MemberId) {
    let (pod, volume) = (draft.observed.pod_of(new), draft.observed.volume_of(new));
    // A PVC that stays terminating is held by a pod that is not in the cache yet.
    let is_held =
        pod.is_none() && volume.is_some_and(|volume| volume.lifecycle == Lifecycle::Deleting);
    let has_ended = !draft.delete_pod(new, DeleteReason::Cancelled);
    if let Some(volume) = staged_volume(draft, new) {
        draft.act(VolumeAction::Delete(volume.seen()));
    } else if has_ended && !is_held && draft.delete_certificate(new) {
        draft.finish();
    }
}

/// Completes the restore once its first voter is serving.
fn end(draft: &mut Draft<'_>, restore: Option<&InPlaceRestore>, new: MemberId) {
    let pod = draft.observed.pod_of(new);
    let serves = draft.leader.is_some() && pod.is_some_and(|pod| pod.ready);
    match restore {
        None if serves => draft.finish(),
        Some(restore) if serves => {
            set_phase(draft, restore, RestorePhase::Completed, String::new())
        }
        Some(restore) => {
            let message = format!("waiting for {} to start serving", draft.names.of(new));
            set_phase(draft, restore, RestorePhase::Starting, message);
        }
        None => {}
    }
}
