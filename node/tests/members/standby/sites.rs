//! Runs primaries and standbys as the operator does.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use backup::bucket::credentials::Credentials;
use backup::bucket::destination::Destination;
use backup::standby::markers::{self, SuccessorRecord};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::json;
use taskstore_api::{CallError, Endpoints, Pem, TaskStoreClient, Trust, v1};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::backup::{applied_index, shipped};
use crate::harness::{CLUSTER, Cluster, POLL_INTERVAL, SERVER_NAME, TIMEOUT};

pub struct Bucket(TempDir);

impl Bucket {
    pub fn new() -> Bucket {
        let bucket = Bucket(tempfile::tempdir().unwrap());
        fs::create_dir(bucket.path()).unwrap();
        fs::write(bucket.aside(), "").unwrap();
        bucket
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("bucket")
    }

    /// Where the bucket is during an outage.
    fn aside(&self) -> PathBuf {
        self.0.path().join("aside")
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.path().display())
    }

    pub fn destination(&self) -> v1::BackupDestination {
        v1::BackupDestination {
            url: self.url(),
            ..Default::default()
        }
    }

    /// Starts or ends an outage, during which a file is in the bucket's place.
    pub fn toggle_outage(&self) {
        renameat_with(CWD, self.path(), CWD, self.aside(), RenameFlags::EXCHANGE).unwrap();
    }

    /// Creates the record as a standby does, even during an outage.
    pub async fn elect(&self, successor: &str, drain_ms: u64) {
        let dir = [self.path(), self.aside()]
            .into_iter()
            .find(|it| it.is_dir());
        let destination = Destination {
            url: format!("file://{}", dir.unwrap().display()),
            ..Destination::default()
        };
        let bucket = destination
            .connect(&Credentials::Environment)
            .await
            .unwrap();
        let record = SuccessorRecord {
            successor: successor.into(),
            drain_ms,
            namespaces: Default::default(),
        };
        markers::elect(&bucket, CLUSTER, 1, &record).await.unwrap();
    }

    pub fn has_successor(&self) -> bool {
        self.path()
            .join(CLUSTER)
            .join("successors/00001.json")
            .exists()
    }

    /// The argument of a standby of this store.
    pub fn follow(&self, primary: &str) -> String {
        self.split(primary, &[])
    }

    /// The argument of a standby that takes over these namespaces.
    pub fn split(&self, primary: &str, namespaces: &[&str]) -> String {
        let spec = json!({
            "url": self.url(),
            "clusterId": primary,
            "incarnation": 1,
            "follow": true,
            "namespaces": namespaces,
        });
        format!("--restore={spec}")
    }

    /// Starts a store that allows takeover.
    pub async fn primary(&self, members: u64) -> Cluster {
        let primary = Cluster::serving(members).await;
        primary.allow_takeover(self.destination()).await;
        primary
    }
}

/// Returns a client that knows the addresses and CAs of these sites.
pub fn connect(sites: &[&Cluster]) -> TaskStoreClient {
    let members = sites.iter().flat_map(|site| &site.members);
    let endpoints = Endpoints {
        addresses: members.map(|member| member.client_address()).collect(),
        trust: Trust::Tls {
            ca: Pem::Text(sites.iter().map(|site| site.authority.ca_pem()).collect()),
            server_name: Some(SERVER_NAME.into()),
            identity: None,
        },
    };
    TaskStoreClient::connect(&endpoints).unwrap()
}

pub fn create_in(namespace: &str, id: &str) -> v1::CreateRequest {
    v1::CreateRequest {
        namespace: namespace.into(),
        ..crate::tasks::create(id)
    }
}

/// Checks that each namespace is served only by its store, which has its task `t`.
pub async fn assert_owners(owners: &[(&str, &Cluster)]) {
    for (namespace, owner) in owners {
        for (_, store) in owners {
            let expected = (store.id == owner.id).then_some(true);
            let found = store.has_task(namespace).await;
            assert_eq!(found, expected, "{namespace} in {}", store.id);
        }
    }
}

