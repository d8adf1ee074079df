//! Models what triggers a reconcile: watches, requeues and failures. A missing requeue shows up as work that is never
//! done.

use jiff::Timestamp;
use operator::actions::{Action, CertificateAction, MemberAction, PodAction, VolumeAction};
use operator::plan::Plan;
use operator::world::Credentials;

use super::World;
use super::watches::View;

/// The view of the last reconcile, and when it asked to be requeued.
#[derive(Clone)]
pub struct LastReconcile {
    saw: View,
    again_at: Option<Timestamp>,
}

/// Returns the part of the view that watches report. The operator learns the rest from its own calls.
fn watched(seen: &View) -> View {
    let mut seen = seen.clone();
    seen.1.credentials = Credentials::default();
    super::autoscaling::forget_rejections(&mut seen.1);
    (seen.1.issuer, seen.1.responses.applied_rules) = Default::default();
    seen.1.responses.applied_quotas = None;
    seen.1.backups.in_use.clear();
    seen.1.backups.is_any_in_use = false;
    seen
}

/// Whether no watch reports the result of an action. Secrets are not watched, a rejected volume growth changes nothing,
/// and members do not report their rules or quotas.
fn is_unheard(action: &Action) -> bool {
    matches!(
        action,
        Action::Certificate(CertificateAction::Delete(..))
            | Action::Volume(VolumeAction::Expand(..))
            | Action::Pod(PodAction::Resize(..))
            | Action::Member(MemberAction::SetAccess { .. } | MemberAction::SetQuotas { .. })
    )
}

impl World {
    /// Checks that a reconcile schedules the next one itself if no watch reports the results of its actions.
    pub(super) fn check_requeue(&self, thought: &Plan) {
        let actions = &thought.actions;
        let is_triggered = actions.is_empty()
            || !actions.iter().all(is_unheard)
            || thought.wake_at.is_some_and(|at| at <= self.now);
        assert!(is_triggered, "nobody hears what comes of {actions:?}");
    }

    pub fn is_triggered(&self, seen: &View) -> bool {
        let Some(last) = &self.last_reconcile else {
            return true;
        };
        last.saw != watched(seen) || last.again_at.is_some_and(|at| at <= self.now)
    }

    /// Returns when the timer triggers the next reconcile.
    pub fn wakes_at(&self) -> Option<Timestamp> {
        self.last_reconcile.as_ref()?.again_at
    }

    pub(super) fn trigger_again(&mut self, saw: &View, again_at: Option<Timestamp>) {
        let saw = watched(saw);
        self.last_reconcile = Some(LastReconcile { saw, again_at });
    }
}
