//! One client for a member's periodic requests to its bucket. A client caches its cloud token, so a new one for each
//! request would ask the identity provider every time, and fail as soon as that does.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::target::Target;
use backup::bucket::credentials::Variables;
use backup::error::Error;
use backup::layout::Archive;
use storage::identity::Identity;

#[derive(Clone, Default)]
pub struct SharedClient(Arc<Mutex<Option<Connected>>>);

struct Connected {
    /// A changed Secret makes a new client, so that wrong credentials show before the next restart.
    settings: (Target, Variables),
    archive: Archive,
}

impl SharedClient {
    pub async fn archive(&self, target: &Target, identity: &Identity) -> Result<Archive, Error> {
        let settings = (
            target.clone(),
            target.destination.variables(&target.credentials).await?,
        );
        if let Some(known) = self.lock().as_ref().filter(|it| it.settings == settings) {
            return Ok(known.archive.clone());
        }
        let archive = target.archive(identity).await?;
        *self.lock() = Some(Connected {
            settings,
            archive: archive.clone(),
        });
        Ok(archive)
    }

    /// Call it after a failure. A new client reads files and resolves names again.
    pub fn reset(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Connected>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
