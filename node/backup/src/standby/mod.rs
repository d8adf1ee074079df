//! A standby: a restore that follows the bucket until it is promoted. It shares nothing else with its primary.
//!
//! ```text
//! standby:  follow ─▶ create the successor record ─▶ follow up to the seal ─▶ reserve an incarnation ─▶ new store
//!                                 │                          ▲
//! primary:                        └─▶ drain ─▶ seal ─▶ ship ─┘
//! ```
//!
//! A failover stops waiting for the seal after a while. The bucket records every step, so a standby may crash at any
//! point, or even lose its volume.
//!
//! A recovery is a failover without the primary's permission. It needs evidence that the primary is lost instead.
//!
//! A split is the takeover of some namespaces. The standby follows the whole log, and drops the others at the end.

mod follower;
mod incarnations;
pub mod liveness;
pub mod markers;
mod promotion;
mod scan;
pub mod seals;
mod split;
mod status;

use std::cell::Cell;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use taskstore_proto::v1::{PromoteRequest, Promotion, StandbyBlocker, StandbyPhase, TakeoverPhase};
use tokio::sync::watch;
use tokio::time::Instant;

use self::follower::Follower;
use self::incarnations::Incarnations;
use self::liveness::Liveness;
use self::markers::{SuccessorRecord, Successors};
use self::promotion::{Facts, Step, next_step};
use self::scan::Reading;
use self::status::StandbyError;
pub use self::status::StatusReporter;
use crate::bucket::Bucket;
use crate::error::Error;
use crate::progress::ProgressReporter;
use crate::restore::RestoreSummary;
use crate::restore::reservations::{has_read, reserve};
use state::State;
use state::model::Namespaces;
use storage::identity::Lineage;
use storage::rewrite::RecoveredState;
use storage::tiers::Tiers;

/// How often a standby reads the bucket.
#[derive(Debug, Clone, Copy)]
struct Pace {
    /// Requests the next segment by its name.
    poll: Duration,
    /// Lists the bucket, which shows gaps, new incarnations and successors.
    scan: Duration,
    /// Looks for a backup beyond the log, if that has not grown for so long.
    stall: Duration,
}

impl Pace {
    const fn of_ms(poll: u64, scan: u64, stall: u64) -> Pace {
        Pace {
            poll: Duration::from_millis(poll),
            scan: Duration::from_millis(scan),
            stall: Duration::from_millis(stall),
        }
    }
}

const FOLLOWING: Pace = Pace::of_ms(1_000, 30_000, 45_000);
/// While the name of the next segment is unknown, or the last round failed.
const SEARCHING: Pace = Pace::of_ms(1_000, 3_000, 45_000);
/// Writes are paused from the seal on.
const PROMOTING: Pace = Pace::of_ms(100, 2_000, 10_000);

#[derive(Debug, Clone)]
pub struct StandbySpec {
    /// The cluster id of the primary.
    pub primary: String,
    /// The store that this standby becomes.
    pub own: Lineage,
    pub namespaces: Namespaces,
    /// The standby's files, which it continues from after a restart.
    pub dir: PathBuf,
    pub log_budget_bytes: u64,
}

/// The state that the new store starts from. Its payloads are in the standby's directory.
pub struct Promoted {
    pub facts: RestoreSummary,
    pub recovered: RecoveredState,
    pub payloads: Tiers,
}

pub struct Standby {
    spec: StandbySpec,
    status: StatusReporter,
    download: ProgressReporter,
    follower: Option<Follower>,
    incarnations: Incarnations,
    successors: Successors,
    /// The record that names this standby, and its number.
    record: Option<(u32, SuccessorRecord)>,
    /// `None` makes the next round scan the bucket.
    scanned_at: Option<Instant>,
    /// Whether the permission to write was tested since the last scan.
    can_write: bool,
    /// When the log last grew, or the backups were last compared with it.
    compared_at: Instant,
    /// When this process first saw its record.
    elected_at: Instant,
    /// Since when the bucket shows that this is a failover.
    failover_at: Option<Instant>,
    /// The state was loaded again, because it differed from the primary's at the seal.
    has_reloaded: bool,
}

impl Standby {
    pub fn new(spec: StandbySpec, status: StatusReporter, download: ProgressReporter) -> Standby {
        Standby {
            spec,
            status,
            download,
            follower: None,
            incarnations: Incarnations::default(),
            successors: Successors::new(),
            record: None,
            scanned_at: None,
            can_write: false,
            compared_at: Instant::now(),
            elected_at: Instant::now(),
            failover_at: None,
            has_reloaded: false,
        }
    }

