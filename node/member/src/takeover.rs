//! The primary's side of a takeover. None of it needs the operator, except granting the permission.
//!
//! | Member | Action |
//! |---|---|
//! | without a clearance | asks a serving leader or the bucket whether there is a successor |
//! | leader | polls the bucket for a successor, and starts the drain when it finds one |
//! | leader, after a seal | ships the log, because the successor is waiting for the seal |

use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::time::{Instant, sleep, timeout};

use super::Member;
use super::backups::Target;
use super::running::{AdminError, Running, SILENT_FOR};
use super::shipping::{Shipping, ShippingSpec};
use backup::error::{Access, Error};
use backup::layout::Archive;
use backup::standby::markers::{self, SuccessorRecord, Successors};
use service::clock::now_ms;
use service::request;
use state::State;
use state::commands::{Command, Drain};
use state::model::{Encoded, Feature, TakeoverPhase, TakeoverRow};

/// How often the leader looks for a successor.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RENEW_INTERVAL: Duration = Duration::from_millis(500);
/// The bucket's client would retry for minutes, with growing pauses.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(5);
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// After this much silence the leader logs a tick, so that a standby can tell an idle primary from a dead one.
const HEARTBEAT_MS: u64 = 30_000;

#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Bucket(#[from] Error),
}

impl Member {
    /// Allows takeover, or withdraws the permission. The successor check comes first, so that clients notice nothing.
    pub async fn set_takeover(
        &self,
        running: &Running,
        destination: Option<v1::BackupDestination>,
    ) -> Result<(), TakeoverError> {
        running.require_leader()?;
        let level = running.state.read(|state| state.feature_level());
        if !level.has(Feature::Takeover) {
            let reason = format!(
                "takeover requires feature level {}",
                Feature::Takeover.level()
            );
            return Err(AdminError::Rejected(reason).into());
        }
        if let Some(destination) = &destination {
            let target = self.takeover_target(destination)?;
            let asked_at = Instant::now();
            let check = async {
                let archive = target.archive(&self.config.member).await?;
                markers::check_and_mark(&archive, running.last_record()).await
            };
            if within_timeout(&target, check).await?.is_empty() {
                running.service.gate().clearance().grant(asked_at);
            }
        }
        Ok(running.commit_takeover(destination).await?)
    }

    fn takeover_target(&self, destination: &v1::BackupDestination) -> Result<Target, Error> {
        let dir = self.config.backup_credentials_dir.as_deref();
        match &self.config.standalone_takeover {
            Some(target) => Ok(target.clone()),
            None => Target::of(destination.clone(), dir),
        }
    }

    /// Makes a standalone store's permission match its arguments, and ships its log if it allows takeover.
    pub async fn set_standalone_takeover(&self, running: &Arc<Running>) {
        let target = self.config.standalone_takeover.clone();
        let destination = target.as_ref().map(|target| v1::BackupDestination {
            url: target.destination.url.clone(),
            ..v1::BackupDestination::default()
        });
        while let Err(error) = running.commit_takeover(destination.clone()).await {
            tracing::warn!(%error, "cannot change the takeover permission");
            if matches!(error, AdminError::Rejected(_)) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        let spec = target.map(unthrottled);
        self.shipping
            .configure(running.clone(), &self.backups, spec);
    }

    pub(super) fn takeover_status(&self, running: &Running) -> Option<v1::TakeoverStatus> {
        let row = running.takeover()?;
        Some(v1::TakeoverStatus {
            phase: row.phase.message().into(),
            successor: row.phase.successor().unwrap_or_default().into(),
            destination: Some(row.destination.0),
            awaits_check: running.service.gate().awaits_check(),
            problem: self.takeover_problem.borrow().clone(),
        })
    }
}

impl Running {
    fn takeover(&self) -> Option<TakeoverRow> {
        self.state.read(|state| state.takeover().cloned())
    }

    fn last_record(&self) -> u32 {
        self.state.read(|state| state.last_successor_record())
    }

    /// The log index at which this store's own latest split was sealed, or 0.
    fn last_seal_index(&self) -> u64 {
        let row = self.state.read(|state| state.ownership().cloned());
        let row = row.filter(|row| row.last_record > 0);
        row.and_then(|row| Some(row.splits.last()?.seal_index))
            .unwrap_or(0)
    }

