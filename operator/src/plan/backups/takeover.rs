//! The primary's side of a standby: keeps the store's takeover permission in line with `spec.backup.allowTakeover`,
//! and records a seal or a split in status.
//!
//! The permission is replicated, so the members drain and seal without the operator.

use crds::Reason;
use crds::split::Ownership;
use taskstore_proto::level::Level;

use super::scope::BackupScope;
use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::{Condition, no, yes};
use crate::world::Leader;
use crate::world::standby::{BucketSettings, TakeoverPhase};

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving() else {
        return;
    };
    let reported = draft.observed.takeover(leader.id);
    let scope = BackupScope::of(draft.cluster, draft.identity);
    let scope = scope.filter(|scope| scope.policy.allow_takeover);
    let is_behind = record_ownership(draft, &leader);
    let ownership = draft.plan.progress.namespaces.as_ref();
    let split = ownership.and_then(Ownership::draining).cloned();
    draft.plan.takeover = match (reported.map(|it| &it.phase), scope) {
        (Some(TakeoverPhase::Sealed { successor }), _) => {
            draft.plan.progress.successor = Some(successor.clone());
            None
        }
        (Some(TakeoverPhase::Draining { successor }), _) => Some(yes(
            Reason::Draining,
            format!(
                "cluster {successor} is taking over; no task is claimed, and running tasks may finish"
            ),
        )),
        // The permission cannot change during a drain.
        (Some(TakeoverPhase::Allowed), _) if let Some(split) = split.filter(|_| !is_behind) => {
            let (successor, namespaces) = (split.successor, split.namespaces.join(", "));
            Some(yes(
                Reason::Draining,
                format!(
                    "cluster {successor} is taking over {namespaces}; no task is claimed there, and running tasks may \
                     finish"
                ),
            ))
        }
        (_, Some(scope)) => Some(allow(draft, &leader, &scope)),
        // Without the permission the leader would stop checking, and serve namespaces that have moved.
        (Some(TakeoverPhase::Allowed), None) if is_behind => Some(no(
            Reason::TakeoverPending,
            "the store's data predates a split in status.namespaces, so takeover stays allowed until the leader has \
             read that split from the bucket",
        )),
        (Some(TakeoverPhase::Allowed), None) => {
            draft.act(MemberAction::SetTakeover {
                leader: leader.id,
                is_allowed: false,
            });
            None
        }
        (None, None) => None,
    };
}

/// Copies the leader's ownership to status, unless that would forget a split. Returns whether the leader is behind,
/// which happens while it replays its log, and after a recovery or restore from older data.
fn record_ownership(draft: &mut Draft<'_>, leader: &Leader<'_>) -> bool {
    let report = draft.observed.report_of(leader.id);
    let reported = report.and_then(|report| report.ownership.as_deref());
    // Splits are ordered, so the last one is enough.
    let recorded = draft.recorded.namespaces.as_ref();
    let last = recorded.and_then(|recorded| recorded.splits.last());
    let is_behind = last.is_some_and(|last| reported.is_none_or(|it| !it.has_reached(last)));
    if reported.is_some() && !is_behind {
        draft.plan.progress.namespaces = reported.cloned();
    }
    is_behind
}

fn allow(draft: &mut Draft<'_>, leader: &Leader<'_>, scope: &BackupScope<'_>) -> Condition {
    let wanted = BucketSettings::of(&scope.policy.destination);
    let reported = draft.observed.takeover(leader.id);
    if reported.is_some_and(|reported| reported.bucket == wanted) {
        return yes(Reason::TakeoverAllowed, "a standby may take over");
    }
    let pending = |message: String| no(Reason::TakeoverPending, message);
    let level = leader.raft.feature_level;
    if level < Level::FIRST_HELD {
        return pending(format!(
            "feature level {level} has no takeover; upgrade the store"
        ));
    }
    // Any voter may become the leader, which does not serve until it has read the bucket.
    let mut lacking = Vec::from_iter(leader.voters().iter().copied());
    lacking.retain(|voter| !scope.has_access(draft, *voter));
    if !lacking.is_empty() {
        let members = draft.names.list(&lacking);
        return pending(format!(
            "waiting for {members} to run with access to the bucket"
        ));
    }
    if draft.plan.backup().accepted.as_ref() != Some(&scope.location) {
        return pending("waiting for the destination check; see the BackupReady condition".into());
    }
    draft.act(MemberAction::SetTakeover {
        leader: leader.id,
        is_allowed: true,
    });
    pending("sending the permission to the leader".into())
}
