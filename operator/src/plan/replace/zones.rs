//! Finds a zone that holds a quorum of the voters although it need not, as after the outage of another zone.

use std::collections::{BTreeMap, BTreeSet};

use crds::{MemberId, TaskStoreClusterStatus};

use crate::world::{Observed, quorum};

pub struct ZoneSkew<'a> {
    pub zone: &'a str,
    /// The voters in that zone.
    pub voters: Vec<MemberId>,
    /// A zone with a free node, which would have fewer voters even after it has taken one.
    pub better: &'a str,
}

impl<'a> ZoneSkew<'a> {
    /// `None` also if a voter's zone is unknown.
    pub fn of(observed: &'a Observed, status: &'a TaskStoreClusterStatus) -> Option<Self> {
        let all = &status.membership.as_ref()?.voters;
        let zones = by_zone(observed, status, all)?;
        let (zone, voters) = zones
            .iter()
            .find(|(_, it)| quorum::is_reached(it.len(), all.len()))?;
        let count = |zone: &str| zones.get(zone).map_or(0, Vec::len);
        let better = observed
            .free_zones
            .iter()
            .find(|it| count(it) + 1 < voters.len())?;
        let voters = voters.clone();
        Some(Self {
            zone,
            voters,
            better,
        })
    }

    /// Returns the voters that the operator may move. Only a required spread makes the scheduler pick a better zone.
    pub fn movable(&self, observed: &Observed) -> Vec<MemberId> {
        let mut voters = self.voters.clone();
        voters.retain(|it| {
            observed.has_zones && observed.volume_of(*it).is_some_and(|it| it.may_change_zone)
        });
        voters
    }
}

/// Whether `new` would share its zone with fewer of the voters than `old` does.
pub fn is_better(
    observed: &Observed,
    status: &TaskStoreClusterStatus,
    voters: &BTreeSet<MemberId>,
    old: MemberId,
    new: MemberId,
) -> bool {
    let zone = |member| zone_of(observed, status, member);
    let others = |member| {
        voters
            .iter()
            .filter(|it| **it != old && zone(**it) == zone(member))
            .count()
    };
    zone(new).is_some() && others(new) < others(old)
}

fn by_zone<'a>(
    observed: &'a Observed,
    status: &'a TaskStoreClusterStatus,
    voters: &BTreeSet<MemberId>,
) -> Option<BTreeMap<&'a str, Vec<MemberId>>> {
    let mut zones: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for voter in voters {
        zones
            .entry(zone_of(observed, status, *voter)?)
            .or_default()
            .push(*voter);
    }
    Some(zones)
}

/// A member keeps its last zone while its pod is recreated.
fn zone_of<'a>(
    observed: &'a Observed,
    status: &'a TaskStoreClusterStatus,
    member: MemberId,
) -> Option<&'a str> {
    let last = || {
        status
            .members
            .iter()
            .find(|it| it.id == member)?
            .zone
            .as_deref()
    };
    observed
        .pod_of(member)
        .and_then(|pod| pod.zone.as_deref())
        .or_else(last)
}