pub const fn first_member(incarnation: u64) -> u64 {
    (incarnation << 32) + 1
}

pub struct Standby {
    pub cluster: Cluster,
    arguments: Vec<String>,
}

impl Standby {
    pub fn start(id: &'static str, arguments: Vec<String>) -> Standby {
        Standby::start_at(2, id, arguments)
    }

    pub fn start_at(incarnation: u64, id: &'static str, arguments: Vec<String>) -> Standby {
        let mut cluster = Cluster::without_members(id);
        cluster.add_member_with(first_member(incarnation), &arguments);
        Standby { cluster, arguments }
    }

    /// Starts the process again after a kill.
    pub fn resume(&mut self) {
        self.cluster.start_with(0, &self.arguments);
    }

    pub async fn promote(&self, promotion: v1::Promotion, drain_ms: u64) {
        let request = v1::PromoteRequest {
            promotion: promotion.into(),
            drain_ms,
        };
        self.cluster.admin(0).await.promote(request).await.unwrap();
    }

    /// Moves the volume to a later incarnation whenever the standby requires it, which discards a promotion request.
    pub async fn until(
        &mut self,
        wanted: impl Fn(&v1::RestoreStatus) -> bool,
    ) -> v1::RestoreStatus {
        let deadline = Instant::now() + 2 * TIMEOUT;
        loop {
            let status = self.cluster.status(0).await.restore.unwrap_or_default();
            if status.outlived_by > 0 {
                self.cluster.kill(0);
                let id = first_member(u64::from(status.outlived_by) + 1);
                self.cluster.start_as(0, id, &self.arguments);
            } else if wanted(&status) {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "{status:?}\n{}",
                self.cluster.log_tails()
            );
            sleep(5 * POLL_INTERVAL).await;
        }
    }

    pub async fn until_standby(
        &mut self,
        wanted: impl Fn(&v1::StandbyStatus) -> bool,
    ) -> v1::StandbyStatus {
        let status = self.until(|status| status.standby.as_ref().is_some_and(&wanted));
        status.await.standby.unwrap()
    }

    /// Waits until nothing blocks a promotion.
    pub async fn until_following(&mut self) {
        self.until_standby(|it| it.log_id.is_some() && it.blocker == 0)
            .await;
    }

    /// Requests the promotion until the bucket names this standby, even if it has to change its incarnation.
    pub async fn elect(&mut self, promotion: v1::Promotion, drain_ms: u64) {
        let is_elected = |it: &v1::StandbyStatus| it.phase() >= v1::StandbyPhase::Promoting;
        self.request_until(promotion, drain_ms, is_elected).await;
    }

    /// Like `serve`, but repeats the request whenever a restart has discarded it.
    pub async fn take_over(&mut self, promotion: v1::Promotion) -> v1::RestoredFacts {
        self.request_until(promotion, 0, |_| false).await;
        self.serve().await
    }

    /// Also returns once the restore is complete.
    async fn request_until(
        &mut self,
        promotion: v1::Promotion,
        drain_ms: u64,
        wanted: impl Fn(&v1::StandbyStatus) -> bool,
    ) {
        let needs_request = |it: &v1::StandbyStatus| it.requested() < promotion;
        loop {
            let has_news = |status: &v1::RestoreStatus| {
                let mut standby = status.standby.iter();
                status.facts.is_some() || standby.any(|it| wanted(it) || needs_request(it))
            };
            match self.until(has_news).await.standby {
                Some(standby) if !wanted(&standby) => self.promote(promotion, drain_ms).await,
                _ => return,
            }
        }
    }

    /// Waits until the promotion is complete, and starts the new store.
    pub async fn serve(&mut self) -> v1::RestoredFacts {
        let restored = self.until(|status| status.facts.is_some()).await;
        self.cluster.kill(0);
        self.cluster.start(0);
        self.cluster.until(0, |status| status.ready).await;
        restored.facts.unwrap()
    }
}

