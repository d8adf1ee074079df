//! Brings a standby up to date with the bucket: by polling for the next segment, and now and then by a scan of
//! successors, incarnations, gaps and backups.

use std::time::Duration;

use taskstore_proto::v1::{PromoteRequest, Promotion, StandbyPhase};
use tokio::time::Instant;

use super::Standby;
use super::follower::Follower;
use super::incarnations::{self, newest_backup};
use super::markers;
use super::promotion::FAILOVER_WAIT;
use super::seals::{self, Comparison};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::heartbeat;
use crate::layout::Archive;
use crate::manifest::Manifest;
use crate::restore::reservations::highest;
use state::model::Feature;

pub(super) struct Reading {
    /// A failover's wait had ended before the bucket was read.
    pub has_waited: bool,
    pub is_seal_confirmed: bool,
    /// Why the log could not be read to its end. Only a failover gets this far with one.
    pub problem: Option<Error>,
}

impl Standby {
    /// Reads to the end of the log.
    pub(super) async fn read(
        &mut self,
        bucket: &Bucket,
        request: PromoteRequest,
    ) -> Result<Reading, Error> {
        let is_failover = request.promotion() >= Promotion::Failover;
        let has_waited = is_failover && self.wait_for_seal(bucket).await?;
        let (now, last) = (Instant::now(), |it: &Follower| it.replica.last());
        let before = self.follower.as_ref().map(last);
        let scanned_at = self.scanned_at.take();
        let scanned_at = scanned_at.filter(|at| !has_waited && now < *at + self.pace().scan);
        let read = match (&mut self.follower, scanned_at) {
            (Some(follower), Some(_)) => {
                let each = |follower: &Follower| self.status.set_position(follower);
                let polled = follower.poll(&archive_of(bucket, follower), each).await;
                self.download.idle();
                polled
            }
            _ => {
                self.scan_markers(bucket, request).await?;
                self.scan_log(bucket, has_waited).await
            }
        };
        if let Some(follower) = &self.follower {
            self.status.set_position(follower);
            if before != Some(last(follower)) {
                self.compared_at = Instant::now();
            }
        }
        let confirmed = match read {
            Ok(()) => self.confirm_seal(bucket).await,
            Err(error) => Err(error),
        };
        let is_seal_confirmed = matches!(confirmed, Ok(true));
        match confirmed {
            Ok(_) => self.scanned_at = scanned_at.or(Some(now)),
            Err(error @ Error::Local(_)) => {
                self.follower = None;
                return Err(error);
            }
            Err(error @ Error::Newer { .. }) => return Err(error),
            Err(error) if !is_failover || self.follower.is_none() => return Err(error),
            Err(_) => {}
        }
        Ok(Reading {
            has_waited,
            is_seal_confirmed,
            problem: confirmed.err(),
        })
    }

    /// Starts a failover's wait once the standby is elected. Returns whether it has ended.
    async fn wait_for_seal(&mut self, bucket: &Bucket) -> Result<bool, Error> {
        let Some((number, record)) = &self.record else {
            return Ok(false);
        };
        if self.failover_at.is_none() && record.drain_ms > 0 {
            markers::end_drain(bucket, &self.spec.primary, *number).await?;
        }
        let since = *self.failover_at.get_or_insert_with(Instant::now);
        let level = self
            .follower
            .as_ref()
            .map(|it| it.replica.state().feature_level());
        let mut wait = FAILOVER_WAIT;
        if !level.is_some_and(|level| level.has(Feature::FailoverEndsDrain)) {
            let drained_at = self.elected_at + Duration::from_millis(record.drain_ms);
            wait += drained_at.saturating_duration_since(since);
        }
        self.status
            .update(|status| status.failover_wait_ms = wait.as_millis() as u64);
        Ok(since.elapsed() >= wait)
    }

    /// Compares the state at the standby's own seal with the primary's. The first difference discards the state, which
    /// may have come from another store with the same cluster id.
    async fn confirm_seal(&mut self, bucket: &Bucket) -> Result<bool, Error> {
        let (Some(follower), Some((number, _))) = (&self.follower, &self.record) else {
            return Ok(false);
        };
        let seal = follower
            .replica
            .state()
            .seals()
            .find(|it| it.record == *number);
        let Some(seal) = seal else {
            return Ok(true);
        };
        match seals::compare(&archive_of(bucket, follower), seal).await? {
            Comparison::Equal => Ok(true),
            Comparison::NotPublished => Ok(false),
            Comparison::Different(error) => {
                if !std::mem::replace(&mut self.has_reloaded, true) {
                    self.follower = None;
                    Follower::discard(&self.spec)?;
                }
                Err(error)
            }
        }
    }

    async fn scan_markers(
        &mut self,
        bucket: &Bucket,
        request: PromoteRequest,
    ) -> Result<(), Error> {
        self.can_write = false;
        // The successor records must be read first: an incarnation that is marked later has found them.
        self.read_successors(bucket).await?;
        let own_record = self.record.as_ref().map(|(number, _)| *number);
        let needs_permission = request.promotion() != Promotion::Recovery;
        self.incarnations =
            incarnations::list(bucket, &self.spec.primary, own_record, needs_permission).await?;
        self.check_incarnation(bucket).await
    }

