//! Models what triggers a reconcile: watches, requeues and failures. A missing requeue shows up as work that is never
//! done.

use jiff::Timestamp;
use operator::actions::{Action, CertificateAction, MemberAction, VolumeAction};
use operator::plan::Plan;
use operator::world::Credentials;

use super::World;
use super::watches::View;

/// The view of the last pass, and when it asked to be woken.
#[derive(Clone)]
pub struct Called {
    saw: View,
    again_at: Option<Timestamp>,
}

/// Returns the part of the view that watches report. The operator learns the rest from its own calls.
fn watched(seen: &View) -> View {
    let mut seen = seen.clone();
    seen.1.credentials = Credentials::default();
    seen.1.answers.refused_growth.clear();
    (seen.1.signer, seen.1.answers.told_rules) = Default::default();
    seen.1.backups.in_use.clear();
    seen.1.backups.is_any_in_use = false;
    seen
}

/// Whether no watch reports the result of an action. Secrets are not watched, a refused volume growth changes nothing,
/// and members do not report their rules.
fn is_unheard(action: &Action) -> bool {
    matches!(
        action,
        Action::Certificate(CertificateAction::Delete(..))
            | Action::Volume(VolumeAction::Grow(..))
            | Action::Member(MemberAction::SetAccess { .. })
    )
}

impl World {
    /// Checks that a pass schedules the next one itself if no watch reports the results of its actions.
    pub(super) fn referee_calls(&self, thought: &Plan) {
        let actions = &thought.actions;
        let is_called = actions.is_empty()
            || !actions.iter().all(is_unheard)
            || thought.wake_at.is_some_and(|at| at <= self.now);
        assert!(is_called, "nobody hears what comes of {actions:?}");
    }

    pub fn is_called(&self, seen: &View) -> bool {
        let Some(last) = &self.called else {
            return true;
        };
        last.saw != watched(seen) || last.again_at.is_some_and(|at| at <= self.now)
    }

    /// Returns when the timer triggers the next pass.
    pub fn wakes_at(&self) -> Option<Timestamp> {
        self.called.as_ref()?.again_at
    }

    pub(super) fn call_again(&mut self, saw: &View, again_at: Option<Timestamp>) {
        let saw = watched(saw);
        self.called = Some(Called { saw, again_at });
    }
}
