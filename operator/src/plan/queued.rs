//! Reports the changes that are queued behind a waiting operation. Only one operation runs at a time, so without this a
//! stuck one would hide them.

use crds::job::{Job, JoinStep};

use super::draft::Draft;
use super::pod_diff::outdated;
use super::replace::{Cause, cause};
use super::waiting::Waiting;

pub fn explain(draft: &mut Draft<'_>) {
    let Some(job) = draft.job().filter(|_| !draft.plan.waiting.is_empty()) else {
        return;
    };
    let is_migrating = matches!(cause(draft), Some(Cause::Placement | Cause::Growth));
    let (behind, replaced) = match job {
        Job::ScaleOut(_) => ("scale-out", None),
        Job::ScaleIn(_) => ("scale-in", None),
        Job::Replace(old, _) if is_migrating => ("migration", Some(*old)),
        Job::Replace(old, _) => ("replacement", Some(*old)),
        Job::Rollout(_) => ("rolling update", None),
        Job::RestoreInPlace(_) => ("restore", None),
        // These create the first voters, which get the current spec.
        Job::Bootstrap(_)
        | Job::Adopt(_)
        | Job::Recover(_)
        | Job::RecoverClaims(_)
        | Job::Restore(_) => return,
    };
    // The voters once the operation has finished.
    let mut voters = draft.voters();
    match job {
        Job::ScaleIn(step) => voters.retain(|it| !step.members().contains(it)),
        Job::ScaleOut(step) | Job::Replace(_, step) if !step.members().is_empty() => {
            voters.retain(|it| Some(*it) != replaced);
            voters.extend(step.members());
        }
        _ => {}
    }
    let mut changes = Vec::new();
    // The number of new members follows the spec until they are reserved.
    if voters.len() != draft.replicas() && *job != Job::ScaleOut(JoinStep::Reserve) {
        changes.push(format!("scaling to {}", draft.replicas()));
    }
    let mut to_migrate = draft.voters_with(|it| it.is_misplaced());
    to_migrate.retain(|it| voters.contains(it));
    if !to_migrate.is_empty() && !is_migrating {
        changes.push(format!("migrating {}", draft.names.list(&to_migrate)));
    }
    let mut to_update = outdated(draft.cluster, draft.observed, draft.now);
    to_update.retain(|it| voters.contains(it) && !draft.remedies(*it).needs_node);
    if !to_update.is_empty() && !matches!(job, Job::Rollout(_)) {
        changes.push(format!("updating {}", draft.names.list(&to_update)));
    }
    if draft.cluster.spec.hibernated {
        changes.push("hibernation".to_owned());
    }
    if !changes.is_empty() {
        draft.wait(Waiting::Queued { behind, changes });
    }
}
