//! The primary's side of a standby: keeps the store's takeover permission in line with `spec.backup.allowTakeover`.
//!
//! The permission is replicated, so the members drain and seal without the operator.

use crds::Reason;

use super::scope::BackupScope;
use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::{Condition, no, yes};
use crate::world::standby::{BucketSettings, TakeoverPhase};
use crate::world::{Leader, list};

const TAKEOVER_FEATURE_LEVEL: u32 = 6;

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving() else {
        return;
    };
    let reported = draft.observed.takeover(leader.id);
    let scope = BackupScope::of(draft.cluster, draft.identity);
    let scope = scope.filter(|scope| scope.policy.allow_takeover);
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
        (_, Some(scope)) => Some(allow(draft, &leader, &scope)),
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

fn allow(draft: &mut Draft<'_>, leader: &Leader<'_>, scope: &BackupScope<'_>) -> Condition {
    let wanted = BucketSettings::of(&scope.policy.destination);
    let reported = draft.observed.takeover(leader.id);
    if reported.is_some_and(|reported| reported.bucket == wanted) {
        return yes(Reason::TakeoverAllowed, "a standby may take over");
    }
    let pending = |message: String| no(Reason::TakeoverPending, message);
    let level = leader.raft.feature_level;
    if level < TAKEOVER_FEATURE_LEVEL {
        return pending(format!(
            "takeover needs feature level {TAKEOVER_FEATURE_LEVEL}, and the store stays at {level} until every member \
             runs a newer image"
        ));
    }
    // Any voter may become the leader, which does not serve until it has read the bucket.
    let mut lacking = Vec::from_iter(leader.voters().iter().copied());
    lacking.retain(|voter| !scope.has_access(draft, *voter));
    if !lacking.is_empty() {
        let members = list(&lacking);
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