    /// With `is_last`, the result includes every write that the bucket has.
    async fn scan_log(&mut self, bucket: &Bucket, is_last: bool) -> Result<(), Error> {
        if self.follower.is_none() {
            let opened = Follower::open(&self.spec, &self.download).await;
            self.follower = opened.filter(|own| own.base.is_from(bucket, &self.spec.primary));
        }
        if let Some((archive, backup)) = self.later_incarnation().await? {
            self.load(&archive, &backup).await?;
        }
        let stall = self.pace().stall;
        while let Some(follower) = &mut self.follower
            && follower.sealed_split().is_none()
        {
            let (archive, before) = (archive_of(bucket, follower), follower.replica.last());
            let each = |follower: &Follower| self.status.set_position(follower);
            let shipped = heartbeat::shipped(&archive).await;
            let replayed = follower.catch_up(&archive, each).await;
            self.download.idle();
            let (shipped, last) = (shipped?, follower.replica.last());
            let is_stalled = last == before && self.compared_at.elapsed() >= stall;
            match &replayed {
                _ if follower.sealed_split().is_some() => break,
                Ok(has_gap) if *has_gap || is_stalled || is_last || last.index < shipped => {}
                Err(error) if error.is_final() => {}
                _ => return replayed.map(drop),
            }
            self.compared_at = Instant::now();
            let backup = newest_backup(&archive).await?;
            match backup.filter(|backup| backup.log_id.index > last.index) {
                Some(backup) => self.load(&archive, &backup).await?,
                None if replayed? => {
                    let object = format!(
                        "a backup of {} after the gap at entry {}",
                        archive.lineage, last.index
                    );
                    return Err(Error::Missing { object });
                }
                None => return heartbeat::require_shipped(&archive, last.index, shipped),
            }
        }
        Ok(())
    }

    /// Fails if another standby took the whole store before this one had a record.
    pub(super) async fn read_successors(&mut self, bucket: &Bucket) -> Result<(), Error> {
        markers::list_successors(bucket, &self.spec.primary, &mut self.successors).await?;
        let is_own = |successor: &str| successor == self.spec.own.cluster_id;
        let mut successors = self.successors.iter();
        let found = successors.find(|(_, it)| is_own(&it.successor) || it.namespaces.is_all());
        let Some((number, record)) = found else {
            return Ok(());
        };
        if !is_own(&record.successor) {
            return Err(Error::Taken {
                object: bucket.name_of(&markers::record_path(&self.spec.primary, *number)),
                reason: format!("the store {} has taken over", record.successor),
            });
        }
        if record.namespaces != self.spec.namespaces {
            return Err(Error::Taken {
                object: bucket.name_of(&markers::record_path(&self.spec.primary, *number)),
                reason: format!(
                    "this standby has begun to take over {}; repeat those namespaces",
                    record.namespaces
                ),
            });
        }
        if self.record.replace((*number, record.clone())).is_none() {
            self.elected_at = Instant::now();
            tracing::info!(number, ?record, "elected as a successor");
        }
        self.status.update(|status| {
            status.set_phase(StandbyPhase::Promoting);
            status.set_requested(Promotion::Switchover);
        });
        Ok(())
    }

    /// Fails early if the incarnation could not be reserved, so that it is replaced before writes pause.
    async fn check_incarnation(&self, bucket: &Bucket) -> Result<(), Error> {
        let (primary, incarnation) = (&self.spec.primary, self.spec.own.incarnation);
        let highest = highest(bucket, primary).await?;
        // Once it is elected, the highest reservation may be this standby's own.
        let may_be_own = self.record.is_some() && self.incarnations.marked < incarnation;
        match highest < incarnation || highest == incarnation && may_be_own {
            true => Ok(()),
            false => Err(Error::Outlived {
                object: bucket.name_of(&primary.as_str().into()),
                highest,
                incarnation,
            }),
        }
    }

    /// Returns the newest backup of the latest incarnation that has one, if that is later than the followed one.
    async fn later_incarnation(&self) -> Result<Option<(Archive, Manifest)>, Error> {
        let followed = self
            .follower
            .as_ref()
            .map(|own| own.base.lineage.incarnation);
        let candidates = self.incarnations.candidates.iter();
        for archive in candidates.filter(|archive| Some(archive.lineage.incarnation) > followed) {
            if let Some(backup) = newest_backup(archive).await? {
                return Ok(Some((archive.clone(), backup)));
            }
        }
        Ok(None)
    }

    async fn load(&mut self, archive: &Archive, backup: &Manifest) -> Result<(), Error> {
        tracing::info!(lineage = %archive.lineage, backup = %backup.name, "loading a backup");
        Follower::download(&self.spec.dir, archive, backup, &self.download).await?;
        self.follower = None;
        self.follower = Some(Follower::replace(&self.spec, &self.download).await?);
        Ok(())
    }
}

fn archive_of(bucket: &Bucket, follower: &Follower) -> Archive {
    Archive {
        bucket: bucket.clone(),
        lineage: follower.base.lineage.clone(),
    }
}
