//! The local cluster, with this build's binary and with methods that panic instead of failing.

use std::ops::{Deref, DerefMut};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context, ensure};
use cluster::{Network, Signal};
use limits::LOG_BUDGET_BYTES_MIN;
use storage::identity::{Identity, Volume};
use storage::log::Geometry;
use storage::types::MemberId;
use taskstore_api::{TaskStoreClient, admin, v1};
use tonic::{Code, Status};

use super::{TASKSTORE, TIMEOUT};

pub const CLUSTER: &str = "6b6cbf1e-6f58-4a3c-9d0c-0d4f3c1c2d11";
/// Far below what the flag allows, so that a few hundred tasks reuse every segment. Unlike in a supported log, an append of
/// 100 KiB may not fit below the high-water mark, and then waits until later writes force a snapshot.
const SMALL_LOG: Geometry = Geometry {
    segment_bytes: 64 << 10,
    segments: 8,
};

pub struct Cluster(pub(super) cluster::Cluster);

impl Deref for Cluster {
    type Target = cluster::Cluster;

    fn deref(&self) -> &cluster::Cluster {
        &self.0
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut cluster::Cluster {
        &mut self.0
    }
}

/// Returns the status with which a member rejected an admin request.
pub fn rejection<T: std::fmt::Debug>(result: anyhow::Result<T>) -> tonic::Status {
    result.unwrap_err().downcast().unwrap()
}

impl Cluster {
    pub fn without_members(id: &str) -> Cluster {
        let mut cluster =
            cluster::Cluster::new(TASKSTORE, tempfile::tempdir().unwrap(), id).unwrap();
        cluster.arguments = vec![format!("--log-budget-bytes={LOG_BUDGET_BYTES_MIN}")];
        cluster.timeout = TIMEOUT;
        Cluster(cluster)
    }

    /// Starts members whose volumes are not formatted.
    pub fn blank(count: u64) -> Cluster {
        let mut cluster = Cluster::without_members(CLUSTER);
        cluster.add_founders(count).unwrap();
        cluster
    }

    pub async fn serving(count: u64) -> Cluster {
        Cluster::serving_on(Network::Direct, count).await
    }

    pub async fn serving_on(network: Network, count: u64) -> Cluster {
        let mut cluster = Cluster::without_members(CLUSTER);
        cluster.network = network;
        cluster.add_founders(count).unwrap();
        cluster.bootstrap().await.unwrap();
        cluster
    }

    /// Starts a store of `binary` on volumes with a `SMALL_LOG`.
    pub async fn with_small_logs(binary: &str, count: usize) -> Cluster {
        let mut cluster = Cluster::blank(count as u64);
        for index in 0..count {
            cluster.kill(index);
            let identity = cluster.volume_identity(index);
            Volume::open(&cluster.data_dir(index))
                .unwrap()
                .format(identity, SMALL_LOG)
                .unwrap();
            cluster.start_binary(index, binary);
        }
        cluster.bootstrap().await.unwrap();
        cluster
    }

    pub fn volume_identity(&self, index: usize) -> Identity {
        let member = &self.members[index];
        Identity {
            cluster_id: self.id.clone(),
            incarnation: member.incarnation() as u16,
            member_id: MemberId(member.id),
            volume_uid: member.volume_uid.clone(),
        }
    }

    pub fn start(&mut self, index: usize) {
        self.0.start(index).unwrap();
    }

    pub fn start_with(&mut self, index: usize, more: &[String]) {
        let command = &mut Command::new(TASKSTORE);
        self.0.start_with(index, command, more).unwrap();
    }

    /// Starts another member on the same volume.
    pub fn start_as(&mut self, index: usize, id: u64, more: &[String]) {
        self.members[index].id = id;
        self.start_with(index, more);
    }

    /// Starts another member, which takes over the volume of the member `from`.
    pub fn rewrite(&mut self, index: usize, from: u64, id: u64) {
        self.start_as(index, id, &[format!("--rewrite-from={from}")]);
    }

    pub fn start_binary(&mut self, index: usize, binary: &str) {
        let command = &mut Command::new(binary);
        self.0.start_with(index, command, &[]).unwrap();
    }

