//! Starts and promotes a standby, which is a cluster of one member that restores continuously.

use anyhow::{Context, Result};
use serde_json::json;
use taskstore_api::v1;

use crate::backup::Bucket;
use crate::members::{Cluster, member_id};

impl Bucket {
    /// Returns the argument of a standby that takes over these namespaces of a primary, or all if none is given.
    pub fn follow(&self, primary_id: &str, namespaces: &[&str]) -> String {
        let spec = json!({
            "url": self.url(),
            "clusterId": primary_id,
            "incarnation": 1,
            "follow": true,
            "namespaces": namespaces,
        });
        format!("--restore={spec}")
    }
}

impl Cluster {
    /// Lets a standby take over through this bucket. `None` withdraws the permission.
    pub async fn set_takeover(&self, destination: Option<v1::BackupDestination>) -> Result<()> {
        let mut leader = self.admin(self.leader().await?).await?;
        let request = v1::SetTakeoverRequest { destination };
        Ok(leader.set_takeover(request).await.map(drop)?)
    }

    /// Starts the only member of a standby or a restore. It keeps these arguments until `serve_restored`.
    pub fn start_restore(&mut self, incarnation: u64, arguments: Vec<String>) -> Result<()> {
        self.restore_arguments = arguments;
        self.add(member_id(incarnation, 1)).map(drop)
    }

    pub async fn promote(&self, promotion: v1::Promotion, drain_ms: u64) -> Result<()> {
        let request = v1::PromoteRequest {
            promotion: promotion.into(),
            drain_ms,
        };
        Ok(self.admin(0).await?.promote(request).await.map(drop)?)
    }

    /// Moves the volume to a later incarnation whenever the standby requires it, which discards a promotion request.
    pub async fn until_restore(
        &mut self,
        wanted: impl Fn(&v1::RestoreStatus) -> bool,
    ) -> Result<v1::RestoreStatus> {
        loop {
            let has_news = |status: &v1::MemberStatus| {
                let restore = status.restore.clone().unwrap_or_default();
                restore.outlived_by > 0 || wanted(&restore)
            };
            let restore = self.poll(0, has_news).await?.restore.unwrap_or_default();
            if restore.outlived_by == 0 {
                return Ok(restore);
            }
            self.members[0].id = member_id(u64::from(restore.outlived_by) + 1, 1);
            self.start(0)?;
        }
    }

    pub async fn until_standby(
        &mut self,
        wanted: impl Fn(&v1::StandbyStatus) -> bool,
    ) -> Result<v1::StandbyStatus> {
        let restore = self.until_restore(|it| it.standby.as_ref().is_some_and(&wanted));
        restore.await?.standby.context("not a standby")
    }

    /// Waits until the promotion or restore is complete, and then until the new store is ready.
    pub async fn serve_restored(&mut self) -> Result<v1::RestoredFacts> {
        let restore = self.until_restore(|it| it.facts.is_some()).await?;
        self.restore_arguments.clear();
        self.start(0)?;
        self.until_ready(0).await?;
        restore.facts.context("the restore is not complete")
    }
}
