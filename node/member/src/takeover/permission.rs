//! Allows takeover, and withdraws the permission.
//!
//! A standby learns of a withdrawal only from the shipped log. So the member that commits one ships it, and looks for a
//! successor until then.

use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1::BackupDestination;
use tokio::time::{sleep, timeout};

use super::POLL_INTERVAL;
use super::successor::{self, Found};
use crate::Member;
use crate::config::SHARED_CLUSTER_ID;
use crate::running::{AdminError, Running};
use crate::shipping::{Shipping, ShippingSpec};
use backup::error::Error;
use backup::layout::Archive;
use backup::standby::markers;
use state::commands::Command;
use state::model::{Encoded, Feature};

/// A withdrawal goes ahead without the bucket, because it is the way to end the wait for a bucket that is lost. This
/// is less than the operator's timeout for the call.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the member then tries to reach the bucket. It may have been deleted.
const SHIP_TIMEOUT: Duration = Duration::from_hours(24);
const BEGUN: &str = "a takeover has begun, so the permission and its url cannot change";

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
        wanted: Option<BackupDestination>,
    ) -> Result<(), TakeoverError> {
        running.require_leader()?;
        let level = running.state.read(|state| state.feature_level());
        if !level.has(Feature::Takeover) {
            let needed = Feature::Takeover.level();
            let reason = format!("takeover requires feature level {needed}");
            return Err(AdminError::Rejected(reason).into());
        }
        let (current, last) = (running.takeover_destination(), running.last_record());
        let url = |it: &Option<BackupDestination>| it.as_ref().map(|it| it.url.clone());
        let is_new_url = url(&current) != url(&wanted);
        let withdrawn = current.filter(|_| is_new_url);
        if let Some(withdrawn) = &withdrawn {
            let found = timeout(LOOKUP_TIMEOUT, self.has_successor(running, withdrawn));
            if let Ok(Ok(true)) = found.await {
                return Err(AdminError::Rejected(BEGUN.into()).into());
            }
        }
        if let Some(wanted) = &wanted {
            let archive = self.takeover_archive(wanted).await?;
            if is_new_url {
                if archive.lineage.cluster_id == SHARED_CLUSTER_ID {
                    markers::require_no_successor(&archive, last).await?;
                }
                markers::mark(&archive, last).await?;
            }
            successor::check(running, &archive, last).await?;
        }
        running.commit_takeover(wanted).await?;
        if withdrawn.is_some() {
            self.takeover.withdrawn.send_replace(withdrawn);
        }
        Ok(())
    }

    /// Makes a standalone store's permission match its arguments, and ships its log if it allows takeover. Fails if the
    /// bucket belongs to another store.
    pub async fn set_standalone_takeover(&self, running: &Arc<Running>) -> Result<(), Error> {
        let target = self.config.standalone_takeover.clone();
        let wanted = target.as_ref().map(|target| BackupDestination {
            url: target.destination.url.clone(),
            ..BackupDestination::default()
        });
        let mut problem = String::new();
        while running.takeover_destination() != wanted {
            if running
                .takeover()
                .is_some_and(|it| it.phase.successor().is_some())
            {
                tracing::warn!("{BEGUN}");
                return Ok(());
            }
            match self.set_takeover(running, wanted.clone()).await {
                Ok(()) => break,
                Err(TakeoverError::Bucket(error @ Error::Taken { .. })) => return Err(error),
                Err(error) if error.to_string() == problem => {}
                Err(error) => {
                    problem = error.to_string();
                    tracing::warn!(problem, "cannot change the takeover permission yet");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        let spec = target.map(ShippingSpec::unthrottled);
        self.shipping
            .configure(running.clone(), &self.backups, spec);
        Ok(())
    }

    async fn takeover_archive(&self, destination: &BackupDestination) -> Result<Archive, Error> {
        let target = self.takeover_target(destination)?;
        target.archive(&self.config.member).await
    }

    async fn has_successor(
        &self,
        running: &Running,
        destination: &BackupDestination,
    ) -> Result<bool, Error> {
        let archive = self.takeover_archive(destination).await?;
        let found = successor::find(&archive, running.last_record()).await?;
        Ok(matches!(found, Found::Successor(_)))
    }
}

impl Running {
    fn takeover_destination(&self) -> Option<BackupDestination> {
        self.takeover().map(|row| row.destination.0)
    }

    async fn commit_takeover(&self, wanted: Option<BackupDestination>) -> Result<(), AdminError> {
        if self.takeover_destination() != wanted {
            let destination = wanted.clone().map(Encoded).map(Box::new);
            self.propose(Command::SetTakeover(destination)).await?;
        }
        (self.takeover_destination() == wanted)
            .then_some(())
            .ok_or_else(|| AdminError::Rejected(BEGUN.into()))
    }
}

pub async fn ship_withdrawals(member: &Member, running: &Arc<Running>) {
    let mut withdrawals = member.takeover.withdrawn.subscribe();
    while withdrawals.wait_for(Option::is_some).await.is_ok() {
        let Some(destination) = member.takeover.withdrawn.send_replace(None) else {
            continue;
        };
        let shipped = timeout(SHIP_TIMEOUT, ship_withdrawal(member, running, &destination));
        let problem = tokio::select! {
            shipped = shipped => match shipped {
                Ok(shipped) => shipped.err().map(|error| error.to_string()),
                Err(_) => Some("the bucket is unavailable".into()),
            },
            _ = withdrawals.wait_for(Option::is_some) => None,
        };
        if let Some(problem) = problem {
            tracing::warn!(
                problem,
                "the withdrawal of the takeover permission was not shipped, so do not promote a standby"
            );
        }
    }
}

/// If a standby got there first, the permission is restored, and the store seals itself.
async fn ship_withdrawal(
    member: &Member,
    running: &Arc<Running>,
    destination: &BackupDestination,
) -> Result<(), Error> {
    let target = member.takeover_target(destination)?;
    let (shipping, (index, _)) = (Shipping::default(), running.applied());
    loop {
        let is_shipped = shipping.shipped_index() >= index;
        match member.has_successor(running, destination).await {
            Ok(false) if is_shipped => return Ok(()),
            Ok(false) => {
                let spec = Some(ShippingSpec::unthrottled(target.clone()));
                shipping.configure(running.clone(), &member.backups, spec);
            }
            Ok(true)
                if running
                    .commit_takeover(Some(destination.clone()))
                    .await
                    .is_ok() =>
            {
                return Ok(());
            }
            Ok(true) | Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}
