//! Searches the bucket of a running store for other stores with its name, for the BackupConflict condition. The search
//! also renews the store's record. Its result is kept in status.

use crds::BackupPolicy;
use crds::destination::Lineage;
use crds::predecessor::{Predecessor, PredecessorSearch};
use crds::time::whole_seconds;
use jiff::{SignedDuration, Timestamp};
use taskstore_proto::level::Level;

use super::scope::{BackupScope, retry};
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{Attempts, Reply, Subject, latest};
use crate::world::digest;

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// Under `whenRecreated: Restore`, so that an alert can fire within five minutes.
const CHECK_INTERVAL: SignedDuration = SignedDuration::from_mins(3);

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let can_search = draft
        .leader
        .is_some_and(|it| it.raft.feature_level_max >= Level::FIRST_SERVED);
    if !can_search || draft.recorded.successor.is_some() {
        return;
    }
    let (settings, restores) = (
        settings(scope.policy, &scope.lineage),
        scope.policy.restores_when_recreated(),
    );
    let known = draft
        .plan
        .backup()
        .predecessors
        .filter(|it| it.settings == settings);
    let subject = Subject::Predecessors(settings.clone());
    let first_attempt = |is_due: bool| is_due.then(Attempts::default);
    let attempts = match latest(&draft.requests().search, &subject) {
        None => {
            first_attempt(restores || known.is_none_or(|it| draft.is_due_at(it.started_at.0 + DAY)))
        }
        Some(request) => match &request.reply {
            Reply::Pending => None,
            Reply::Received(found) => {
                let mut others = found.predecessors.clone();
                // Only a recovery would have to wait for these.
                others.retain(|it| restores || it.problem.is_none());
                if known.is_none_or(|it| is_outdated(&it, request.sent_at, &others)) {
                    record(draft, settings, request.sent_at, &others);
                }
                let interval = if restores && found.is_recorded {
                    CHECK_INTERVAL
                } else {
                    DAY
                };
                first_attempt(draft.is_due_at(request.sent_at + interval))
            }
            Reply::Failed(failure) if restores || !failure.is_final => {
                retry(draft, request, failure)
            }
            Reply::Failed(_) => first_attempt(draft.is_due_at(request.sent_at + DAY)),
        },
    };
    if let Some(call) = attempts.and_then(|attempts| scope.assign(draft, subject, attempts)) {
        draft.act(BackupAction::FindPredecessors(call));
    }
}

/// The positions of a live store change with every search, so they are recorded only daily.
pub fn is_outdated(
    known: &PredecessorSearch,
    searched_at: Timestamp,
    found: &[Predecessor],
) -> bool {
    let stable = |it: &Predecessor| (it.cluster_id.clone(), it.problem.is_some());
    known.started_at.0 + DAY <= searched_at
        || !known.found.iter().map(stable).eq(found.iter().map(stable))
}

/// Hashes what a search depends on.
pub fn settings(policy: &BackupPolicy, lineage: &Lineage) -> String {
    digest(&(
        &policy.destination,
        lineage,
        policy.when_recreated,
        &policy.ignore_predecessors,
    ))
}

pub fn record(
    draft: &mut Draft<'_>,
    settings: String,
    started_at: Timestamp,
    found: &[Predecessor],
) {
    let search = PredecessorSearch {
        settings,
        started_at: whole_seconds(started_at.as_millisecond()),
        found: found.to_vec(),
    };
    draft.record_backup(|known| known.predecessors = Some(search));
}
