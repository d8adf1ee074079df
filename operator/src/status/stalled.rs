//! Decides whether a cluster needs a person. Until it says so, GitOps tools keep waiting, and hold back the fix.

use crds::conditions::State;

use super::view::View;
use crate::plan::reports::Condition;
use crate::plan::{Ends, Waiting, patience_ends};

/// Returns the wait that only a person can end. During an operation it may be about to end, so it does not count.
pub fn wait<'a>(view: &View<'a>) -> Option<&'a Waiting> {
    let progress = &view.plan.progress;
    let is_idle = progress.operation.is_none() || progress.identity.is_none();
    let mut waits = view.plan.waiting.iter();
    waits.find(|it| match it.info(view.names).ends {
        Ends::ByIntervention => {
            is_idle
                || matches!(
                    it,
                    Waiting::ImageUnavailable(..)
                        | Waiting::AppStalled(..)
                        | Waiting::StopRejected { .. }
                )
        }
        Ends::Usually => is_idle && has_lasted(view),
        Ends::ByItself => false,
    })
}

pub fn is_stalled(view: &View<'_>, (state, reason, _): &Condition) -> bool {
    let is_rejected = view.failure.is_some_and(|it| it.is_rejection()) && has_lasted(view);
    reason.needs_intervention() || *state == State::True && (is_rejected || wait(view).is_some())
}

fn has_lasted(view: &View<'_>) -> bool {
    patience_ends(view.cluster).is_some_and(|at| at <= view.now)
}
