//! Primaries and standbys: starts them, waits for their phases and checks what they serve.

use std::time::Duration;

use backup::bucket::credentials::Credentials;
use backup::bucket::destination::Destination;
use backup::standby::markers::{self, SuccessorRecord};
use cluster::Bucket;
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::Instant;

use super::{CLUSTER, Cluster, TIMEOUT, claim, create_in, get};

/// Creates the successor record as a standby does, even during an outage.
pub async fn elect(bucket: &Bucket, successor: &str, drain_ms: u64) {
    let dirs = [bucket.path(), bucket.outage_path()];
    let dir = dirs.iter().find(|it| it.is_dir()).unwrap();
    let destination = Destination {
        url: format!("file://{}", dir.display()),
        ..Destination::default()
    };
    let connected = destination.connect(&Credentials::Environment).await;
    let bucket = connected.unwrap();
    let record = SuccessorRecord {
        successor: successor.into(),
        drain_ms,
        namespaces: Default::default(),
    };
    markers::elect(&bucket, CLUSTER, 1, &record).await.unwrap();
}

pub fn has_successor(bucket: &Bucket) -> bool {
    let primary = bucket.path().join(CLUSTER);
    primary.join("successors/00001.json").exists()
}

/// Returns a client that knows the addresses and CAs of these clusters.
pub fn connect(clusters: &[&Cluster]) -> TaskStoreClient {
    let clusters: Vec<_> = clusters.iter().map(|it| &it.0).collect();
    TaskStoreClient::connect(&cluster::endpoints(&clusters)).unwrap()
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

/// The methods of a standby.
impl Cluster {
    /// Starts a standby that takes over these namespaces of the primary, or all if none is given.
    pub fn standby(id: &str, bucket: &Bucket, namespaces: &[&str]) -> Cluster {
        Cluster::restoring(id, 2, vec![bucket.follow(CLUSTER, namespaces)])
    }

    pub fn restoring(id: &str, incarnation: u64, arguments: Vec<String>) -> Cluster {
        let mut cluster = Cluster::without_members(id);
        cluster.timeout = 2 * TIMEOUT;
        cluster.start_restore(incarnation, arguments).unwrap();
        cluster
    }

    pub async fn promote(&self, promotion: v1::Promotion, drain_ms: u64) {
        self.0.promote(promotion, drain_ms).await.unwrap();
    }

    pub async fn until_restore(
        &mut self,
        wanted: impl Fn(&v1::RestoreStatus) -> bool,
    ) -> v1::RestoreStatus {
        self.0.until_restore(wanted).await.unwrap()
    }

    pub async fn until_standby(
        &mut self,
        wanted: impl Fn(&v1::StandbyStatus) -> bool,
    ) -> v1::StandbyStatus {
        self.0.until_standby(wanted).await.unwrap()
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
            match self.until_restore(has_news).await.standby {
                Some(standby) if !wanted(&standby) => self.promote(promotion, drain_ms).await,
                _ => return,
            }
        }
    }

    /// Waits until the promotion is complete, and starts the new store.
    pub async fn serve(&mut self) -> v1::RestoredFacts {
        self.serve_restored().await.unwrap()
    }
}

/// The methods of a primary.
impl Cluster {
    /// Starts a store that allows takeover.
    pub async fn primary(bucket: &Bucket, members: u64) -> Cluster {
        let primary = Cluster::serving(members).await;
        primary.allow_takeover(bucket.destination()).await;
        primary
    }

    /// Also makes the first member ship the log.
    pub async fn allow_takeover(&self, destination: v1::BackupDestination) {
        // A busy machine may cause an election.
        let allow = async || self.set_takeover(Some(destination.clone())).await;
        self.wait("the takeover permission", allow).await.unwrap();
        self.ship(destination).await;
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
            ..get("t")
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
        let deadline = Instant::now() + TIMEOUT;
        let error = loop {
            match client.claim(claim(0)).await.unwrap_err() {
                error if error.reason() == reason => break error,
                error => assert!(Instant::now() < deadline, "{error}"),
            }
        };
        assert_eq!(client.incarnation(), 0, "{error}");
    }
}
