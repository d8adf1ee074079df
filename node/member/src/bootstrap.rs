//! What the operator asks of a member before its store serves: to format or inspect its volume, and the first access
//! rules.

use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::{Notify, watch};

use super::config::Config;
use super::running::AdminError;
use super::status::identity_message;
use super::{Member, Phase};
use state::model::AccessRow;
use storage::identity::Identity;

/// How long a format request waits for a member that is still checking its volume.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Bootstrap {
    format_request: Notify,
    pub(super) inspected: OnceLock<Inspected>,
    /// `None` until the rules are set, `Some(None)` for an open store.
    initial_access: watch::Sender<Option<Option<AccessRow>>>,
}

/// The findings of a member that only inspects its volume.
pub struct Inspected {
    pub raft: v1::RaftStatus,
    /// Whether the volume was ever written to.
    pub is_initialized: bool,
    /// The owner of the volume, if that is not this member.
    pub stamped: Option<Identity>,
}

#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error("the member is {0}")]
    WrongPhase(String),
    #[error("the format request is for {requested:?}, but this member is {own:?}")]
    WrongIdentity {
        requested: Box<v1::Identity>,
        own: Box<v1::Identity>,
    },
    #[error("the volume is not blank: the member is {0:?}")]
    NotBlank(Phase),
    #[error("{0}")]
    Damaged(String),
    #[error("cannot write the identity file: {0}")]
    Stamp(#[from] io::Error),
}

impl Bootstrap {
    pub(super) fn new(config: &Config) -> Bootstrap {
        Bootstrap {
            format_request: Notify::new(),
            inspected: OnceLock::new(),
            initial_access: watch::Sender::new(config.standalone.then(|| config.access.clone())),
        }
    }

    pub async fn format_requested(&self) {
        self.format_request.notified().await;
    }

    /// Records the result of `--inspect`.
    pub fn note_inspected(&self, inspected: Inspected) {
        let _ = self.inspected.set(inspected);
    }

    /// `None` if no initial access rules were set.
    pub(super) fn initial_access(&self) -> Option<Option<AccessRow>> {
        self.initial_access.borrow().clone()
    }
}

impl Member {
    /// Sets the access rules now, or as the initial rules if the store is not initialized yet.
    pub async fn set_access(&self, access: Option<AccessRow>) -> Result<(), AdminError> {
        match self.running().filter(|running| running.initialized()) {
            Some(running) => running.set_access(access).await,
            None => {
                self.bootstrap.initial_access.send_replace(Some(access));
                Ok(())
            }
        }
    }

    /// Formats the blank volume, if the request names this member and this volume. Waits for a member that is still
    /// checking its volume.
    pub async fn format(&self, requested: &v1::Identity) -> Result<(), VolumeError> {
        let own = identity_message(&self.config.member);
        if *requested != own {
            let (requested, own) = (Box::new(requested.clone()), Box::new(own));
            return Err(VolumeError::WrongIdentity { requested, own });
        }
        let mut phase = self.health.watch_phase();
        let looked = phase.wait_for(|phase| *phase != Phase::Recovering);
        // A member that is still recovering after the timeout has a log, so its volume is not blank.
        let _ = tokio::time::timeout(FORMAT_TIMEOUT, looked).await;
        match &*phase.borrow_and_update() {
            Phase::Blank => {}
            Phase::Empty => return Ok(()),
            other => return Err(VolumeError::NotBlank(other.clone())),
        }
        self.bootstrap.format_request.notify_one();
        let left_blank = phase.wait_for(|phase| *phase != Phase::Blank).await;
        match left_blank.as_deref() {
            Ok(Phase::Damaged(reason)) => Err(VolumeError::Damaged(reason.clone())),
            Ok(_) => Ok(()),
            Err(_) => Err(VolumeError::WrongPhase(Phase::Stopping.name())),
        }
    }
}
