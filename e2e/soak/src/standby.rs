//! A standby that follows the bucket for the whole run, and is never restarted or promoted.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use taskstore_api::v1;

use crate::maintenance::backups::Backups;
use crate::members::{Cluster, LOG_BUDGET_BYTES};
use crate::schedule::LONG_LIVED;
use crate::wait::{STALL_LIMIT, eventually};

pub struct Standby(cluster::Cluster);

impl Standby {
    /// Also starts the log shipping.
    pub async fn start(cluster: &Cluster, backups: &Backups) -> Result<Standby> {
        let (primary, bucket) = (&cluster.local, &backups.bucket);
        let allow = async || primary.set_takeover(Some(bucket.destination())).await;
        eventually("takeover to be allowed", allow).await?;
        backups.until_shipped(cluster).await?;
        let follow = bucket.follow(&primary.id, &[]);
        let mut standby = bench::store::start_standby(primary, follow, LOG_BUDGET_BYTES).await?;
        standby.timeout = STALL_LIMIT;
        Ok(Standby(standby))
    }

    pub fn pid(&self) -> Result<u32> {
        Ok(self.0.process(0)?.pid())
    }

    /// Waits until the standby has applied all that is committed now.
    pub async fn catch_up(&self, cluster: &Cluster) -> Result<()> {
        let raft = cluster.local.raft(cluster.members[LONG_LIVED]).await?;
        let has_caught_up = |status: &v1::MemberStatus| {
            let applied = of_standby(status).and_then(|it| it.log_id);
            applied.is_some_and(|it| it.index >= raft.committed_index)
        };
        let status = self.0.poll(0, has_caught_up).await;
        status.context("the standby has fallen behind").map(drop)
    }

    /// Waits until the standby reaches a state that the primary has had. Under load, polling misses most of those.
    pub async fn compare_hashes(&self, cluster: &Cluster) -> Result<()> {
        let mut hashes = BTreeSet::new();
        let compare = async || {
            let primary = cluster.local.raft(cluster.members[LONG_LIVED]).await?;
            hashes.insert(primary.state_hash);
            let status = self.0.status(0).await?;
            let is_known = of_standby(&status).is_some_and(|it| hashes.contains(&it.state_hash));
            ensure!(is_known, "it reports {:?}", status.restore);
            Ok(())
        };
        self.0.wait("the standby's state hash", compare).await
    }
}

fn of_standby(status: &v1::MemberStatus) -> Option<&v1::StandbyStatus> {
    status.restore.as_ref()?.standby.as_ref()
}
