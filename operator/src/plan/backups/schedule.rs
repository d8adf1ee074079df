//! Creates scheduled backups: the first immediately, then one at a time, and only one for any number of missed runs.
//! Names derive from the scheduled time, so concurrent operators create the same object.

use crds::backup::BackupPhase;
use crds::names;
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::jitter::Jitter;
use super::scope::BackupScope;
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::Backup;
use crate::world::cluster_name;

/// Backup names have a resolution of one minute.
const NAMES_APART: SignedDuration = SignedDuration::from_mins(1);

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let (Ok(schedule), Some(jitter)) = (scope.policy.schedule(), Jitter::of(draft.cluster)) else {
        return;
    };
    let (name, incarnation) = (cluster_name(draft.cluster), scope.lineage.incarnation);
    let backups = draft.observed.backups.objects.values();
    let run_at = |backup: &Backup| names::scheduled_at(name, incarnation, &backup.name);
    let made = backups.clone().filter_map(run_at).max();
    let recorded = draft.plan.backup().scheduled_up_to.map(|at| at.0);
    // A new schedule starts now.
    let last = made.max(recorded).unwrap_or(draft.now);
    draft.record_backup(|known| known.scheduled_up_to = Some(Time(last)));
    // The end of the running backup triggers a reconcile.
    if scope.policy.suspend || !draft.observed.backups.open().is_empty() {
        return;
    }
    // Ignore backups of another destination or incarnation, and failed ones of a previous cluster with this name.
    let born = draft.cluster.metadata.creation_timestamp.as_ref();
    let mut here = backups.filter(|backup| {
        let has_failed = backup.status.phase == BackupPhase::Failed
            && run_at(backup).is_some()
            && born.is_none_or(|born| born.0 <= backup.created);
        scope.contains(backup) || has_failed && scope.is_target_of(backup)
    });
    let is_first = here.next().is_none();
    let next_name = made.map_or(draft.now, |made| draft.now.max(made + NAMES_APART));
    let latest = schedule.last_between(last, draft.now);
    let delayed = latest.filter(|run| draft.now < jitter.start(&schedule, *run));
    // A run before the delayed one may have been missed.
    let due = delayed.map_or(latest, |run| schedule.last_between(last, run - NAMES_APART));
    if let Some(at) = due.or(is_first.then_some(next_name)) {
        let name = names::scheduled_backup(name, incarnation, at);
        draft.act(BackupAction::Create { name });
    } else if let Some(next) = delayed.or_else(|| schedule.next_after(last.max(draft.now))) {
        draft.wake_at(jitter.start(&schedule, next));
    }
}
