//! Describes the status changes that an on-call engineer wants to see as Events: a new leader, the start and end of an
//! operation or a split, and problems that begin or end.

use std::cmp::Ordering;

use crds::conditions::{State, get, is_true};
use crds::job::Job;
use crds::split::{Split, SplitPhase};
use crds::status::{Operation, TaskStoreClusterStatus as Status};
use crds::{ConditionType, Reason, quantity};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::world::Names;
use crate::world::sizes::Resource;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The Event reason. Users match on it, so it must not change.
    pub reason: String,
    pub message: String,
    pub warns: bool,
}

fn normal(reason: &str, message: String) -> Transition {
    Transition {
        reason: reason.to_owned(),
        message,
        warns: false,
    }
}

pub fn between(old: &Status, new: &Status, names: Names<'_>) -> Vec<Transition> {
    use ConditionType::{AccessReady, BackupReady, Degraded, Ready, Stalled, TLSReady};
    use ConditionType::{
        BackupConflict, CapacityAvailable, DefaultAccessReady, Diverged, QuotasReady,
        ScalingLimited, TakeoverReady, Unprotected, ZonesSkewed,
    };
    let mut all = operations(old, new, names);
    all.extend(search(old, new));
    all.extend(leader(old, new));
    all.extend(splits(old, new));
    all.extend(
        Resource::ALL
            .into_iter()
            .filter_map(|it| scaling(old, new, it)),
    );
    let kinds = [
        Ready,
        Stalled,
        Diverged,
        TLSReady,
        Degraded,
        AccessReady,
        DefaultAccessReady,
        QuotasReady,
        CapacityAvailable,
        ScalingLimited,
        BackupReady,
        TakeoverReady,
        Unprotected,
        BackupConflict,
        ZonesSkewed,
    ];
    for next in kinds.into_iter().filter_map(|it| condition(old, new, it)) {
        // Several conditions may report one problem.
        if all.iter().all(|known| known.reason != next.reason) {
            all.push(next);
        }
    }
    all
}

/// Reports how the search before a store's first start has ended.
fn search(old: &Status, new: &Status) -> Option<Transition> {
    if old.identity.is_some() || new.identity.is_none() {
        return None;
    }
    if let Some(predecessor) = &new.predecessor {
        let message = format!(
            "recovering cluster {} from the bucket",
            predecessor.cluster_id
        );
        return Some(normal("RecoveringPredecessor", message));
    }
    new.backup.as_ref()?.predecessors.as_ref()?;
    Some(normal(
        "NoPredecessor",
        "the bucket has no predecessor, or only ignored ones, so the store starts empty".into(),
    ))
}

fn scaling(old: &Status, new: &Status, resource: Resource) -> Option<Transition> {
    let [before, now] = [old, new].map(|it| {
        resource
            .of(it.autoscaling.as_ref())
            .cloned()
            .unwrap_or_default()
    });
    if let Some(target) = now.target.filter(|it| Some(it) != before.target.as_ref()) {
        return Some(normal(
            "ScalingUp",
            format!("growing the {resource} of each member to {}", target.0),
        ));
    }
    let size = now
        .current
        .as_ref()
        .map_or("the size in the spec", |it| &it.0);
    let [from, to] =
        [&before.current, &now.current].map(|it| it.as_ref().and_then(quantity::units));
    match to.cmp(&from) {
        Ordering::Greater => Some(normal(
            "ScaledUp",
            format!("the {resource} of each member is now {size}"),
        )),
        Ordering::Less => Some(normal(
            "ScalingDown",
            format!("returning the {resource} of each member to {size}"),
        )),
        Ordering::Equal => None,
    }
}

fn leader(old: &Status, new: &Status) -> Option<Transition> {
    let leader = new.leader.as_ref().filter(|_| new.leader != old.leader)?;
    let message = match &old.leader {
        Some(previous) => format!("leadership moved from {previous} to {leader}"),
        None => format!("{leader} is now the leader"),
    };
    Some(normal("LeaderChanged", message))
}

fn splits(old: &Status, new: &Status) -> Vec<Transition> {
    let before = old.namespaces.as_ref();
    // A restored store inherits the splits of its source, and reports them before it is first Ready.
    if before.is_none() && new.restored.is_some() && !is_true(&old.conditions, ConditionType::Ready)
    {
        return Vec::new();
    }
    let splits = new.namespaces.iter().flat_map(|now| &now.splits);
    let changed = splits.filter(|split| before.is_none_or(|before| !before.has_reached(split)));
    let describe = |split: &Split| {
        let (reason, verb) = match split.phase {
            SplitPhase::Draining => ("SplitStarted", "is taking over"),
            SplitPhase::Moved => ("NamespacesMoved", "has taken over"),
        };
        let (successor, namespaces) = (&split.successor, split.namespaces.join(", "));
        normal(reason, format!("cluster {successor} {verb} {namespaces}"))
    };
    changed.map(describe).collect()
}

