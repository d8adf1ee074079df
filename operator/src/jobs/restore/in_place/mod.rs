//! Takes an existing store back to what a bucket holds, as a TaskStoreRestore has ordered it.
//!
//! ```text
//! Fill ▶ StopMembers ▶ Retire ▶ Start        then a normal scale-out
//! │      │             └ the old PVCs are kept but never used again
//! │      └ all old pods are deleted, and confirmed or accepted as gone
//! └ while the store serves, a new member restores into its own volume; then the safety backup is taken
//! ```
//!
//! So an order that cannot be carried out fails while the store is still untouched. The backup is made last, so that
//! few writes are accepted after it. The phase is Stopping once the backup is complete, and from then on the restore is
//! carried out, even if its object is deleted.

pub mod beside;
mod orders;
pub mod switch;

use crds::TaskStoreRestoreStatus;
use crds::job::{InPlaceStep, Job, Ordered};
use crds::restore::RestorePhase;

use crate::jobs::draft::Draft;
use crate::jobs::restore::in_place::orders::{no_way_back, note, ours, write};
use crate::world::{InPlace, cluster_name};

/// Begins with the oldest order, when nothing else runs.
pub fn begin(draft: &mut Draft<'_>) {
    let under_way = ours(draft).and_then(|(.., order)| order);
    let Some(next) = under_way.or(draft.observed.in_place.first()) else {
        return;
    };
    // A restore whose source is not resolved yet says itself what it waits for.
    for other in &draft.observed.in_place {
        if other.uid != next.uid && other.order.is_some() {
            let words = format!("waiting for TaskStoreRestore {}", next.name);
            note(draft, other, RestorePhase::Pending, words);
        }
    }
    if under_way.is_some() {
        return;
    }
    if next.status.phase == RestorePhase::Starting && is_behind(draft, next) {
        // The cluster has gone back for this order, and has lost its status since.
        if draft.leader.is_some() {
            note(draft, next, RestorePhase::Completed, String::new());
        }
        return;
    }
    if was_done(draft, next) {
        return show(draft, next);
    }
    if let Some(words) = refusal(draft, next) {
        return note(draft, next, RestorePhase::Failed, words);
    }
    let Some(order) = &next.order else {
        return;
    };
    if let Some(words) = obstacle(draft) {
        return note(draft, next, RestorePhase::Pending, words);
    }
    let restored = order.source.lineage.incarnation;
    draft.begin(Job::RestoreInPlace(InPlaceStep::Fill(Ordered {
        new: draft.next_member(restored.max(draft.identity.incarnation)),
        restore_uid: next.uid.clone(),
    })));
}

/// Whether the order names an earlier incarnation of the cluster.
fn is_behind(draft: &Draft<'_>, order: &InPlace) -> bool {
    order.identity.cluster_id == draft.identity.cluster_id
        && order.identity.incarnation < draft.identity.incarnation
}

/// Whether the cluster has gone back for an earlier object with this name and spec. A GitOps tool may delete an object
/// and apply it again, which must not cost the store what it has accepted since.
fn was_done(draft: &Draft<'_>, order: &InPlace) -> bool {
    let restored = draft.plan.progress.restored.as_ref();
    is_behind(draft, order)
        && restored.is_some_and(|restored| {
            restored.restore.as_ref() == Some(&order.name) && order.spec.asks_for(restored)
        })
}

/// Shows what an earlier object of the same name has done. Nothing records when it was complete.
fn show(draft: &mut Draft<'_>, order: &InPlace) {
    let (phase, words) = match draft.leader {
        Some(_) => (
            RestorePhase::Completed,
            "the cluster was already restored; to restore it again, create a new TaskStoreRestore with its current \
             identity",
        ),
        None => (
            RestorePhase::Starting,
            "waiting for the cluster to start serving",
        ),
    };
    let status = TaskStoreRestoreStatus {
        phase,
        message: Some(words.into()),
        restored: draft.plan.progress.restored.clone(),
        ..order.status.clone()
    };
    write(draft, order, status);
}

/// Returns why the order can never be carried out.
fn refusal(draft: &Draft<'_>, order: &InPlace) -> Option<String> {
    let name = cluster_name(draft.cluster);
    if order.identity != draft.identity.lineage() {
        return Some(format!(
            "cluster.inPlace.identity does not match the current identity of cluster {name}: copy clusterId and \
             incarnation from status.identity of the TaskStoreCluster"
        ));
    }
    if let Some(words) = no_way_back(draft, order) {
        return Some(words);
    }
    let has_no_place = order.safety_backup && draft.cluster.spec.backup.is_none();
    has_no_place.then(|| {
        format!(
            "cluster {name} has no destination for the safety backup: set its spec.backup, or set \
             cluster.inPlace.safetyBackup to false"
        )
    })
}

/// Returns why a restore cannot begin yet.
fn obstacle(draft: &Draft<'_>) -> Option<String> {
    if let Some(kind) = draft.job().map(Job::kind) {
        return Some(format!(
            "waiting for the cluster's {kind:?} operation to finish"
        ));
    }
    let shipping = draft.orders().shipped();
    let problem = shipping.map(|news| news.problem.as_str());
    let problem = problem.filter(|words| !words.is_empty());
    let backup = draft.plan.backup();
    // An operator that has just begun has heard of nobody.
    let is_shipped = backup.shipper.is_none() || shipping.is_some_and(|news| !news.is_starting);
    let is_behind = shipping.is_some_and(|news| !news.behind.is_zero());
    let is_unshipped = backup.unshipped_since.is_some() || !is_shipped || is_behind;
    if draft.leader.is_some() && (is_unshipped || problem.is_some()) {
        // A restore now would silently lose the writes that are not in the bucket yet.
        let says = problem.map_or(String::new(), |words| format!(" (last error: {words})"));
        return Some(format!(
            "waiting for log shipping to catch up{says}; set spec.backup.logShipping to false to restore from what \
             the bucket has now"
        ));
    }
    let is_changing = draft.is_changing();
    is_changing.then(|| "waiting for a membership change to finish".into())
}

/// Tells the ordered restores that a sleeping cluster begins nothing.
pub fn put_off(draft: &mut Draft<'_>) {
    let resolved = draft.observed.in_place.iter();
    for order in resolved.filter(|order| order.order.is_some()) {
        let words = "waiting for the cluster to resume from hibernation (spec.hibernated)";
        note(draft, order, RestorePhase::Pending, words.into());
    }
}