    /// Follows the primary until the promotion in `requests` is complete. Fails only if another standby has taken
    /// the store (`Taken`), a recovery finds the primary alive (`Taken`), the split is impossible (`Invalid`) or the
    /// incarnation is too low (`Outlived`). Applying entries blocks the thread.
    pub async fn run(
        self,
        connect: impl AsyncFn() -> Result<Bucket, Error>,
        requests: watch::Receiver<PromoteRequest>,
    ) -> Result<Promoted, Error> {
        let (primary, mut requested) = (self.spec.primary.clone(), requests.clone());
        let liveness = Cell::new(Liveness::Unknown);
        let watch_primary = async {
            let is_recovery = |request: &PromoteRequest| request.promotion() == Promotion::Recovery;
            if requested.wait_for(is_recovery).await.is_ok() {
                liveness::watch(&connect, &primary, |now| liveness.set(now)).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            promoted = self.follow(&connect, requests, &liveness) => promoted,
            never = watch_primary => never,
        }
    }

    async fn follow(
        mut self,
        connect: impl AsyncFn() -> Result<Bucket, Error>,
        mut requests: watch::Receiver<PromoteRequest>,
        liveness: &Cell<Liveness>,
    ) -> Result<Promoted, Error> {
        let mut connected = None;
        loop {
            let request = *requests.borrow_and_update();
            let round = async {
                let bucket = match connected.take() {
                    Some(bucket) => bucket,
                    None => connect().await?,
                };
                let reading = self.read(&bucket, request).await?;
                let promoted =
                    self.promote(connected.insert(bucket), request, &reading, liveness.get());
                match (promoted.await?, reading.problem) {
                    (None, Some(problem)) => Err(problem.into()),
                    (promoted, _) => Ok(promoted),
                }
            };
            let (blocker, problem) = match round.await {
                Ok(Some(promoted)) => return Ok(promoted),
                Ok(None) => Default::default(),
                Err(StandbyError::Blocked(blocker, problem)) => (blocker, problem),
                Err(StandbyError::Final(blocker, error)) => {
                    if blocker != StandbyBlocker::Unspecified {
                        self.status.set_blocker(blocker, error.to_string());
                    }
                    return Err(error);
                }
            };
            let pause = match blocker {
                StandbyBlocker::Unspecified => self.pace().poll,
                StandbyBlocker::TakeoverNotAllowed
                | StandbyBlocker::PrimarySilent
                | StandbyBlocker::NamespaceNotFound => FOLLOWING.poll,
                _ => {
                    // New credentials take effect with a new connection.
                    connected = None;
                    SEARCHING.scan
                }
            };
            self.status.set_blocker(blocker, problem);
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                Ok(()) = requests.changed() => self.scanned_at = None,
            }
        }
    }

    fn pace(&self) -> Pace {
        match &self.follower {
            _ if self.record.is_some() => PROMOTING,
            Some(follower) if follower.is_aligned => FOLLOWING,
            _ => SEARCHING,
        }
    }

