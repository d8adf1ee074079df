//! Reads the members' status, and waits for it to change.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use raft::transport::tls::member_name;
use taskstore_api::tls::ClientTls;
use taskstore_api::{admin, v1};
use tokio::time::timeout;

use crate::members::Cluster;

/// A paused member never responds.
const LEADER_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the current status of the member behind this connection.
pub async fn status(mut admin: admin::Client) -> Result<v1::MemberStatus> {
    let statuses = admin.watch_status(v1::WatchStatusRequest {}).await?;
    let status = statuses.into_inner().message().await?;
    status.context("the status stream ended")
}

impl Cluster {
    /// Connects to the member's admin port as the operator. Tries once.
    pub async fn connect(&self, index: usize) -> Result<admin::Client> {
        let (member, issued) = (&self.members[index], self.authority.operator()?);
        let tls = ClientTls {
            ca_pem: issued.ca_pem,
            cert_pem: issued.certificate_pem,
            key_pem: issued.key_pem,
        };
        let address = member.address(|ports| ports.admin);
        Ok(admin::connect(&address, &member_name(&self.id, member.id), tls).await?)
    }

    /// Like `connect`, but retries until the member listens.
    pub async fn admin(&self, index: usize) -> Result<admin::Client> {
        let connect = async || self.connect(index).await;
        self.wait("an admin port", connect).await
    }

    /// Tries once.
    pub async fn status(&self, index: usize) -> Result<v1::MemberStatus> {
        status(self.connect(index).await?).await
    }

    /// Reads the status stream until a status is as wanted. Connects again when the stream ends.
    pub async fn until(
        &self,
        index: usize,
        wanted: impl Fn(&v1::MemberStatus) -> bool,
    ) -> Result<v1::MemberStatus> {
        self.watch(index, self.timeout, wanted).await
    }

    /// Like `until`, for progress, which by itself causes no message on the stream.
    pub async fn poll(
        &self,
        index: usize,
        wanted: impl Fn(&v1::MemberStatus) -> bool,
    ) -> Result<v1::MemberStatus> {
        self.watch(index, REFRESH_INTERVAL, wanted).await
    }

    /// Opens a new stream whenever one is silent for `refresh`.
    async fn watch(
        &self,
        index: usize,
        refresh: Duration,
        wanted: impl Fn(&v1::MemberStatus) -> bool,
    ) -> Result<v1::MemberStatus> {
        let mut last = None;
        let watch = async || {
            let mut admin = self.connect(index).await?;
            loop {
                let statuses = admin.watch_status(v1::WatchStatusRequest {}).await?;
                let mut statuses = statuses.into_inner();
                while let Ok(status) = timeout(refresh, statuses.message()).await {
                    match status?.context("the status stream ended")? {
                        status if wanted(&status) => return Ok(status),
                        status => last = Some(status),
                    }
                }
            }
        };
        let found = self.wait("a status", watch).await;
        found.with_context(|| format!("member {} last reported {last:?}", index + 1))
    }

    pub async fn until_ready(&self, index: usize) -> Result<v1::MemberStatus> {
        self.until(index, |status| status.ready).await
    }

    pub async fn raft(&self, index: usize) -> Result<v1::RaftStatus> {
        let status = self.until(index, |_| true).await?;
        status.raft.context("the member does not run Raft")
    }

    /// Waits until a member leads, and returns its index.
    pub async fn leader(&self) -> Result<usize> {
        let find = async || {
            for index in (0..self.members.len()).filter(|index| self.process(*index).is_ok()) {
                if let Ok(Ok(status)) = timeout(LEADER_CHECK_TIMEOUT, self.status(index)).await
                    && status.raft.is_some_and(|raft| raft.leads)
                {
                    return Ok(index);
                }
            }
            bail!("no member leads")
        };
        self.wait("a leader", find).await
    }

    /// Returns the index of a member that does not lead.
    pub async fn follower(&self) -> Result<usize> {
        Ok((self.leader().await? + 1) % self.members.len())
    }
}
