//! Transfers leadership away from a leader whose disk is stalled. Its heartbeats continue, so nobody else would start
//! an election.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::fence::TRANSFER_TIMEOUT;
use member::replication::SILENT_FOR;
use member::running::Running;
use raft::transport::wire::DiskReport;
use storage::types::MemberId;
use storage::watchdog::DiskHealth;

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Runs until it is aborted.
pub async fn run(running: Arc<Running>) {
    let mut disk = running.consensus.liveness().watch_disk();
    while let Ok(own) = disk
        .wait_for(|it| *it >= DiskHealth::Overdue)
        .await
        .map(|it| *it)
    {
        let last_choice = last_choice(own, running.consensus.liveness().allows_second_choice());
        let successors = successors(last_choice, &other_voters(&running));
        if !successors.is_empty() && running.consensus.is_elected() {
            let candidates = || {
                let without_lag = running
                    .replication
                    .without_lag(&running.consensus.metrics());
                best(&successors, &without_lag)
            };
            match running
                .transfer_among(None, candidates, TRANSFER_TIMEOUT)
                .await
            {
                Ok(MemberId(successor)) => {
                    tracing::warn!(successor, "the disk is stalled; transferred leadership")
                }
                Err(error) => {
                    tracing::warn!(%error, "the disk is stalled, and leadership transfer failed")
                }
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// An unreachable voter has no report.
fn other_voters(running: &Running) -> Vec<(MemberId, Option<DiskReport>)> {
    let (metrics, heard) = (running.consensus.metrics(), running.peers.heard(SILENT_FOR));
    let others = metrics
        .membership_config
        .voter_ids()
        .filter(|id| *id != metrics.id);
    others
        .map(|id| (id, heard.get(&id).map(|it| it.disk())))
        .collect()
}

/// How good a successor a voter would be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Choice {
    First,
    /// Its disk syncs fast, but has stalled recently.
    Second,
    Slow,
}

fn choice(disk: DiskReport) -> Option<Choice> {
    match disk {
        DiskReport::Fast => Some(Choice::First),
        DiskReport::OnProbation | DiskReport::Recovered => Some(Choice::Second),
        DiskReport::Slow => Some(Choice::Slow),
        DiskReport::Stalled => None,
    }
}

/// Anything is better than a hung leader.
fn last_choice(own: DiskHealth, allows_second_choice: bool) -> Choice {
    match (own >= DiskHealth::Hung, allows_second_choice) {
        (true, _) => Choice::Slow,
        (false, true) => Choice::Second,
        (false, false) => Choice::First,
    }
}

/// Returns the voters that would serve better. There are none unless they and the other fast ones form a quorum, or
/// else leadership would circle when all disks are slow.
fn successors(
    last_choice: Choice,
    others: &[(MemberId, Option<DiskReport>)],
) -> BTreeMap<MemberId, Choice> {
    let up_to = |worst| {
        let all = others.iter();
        let choices = all.filter_map(|(id, disk)| Some((*id, choice((*disk)?)?)));
        BTreeMap::from_iter(choices.filter(|(_, choice)| *choice <= worst))
    };
    match 2 * up_to(last_choice.max(Choice::Second)).len() > others.len() + 1 {
        true => up_to(last_choice),
        false => BTreeMap::new(),
    }
}

/// Returns the best choices among the successors that can take over now.
fn best(successors: &BTreeMap<MemberId, Choice>, able: &BTreeSet<MemberId>) -> BTreeSet<MemberId> {
    let able = successors.iter().filter(|(id, _)| able.contains(id));
    let best = able.clone().map(|(_, choice)| choice).min();
    let found = able.filter(|(_, choice)| Some(*choice) == best);
    found.map(|(id, _)| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::DiskHealth::{Hung, Overdue, SyncHung};
    use super::DiskReport::*;
    use super::*;

    const FIRST_STALL: (DiskHealth, bool) = (Overdue, true);
    const ON_PROBATION: (DiskHealth, bool) = (Overdue, false);

    fn chosen(own: (DiskHealth, bool), others: &[Option<DiskReport>], able: &[u64]) -> Vec<u64> {
        let others = Vec::from_iter((2..).map(MemberId).zip(others.iter().copied()));
        let able = able.iter().copied().map(MemberId).collect();
        let found = best(&successors(last_choice(own.0, own.1), &others), &able);
        found.into_iter().map(|id| id.0).collect()
    }

    #[test]
    fn a_successor_needs_a_quorum_of_better_disks() {
        for (own, others, expected) in [
            (FIRST_STALL, &[Some(Fast), Some(Fast)][..], &[2, 3][..]),
            (FIRST_STALL, &[Some(OnProbation), Some(Fast)], &[3]),
            (FIRST_STALL, &[Some(Recovered), Some(Fast)], &[3]),
            (FIRST_STALL, &[Some(Recovered), Some(OnProbation)], &[2, 3]),
            (FIRST_STALL, &[Some(Stalled), Some(Fast)], &[]),
            (FIRST_STALL, &[Some(Slow), Some(Fast)], &[]),
            (FIRST_STALL, &[None, Some(Fast)], &[]),
            (
                FIRST_STALL,
                &[None, Some(Fast), Some(Fast), Some(Fast)],
                &[3, 4, 5],
            ),
            (ON_PROBATION, &[Some(Recovered), Some(Fast)], &[3]),
            (ON_PROBATION, &[Some(Recovered), Some(OnProbation)], &[]),
            ((Hung, false), &[Some(Recovered), Some(Slow)], &[2]),
            ((SyncHung, false), &[Some(Slow), Some(Slow)], &[2, 3]),
            ((Hung, true), &[Some(Stalled), Some(Fast)], &[]),
            ((Hung, true), &[], &[]),
        ] {
            let found = chosen(own, others, &[2, 3, 4, 5]);
            assert_eq!(found, expected, "{own:?} {others:?}");
        }
    }

    #[test]
    fn the_second_choice_takes_over_if_the_first_is_fenced_or_lags() {
        let others = [Some(Recovered), Some(Fast)];
        assert_eq!(chosen(FIRST_STALL, &others, &[2]), [2]);
    }
}