    async fn commit_takeover(
        &self,
        wanted: Option<v1::BackupDestination>,
    ) -> Result<(), AdminError> {
        let is_applied = || self.takeover().map(|row| row.destination.0) == wanted;
        if !is_applied() {
            let destination = wanted.clone().map(Encoded).map(Box::new);
            self.propose(Command::SetTakeover(destination)).await?;
        }
        let begun = "a takeover has begun, so the permission and its url cannot change";
        is_applied()
            .then_some(())
            .ok_or_else(|| AdminError::Rejected(begun.into()))
    }

    fn has_leader(&self) -> bool {
        self.heard_leader.borrow().is_some() || !self.consensus.has_lost_quorum(SILENT_FOR)
    }
}

/// Runs until the store closes. It is idle unless the store allows takeover.
pub async fn run(member: Arc<Member>, running: Arc<Running>) {
    let watcher = Watcher {
        member: &member,
        running: &running,
        connected: None,
        shipping: Shipping::default(),
        shipped_index: 0,
    };
    // A slow bucket must not delay the renewal.
    tokio::select! {
        () = watcher.run() => {}
        () = renew_clearance(&running) => {}
    }
}

async fn renew_clearance(running: &Running) {
    let mut takeover = running.state.takeover_summary();
    while takeover.wait_for(|it| it.allows_takeover()).await.is_ok() {
        // Read first: a pause after this line must not count as time with a leader.
        let now = Instant::now();
        if running.has_leader() {
            running.service.gate().clearance().renew(now);
        }
        sleep(RENEW_INTERVAL).await;
    }
}

struct Watcher<'a> {
    member: &'a Member,
    running: &'a Arc<Running>,
    /// Kept while its requests succeed.
    connected: Option<(Target, Archive)>,
    /// Separate from the operator's shipping job, which may be on another member or on none.
    shipping: Shipping,
    /// How far that has got.
    shipped_index: u64,
}

