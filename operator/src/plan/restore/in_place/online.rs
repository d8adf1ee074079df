//! The steps of an in-place restore that run while the store is serving: before the cutover and after it.

use crds::backup::BackupPhase;
use crds::job::{InPlaceStep, Job, Ordered};
use crds::restore::RestorePhase;
use crds::status::Restored;
use crds::{MemberId, TaskStoreRestoreStatus, names};

use crate::actions::{BackupAction, PodAction, PodEnd, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::maintenance::healing;
use crate::plan::restore::in_place::progress::{no_way_back, note, note_waits, ours, spare, tell};
use crate::plan::roster::Seat;
use crate::plan::waiting::Waiting;
use crate::world::backups::Backup;
use crate::world::{Filled, InPlace, Life, Phase, Report, Start, Trouble, cluster_name, short};

pub fn prepare(draft: &mut Draft<'_>) {
    match ours(draft) {
        Some((InPlaceStep::Fill(job), Some(order))) => fill(draft, order, job),
        Some((InPlaceStep::Fill(job), None)) => take_back(draft, job.new),
        Some((InPlaceStep::Start(job), order)) => end(draft, order, job.new),
        // `cutover` handles these steps.
        Some((InPlaceStep::StopMembers(_) | InPlaceStep::Retire(_), _)) | None => {}
    }
}

/// Has a new member restore the bucket into its own volume.
fn fill(draft: &mut Draft<'_>, order: &InPlace, job @ Ordered { new, .. }: Ordered) {
    let observed = draft.observed;
    if draft.leader.is_none() {
        // Members of an earlier attempt are only retired when there is a leader, and may occupy the only node that this
        // one fits on.
        let pods = observed.present_pods();
        for pod in pods.filter(|pod| pod.start == Start::Restore && pod.member != new) {
            draft.act(PodAction::Delete(pod.seen(), PodEnd::Cancelled));
        }
    }
    if spare(draft, new).is_none() {
        match observed.volume_of(new).is_none() && draft.recorded_volume(new).is_none() {
            true => draft.act(VolumeAction::Create(new)),
            false => draft.wait(Waiting::VolumeLost(new)),
        }
        return note_waits(draft, order, RestorePhase::Restoring);
    }
    healing::start(draft, new, Start::Restore, Seat::Joining);
    let report = observed.report_of(new);
    let filled = report.and_then(|report| report.filled.clone());
    let waits = observed.pod_of(new).filter(|pod| !pod.runs());
    match (report, filled) {
        (Some(report), _) if report.phase == Phase::Damaged => {
            let damaged = Waiting::Damaged(new, report.damage.clone());
            note(draft, order, RestorePhase::Failed, damaged.words());
        }
        (_, Some(Filled::Outlived(highest))) if highest >= new.incarnation() => {
            // The next member gets a new PVC, because none is reassigned while the store is serving.
            let new = draft.next_member(highest);
            draft.step(Job::RestoreInPlace(InPlaceStep::Fill(Ordered {
                new,
                ..job
            })));
        }
        (_, Some(Filled::Refused(words))) => note(draft, order, RestorePhase::Failed, words),
        (Some(report), _) if report.begins_alone(new) => ready(draft, order, job, report),
        // The restore needs a timeout, because it blocks member replacement.
        (_, Some(Filled::Failing(words))) if draft.is_overdue() => {
            let words = format!("timed out reading from the bucket: {words}");
            note(draft, order, RestorePhase::Failed, words);
        }
        (None, _) if draft.is_overdue() && waits.is_some() => {
            let trouble = waits.and_then(|pod| pod.trouble.as_ref());
            let words = trouble.map_or("the kubelet reports no reason", Trouble::words);
            let new = short(new);
            let words = format!("timed out waiting for the pod of {new} to start: {words}");
            note(draft, order, RestorePhase::Failed, words);
        }
        // The new member has reported before and is only briefly disconnected.
        (None, _) if order.status.restored.is_some() => {
            draft.wait(Waiting::Reports(vec![new]));
            note_waits(draft, order, order.status.phase);
        }
        (_, filled) => {
            if let Some(Filled::Reading { percent: 1.. }) = filled {
                draft.put_off_deadline();
            }
            draft.wait(Waiting::Restore(new, filled));
            note_waits(draft, order, RestorePhase::Restoring);
        }
    }
}

/// Once the restored data is ready, takes the safety backup and then starts the cutover.
fn ready(draft: &mut Draft<'_>, order: &InPlace, job: Ordered, report: &Report) {
    if draft.leader.is_some() {
        draft.put_off_deadline();
    }
    // The cluster may have started serving while the bucket was being read.
    if let Some(words) = no_way_back(draft, order) {
        return note(draft, order, RestorePhase::Failed, words);
    }
    let restored = match &report.filled {
        Some(Filled::Done { restored, is_end }) => {
            if let Some(words) = ends_before(draft, order, restored).filter(|_| *is_end) {
                return note(draft, order, RestorePhase::Failed, words);
            }
            let wanted = order.order.as_ref();
            Some(Restored {
                upto: wanted.map_or_else(Default::default, |wanted| wanted.upto.recorded()),
                restore: Some(order.name.clone()),
                ..(**restored).clone()
            })
        }
        _ => None,
    };
    let (phase, message) = match back_up(draft, order) {
        Safety::Under(words) => (RestorePhase::BackingUp, Some(words)),
        Safety::Failed(words) => (RestorePhase::Failed, Some(words)),
        Safety::Given if is_told(order, restored.as_ref()) => {
            draft.plan.progress.restored = restored;
            return draft.step(Job::RestoreInPlace(InPlaceStep::StopMembers(job)));
        }
        Safety::Given => (RestorePhase::Stopping, None),
    };
    let status = TaskStoreRestoreStatus {
        phase,
        message,
        restored,
        ..order.status.clone()
    };
    tell(draft, order, status);
}

/// Rejects a target time past the end of the bucket while the store is serving: the restore would silently lose more
/// than the user asked for.
fn ends_before(draft: &Draft<'_>, order: &InPlace, restored: &Restored) -> Option<String> {
    let wanted = order.order.as_ref()?;
    let is_own = wanted.source.lineage == order.identity;
    (is_own && wanted.upto.time.is_some() && draft.leader.is_some()).then(|| {
        let (ends, index) = (restored.restored_to.0, restored.log_id.index);
        format!(
            "the cluster is serving and the bucket ends at {ends}, so writes between then and spec.upto.time would be \
             lost too; to accept that, set spec.upto.index to {index} instead"
        )
    })
}

/// Whether the TaskStoreRestore already reports the Stopping phase for this data.
fn is_told(order: &InPlace, restored: Option<&Restored>) -> bool {
    let status = &order.status;
    status.phase == RestorePhase::Stopping && status.restored.as_ref() == restored
}

/// State of the backups that must complete before the cutover.
enum Safety {
    Under(String),
    Given,
    Failed(String),
}

fn back_up(draft: &mut Draft<'_>, order: &InPlace) -> Safety {
    let cluster = cluster_name(draft.cluster);
    // An on-demand backup created before the restore is meant to capture the old data.
    let is_wanted = |backup: &&Backup| {
        let scheduled_at = names::scheduled_at(cluster, draft.identity.incarnation, &backup.name);
        backup.is_open() && backup.created <= order.created && scheduled_at.is_none()
    };
    let mut objects = draft.observed.backups.objects.values();
    // A store that stays leaderless can never take that backup, so stop waiting once overdue.
    let may_be_made = draft.leader.is_some() || !draft.is_overdue();
    if let Some(backup) = objects.find(is_wanted).filter(|_| may_be_made) {
        let name = &backup.name;
        return Safety::Under(format!(
            "waiting for backup {name}, which was requested before this restore; delete it to continue without it"
        ));
    }
    if !order.safety_backup {
        return Safety::Given;
    }
    let name = names::safety_backup(cluster, draft.identity.incarnation, &order.uid);
    let Some(backup) = draft.observed.backups.objects.get(&name) else {
        draft.act(BackupAction::Create { name: name.clone() });
        return Safety::Under(format!("waiting for backup {name}"));
    };
    let status = &backup.status;
    let words = status.message.clone().unwrap_or_default();
    match status.phase {
        BackupPhase::Completed if status.is_found() => Safety::Failed(format!(
            "the cluster was not stopped, because safety backup {name} was deleted after it completed: {words}"
        )),
        BackupPhase::Completed => Safety::Given,
        BackupPhase::Failed => Safety::Failed(format!(
            "the cluster was not stopped, because safety backup {name} failed: {words}"
        )),
        _ if words.is_empty() => Safety::Under(format!("waiting for backup {name}")),
        _ => Safety::Under(format!("waiting for backup {name}: {words}")),
    }
}

/// Rolls back a cancelled or failed restore. The store is unchanged.
fn take_back(draft: &mut Draft<'_>, new: MemberId) {
    let (pod, volume) = (draft.observed.pod_of(new), draft.observed.volume_of(new));
    // A PVC that stays terminating is held by a pod that is not in the cache yet.
    let is_held = pod.is_none() && volume.is_some_and(|volume| volume.life == Life::Deleting);
    let has_ended = !draft.end_pod(new, PodEnd::Cancelled);
    if let Some(volume) = spare(draft, new) {
        draft.act(VolumeAction::Delete(volume.seen()));
    } else if has_ended && !is_held && draft.withdraw_certificate(new) {
        draft.finish();
    }
}

/// Completes the restore once its first voter is serving.
fn end(draft: &mut Draft<'_>, order: Option<&InPlace>, new: MemberId) {
    let pod = draft.observed.pod_of(new);
    let serves = draft.leader.is_some() && pod.is_some_and(|pod| pod.ready);
    match order {
        None if serves => draft.finish(),
        Some(order) if serves => note(draft, order, RestorePhase::Completed, String::new()),
        Some(order) => {
            let words = format!("waiting for {} to start serving", short(new));
            note(draft, order, RestorePhase::Starting, words);
        }
        None => {}
    }
}
