//! The operator relies only on members that are caught up. Their lag comes from the applied log, not from status.

use std::time::Duration;

use super::history::History;
use super::{Invariant, Violation};

const LAG_MAX: Duration = Duration::from_secs(2);

pub fn check<'a>(
    history: &History,
    relied_on: impl Iterator<Item = &'a String>,
    now: Duration,
) -> Result<(), Violation> {
    let Some(applied_by) = &history.applied_by else {
        return Ok(());
    };
    for pod in relied_on {
        let revision = applied_by.get(pod).copied().unwrap_or(0);
        let lag = now - history.outdated_at(revision).unwrap_or(now);
        if lag > LAG_MAX {
            return Err(Invariant::Lag.broken(format!("{pod} is {lag:?} behind")));
        }
    }
    Ok(())
}
