//! Raises the feature level of the store once every member knows the next one. The level never falls: an
//! older build that does not know it refuses to start on any of the volumes.
//!
//! A store that begins, new or restored, rises by itself before it serves. Later the operator gives the order,
//! after a rolling update.

use std::time::{Duration, Instant};

use super::Member;
use super::running::{OrderError, Running, SILENT_FOR};
use service::level::FIRST;
use service::request::Error;
use state::access::row::AccessRow;
use state::command::{Command, Rejection};
use storage::version::feature_level_known;

/// How long a store that begins may stay below the level that its members know. A silent
/// member keeps it there.
const BEGIN_PATIENCE: Duration = Duration::from_secs(5);
const BEGIN_PAUSE: Duration = Duration::from_millis(20);

impl Running {
    /// Waits until a store that begins runs at the highest feature level that all its members know. The leader
    /// raises it.
    pub async fn begin_at_known_level(&self) {
        let deadline = Instant::now() + BEGIN_PATIENCE;
        while let Err(reason) = self.try_begin().await {
            if Instant::now() >= deadline {
                tracing::warn!(%reason, "the store begins at a low feature level");
                return;
            }
            tokio::time::sleep(BEGIN_PAUSE).await;
        }
    }

    async fn try_begin(&self) -> Result<(), String> {
        if self.leads() {
            let (_, known_by_all) = lowest(self.levels_known())?;
            let raised = self.raise_feature_level(known_by_all).await;
            return raised.map_err(|error| error.to_string());
        }
        let (level, tasks) = self
            .state
            .read(|state| (state.feature_level(), state.task_rows()));
        // A member that joins a store in use leaves the level to the operator.
        let is_settled = level > FIRST || tasks > 0;
        match is_settled && !self.consensus.others().is_empty() {
            true => Ok(()),
            false => Err("no leader has raised it".into()),
        }
    }

    /// Raises the feature level. Refuses if a voter or learner does not know the level or is silent, and
    /// names that member.
    pub async fn raise_feature_level(&self, level: u32) -> Result<(), OrderError> {
        if !self.leads() {
            return Err(OrderError::Refused("this member does not lead".into()));
        }
        if self.state.read(|state| state.feature_level()) >= level {
            return Ok(());
        }
        let (id, known) = lowest(self.levels_known()).map_err(OrderError::Refused)?;
        if known < level {
            let reason = format!("member {id} knows up to feature level {known}, not {level}");
            return Err(OrderError::Refused(reason));
        }
        self.propose(Command::SetLevel(level)).await?;
        tracing::info!(level, "the feature level is raised");
        Ok(())
    }

    /// Sets who may do what. Only the leader can, from feature level 5 on.
    pub async fn set_access(&self, access: Option<AccessRow>) -> Result<(), OrderError> {
        if !self.leads() {
            return Err(OrderError::Refused("this member does not lead".into()));
        }
        match self.propose(Command::SetAccess(access.map(Box::new))).await {
            Ok(_) => Ok(()),
            Err(Error::Rejected(Rejection::FeatureNotActive { level })) => {
                let reason = format!("rules of access start at feature level {level}");
                Err(OrderError::Refused(reason))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until a store that begins has the rules of access that this member was given. No client is served before
    /// that.
    pub async fn begin_with_rules(&self, member: &Member) {
        while let Some(wanted) = member.begins_with() {
            let found = self.state.read(|state| state.access().cloned());
            let is_there = match (&found, &wanted) {
                (Some(found), Some(wanted)) => found.access == wanted.access,
                (found, wanted) => found.is_none() && wanted.is_none(),
            };
            if is_there {
                return;
            }
            if let Err(reason) = self.set_access(wanted).await {
                tracing::debug!(%reason, "the rules of access do not hold yet");
            }
            tokio::time::sleep(BEGIN_PAUSE).await;
        }
    }

    /// Returns the highest feature level that each voter and learner knows, or `None` for a silent one.
    fn levels_known(&self) -> Vec<(u64, Option<u32>)> {
        let metrics = self.consensus.metrics();
        let heard = self.peers.heard(SILENT_FOR);
        let members = metrics.membership_config.nodes().map(|(id, _)| {
            let known = match *id == metrics.id {
                true => Some(feature_level_known()),
                false => heard.get(id).map(|heard| heard.facts.feature_level_max),
            };
            (*id, known)
        });
        members.collect()
    }
}

/// Returns the member that knows the lowest level, with that level. Fails if one was not heard lately.
fn lowest(members: Vec<(u64, Option<u32>)>) -> Result<(u64, u32), String> {
    let mut lowest = None;
    for (id, known) in members {
        let known = known.ok_or_else(|| format!("member {id} was not heard lately"))?;
        if lowest.is_none_or(|(_, lowest)| known < lowest) {
            lowest = Some((id, known));
        }
    }
    Ok(lowest.unwrap_or((0, FIRST)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_member_decides_how_far_the_level_may_rise_and_a_silent_one_stops_it() {
        let found = |known: [Option<u32>; 3]| lowest((1..).zip(known).collect());
        assert_eq!(found([Some(2), Some(3), Some(2)]), Ok((1, 2)));
        assert_eq!(found([Some(2), Some(2), Some(1)]), Ok((3, 1)));
        let silent = found([Some(2), None, Some(2)]).unwrap_err();
        assert!(silent.contains("member 2 was not heard"), "{silent}");
    }
}
