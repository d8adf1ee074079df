//! Compares the state hashes that members report, as the operator does.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::Cluster;

/// Every hash that was reported, by its index, with the first member that reported it.
#[derive(Default)]
pub struct Hashes {
    seen: BTreeMap<u64, (usize, String)>,
    /// How often one of a member's recent hashes has matched another member's.
    pub recent_matches: usize,
}

impl Hashes {
    /// Fails on any difference at an equal index. Returns whether all members have the same index and hash.
    pub async fn compare(&mut self, cluster: &Cluster) -> Result<bool> {
        let mut applied = Vec::new();
        for member in 0..cluster.members.len() {
            let status = cluster.status(member).await;
            let raft = status.raft.context("the member does not run Raft")?;
            for recent in raft.recent_hashes {
                let first = self.record(member, recent.index, recent.hash)?;
                self.recent_matches += usize::from(first != member);
            }
            self.record(member, raft.applied_index, raft.state_hash.clone())?;
            applied.push((raft.applied_index, raft.state_hash));
        }
        Ok(applied.iter().all(|pair| *pair == applied[0]))
    }

    /// Compares until all members have applied the same entries.
    pub async fn compare_idle(&mut self, cluster: &Cluster) -> Result<()> {
        let attempt = async || {
            let compared = self.compare(cluster).await;
            ensure!(!matches!(compared, Ok(false)), "a member lags or differs");
            Ok(compared.map(drop))
        };
        cluster.wait("equal state hashes", attempt).await?
    }

    /// Returns the first member that reported this index.
    fn record(&mut self, member: usize, index: u64, hash: String) -> Result<usize> {
        let own = member + 1;
        ensure!(!hash.is_empty(), "member {own} reports no hash");
        let (first, expected) = self.seen.entry(index).or_insert((member, hash.clone()));
        ensure!(
            hash == *expected,
            "members {} and {own} differ at entry {index}: {expected} and {hash}",
            *first + 1
        );
        Ok(*first)
    }
}
