//! Decides what to do next, as a pure function: `plan(cluster, observed, now) -> Plan`. `phases` lists the steps in
//! order, and each kind of operation has its own directory.
//!
//! The caller writes `Plan::progress` to status before it applies any of `Plan::actions`. A member is considered down
//! only when a leader with a quorum says so.

pub mod app_pods;
pub mod app_shutdown;
mod autoscaling;
pub mod backups;
mod budget;
mod catch_up;
mod change;
mod draft;
mod due;
pub mod health;
mod hung_disks;
mod init;
pub mod loss;
mod maintenance;
mod membership;
mod pod_diff;
mod queued;
mod recover;
mod release;
mod remedy;
mod replace;
pub mod reports;
mod restore;
mod rollout;
mod roster;
mod scale;
mod scheduler;
mod search;
mod waiting;

use crds::TaskStoreCluster;
use draft::Draft;
use init::{bootstrap, founders, identity};
use jiff::Timestamp;
use maintenance::{
    access, ca_rotation, endpoints, expansion, feature_level, fence, healing, hibernation,
    leader_transfer, objects, quotas, resize, retirement, still_open,
};
use restore::in_place;

use crate::world::Observed;

pub use draft::Plan;
pub use maintenance::hibernation::is_hibernated;
pub use pod_diff::{DesiredPod, PodChange, outdated};
pub use replace::spread::spread_paused_until;
pub use replace::zones::ZoneSkew;
pub use roster::{MemberRole, is_restoring_in_place, roster};
pub use waiting::{Ends, Waiting, patience_ends};

pub fn plan(cluster: &TaskStoreCluster, observed: &Observed, now: Timestamp) -> Plan {
    let mut draft = Draft::new(cluster, observed, now);
    // Garbage collection deletes the objects of a deleted cluster, including any created now.
    if cluster.metadata.deletion_timestamp.is_some() {
        return draft.plan;
    }
    if cluster.spec.paused {
        draft.wait(Waiting::Paused);
        return draft.plan;
    }
    match &draft.recorded.identity {
        Some(_) => phases(&mut draft),
        None => {
            autoscaling::rebuild(&mut draft);
            identity::plan(&mut draft);
        }
    }
    still_open::plan(&mut draft);
    catch_up::plan(&mut draft);
    hung_disks::plan(&mut draft);
    // Last, because `reconcile` applies these actions apart from the others.
    app_pods::plan(&mut draft);
    release::plan(&mut draft);
    draft.wake_when_overdue();
    draft.wake_when_timer_expires();
    draft.plan
}

fn phases(draft: &mut Draft<'_>) {
    draft.record_membership();
    objects::plan(draft, &draft.identity.cluster_id);
    endpoints::plan(draft);
    ca_rotation::plan(draft);

    // Hibernation, restore and recovery exclude everything else.
    if is_hibernated(draft.cluster, &draft.plan.progress) {
        in_place::postpone(draft);
        backups::postpone(draft);
        return hibernation::plan(draft);
    }
    if restore::plan(draft) {
        // The restored data may need more memory and a larger volume.
        autoscaling::follow_source(draft);
        return expansion::plan(draft);
    }
    if in_place::cutover::plan(draft) || recover::plan(draft) {
        return;
    }

    autoscaling::plan(draft);

    // Start at most one operation, then close the PDB before anything disrupts a member.
    in_place::begin(draft);
    scheduler::plan(draft);
    budget::plan(draft);

    // Create PVCs and pods, and advance the operation.
    founders::plan(draft);
    healing::plan(draft);
    bootstrap::plan(draft);
    membership::change(draft);
    rollout::change(draft);

    leader_transfer::plan(draft);
    retirement::plan(draft);
    resize::plan(draft);
    expansion::plan(draft);
    autoscaling::annotate_volumes(draft);
    fence::plan(draft);
    feature_level::plan(draft);
    access::plan(draft);
    quotas::plan(draft);
    replace::explain_migration(draft);
    queued::explain(draft);

    // Backups come last, so that the store never waits for a bucket.
    in_place::online::prepare(draft);
    backups::plan(draft);
    backups::takeover::plan(draft);
}
