//! The operator neither changes the voters nor stops one if that leaves the store without a quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use super::history::History;
use super::{Invariant, Violation};

/// The operator cannot know of a failure sooner.
const DETECTION: Duration = Duration::from_secs(10);

/// A store's members by id. Empty while the store is being replaced, which stops all of them.
pub type Members = BTreeMap<u64, Member>;

pub struct Member {
    pub pod: String,
    pub is_ready: bool,
    pub down_since: Option<Duration>,
}

/// Members are sampled once a second, but the operator can act on a restart sooner.
pub fn record_start(history: &mut History, pod: &str) {
    let members = history.members.values_mut().flat_map(Members::values_mut);
    for member in members.filter(|it| it.pod == pod) {
        member.down_since = None;
    }
}

/// Checks the start of a change to these voters.
pub fn check_voters(
    history: &History,
    site: &str,
    voters: &[u64],
    now: Duration,
) -> Result<(), Violation> {
    let up = voters
        .iter()
        .filter(|it| may_be_up(history, site, **it, now));
    match 2 * up.count() > voters.len() {
        true => Ok(()),
        false => {
            Err(Invariant::Quorum.broken(format!("most of the new voters {voters:?} are down")))
        }
    }
}

/// Checks the deletion of a pod. With fewer than three voters, every restart costs the quorum.
pub fn check_stop(
    history: &History,
    site: &str,
    voters: &[u64],
    pod: &str,
    now: Duration,
) -> Result<(), Violation> {
    let mut members = history.members.get(site).into_iter().flatten();
    let up = voters
        .iter()
        .filter(|id| may_be_up(history, site, **id, now));
    let is_serving = members.any(|(id, it)| voters.contains(id) && it.pod == pod && it.is_ready);
    match is_serving && voters.len() >= 3 && up.count() == voters.len() / 2 + 1 {
        true => Err(Invariant::Quorum.broken(format!("the quorum needed the deleted pod {pod}"))),
        false => Ok(()),
    }
}

/// Whether the operator may take the member for a live one. A delayed request rests on what it knew earlier.
fn may_be_up(history: &History, site: &str, member: u64, now: Duration) -> bool {
    let mut delays = history.faults.iter().filter(|it| it.delays_requests);
    let down_since = history
        .members
        .get(site)
        .and_then(|all| all.get(&member)?.down_since);
    down_since.is_none_or(|since| now < since + DETECTION)
        || delays.any(|it| now < it.during.end.saturating_add(DETECTION))
}
