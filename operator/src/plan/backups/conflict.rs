//! Searches the bucket of a running store for other stores with its name, for the BackupConflict condition. The result
//! is kept in status, so that a new operator does not repeat the search for every store.

use crds::BackupPolicy;
use crds::destination::Lineage;
use crds::predecessor::{Predecessor, PredecessorSearch};
use crds::time::whole_seconds;
use jiff::{SignedDuration, Timestamp};
use taskstore_proto::level::Feature;

use super::scope::{BackupScope, retry};
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{Attempts, Reply, Subject, latest};
use crate::world::digest;

const REPEAT_AFTER: SignedDuration = SignedDuration::from_hours(24);

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let can_search = draft
        .leader
        .is_some_and(|it| it.raft.feature_level_max.has(Feature::PredecessorSearch));
    if !can_search || draft.recorded.successor.is_some() {
        return;
    }
    let settings = settings(scope.policy, &scope.lineage);
    if let Some(known) = draft
        .plan
        .backup()
        .predecessors
        .filter(|it| it.settings == settings)
    {
        let repeats = scope.policy.restores_when_recreated() || !known.found.is_empty();
        if !repeats || !draft.is_due_at(known.started_at.0 + REPEAT_AFTER) {
            return;
        }
    }
    let subject = Subject::Predecessors(settings.clone());
    let request = latest(&draft.requests().search, &subject);
    let attempts = match request.filter(|it| !draft.is_due_at(it.sent_at + REPEAT_AFTER)) {
        None => Some(Attempts::default()),
        Some(request) => match &request.reply {
            Reply::Received(found) => return record(draft, settings, request.sent_at, found),
            Reply::Failed(failure) if !failure.is_final => retry(draft, request, failure),
            Reply::Pending | Reply::Failed(_) => None,
        },
    };
    if let Some(call) = attempts.and_then(|attempts| scope.assign(draft, subject, attempts)) {
        draft.act(BackupAction::FindPredecessors(call));
    }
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
