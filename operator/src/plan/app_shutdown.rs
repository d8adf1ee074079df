//! Stops the app pods. The store stays up until they are gone, so that they can settle their tasks.

use jiff::Timestamp;

use crate::actions::AppPodsAction;
use crate::world::{AppPods, CONFIRMATION_TIME, Lifecycle, Owner};

#[derive(Debug, Default, PartialEq)]
pub struct Shutdown {
    pub action: Option<AppPodsAction>,
    /// Set while app pods may be running: when to look again.
    pub runs_until: Option<Timestamp>,
}

pub fn plan(found: &AppPods, now: Timestamp) -> Shutdown {
    let soon = Some(now + CONFIRMATION_TIME);
    let (action, runs_until) = match found {
        AppPods::Present(found) if found.owner != Owner::Other => {
            let uid = found.uid.clone();
            match (
                found.lifecycle,
                found.grace_ends.map(|at| at + CONFIRMATION_TIME),
            ) {
                (Lifecycle::Present, _) => (Some(AppPodsAction::Delete { uid }), soon),
                // A pod on an unreachable node never confirms its end.
                (Lifecycle::Deleting, Some(at)) if at <= now => {
                    (Some(AppPodsAction::Abandon { uid }), None)
                }
                (Lifecycle::Deleting, at) => (None, at),
            }
        }
        AppPods::Unreadable(_) => (None, soon),
        AppPods::Present(_) | AppPods::Absent | AppPods::Foreign | AppPods::Forbidden(_) => {
            (None, None)
        }
    };
    Shutdown { action, runs_until }
}