    /// Runs `wrapper`, with the member's command line after its own arguments.
    pub fn start_within(&mut self, index: usize, wrapper: &mut Command) {
        let command = wrapper.arg(TASKSTORE);
        self.0.start_with(index, command, &[]).unwrap();
    }

    pub fn terminate(&self, index: usize) {
        self.signal(index, Signal::TERM).unwrap();
    }

    pub async fn exit(&mut self, index: usize, limit: Duration) -> ExitStatus {
        self.0.exit(index, limit).await.unwrap()
    }

    pub fn client(&self, indexes: &[usize]) -> TaskStoreClient {
        TaskStoreClient::connect(&self.endpoints(indexes)).unwrap()
    }

    pub async fn admin(&self, index: usize) -> admin::Client {
        self.0.admin(index).await.unwrap()
    }

    pub async fn leader(&self) -> usize {
        self.0.leader().await.unwrap()
    }

    /// Transfers the leadership, and waits until the member leads.
    pub async fn make_leader(&self, index: usize) {
        // The leader refuses a member that is ready but still lags, as after it installed a snapshot.
        let is_refusal = |status: &Status| status.code() == Code::FailedPrecondition;
        let transfer = async || match self.transfer_leadership(index).await {
            Err(error) if error.downcast_ref().is_some_and(is_refusal) => Err(error),
            outcome => Ok(outcome),
        };
        let outcome = self.wait("the member to catch up", transfer).await;
        outcome.flatten().unwrap();
        self.until_raft(index, |raft| raft.leads).await;
    }

    pub async fn status(&self, index: usize) -> v1::MemberStatus {
        self.until(index, |_| true).await
    }

    pub async fn raft(&self, index: usize) -> v1::RaftStatus {
        self.0.raft(index).await.unwrap()
    }

    pub async fn until(
        &self,
        index: usize,
        wanted: impl Fn(&v1::MemberStatus) -> bool,
    ) -> v1::MemberStatus {
        self.0.until(index, wanted).await.unwrap()
    }

    pub async fn until_ready(&self, index: usize) -> v1::MemberStatus {
        self.0.until_ready(index).await.unwrap()
    }

    pub async fn until_phase(&self, index: usize, phase: v1::MemberPhase) -> v1::MemberStatus {
        self.until(index, |status| status.phase() == phase).await
    }

    pub async fn until_raft(
        &self,
        index: usize,
        wanted: impl Fn(&v1::RaftStatus) -> bool,
    ) -> v1::RaftStatus {
        let status = self.until(index, |status| status.raft.as_ref().is_some_and(&wanted));
        status.await.raft.unwrap()
    }

    /// Waits until the member's metrics have this line.
    pub async fn until_metric(&self, index: usize, line: &str) {
        let scrape = async || {
            let metrics = self.probe(index, "/metrics").await?;
            ensure!(metrics.lines().any(|found| found.trim() == line), metrics);
            Ok(())
        };
        self.wait(line, scrape).await.unwrap();
    }

    pub async fn until_logged(&self, index: usize, text: &str) {
        let is_logged = async || self.log(index).contains(text);
        self.until_true(text, is_logged).await;
    }

    pub async fn until_true(&self, what: &str, mut holds: impl AsyncFnMut() -> bool) {
        let attempt = async || holds().await.then_some(()).context("not yet");
        self.wait(what, attempt).await.unwrap();
    }

    pub async fn backup(&self, index: usize, request: v1::BackupRequest) -> v1::BackupFacts {
        self.back_up(index, request).await.unwrap().1
    }

    /// Makes the member ship the log. Returns its first report that the bucket has this entry.
    pub async fn ship_to(
        &self,
        index: usize,
        destination: v1::BackupDestination,
        entry: u64,
    ) -> v1::LogShipped {
        let stream = self.ship_log(index, Some(destination)).await.unwrap();
        let mut reports = self.until_shipped(stream, entry).await.unwrap();
        reports.pop().unwrap()
    }

    /// Waits until the first member has shipped what it has applied.
    pub async fn ship(&self, destination: v1::BackupDestination) -> v1::LogShipped {
        self.until_ready(0).await;
        // A new shipping job starts its first round at once.
        self.ship_log(0, None).await.unwrap();
        let applied = self.raft(0).await.applied_index;
        self.ship_to(0, destination, applied).await
    }
}
