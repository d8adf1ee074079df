//! Transfers leadership away from a leader whose disk is stalled. Its heartbeats continue, so nobody else would start
//! an election.

use std::collections::BTreeSet;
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
        let successors = successors(own, &other_voters(&running));
        if !successors.is_empty() && running.consensus.is_elected() {
            match running
                .transfer_among(None, |id| successors.contains(&id), TRANSFER_TIMEOUT)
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

/// Returns the voters that would serve better. There are none unless a quorum has fast disks, or else leadership would
/// circle when all disks are slow. But anything is better than a hung leader.
fn successors(own: DiskHealth, others: &[(MemberId, Option<DiskReport>)]) -> BTreeSet<MemberId> {
    let at_least = |worst| {
        let found = others
            .iter()
            .filter(|(_, disk)| disk.is_some_and(|it| it <= worst));
        BTreeSet::from_iter(found.map(|(id, _)| *id))
    };
    let (of_quorum, of_successor) = match own {
        DiskHealth::Hung => (DiskReport::Slow, DiskReport::Slow),
        _ => (DiskReport::OnProbation, DiskReport::Fast),
    };
    match 2 * at_least(of_quorum).len() > others.len() + 1 {
        true => at_least(of_successor),
        false => BTreeSet::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::DiskHealth::{Hung, Overdue};
    use super::DiskReport::*;
    use super::*;

    #[test]
    fn a_successor_needs_a_quorum_of_better_disks() {
        for (own, others, expected) in [
            (Overdue, &[Some(Fast), Some(Fast)][..], &[2, 3][..]),
            (Overdue, &[Some(OnProbation), Some(Fast)], &[3]),
            (Overdue, &[Some(OnProbation), Some(OnProbation)], &[]),
            (Overdue, &[Some(Slow), Some(Fast)], &[]),
            (Overdue, &[None, Some(Fast)], &[]),
            (
                Overdue,
                &[None, Some(Fast), Some(Fast), Some(Fast)],
                &[3, 4, 5],
            ),
            (Hung, &[Some(OnProbation), Some(Slow)], &[2, 3]),
            (Hung, &[Some(Stalled), Some(Fast)], &[]),
            (Hung, &[], &[]),
        ] {
            let others = Vec::from_iter((2..).map(MemberId).zip(others.iter().copied()));
            let found = Vec::from_iter(successors(own, &others).into_iter().map(|id| id.0));
            assert_eq!(found, expected, "{own:?} {others:?}");
        }
    }
}