fn operations(old: &Status, new: &Status, names: Names<'_>) -> Vec<Transition> {
    let (before, now) = (old.operation.as_ref(), new.operation.as_ref());
    if before.map(|it| &it.id) == now.map(|it| &it.id) {
        return Vec::new();
    }
    // An operation may end by being rolled back, so report the outcome instead of a success.
    let voters = names.list(new.membership.iter().flat_map(|known| &known.voters));
    let ended = before.and_then(|it| name(it, names)).map(|name| {
        if let Some(cause) = rollout_pause(old, new, names) {
            return normal("OperationPaused", format!("{name} paused: {cause}"));
        }
        let message = match voters.is_empty() {
            true => format!("{name} ended"),
            false => format!("{name} ended; voters are {voters}"),
        };
        normal("OperationEnded", message)
    });
    let started = now.and_then(|it| name(it, names));
    let started = started.map(|name| normal("OperationStarted", format!("{name} started")));
    ended.into_iter().chain(started).collect()
}

/// Returns why a rolling update ended its operation early: it is blocked, or another operation takes priority.
fn rollout_pause(old: &Status, new: &Status, names: Names<'_>) -> Option<String> {
    let Job::Rollout(_) = old.operation.as_ref()?.job else {
        return None;
    };
    if let Some(next) = &new.operation {
        return name(next, names).map(|next| format!("any remaining members wait for the {next}"));
    }
    let progressing = get(&new.conditions, ConditionType::Progressing)?;
    let is_unfinished = matches!(
        Reason::parse(&progressing.reason),
        Some(Reason::RollingOut | Reason::WaitingForMembers)
    );
    is_unfinished.then(|| progressing.message.clone())
}

/// `None` for a bootstrap, which the Events `Initialize` and `Serving` report.
fn name(operation: &Operation, names: Names<'_>) -> Option<String> {
    Some(match &operation.job {
        Job::Bootstrap(_) => return None,
        Job::Adopt(_) => "adoption of existing volumes".into(),
        Job::ScaleOut(_) => "scale-out".into(),
        Job::ScaleIn(_) => "scale-in".into(),
        Job::Replace(old, _) => format!("replacement of {}", names.of(*old)),
        Job::Rollout(_) => "rolling update".into(),
        Job::Recover(_) => "forced recovery".into(),
        Job::RecoverClaims(_) => "recovery from existing volumes".into(),
        Job::Restore(_) => "restore".into(),
        Job::RestoreInPlace(_) => "in-place restore".into(),
    })
}

/// Reports a new problem, or that a condition is healthy again. The Event has the condition's reason.
fn condition(old: &Status, new: &Status, kind: ConditionType) -> Option<Transition> {
    let (before, now) = (get(&old.conditions, kind), get(&new.conditions, kind)?);
    let problem = before.filter(|before| is_problem(old, kind, before));
    let warns = is_problem(new, kind, now);
    let was_true = is_true(&old.conditions, kind);
    let is_news = match (kind, warns) {
        // Ready is also False while a store starts or resumes, which is no outage.
        (ConditionType::Ready, true) => was_true,
        (ConditionType::Ready, false) => !was_true && is_healthy(kind, now),
        (_, true) => problem.is_none_or(|before| before.reason != now.reason),
        (_, false) => problem.is_some() && is_healthy(kind, now),
    };
    let transition = normal(&now.reason, now.message.clone());
    is_news.then_some(Transition {
        warns,
        ..transition
    })
}

fn is_healthy(kind: ConditionType, condition: &Condition) -> bool {
    condition.status == State::from(kind.is_healthy_when_true()).as_str()
}

fn is_problem(status: &Status, kind: ConditionType, condition: &Condition) -> bool {
    use Reason as R;
    let is_expected = match Reason::parse(&condition.reason) {
        Some(
            R::NotInitialized
            | R::WaitingForBackup
            | R::Deleting
            | R::Hibernated
            | R::SingleReplica,
        ) => true,
        Some(R::CertificatesPending | R::DestinationUnchecked | R::RulesWaitForPods) => true,
        Some(R::TakeoverPending | R::QuotasPending | R::Restoring) => true,
        // Ready reports this.
        Some(R::NoLeader) => kind != ConditionType::Ready,
        // Operations restart and add members.
        Some(R::MemberDown | R::MemberLagging) => status.operation.is_some(),
        Some(R::AppNotReady) => kind == ConditionType::Degraded && status.operation.is_some(),
        _ => false,
    };
    !is_expected && condition.status != "Unknown" && !is_healthy(kind, condition)
}
