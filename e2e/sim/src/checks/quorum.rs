//! The operator neither changes the voters, stops one nor allows an eviction if that leaves the store without a quorum.
//!
//! The voters come from the applied log, and their health from the kubelets, so neither relies on the store's status.

use std::collections::BTreeSet;
use std::time::Duration;

use crds::{MemberId, names};

use super::history::History;
use super::{Invariant, Violation, lag};
use crate::faults::Fault;

/// The operator cannot know of a failure sooner.
const DETECTION: Duration = Duration::from_secs(10);
/// Under these faults, a request of the operator can rest on what it knew much earlier.
const OPERATOR_DELAYS: [Fault; 2] = [Fault::PauseOperator, Fault::SlowApiServer];
/// These also hold up a request to the leader.
const LEADER_DELAYS: [Fault; 7] = [
    Fault::Pause,
    Fault::Suspend,
    Fault::Partition,
    Fault::OneWayPartition,
    Fault::PartialPartition,
    Fault::SlowDisk,
    Fault::HungDisk,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Member {
    Running {
        is_ready: bool,
    },
    Down {
        since: Duration,
    },
    /// By the operator, which needs no time to know that.
    Stopped,
}

/// A member that stays down keeps its cause and its time.
pub fn record(history: &mut History, pod: &str, member: Member) {
    match (history.members.get(pod), member) {
        (Some(Member::Down { .. } | Member::Stopped), Member::Down { .. }) => {}
        _ => drop(history.members.insert(pod.into(), member)),
    }
}

/// Checks the start of a change to these voters.
pub fn check_voters(
    history: &History,
    site: &str,
    voters: &[u64],
    now: Duration,
) -> Result<(), Violation> {
    let voters = pods(site, voters);
    let is_new = |pod: &&String| voter_sets(history, site).all(|old| !old.contains(*pod));
    lag::check(history, voters.iter().filter(is_new), now)?;
    let up = voters.iter().filter(|it| may_be_up(history, it, now));
    if up.count() > voters.len() / 2 || has_had(history, &LEADER_DELAYS, now) {
        return Ok(());
    }
    Err(Invariant::Quorum.broken(format!("most of the new voters {voters:?} are down")))
}

/// Checks the deletion of a pod. With fewer than three voters, every restart costs the quorum.
pub fn check_stop(
    history: &History,
    site: &str,
    pod: &str,
    now: Duration,
) -> Result<(), Violation> {
    if history.members.get(pod) != Some(&Member::Running { is_ready: true }) {
        return Ok(());
    }
    for voters in voter_sets(history, site).filter(|it| it.len() >= 3 && it.contains(pod)) {
        let others = voters
            .iter()
            .filter(|it| *it != pod && may_be_up(history, it, now));
        let others = Vec::from_iter(others);
        lag::check(history, others.iter().copied(), now)?;
        if others.len() <= voters.len() / 2 {
            let detail = format!("the deletion of {pod} leaves {others:?} of {voters:?}");
            return Err(Invariant::Quorum.broken(detail));
        }
    }
    Ok(())
}

/// Checks a disruption budget that lets a drain evict any `allowed` of the `ready` pods.
pub fn check_budget(
    history: &History,
    site: &str,
    ready: &[&str],
    allowed: usize,
) -> Result<(), Violation> {
    for voters in voter_sets(history, site) {
        let up = ready.iter().filter(|pod| voters.contains(**pod)).count();
        let evicted = allowed.min(up);
        if evicted > 0 && up - evicted <= voters.len() / 2 {
            let detail =
                format!("{allowed} of {ready:?} may be evicted, and the voters are {voters:?}");
            return Err(Invariant::DisruptionBudget.broken(detail));
        }
    }
    Ok(())
}

/// Joint consensus needs a quorum in each of its two sets.
fn voter_sets(history: &History, site: &str) -> impl Iterator<Item = BTreeSet<String>> {
    let sets = history.voters.values().flat_map(|(_, sets)| sets);
    sets.map(move |voters| pods(site, voters))
}

pub fn pods(site: &str, members: &[u64]) -> BTreeSet<String> {
    members
        .iter()
        .map(|id| names::pod(site, MemberId(*id)))
        .collect()
}

/// Whether the operator may take the member for a live one.
fn may_be_up(history: &History, pod: &str, now: Duration) -> bool {
    match history.members.get(pod) {
        Some(Member::Running { .. }) => true,
        Some(Member::Down { since }) => {
            now < *since + DETECTION || has_had(history, &OPERATOR_DELAYS, now)
        }
        Some(Member::Stopped) | None => false,
    }
}

fn has_had(history: &History, kinds: &[Fault], now: Duration) -> bool {
    let mut faults = history.faults.iter().filter(|it| kinds.contains(&it.kind));
    faults.any(|it| now < it.during.end.saturating_add(DETECTION))
}
