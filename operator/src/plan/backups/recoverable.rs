//! Reports why a recovery from the bucket would fail. The shipper checks the data, and the search checks the name.

use crds::conditions::message;
use crds::{ConditionType, Reason};

use super::conflict;
use super::scope::BackupScope;
use crate::plan::draft::Draft;
use crate::world::backups::{Reply, Subject, latest};

pub fn problem(draft: &Draft<'_>, scope: &BackupScope<'_>) -> Option<String> {
    let subject = Subject::Predecessors(conflict::settings(scope.policy, &scope.lineage));
    let search = latest(&draft.requests().search, &subject)
        .filter(|_| scope.policy.restores_when_recreated());
    let failure = search.and_then(|it| it.failure()).filter(|it| it.is_final);
    let shipped = scope.shipped(draft.observed);
    let problem = shipped.and_then(|it| it.unrecoverable.as_ref());
    if let Some(problem) = problem.or(failure.map(|it| &it.message)) {
        return Some(format!("a recovery from the bucket would fail: {problem}"));
    }
    // The last problem stands until there is a new report.
    let is_unknown = scope.policy.log_shipping && shipped.is_none()
        || search.is_some_and(|it| it.reply == Reply::Pending && it.call.attempts.failures > 0);
    let known = message(
        &draft.recorded.conditions,
        ConditionType::BackupReady,
        Reason::NotRecoverable,
    );
    known.filter(|_| is_unknown).map(str::to_owned)
}

/// Lets a recovered store become Ready once it would survive its deletion: its log is shipped, also when it stops.
pub fn note_first_backup(draft: &mut Draft<'_>, scope: Option<&BackupScope<'_>>) {
    let ships_at_stop = draft
        .requests()
        .at_stop
        .as_ref()
        .is_some_and(|it| it.reply != Reply::Pending);
    let scope = scope.filter(|it| it.policy.restores_when_recreated() && it.policy.log_shipping);
    let is_done = scope.is_none_or(|scope| {
        ships_at_stop
            && scope
                .shipped(draft.observed)
                .is_some_and(|it| !it.is_starting)
    });
    if let Some(predecessor) = &mut draft.plan.progress.predecessor {
        predecessor.awaits_backup &= !is_done;
    }
}
