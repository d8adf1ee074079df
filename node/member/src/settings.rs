//! Sets the store's access rules and quotas.

use std::time::Duration;

use super::Member;
use super::running::{AdminError, Running};
use state::commands::Command;
use state::model::{AccessRow, Quotas};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Running {
    /// Sets the access rules. Requires leadership.
    pub async fn set_access(&self, access: Option<AccessRow>) -> Result<(), AdminError> {
        self.configure(Command::SetAccess(access.map(Box::new)))
            .await
    }

    /// Replaces the quotas. Requires leadership.
    pub async fn set_quotas(&self, quotas: Quotas) -> Result<(), AdminError> {
        self.configure(Command::SetQuotas(quotas)).await
    }

    async fn configure(&self, command: Command) -> Result<(), AdminError> {
        self.require_leader()?;
        self.propose(command).await?;
        Ok(())
    }

    /// Waits until a new store has the initial access rules that this member was given. No client is served before
    /// then.
    pub async fn wait_for_initial_access(&self, member: &Member) {
        while let Some(wanted) = member.bootstrap.initial_access() {
            let found = self.state.read(|state| state.access().cloned());
            let is_there = match (&found, &wanted) {
                (Some(found), Some(wanted)) => {
                    found.access == wanted.access && found.oidc == wanted.oidc
                }
                (found, wanted) => found.is_none() && wanted.is_none(),
            };
            if is_there {
                break;
            }
            if let Err(reason) = self.set_access(wanted).await {
                tracing::debug!(%reason, "the initial access rules are not applied yet");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
