//! Keeps Ready from flapping while a store changes its leader or its voters.
//!
//! The operator briefly knows no leader during every leadership transfer and uncommitted membership change, and a new
//! voter's pod may become Ready only after its promotion. Requests wait or go to other members meanwhile, so none
//! fails. An outage that the pods themselves show is reported at once.

use crds::conditions::{get, is_true};
use crds::{ConditionType, Reason, TaskStoreClusterStatus as Status};
use jiff::{SignedDuration, Timestamp};

use crate::world::{Observed, Pod, StartMode, quorum};

const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(10);

/// What this process has seen of the Ready condition. A new process grants no grace period, so a crashing operator
/// cannot hide an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Debounce {
    #[default]
    NotReady,
    Ready,
    HeldUntil(Timestamp),
}

impl Debounce {
    /// Carries the store's health over from `old` to `next` during the grace period. Returns when that ends.
    pub fn apply(
        &mut self,
        old: &Status,
        next: &mut Status,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<Timestamp> {
        *self = match *self {
            _ if is_true(&next.conditions, ConditionType::Ready) => Self::Ready,
            _ if !may_be_serving(old, next, observed) => Self::NotReady,
            Self::Ready => Self::HeldUntil(now + GRACE_PERIOD),
            Self::HeldUntil(end) if now < end => Self::HeldUntil(end),
            Self::HeldUntil(_) | Self::NotReady => Self::NotReady,
        };
        let Self::HeldUntil(end) = *self else {
            return None;
        };
        hold(old, next, observed);
        Some(end)
    }
}

fn may_be_serving(old: &Status, next: &Status, observed: &Observed) -> bool {
    let ready = get(&next.conditions, ConditionType::Ready);
    let reason = ready.and_then(|ready| Reason::parse(&ready.reason));
    let serves = |pod: &Pod| pod.is_up() && pod.start == StartMode::Serve;
    let is_up = |voter| observed.pod_of(voter).is_some_and(serves);
    let membership = next.membership.as_ref();
    matches!(
        reason,
        Some(Reason::NoLeader | Reason::MembersNotReady | Reason::CannotCommit)
    ) && is_true(&old.conditions, ConditionType::Ready)
        && old.identity == next.identity
        && membership.is_some_and(|known| quorum::is_quorum(known, is_up))
}

fn hold(old: &Status, next: &mut Status, observed: &Observed) {
    hold_condition(old, next, ConditionType::Ready);
    if next.leader.is_some() {
        return;
    }
    // The rest comes from the leader's report.
    hold_condition(old, next, ConditionType::Quorate);
    hold_condition(old, next, ConditionType::Degraded);
    hold_condition(old, next, ConditionType::BackupReady);
    hold_condition(old, next, ConditionType::TakeoverReady);
    let is_up = |name: &String| observed.pods.get(name).is_some_and(Pod::is_up);
    next.leader = old.leader.clone().filter(is_up);
    next.summary.clone_from(&old.summary);
    for member in &mut next.members {
        if let Some(before) = old.members.iter().find(|it| it.id == member.id) {
            (member.health, member.since) = (before.health, before.since.clone());
        }
    }
}

fn hold_condition(old: &Status, next: &mut Status, kind: ConditionType) {
    let mut conditions = next.conditions.iter_mut();
    let condition = conditions.find(|known| known.type_ == kind.as_str());
    if let Some((condition, before)) = condition.zip(get(&old.conditions, kind)) {
        let generation = condition.observed_generation;
        condition.clone_from(before);
        condition.observed_generation = generation;
    }
}