impl Watcher<'_> {
    async fn run(mut self) {
        let mut takeover = self.running.state.takeover_summary();
        let mut role = self.running.consensus.watch_role();
        loop {
            if !takeover.borrow().allows_takeover() {
                self.shipping.stop();
            }
            if takeover.wait_for(|it| it.allows_takeover()).await.is_err() {
                return;
            }
            role.mark_unchanged();
            let read =
                |state: &State| Some((state.takeover()?.clone(), state.last_successor_record()));
            if let Some((row, last_record)) = self.running.state.read(read) {
                let problem = self
                    .step(row, last_record)
                    .await
                    .err()
                    .map(|error| error.to_string());
                self.report(problem.unwrap_or_default());
            }
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                Ok(()) = takeover.changed() => {}
                Ok(()) = role.changed() => {}
            }
        }
    }

    /// Also wakes the status stream, because the clearance may have changed.
    fn report(&self, problem: String) {
        let before = self.member.takeover_problem.send_replace(problem.clone());
        if !problem.is_empty() && problem != before {
            tracing::warn!(problem, "cannot check for a successor");
        }
    }

    async fn step(&mut self, row: TakeoverRow, last_record: u32) -> Result<(), Error> {
        let target = self.member.takeover_target(&row.destination.0)?;
        let (leads, awaits_check) = (
            self.running.leads(),
            self.running.service.gate().awaits_check(),
        );
        self.ship_seal(&row.phase, &target);
        match row.phase {
            TakeoverPhase::Sealed { .. } => {}
            TakeoverPhase::Draining {
                successor,
                namespaces,
                ..
            } if leads && awaits_check => {
                let record = SuccessorRecord {
                    successor,
                    drain_ms: 0,
                    namespaces,
                };
                self.drain(last_record + 1, record).await;
            }
            _ if awaits_check => self.check(target).await?,
            phase if leads && phase.successor().is_none() => {
                self.heartbeat().await;
                let successors = self.find_successors(target, false).await?;
                // The process may have been paused during the request.
                let is_late = self.running.service.gate().awaits_check();
                if phase == TakeoverPhase::Allowed || successors.len() > 1 {
                    self.drain_each(successors, is_late).await;
                }
            }
            TakeoverPhase::Allowed | TakeoverPhase::Draining { .. } => {}
        }
        Ok(())
    }

    /// A sealed store ships for good. After a split, each leader ships until it knows that the bucket has the seal.
    fn ship_seal(&mut self, phase: &TakeoverPhase, target: &Target) {
        let shipped = self.shipping.shipped().and_then(|it| it.shipped_to);
        self.shipped_index = shipped.map_or(self.shipped_index, |last| last.index);
        let is_awaited = matches!(phase, TakeoverPhase::Sealed { .. })
            || self.shipped_index < self.running.last_seal_index();
        let spec = (is_awaited && self.running.leads()).then(|| unthrottled(target.clone()));
        self.shipping
            .configure(self.running.clone(), &self.member.backups, spec);
    }

    /// The successor check. A successor may already be serving, so there is no time for a drain.
    async fn check(&mut self, target: Target) -> Result<(), Error> {
        let (service, asked_at) = (&self.running.service, Instant::now());
        // Asking the leader first lets members restart during a bucket outage.
        let deadline = asked_at + LEADER_TIMEOUT;
        let successors = match service.leader_revision(deadline).await {
            Ok(_) => Successors::new(),
            Err(_) => self.find_successors(target, true).await?,
        };
        if successors.is_empty() {
            service.gate().clearance().grant(asked_at);
        } else if self.running.leads() {
            self.drain_each(successors, true).await;
        }
        Ok(())
    }

    /// Returns the successor records that the state does not include yet.
    async fn find_successors(
        &mut self,
        target: Target,
        is_check: bool,
    ) -> Result<Successors, Error> {
        // A check connects again, because a directory that is no longer mounted would look like one without a record.
        let connected = self.connected.take();
        let connected = connected.filter(|(before, _)| *before == target && !is_check);
        let find = async {
            let archive = match connected {
                Some((_, archive)) => archive,
                None => target.archive(&self.member.config.member).await?,
            };
            let (cluster_id, last) = (&archive.lineage.cluster_id, self.running.last_record());
            let successors = match is_check {
                true => markers::check_and_mark(&archive, last).await?,
                false => markers::successors_after(&archive.bucket, cluster_id, last).await?,
            };
            Ok((archive, successors))
        };
        let (archive, successors) = within_timeout(&target, find).await?;
        self.connected = Some((target, archive));
        Ok(successors)
    }

    /// Only the last record gets its drain, because the standby of a later one may be a failover that will not wait.
    async fn drain_each(&self, mut successors: Successors, is_late: bool) {
        while let Some((number, mut record)) = successors.pop_first() {
            if is_late || !successors.is_empty() {
                record.drain_ms = 0;
            }
            self.drain(number, record).await;
        }
    }

    /// After a failure, this or the next leader finds the record again.
    async fn drain(&self, number: u32, record: SuccessorRecord) {
        let SuccessorRecord {
            successor,
            drain_ms,
            namespaces,
        } = record;
        tracing::warn!(successor, %namespaces, drain_ms, "a standby is taking over");
        let drain = Command::Drain(Drain {
            successor,
            drain_ms,
            record: number,
            namespaces,
        });
        log_failure(self.running.propose(drain).await);
    }

    async fn heartbeat(&self) {
        let (_, written_ms) = self.running.applied();
        if now_ms().saturating_sub(written_ms) >= HEARTBEAT_MS {
            log_failure(self.running.propose(Command::Tick).await);
        }
    }
}

fn log_failure<T>(proposed: Result<T, request::Error>) {
    if let Err(error) = proposed {
        tracing::debug!(%error, "the proposal failed and will be retried");
    }
}

fn unthrottled(target: Target) -> ShippingSpec {
    ShippingSpec {
        target,
        bytes_per_second_max: 0,
    }
}

async fn within_timeout<T>(
    target: &Target,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(BUCKET_TIMEOUT, request).await.unwrap_or_else(|_| {
        let reason = format!("no response within {BUCKET_TIMEOUT:?}");
        Err(Error::unavailable(
            Access::Read,
            &target.destination.url,
            reason,
        ))
    })
}