    /// Takes the next step of a promotion. Without a request, it only reports what would block one.
    async fn promote(
        &mut self,
        bucket: &Bucket,
        request: PromoteRequest,
        reading: &Reading,
        liveness: Liveness,
    ) -> Result<Option<Promoted>, StandbyError> {
        let blocked = |blocker, problem: String| Err(StandbyError::Blocked(blocker, problem));
        let StandbySpec { primary, own, .. } = &self.spec;
        let Some(follower) = &self.follower else {
            let dir = bucket.name_of(&primary.as_str().into());
            return blocked(
                StandbyBlocker::ClusterNotFound,
                format!("{dir} has no backup"),
            );
        };
        let state = follower.replica.state();
        let phase = match follower.sealed_split() {
            Some(own) if own.has_deletions => return Err(split::deleted(&own.namespaces)),
            Some(_) => TakeoverPhase::Sealed,
            None => state.takeover_summary().phase,
        };
        if self.record.is_none() {
            split::check(&self.spec.namespaces, state, &self.successors)?;
        }
        let now_ms = host::unix_ms();
        let step = next_step(Facts {
            request,
            is_elected: self.record.is_some(),
            phase,
            liveness,
            entry_age_ms: now_ms.saturating_sub(state.wall_time_ms()),
            is_superseded: self.incarnations.marked > follower.base.lineage.incarnation,
            has_unmarked_later: self.incarnations.has_unmarked_later,
            has_waited: reading.has_waited,
            is_complete: reading.problem.is_none(),
            is_seal_confirmed: reading.is_seal_confirmed,
        });
        if !matches!(step, Step::NotAllowed | Step::PrimaryAlive) && self.record.is_none() {
            let missing = follower.replica.missing_bytes(self.spec.log_budget_bytes);
            if let missing @ 1.. = missing.map_err(Error::from)? {
                let problem = format!(
                    "a promotion needs {} MiB more disk space",
                    missing.div_ceil(1 << 20)
                );
                return blocked(StandbyBlocker::Volume, problem);
            }
            if !self.can_write {
                markers::test_write(bucket, primary).await?;
                self.can_write = true;
            }
        }
        match step {
            Step::Continue => Ok(None),
            Step::NotAllowed => {
                let problem = format!("the store {primary} does not allow takeover");
                blocked(StandbyBlocker::TakeoverNotAllowed, problem)
            }
            Step::PrimarySilent => {
                let problem = "the primary has shipped nothing for over a minute; only a failover proceeds without it";
                blocked(StandbyBlocker::PrimarySilent, problem.into())
            }
            Step::PrimaryAlive => {
                let object = bucket.name_of(&primary.as_str().into());
                let reason = "that store is still writing to it".into();
                Err(StandbyError::Final(
                    StandbyBlocker::PrimaryAlive,
                    Error::Taken { object, reason },
                ))
            }
            Step::Elect { drain_ms } => {
                let record = SuccessorRecord {
                    successor: own.cluster_id.clone(),
                    drain_ms,
                    namespaces: self.spec.namespaces.clone(),
                };
                let numbers = self.successors.keys().copied();
                let number = numbers.fold(state.last_successor_record(), u32::max) + 1;
                // The incarnations must be listed after the record exists, even if the response is lost.
                self.scanned_at = None;
                markers::elect(bucket, primary, number, &record).await?;
                // If another standby won the number, the next round tries again.
                self.read_successors(bucket).await?;
                Ok(None)
            }
            Step::Finish { lossless } => {
                if !reserve(bucket, primary, own).await? {
                    let problem = "cannot reserve the incarnation in the bucket";
                    return blocked(StandbyBlocker::NoWriteAccess, problem.into());
                }
                has_read(bucket, primary, own).await?;
                let finished = self
                    .follower
                    .take()
                    .map(|follower| self.finish(follower, lossless));
                Ok(finished.transpose()?)
            }
        }
    }

    fn finish(&self, follower: Follower, lossless: bool) -> Result<Promoted, Error> {
        let Follower { base, replica, .. } = follower;
        self.status
            .set_blocker(StandbyBlocker::Unspecified, String::new());
        self.status
            .update(|status| status.set_phase(StandbyPhase::Finishing));
        replica.verify_payloads()?;
        replica
            .spare_files()?
            .into_iter()
            .try_for_each(fs::remove_file)?;
        let state = replica.state();
        let mut facts = RestoreSummary {
            lineage: base.lineage,
            backup: base.backup,
            log_id: replica.last(),
            wall_time_ms: state.wall_time_ms(),
            state_hash: format!("{:032x}", state.hash()),
            tasks: state.task_rows(),
            is_end: false,
            lossless,
            had_access_rules: state.access().is_some(),
        };
        let (mut recovered, payloads) = replica.finish();
        recovered.state.reset_access();
        recovered.state.reset_takeover();
        self.take_ownership(&mut recovered.state);
        facts.tasks = recovered.state.task_rows();
        Ok(Promoted {
            facts,
            recovered,
            payloads,
        })
    }

    fn take_ownership(&self, state: &mut State) {
        // After a failover, the state may lack the seals of earlier splits.
        for (number, record) in self.successors.range(state.last_successor_record() + 1..) {
            if self.record.as_ref().is_some_and(|(own, _)| number < own) {
                state.add_split(*number, record.split());
            }
        }
        match &self.record {
            Some((_, own)) if !own.namespaces.is_all() => {
                state.keep_only(&own.successor, &own.namespaces);
            }
            _ => state.reset_successor_records(),
        }
    }
}
