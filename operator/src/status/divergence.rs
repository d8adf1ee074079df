//! Computes `status.divergence` and the condition Diverged. No plan and no other condition depends on them: a store
//! that diverged long ago must still be drained, backed up and upgraded.

use std::collections::BTreeSet;

use crds::divergence::{Divergence, Side};
use crds::status::Membership;
use crds::{MemberId, Reason, TaskStoreClusterStatus};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::plan::reports::{Condition, yes};
use crate::world::Names;
use crate::world::comparison::{Mismatch, Verdict};

/// Equal hashes alone never end a divergence, because retention removes the evidence and not the loss.
pub fn next(
    status: &TaskStoreClusterStatus,
    verdict: &Verdict,
    now: Timestamp,
) -> Option<Divergence> {
    let recorded = status.divergence.clone();
    let Some(membership) = &status.membership else {
        return recorded;
    };
    let is_split = |sides: &[Side]| sides.iter().filter(|it| remains(it, membership)).count() > 1;
    let is_open = recorded.as_ref().is_some_and(|it| is_split(&it.sides));
    match verdict {
        Verdict::Diverged(found) if is_split(&sides(found)) => Some(match recorded {
            Some(recorded) if is_open => extended(recorded, found, membership),
            _ => Divergence {
                since: recorded.map_or(Time(now), |it| it.since),
                index: found.index,
                last_equal_index: found.last_equal_index,
                sides: sides(found),
            },
        }),
        _ if is_open => recorded,
        Verdict::Equal(equal) if equal.is_superset(&membership.voters) => None,
        _ => recorded.filter(|_| membership.voters.len() > 1),
    }
}

fn sides(found: &Mismatch) -> Vec<Side> {
    let groups = found.sides.iter().cloned();
    groups.map(|members| Side { members }).collect()
}

fn remains(side: &Side, membership: &Membership) -> bool {
    side.members.iter().any(|it| membership.contains(*it))
}

/// Adds the members that have joined or were unreachable, each to the side that it equals.
fn extended(mut known: Divergence, found: &Mismatch, membership: &Membership) -> Divergence {
    for group in &found.sides {
        let is_known = |member: &MemberId| known.sides.iter().any(|it| it.members.contains(member));
        let mut members = group.clone();
        members.retain(|it| !is_known(it) && membership.contains(*it));
        let mut sides = known.sides.iter_mut();
        match sides.find(|side| !side.members.is_disjoint(group)) {
            _ if members.is_empty() => {}
            Some(side) => side.members.extend(members),
            None => known.sides.push(Side { members }),
        }
    }
    // Keeps the record within its limits, however many members are replaced.
    for side in &mut known.sides {
        side.members.retain(|it| membership.contains(*it));
    }
    known.sides.retain(|side| !side.members.is_empty());
    known
}

pub fn condition(status: &TaskStoreClusterStatus, names: Names<'_>) -> Option<Condition> {
    let known = status.divergence.as_ref()?;
    let list = |members: &BTreeSet<MemberId>| format!("[{}]", names.list(members));
    let sides = Vec::from_iter(known.sides.iter().map(|side| list(&side.members))).join(" and ");
    let last_equal = match known.last_equal_index {
        Some(index) => format!("were last equal at {index}"),
        None => "may have differed for long".to_owned(),
    };
    let message = format!(
        "{sides} had different states at log index {}, and {last_equal}; a failover can lose acknowledged writes, and \
         either side may be the correct one; pause the clients, and follow the runbook of TaskStoreDiverged",
        known.index
    );
    Some(yes(Reason::StatesDiffer, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(digits: &str) -> BTreeSet<MemberId> {
        let numbers = digits.chars().filter_map(|it| it.to_digit(10));
        numbers.map(|number| MemberId::new(1, number)).collect()
    }

    /// `12|3` is a mismatch with two sides.
    fn verdict(text: &str) -> Verdict {
        match text {
            "" => Verdict::Unknown,
            _ if !text.contains('|') => Verdict::Equal(group(text)),
            _ => Verdict::Diverged(Mismatch {
                index: 20,
                last_equal_index: Some(10),
                sides: text.split('|').map(group).collect(),
            }),
        }
    }

    #[test]
    fn a_divergence_lasts_until_one_side_remains_and_the_voters_agree() {
        // Each step has the voters, the verdict and the expected sides.
        let cases: [&[[&str; 3]]; 8] = [
            &[["123", "", ""], ["123", "123", ""]],
            &[
                ["123", "12|3", "12|3"],
                ["123", "", "12|3"],
                ["123", "123", "12|3"],
            ],
            &[
                ["123", "12|3", "12|3"],
                ["124", "12|3", "12|3"],
                ["124", "12", "12|3"],
                ["124", "124", ""],
            ],
            // The replacement differs too, and then agrees again.
            &[
                ["123", "12|3", "12|3"],
                ["124", "12|4", "12|4"],
                ["124", "124", "12|4"],
            ],
            // The larger side is replaced, and a new member inherits its state.
            &[
                ["123", "12|3", "12|3"],
                ["134", "14|3", "14|3"],
                ["345", "345", "14|3"],
                ["356", "356", ""],
            ],
            &[
                ["123", "1|3", "1|3"],
                ["123", "1|23", "1|23"],
                ["123", "1|2|3", "1|23"],
            ],
            // After a recovery, one member is left.
            &[["123", "12|3", "12|3"], ["4", "", ""]],
            &[["124", "12|3", ""]],
        ];
        for steps in cases {
            let mut status = TaskStoreClusterStatus::default();
            for [voters, found, expected] in steps {
                status.membership.get_or_insert_default().voters = group(voters);
                status.divergence = next(&status, &verdict(found), Timestamp::UNIX_EPOCH);
                let sides = status.divergence.iter().flat_map(|it| &it.sides);
                let sides = Vec::from_iter(sides.map(|it| it.members.clone()));
                let expected = Vec::from_iter(expected.split_terminator('|').map(group));
                assert_eq!(sides, expected, "{found} in {steps:?}");
            }
        }
    }
}
