//! The steps of a restore in place that run while the store serves: before it goes back, and once it has.

use crds::backup::BackupPhase;
use crds::job::{InPlaceStep, Job, Ordered};
use crds::restore::RestorePhase;
use crds::status::Restored;
use crds::{MemberId, TaskStoreRestoreStatus, names};

use crate::actions::{BackupAction, PodAction, PodEnd, VolumeAction};
use crate::jobs::care::healing;
use crate::jobs::draft::Draft;
use crate::jobs::restore::in_place::orders::{no_way_back, note, note_waits, ours, spare, tell};
use crate::jobs::roster::Seat;
use crate::jobs::waiting::Waiting;
use crate::world::backups::Backup;
use crate::world::{Filled, InPlace, Life, Phase, Report, Start, Trouble, cluster_name, short};

/// Takes the next step while everything else of the store goes on.
pub fn prepare(draft: &mut Draft<'_>) {
    match ours(draft) {
        Some((InPlaceStep::Fill(job), Some(order))) => fill(draft, order, job),
        Some((InPlaceStep::Fill(job), None)) => take_back(draft, job.new),
        Some((InPlaceStep::Start(job), order)) => end(draft, order, job.new),
        // `switch` takes these steps.
        Some((InPlaceStep::StopMembers(_) | InPlaceStep::Retire(_), _)) | None => {}
    }
}

/// Has a new member read the bucket into a volume of its own.
fn fill(draft: &mut Draft<'_>, order: &InPlace, job @ Ordered { new, .. }: Ordered) {
    let observed = draft.observed;
    if draft.leader.is_none() {
        // Members of an earlier try are retired only by a leader, and may hold the only place that this one fits on.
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
            // The next member gets a volume of its own, because none is handed on while the store serves.
            let new = draft.next_member(highest);
            draft.step(Job::RestoreInPlace(InPlaceStep::Fill(Ordered {
                new,
                ..job
            })));
        }
        (_, Some(Filled::Refused(words))) => note(draft, order, RestorePhase::Failed, words),
        (Some(report), _) if report.begins_alone(new) => ready(draft, order, job, report),
        // The restore must end some time, because no member is replaced meanwhile.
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
        // The new member has reported before, and will be heard again in a moment.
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

/// Backs up the store as it is, once it is known what it goes back to, and then stops it.
fn ready(draft: &mut Draft<'_>, order: &InPlace, job: Ordered, report: &Report) {
    if draft.leader.is_some() {
        draft.put_off_deadline();
    }
    // The reason against a restore may have appeared while the bucket was read.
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

/// Returns why a store that serves does not go back to a moment that its bucket does not reach: nothing says how far it
/// would go back instead.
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

/// Whether the TaskStoreRestore says that the store stops now, and for what.
fn is_told(order: &InPlace, restored: Option<&Restored>) -> bool {
    let status = &order.status;
    status.phase == RestorePhase::Stopping && status.restored.as_ref() == restored
}

/// Whether what the store holds now can be had again.
enum Safety {
    Under(String),
    Given,
    Failed(String),
}

fn back_up(draft: &mut Draft<'_>, order: &InPlace) -> Safety {
    let cluster = cluster_name(draft.cluster);
    // A backup that was asked for before the restore is meant to hold the store as it was.
    let is_wanted = |backup: &&Backup| {
        let scheduled_at = names::scheduled_at(cluster, draft.identity.incarnation, &backup.name);
        backup.is_open() && backup.created <= order.created && scheduled_at.is_none()
    };
    let mut objects = draft.observed.backups.objects.values();
    // A store without a leader for long never gets that backup, so nothing waits for it.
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

/// Deletes what was made for a restore that is no longer wanted or cannot be. The store stays as it was.
fn take_back(draft: &mut Draft<'_>, new: MemberId) {
    let (pod, volume) = (draft.observed.pod_of(new), draft.observed.volume_of(new));
    // A volume that does not go is held by a pod, which the caches do not show yet.
    let is_held = pod.is_none() && volume.is_some_and(|volume| volume.life == Life::Deleting);
    let has_ended = !draft.end_pod(new, PodEnd::Cancelled);
    if let Some(volume) = spare(draft, new) {
        draft.act(VolumeAction::Delete(volume.seen()));
    } else if has_ended && !is_held && draft.withdraw_certificate(new) {
        draft.finish();
    }
}

/// Ends the restore when the store serves again, from its only voter so far.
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
