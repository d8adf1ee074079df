//! Raises the store's feature level once every member supports it. The level never decreases: a build that does not
//! support it will not start on any of the volumes.
//!
//! A new or standalone store raises its own level before it serves. Otherwise the operator decides when, so that a
//! restore or failover does not finalize an upgrade.

use std::time::Duration;

use tokio::time::Instant;

use super::Member;
use super::config::Config;
use super::replication::SILENT_FOR;
use super::running::{AdminError, Running};
use service::request::Error;
use state::commands::Command;
use state::model::{AccessRow, Feature, Level, Quotas, Rejection};
use storage::types::MemberId;
use storage::version::feature_level_known;

/// How long a new store waits to reach the level that its members support. An unreachable member prevents it.
const INITIAL_LEVEL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Running {
    /// Waits until the leader has raised a new store to the highest feature level that all members support, and has set
    /// its budgets.
    pub async fn wait_for_initial_level(&self, config: &Config) {
        let deadline = Instant::now() + INITIAL_LEVEL_TIMEOUT;
        while let Err(reason) = self
            .try_initial_level(config)
            .await
            .and_then(|()| self.check_budgets())
        {
            if Instant::now() >= deadline {
                tracing::warn!(%reason, "the store is starting at a lower feature level");
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn check_budgets(&self) -> Result<(), AdminError> {
        let are_due = self.state.read(|state| {
            let may_have = state.feature_level().has(Feature::Budgets)
                && !state.takeover_summary().is_sealed();
            may_have && state.tables().capacity.is_none()
        });
        match are_due {
            true => Err(AdminError::Rejected("no leader has set the budgets".into())),
            false => Ok(()),
        }
    }

    async fn try_initial_level(&self, config: &Config) -> Result<(), AdminError> {
        let (level, tasks) = self
            .state
            .read(|state| (state.feature_level(), state.task_rows()));
        if level >= Level::FIRST_HELD && !config.standalone {
            return Ok(());
        }
        if self.leads() {
            let (_, known_by_all) = lowest(self.levels_known())?;
            let wanted = config.feature_level.unwrap_or(known_by_all);
            return self.raise_feature_level(known_by_all.min(wanted)).await;
        }
        // A member that joins a store in use leaves the level to the operator.
        let is_settled = level > Level::FIRST || tasks > 0;
        match is_settled && !self.consensus.others().is_empty() {
            true => Ok(()),
            false => Err(AdminError::Rejected(
                "no leader has raised the level".into(),
            )),
        }
    }

    /// Fails, naming the member, if a voter or learner is unreachable or does not support the level.
    pub async fn raise_feature_level(&self, level: Level) -> Result<(), AdminError> {
        self.require_leader()?;
        if self.state.read(|state| state.feature_level()) >= level {
            return Ok(());
        }
        let (id, known) = lowest(self.levels_known())?;
        if known < level {
            let reason = format!("member {id} supports up to feature level {known}, not {level}");
            return Err(AdminError::Rejected(reason));
        }
        self.propose(Command::SetLevel(level)).await?;
        tracing::info!(level = level.0, "raised the feature level");
        Ok(())
    }

    /// Sets the access rules. Requires leadership and feature level 5.
    pub async fn set_access(&self, access: Option<AccessRow>) -> Result<(), AdminError> {
        self.configure("access rules", Command::SetAccess(access.map(Box::new)))
            .await
    }

    /// Replaces the quotas. Requires leadership and feature level 7.
    pub async fn set_quotas(&self, quotas: Quotas) -> Result<(), AdminError> {
        self.configure("quotas", Command::SetQuotas(quotas)).await
    }

    async fn configure(&self, what: &str, command: Command) -> Result<(), AdminError> {
        self.require_leader()?;
        match self.propose(command).await {
            Ok(_) => Ok(()),
            Err(Error::Rejected(Rejection::FeatureNotActive { level })) => {
                let reason = format!("{what} require feature level {level}");
                Err(AdminError::Rejected(reason))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until a new store has the initial access rules that this member was given. No client is served before
    /// then. Fails if a standalone store's level is too low for them, because nobody would raise it.
    pub async fn wait_for_initial_access(&self, member: &Member) -> Result<(), AdminError> {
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
            let level = self.state.read(|state| state.feature_level());
            if let Some(needed) = wanted.as_ref().map(AccessRow::level)
                && needed > level
                && member.config.standalone
            {
                return Err(AdminError::Rejected(format!(
                    "they require feature level {needed}, but the store is at level {level}"
                )));
            }
            if let Err(reason) = self.set_access(wanted).await {
                tracing::debug!(%reason, "the initial access rules are not applied yet");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub(super) fn require_leader(&self) -> Result<(), AdminError> {
        let not_leader = || AdminError::Rejected("this member is not the leader".into());
        self.leads().then_some(()).ok_or_else(not_leader)
    }

    /// The highest feature level that each voter and learner supports, or `None` if it is unreachable.
    fn levels_known(&self) -> Vec<(MemberId, Option<Level>)> {
        let metrics = self.consensus.metrics();
        let heard = self.peers.heard(SILENT_FOR);
        let members = metrics.membership_config.nodes().map(|(id, _)| {
            let known = match *id == metrics.id {
                true => Some(feature_level_known()),
                false => heard.get(id).map(|heard| heard.report.feature_level_max),
            };
            (*id, known)
        });
        members.collect()
    }
}

/// Returns the member that supports the lowest level, and that level. Fails if a member is unreachable.
fn lowest(members: Vec<(MemberId, Option<Level>)>) -> Result<(MemberId, Level), AdminError> {
    let unreachable = |id| AdminError::Rejected(format!("member {id} has not responded recently"));
    let level =
        |(id, known): (MemberId, Option<Level>)| Ok((id, known.ok_or_else(|| unreachable(id))?));
    let levels: Result<Vec<_>, AdminError> = members.into_iter().map(level).collect();
    let lowest = levels?.into_iter().min_by_key(|(_, level)| *level);
    Ok(lowest.unwrap_or((MemberId(0), Level::FIRST)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_member_limits_the_level_and_an_unreachable_one_blocks_it() {
        let found = |known: [Option<u32>; 3]| {
            let members = (1..).map(MemberId).zip(known.map(|it| it.map(Level)));
            lowest(members.collect()).map(|(id, level)| (id.0, level))
        };
        assert_eq!(found([Some(2), Some(3), Some(2)]).unwrap(), (1, Level(2)));
        assert_eq!(found([Some(2), Some(2), Some(1)]).unwrap(), (3, Level(1)));
        let silent = found([Some(2), None, Some(2)]).unwrap_err().to_string();
        assert!(silent.contains("member 2 has not responded"), "{silent}");
    }
}