impl Cluster {
    pub async fn set_takeover(
        &self,
        destination: Option<v1::BackupDestination>,
    ) -> Result<(), tonic::Status> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let request = v1::SetTakeoverRequest {
                destination: destination.clone(),
            };
            let mut leader = self.admin(self.leader().await).await;
            match leader.set_takeover(request).await {
                // A busy machine may cause an election, or delay the feature level of a new store.
                Err(status)
                    if !status.message().contains("has begun") && Instant::now() < deadline =>
                {
                    sleep(POLL_INTERVAL).await;
                }
                result => return result.map(drop),
            }
        }
    }

    /// Also makes the first member ship the log.
    pub async fn allow_takeover(&self, destination: v1::BackupDestination) {
        self.set_takeover(Some(destination.clone())).await.unwrap();
        self.ship(destination).await;
    }

    /// Waits until the first member has shipped what it has applied.
    pub async fn ship(&self, destination: v1::BackupDestination) {
        self.until(0, |status| status.ready).await;
        // A new shipping job starts its first round at once.
        let stop = v1::ShipLogRequest::default();
        self.admin(0).await.ship_log(stop).await.unwrap();
        shipped(self, 0, Some(destination), applied_index(self, 0).await).await;
    }

    pub async fn until_takeover(
        &self,
        index: usize,
        wanted: impl Fn(&v1::TakeoverStatus) -> bool,
    ) -> v1::TakeoverStatus {
        let status = self.until(index, |status| {
            status.takeover.as_ref().is_some_and(&wanted)
        });
        status.await.takeover.unwrap()
    }

    pub async fn until_sealed(&self, index: usize) -> v1::TakeoverStatus {
        self.until_takeover(index, |it| it.phase() == v1::TakeoverPhase::Sealed)
            .await
    }

    /// Waits until the first member has sealed this many splits.
    pub async fn until_split(&self, count: usize) -> v1::Ownership {
        let is_sealed =
            |it: &v1::Ownership| it.splits.get(count - 1).is_some_and(|it| !it.draining);
        let status = self.until(0, |status| status.ownership.as_ref().is_some_and(is_sealed));
        status.await.ownership.unwrap()
    }

    /// Creates the task `t` in each namespace, and ships the log.
    pub async fn fill(&self, bucket: &Bucket, namespaces: &[&str]) {
        let client = self.client(&[0]).with_deadline(TIMEOUT);
        for namespace in namespaces {
            client.create(create_in(namespace, "t")).await.unwrap();
        }
        self.ship(bucket.destination()).await;
    }

    /// Whether the store has the task `t`, or `None` if it does not serve the namespace.
    async fn has_task(&self, namespace: &str) -> Option<bool> {
        let request = v1::GetRequest {
            namespace: namespace.into(),
            id: "t".into(),
            ..Default::default()
        };
        // A client retries a rejection until its deadline, so that starts short.
        let mut deadline = Duration::from_millis(100);
        loop {
            let client = self.client(&[0]).with_deadline(deadline);
            match client.get(request.clone()).await {
                Ok(_) => return Some(true),
                Err(error) if error.reason() == "TASK_NOT_FOUND" => return Some(false),
                Err(error) if error.reason() == "WRONG_INCARNATION" => return None,
                Err(error) => assert!(deadline < TIMEOUT, "{error}\n{}", self.log_tails()),
            }
            deadline *= 2;
        }
    }

    /// Claims until the store gives this reason. Fails if a claim succeeds, or if the store reveals its incarnation.
    pub async fn assert_rejects(&self, index: usize, reason: &str) {
        let client = self.client(&[index]).with_deadline(Duration::from_secs(1));
        let error = rejection(&client, reason).await;
        assert_eq!(client.incarnation(), 0, "{error}");
    }
}

async fn rejection(client: &TaskStoreClient, reason: &str) -> CallError {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let error = client.claim(crate::tasks::claim(0)).await.unwrap_err();
        if error.reason() == reason {
            return error;
        }
        assert!(Instant::now() < deadline, "{error}");
    }
}
