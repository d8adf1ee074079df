//! A new store takes over only after the wait that gives the old one a chance.

use std::time::Duration;

use super::history::History;
use super::{Invariant, Violation};

const FAILOVER_WAIT: Duration = Duration::from_secs(30);
const PREDECESSOR_SILENCE: Duration = Duration::from_mins(2);

/// `requested_at` is when the user first asked for the promotion. Only a seal ends the wait early.
pub fn check_failover(
    history: &History,
    incarnation: u16,
    requested_at: Duration,
) -> Result<(), Violation> {
    match history.origins.get(&incarnation) {
        Some(origin) if !origin.is_lossless => {
            let event = ("the promotion was requested", requested_at);
            check_start(history, incarnation, event, FAILOVER_WAIT)
        }
        _ => Ok(()),
    }
}

/// Checks a store that was recovered from the same manifest.
pub fn check_recreation(history: &History, incarnation: u16) -> Result<(), Violation> {
    let written_at = history.archives[&history.origins[&incarnation].parent].written_at;
    let event = ("its predecessor wrote to the bucket", written_at);
    check_start(history, incarnation, event, PREDECESSOR_SILENCE)
}

fn check_start(
    history: &History,
    incarnation: u16,
    (event, event_at): (&str, Duration),
    wait: Duration,
) -> Result<(), Violation> {
    let entries = (incarnation, 0)..=(incarnation, u64::MAX);
    match history.applied_at.range(entries).next() {
        Some((_, &started_at)) if started_at < event_at + wait => {
            let detail = format!(
                "incarnation {incarnation} started at {started_at:.3?}, and {event} at {event_at:.3?}"
            );
            Err(Invariant::TakeoverWait.broken_at(started_at, detail))
        }
        _ => Ok(()),
    }
}
