//! After a takeover, only the successor serves, and a lossless takeover has lost nothing.

use std::time::Duration;

use super::history::{Call, History};
use super::{Invariant, Violation};
use crate::faults::Fault;

/// A primary that cannot reach the bucket keeps serving, as documented. Afterwards it gets this long to find its
/// successor: a retry and a poll.
const DISCOVERY: Duration = Duration::from_secs(8);
/// Other faults, such as an election or slow requests, can delay that up to this time.
const DISCOVERY_UNDER_FAULTS: Duration = Duration::from_secs(40);

pub fn check_single_owner(history: &History) -> Result<(), Violation> {
    for (successor, origin) in &history.origins {
        let mut calls = history.calls.iter();
        let Some(first) = calls.find(|it| it.incarnation() == *successor && it.is_write()) else {
            continue;
        };
        let stale = history.calls.iter().find(|call| {
            let at = history.effective_at(call);
            call.store != first.store
                && origin.taken_over.contains(&call.namespace)
                && at > first.returned
                && !is_cut_off(history, call, at)
        });
        if let Some(call) = stale {
            let detail = format!("the old store served {call} after the new one served {first}");
            return Err(Invariant::SingleOwner.broken_at(call.returned, detail));
        }
    }
    Ok(())
}

fn is_cut_off(history: &History, call: &Call, at: Duration) -> bool {
    let has_had = |within, only_outages: bool| {
        let mut faults = history.faults.iter().filter(|it| it.site == call.store);
        faults.any(|it| {
            (it.kind == Fault::BucketOutage || !only_outages)
                && (it.during.start..it.during.end.saturating_add(within)).contains(&at)
        })
    };
    has_had(DISCOVERY_UNDER_FAULTS, true) && has_had(DISCOVERY, false)
}

pub fn check_lossless(history: &History) -> Result<(), Violation> {
    for origin in history.origins.values().filter(|it| it.is_lossless) {
        let lost = history.calls.iter().find(|call| {
            call.is_write()
                && call.incarnation() == origin.parent
                && origin.taken_over.contains(&call.namespace)
                && call.revision > origin.revision
        });
        if let Some(call) = lost {
            let detail = format!("a lossless takeover lacks {call}");
            return Err(Invariant::Durability.broken_at(call.returned, detail));
        }
    }
    Ok(())
}
