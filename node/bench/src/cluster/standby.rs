//! Standbys of a local cluster, started and promoted as the operator does it.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, ensure};
use serde_json::json;
use taskstore_api::{Endpoints, Pem, Trust, v1};

use super::backup::{destination, url};
use super::{LocalCluster, READY_TIMEOUT, SERVER_NAME, retry};
use crate::disk::files;
use member::config::Ports;

impl LocalCluster {
    /// Allows takeover, and makes this member ship the log.
    pub async fn allow_takeover(&self, shipper: usize, bucket: &Path) -> anyhow::Result<()> {
        let request = v1::SetTakeoverRequest {
            destination: Some(destination(bucket)),
        };
        let mut leader = self.admin(self.leader().await?.0).await?;
        leader.set_takeover(request).await?;
        self.ship_log(shipper, bucket).await.map(drop)
    }

    /// Starts a standby of these namespaces, or of the whole store, and waits until it has caught up.
    pub async fn standby(
        &self,
        bucket: &Path,
        log_budget_bytes: u64,
        namespaces: &[&str],
    ) -> anyhow::Result<LocalCluster> {
        let dir = self.dir.join(format!("standby-{log_budget_bytes}"));
        let mut standby =
            LocalCluster::without_members(self.binary.clone(), dir, self.incarnation + 1)?;
        let spec = json!({
            "url": url(bucket),
            "clusterId": self.cluster_id,
            "incarnation": 1,
            "follow": true,
            "namespaces": namespaces,
        });
        standby.arguments = vec![
            format!("--log-budget-bytes={log_budget_bytes}"),
            format!("--restore={spec}"),
        ];
        standby.add()?;
        let written = self.leader().await?.1.committed_index;
        let caught_up = async || {
            let last = standby.standby_status().await?.log_id.unwrap_or_default();
            ensure!(last.index >= written, "the standby is behind");
            Ok(())
        };
        retry(READY_TIMEOUT, caught_up)
            .await
            .with_context(|| standby.log_tails())?;
        Ok(standby)
    }

    pub async fn standby_status(&self) -> anyhow::Result<v1::StandbyStatus> {
        self.restore_status()
            .await?
            .standby
            .context("not a standby")
    }

    async fn restore_status(&self) -> anyhow::Result<v1::RestoreStatus> {
        let watched = self
            .connect(0)
            .await?
            .watch_status(v1::WatchStatusRequest {})
            .await?;
        let status = watched.into_inner().message().await?;
        status.and_then(|it| it.restore).context("not a restore")
    }

    /// Returns the disk space that a standby uses.
    pub fn standby_disk_bytes(&self) -> anyhow::Result<u64> {
        let files = files(&self.data_dir(0))?;
        Ok(files.iter().map(|(_, file)| file.blocks() * 512).sum())
    }

    /// Promotes a standby, and returns once the new store is ready.
    pub async fn promote(&mut self, promotion: v1::Promotion) -> anyhow::Result<v1::RestoredFacts> {
        let request = v1::PromoteRequest {
            promotion: promotion.into(),
            drain_ms: 30_000,
        };
        let mut admin = self.admin(0).await?;
        admin.promote(request).await?;
        let mut statuses = admin
            .watch_status(v1::WatchStatusRequest {})
            .await?
            .into_inner();
        let facts = loop {
            let status = statuses.message().await?.and_then(|it| it.restore);
            let status = status.context("the standby has stopped")?;
            ensure!(status.problem.is_empty(), "{}", status.problem);
            if let Some(facts) = status.facts {
                break facts;
            }
        };
        self.kill(0).await?;
        self.arguments.pop();
        self.restart(0).await?;
        Ok(facts)
    }

    /// Returns the client ports of this store and its standby.
    pub fn endpoints_with(&self, standby: &LocalCluster) -> Endpoints {
        let port = Ports::default().client;
        Endpoints {
            addresses: [self.addresses(port), standby.addresses(port)].concat(),
            trust: Trust::Tls {
                ca: Pem::Text(self.authority.ca_pem() + &standby.authority.ca_pem()),
                server_name: Some(SERVER_NAME.into()),
                identity: None,
            },
        }
    }
}
