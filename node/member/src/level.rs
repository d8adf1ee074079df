//! Raises the store's feature level. The level never decreases: a build that does not support it will not start on any
//! of the volumes.
//!
//! A leader raises any store to `Level::FIRST_SERVED`, and a new or standalone store as far as its members support.
//! Otherwise the operator decides when, so that a restore or failover does not finalize an upgrade.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Member;
use super::config::Config;
use super::replication::SILENT_FOR;
use super::running::{AdminError, Running};
use raft::consensus::Role;
use service::level::is_prepared;
use state::State;
use state::commands::Command;
use state::model::Level;
use storage::types::MemberId;
use storage::version::feature_level_known;

/// How long the leader of a new store waits to learn which level its members support.
const REPORTS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member waits for the store's level and budgets before it logs why it does not serve.
const WARN_AFTER: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("feature level {0} is too low: this version serves only from level {min}", min = Level::FIRST_SERVED)]
pub struct LevelTooLow(pub Level);

/// Fails unless a member serves at this level.
pub fn served(level: Level) -> Result<Level, LevelTooLow> {
    match level >= Level::FIRST_SERVED {
        true => Ok(level),
        false => Err(LevelTooLow(level)),
    }
}

/// Raises the store to a level that is served, whenever this member leads. Runs until the store has one.
///
/// A quorum is enough, because the peer handshake admits no member that lacks `Level::FIRST_SERVED`.
pub async fn raise_until_served(member: Arc<Member>, running: Arc<Running>) {
    let mut role = running.consensus.watch_role();
    while role.wait_for(Role::is_leader).await.is_ok() {
        let level = match running.feature_level() {
            Level::FIRST => running.initial_level(&member.config).await,
            level if level < Level::FIRST_SERVED => Level::FIRST_SERVED,
            _ => return,
        };
        if let Err(error) = running.set_level(level).await {
            tracing::debug!(%error, "cannot raise the feature level yet");
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Member {
    /// Waits until the store has the feature level and the budgets that serving requires. Call it once the member has
    /// caught up.
    pub async fn wait_until_prepared(&self, running: &Running) {
        let mut progress = running.state.progress();
        let mut prepared = async || {
            let is_done = |state: &State| {
                let level = state.feature_level();
                // A new store has no level yet.
                let too_low = served(level).err().filter(|_| level > Level::FIRST);
                self.health.set_level_too_low(too_low);
                is_prepared(state)
            };
            while !running.state.read(is_done) && progress.changed().await.is_ok() {}
        };
        if timeout(WARN_AFTER, prepared()).await.is_err() {
            match self.health.level_too_low() {
                Some(reason) => tracing::warn!(
                    %reason,
                    "not serving; raise the store's feature level, or let a member of this version lead"
                ),
                None => tracing::warn!(
                    "not serving until a leader sets the store's feature level and budgets"
                ),
            }
            prepared().await;
        }
    }
}

impl Running {
    fn feature_level(&self) -> Level {
        self.state.read(State::feature_level)
    }

    /// The highest level that all members of a new store support. An unreachable one may support only the lowest.
    async fn initial_level(&self, config: &Config) -> Level {
        let (limit, deadline) = (level_limit(config), Instant::now() + REPORTS_TIMEOUT);
        while limit > Level::FIRST_SERVED && Instant::now() < deadline {
            match lowest(self.levels_known()) {
                Ok((_, known)) => return known.min(limit),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
        Level::FIRST_SERVED
    }

    /// Finalizes an upgrade of a store that has no operator.
    pub async fn raise_standalone_level(&self, config: &Config) -> Result<(), AdminError> {
        self.set_level(level_limit(config)).await
    }

    /// Fails, naming the member, if a voter or learner is unreachable or does not support the level.
    pub async fn raise_feature_level(&self, level: Level) -> Result<(), AdminError> {
        served(level).map_err(|error| AdminError::Rejected(error.to_string()))?;
        self.require_leader()?;
        if self.feature_level() >= level {
            return Ok(());
        }
        let (id, known) = lowest(self.levels_known())?;
        if known < level {
            let reason = format!("member {id} supports up to feature level {known}, not {level}");
            return Err(AdminError::Rejected(reason));
        }
        self.set_level(level).await
    }

    async fn set_level(&self, level: Level) -> Result<(), AdminError> {
        if self.feature_level() < level {
            self.propose(Command::SetLevel(level)).await?;
            tracing::info!(level = level.0, "raised the feature level");
        }
        Ok(())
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

/// The highest level that a store raises itself to.
fn level_limit(config: &Config) -> Level {
    let known = feature_level_known();
    config.feature_level.map_or(known, |limit| limit.min(known))
}

/// Returns the member that supports the lowest level, and that level. Fails if a member is unreachable.
fn lowest(members: Vec<(MemberId, Option<Level>)>) -> Result<(MemberId, Level), AdminError> {
    let unreachable = |id| AdminError::Rejected(format!("member {id} has not responded recently"));
    let level =
        |(id, known): (MemberId, Option<Level>)| Ok((id, known.ok_or_else(|| unreachable(id))?));
    let levels: Result<Vec<_>, AdminError> = members.into_iter().map(level).collect();
    let lowest = levels?.into_iter().min_by_key(|(_, level)| *level);
    Ok(lowest.unwrap_or((MemberId(0), Level::FIRST_SERVED)))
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
