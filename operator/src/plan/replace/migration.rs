//! Migrates voters to the storage class and the nodes that the spec asks for, by replacing them one at a time.
//!
//! A volume cannot change its class, and may be tied to its node or zone. The old member serves until its replacement
//! has caught up, so a class or selector that cannot work only leaves the new pod Pending. That member is rolled back
//! when the spec is corrected, or when scaling or a lost voter takes priority.
//!
//! Autoscaling uses the same replacement for a voter that cannot grow in place.
//!
//! Progress is derived from the PVCs and pods. Migrations do not count against `spec.replacement.maxPerHour`.

use crds::MemberId;
use crds::job::{Job, JoinStep};

use super::priority::is_preempted;
use crate::plan::autoscaling::growth;
use crate::plan::change::Change;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::PodChange;
use crate::plan::waiting::Waiting;
use crate::world::Leader;

impl Draft<'_> {
    /// Whether the member's pod cannot be recreated where it is. A running pod stays until it needs to be recreated, so
    /// relabelling a node moves nothing.
    pub fn needs_another_node(&self, member: MemberId) -> bool {
        let observed = self.observed;
        let pod = observed.pod_of(member);
        let is_outdated =
            || pod.and_then(|it| self.desired.change(it)) == Some(PodChange::Template);
        observed.on_excluded_nodes.contains(&member)
            && (observed.is_unschedulable(member) || is_outdated())
    }

    /// Whether the spec names another class than the member's PVC has. A PVC that requested the right class is accepted
    /// even if admission changed it, because every replacement would get the same.
    pub fn needs_another_class(&self, member: MemberId) -> bool {
        let wanted = self.cluster.spec.storage.class_name.as_deref();
        let volume = self.own_volume(member).filter(|_| wanted.is_some());
        volume.is_some_and(|it| it.class.as_deref() != wanted && it.requested_class() != wanted)
    }

    pub fn is_migrating(&self) -> bool {
        self.operation().is_some_and(|it| it.is_migration)
    }
}

fn is_misplaced(draft: &Draft<'_>, member: MemberId) -> bool {
    draft.needs_another_class(member) || draft.needs_another_node(member)
}

/// Returns the voters that have yet to be migrated.
pub fn pending(draft: &Draft<'_>) -> Vec<MemberId> {
    let voters = draft.voters().into_iter();
    voters.filter(|it| is_misplaced(draft, *it)).collect()
}

/// Returns the next voter to migrate, and the voters that block it. Unhealthy voters go first, and the leader last.
fn next(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<(MemberId, Vec<MemberId>)> {
    let order = |it: &MemberId| {
        (
            leader.is_alive(*it),
            leader.is_caught_up(*it),
            *it == leader.id,
        )
    };
    let misplaced = pending(draft).into_iter().min_by_key(order);
    let next = misplaced.or_else(|| growth::pending(draft).into_iter().min_by_key(order))?;
    let mut blockers = Vec::from_iter(leader.voters().iter().copied());
    blockers.retain(|voter| {
        draft.cluster.spec.fenced.contains(voter)
            || (leader.is_alive(next) && !leader.is_alive(*voter))
            || (*voter != next && draft.is_due_for_replacement(leader, *voter))
    });
    Some((next, blockers))
}

pub fn begin(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    if let Some((member, blockers)) = next(draft, leader)
        && blockers.is_empty()
    {
        draft.begin(Job::Replace(member, JoinStep::Reserve));
        let is_growth = !is_misplaced(draft, member);
        if let Some(operation) = &mut draft.plan.progress.operation {
            (operation.is_migration, operation.is_growth) = (true, is_growth);
        }
    }
}

pub fn should_continue(draft: &mut Draft<'_>, change: &Change<'_>, old: MemberId) -> bool {
    let is_needed = match draft.is_growing() {
        true => growth::should_continue(draft, change, old),
        false => is_misplaced(draft, old),
    };
    is_needed
        && !change.new.iter().any(|new| is_misplaced(draft, *new))
        && !is_preempted(draft, &change.leader, old)
}

/// Reports what is left of a migration, or why it cannot continue.
pub fn explain(draft: &mut Draft<'_>) {
    growth::explain(draft);
    let members = pending(draft);
    let Some(leader) = draft.leader else {
        let is_stranded =
            |it: &MemberId| draft.observed.is_unschedulable(*it) && draft.needs_another_node(*it);
        let stranded: Vec<MemberId> = members.into_iter().filter(is_stranded).collect();
        if !stranded.is_empty() {
            draft.wait(Waiting::Stranded(stranded));
        }
        return;
    };
    if draft.is_migrating() && !draft.is_growing() && !members.is_empty() {
        let class = draft.cluster.spec.storage.class_name.clone();
        let class = class.filter(|_| members.iter().any(|it| draft.needs_another_class(*it)));
        draft.wait(Waiting::Migration { members, class });
    } else if draft.operation().is_none()
        && let Some((next, by)) = next(draft, &leader)
        && !by.is_empty()
    {
        draft.wait(Waiting::MigrationBlocked { next, by });
    }
}
