//! Allows takeover, and withdraws the permission.

use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1::BackupDestination;
use tokio::time::{sleep, timeout};

use super::successor::{self, Found};
use super::{POLL_INTERVAL, withdrawal};
use crate::Member;
use crate::config::SHARED_CLUSTER_ID;
use crate::running::{AdminError, Running};
use crate::shipping::ShippingSpec;
use backup::error::Error;
use backup::layout::Archive;
use backup::standby::markers;
use state::commands::Command;
use state::model::Encoded;

/// A withdrawal goes ahead without the bucket, because it is the way to end the wait for a bucket that is lost. This
/// is less than the operator's timeout for the call.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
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
        if withdrawn.is_some() {
            withdrawal::remember(running, withdrawn).await;
        }
        Ok(running.commit_takeover(wanted).await?)
    }

    /// Makes a standalone store's permission match its arguments, and ships its log if it allows takeover. Fails if the
    /// bucket belongs to another store.
    pub async fn set_standalone_takeover(&self, running: &Arc<Running>) -> Result<(), Error> {
        let target = self.config.standalone_takeover.clone();
        let wanted = target.as_ref().map(|target| BackupDestination {
            url: target.destination.url.clone(),
            ..BackupDestination::default()
        });
        // A standby may have taken over while the store was down.
        if let Some(withdrawn) = withdrawal::unshipped(running).await {
            let _ = timeout(LOOKUP_TIMEOUT, self.undo_withdrawal(running, &withdrawn)).await;
        }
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

    /// Restores the permission if a standby got there first, so that the store seals itself. Only the leader can.
    /// Returns whether there is a successor.
    pub(super) async fn undo_withdrawal(
        &self,
        running: &Running,
        withdrawn: &BackupDestination,
    ) -> Result<bool, Error> {
        let has_successor = self.has_successor(running, withdrawn).await?;
        if has_successor && running.leads() {
            let _ = running.commit_takeover(Some(withdrawn.clone())).await;
        }
        Ok(has_successor)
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
    pub(super) fn takeover_destination(&self) -> Option<BackupDestination> {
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
