//! Tasks are neither lost, completed twice nor delivered out of order.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use taskstore_api::v1::{Task, TaskState};

use super::history::{Call, History, Response};
use super::{Invariant, Violation};

/// Compares a namespace's final tasks, by id, with everything that its store must have.
pub fn check_tasks(
    history: &History,
    incarnation: u16,
    namespace: &str,
    tasks: &BTreeMap<String, Task>,
) -> Result<(), Violation> {
    let calls = history.calls.iter().filter(|it| it.namespace == namespace);
    let mut missing = BTreeSet::new();
    for call in calls.filter(|call| history.includes(incarnation, call.revision)) {
        let is_there = match &call.result {
            Response::Created { id, .. } | Response::Completed { id, .. }
                if !tasks.contains_key(id) && history.may_be_evicted(id, Duration::MAX) =>
            {
                missing.insert(id);
                missing.len() <= history.evicted_tasks(incarnation)
            }
            Response::Completed { id, .. } if history.was_created_again(id) => true,
            Response::Created { id, .. } => tasks.contains_key(id),
            Response::Completed { id, token } => tasks.get(id).is_some_and(|task| {
                task.state() == TaskState::Completed && task.result == token.to_string()
            }),
            _ => true,
        };
        if !is_there {
            let detail = format!("incarnation {incarnation} lacks {call}");
            return Err(Invariant::Durability.broken(detail));
        }
    }
    Ok(())
}

pub fn check_completions(history: &History) -> Result<(), Violation> {
    let mut completions = BTreeMap::<&str, Vec<&Call>>::new();
    for call in &history.calls {
        let (Response::Claimed { id, .. } | Response::Completed { id, .. }) = &call.result else {
            continue;
        };
        let (earlier, is_completion) = (
            completions.entry(id).or_default(),
            matches!(call.result, Response::Completed { .. }),
        );
        let conflict = earlier.iter().find(|earlier| {
            let is_later = is_completion || earlier.returned < call.sent;
            is_later && history.includes(call.incarnation(), earlier.revision)
        });
        if let Some(earlier) = conflict.filter(|_| !history.was_created_again(id)) {
            let detail = format!("{call} follows {earlier}");
            return Err(Invariant::SettledOnce.broken_at(call.returned, detail));
        }
        earlier.extend(is_completion.then_some(call));
    }
    Ok(())
}

/// Every task is delivered in the end, so a rejected create that was applied shows up in a claim.
pub fn check_rejections(history: &History) -> Result<(), Violation> {
    for call in &history.calls {
        if let Response::Claimed { id, .. } = &call.result
            && let Some(&at) = history.rejections.get(id)
            // The store no longer knows about an earlier attempt once it has evicted the task.
            && !history.may_be_evicted(id, at)
        {
            let detail = format!("{call}, although its create was rejected at {at:.3?}");
            return Err(Invariant::Rejection.broken_at(call.returned.max(at), detail));
        }
    }
    Ok(())
}

/// A task may be delivered only once a worker has tried to settle the one that was created before it.
pub fn check_order(history: &History) -> Result<(), Violation> {
    let (mut last_of_group, mut predecessors) = (BTreeMap::new(), BTreeMap::new());
    for call in &history.calls {
        if let Response::Created { id, group } = &call.result
            && !group.is_empty()
        {
            let before = last_of_group.insert((call.namespace, group), (id, call));
            predecessors.extend(before.map(|before| (id, before)));
        }
    }
    for call in &history.calls {
        if let Response::Claimed { id, .. } = &call.result
            && let Some((before, created)) = predecessors.get(id)
            && history.includes(call.incarnation(), created.revision)
            && has_rules(history, call)
            && !history.was_settle_sent(before, call.returned)
        {
            let detail = format!("{call} overtook {created}");
            return Err(Invariant::Order.broken_at(call.returned, detail));
        }
    }
    Ok(())
}

/// A restore to an early time also loses the queue settings. They precede the first write in their namespace, but
/// not always the first read.
fn has_rules(history: &History, call: &Call) -> bool {
    let mut writes = history.calls.iter().filter(|it| it.is_write());
    let first = writes.find(|it| (it.store, it.namespace) == (call.store, call.namespace));
    let configured_in = history.configured_in.get(&(call.store, call.namespace));
    first.is_some_and(|first| {
        configured_in.is_none_or(|it| *it == first.incarnation())
            && history.includes(call.incarnation(), first.revision)
    })
}
