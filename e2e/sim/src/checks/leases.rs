//! A task is not delivered again while a worker holds its lease. Only a new incarnation ends leases.

use std::collections::BTreeMap;
use std::time::Duration;

use super::history::{Call, History, Response};
use super::{Invariant, Violation};

/// A process's clock lags true time by up to the scheduler's jitter.
pub const TOLERANCE: Duration = Duration::from_millis(100);

pub fn check(history: &History) -> Result<(), Violation> {
    let mut deliveries = BTreeMap::<(u16, &String, u64), (&Call, Duration)>::new();
    for call in &history.calls {
        if let Response::Claimed { id, token, lease } = &call.result {
            deliveries.insert((call.incarnation(), id, *token), (call, *lease));
        }
    }
    let pairs = deliveries.iter().zip(deliveries.iter().skip(1));
    for (((incarnation, id, token), (held, lease)), (next_key, (next, _))) in pairs {
        let settled = history.settles_sent.get(&(id.to_string(), *token));
        if (incarnation, id) == (&next_key.0, &next_key.1)
            && next.returned + TOLERANCE < held.sent + *lease
            && settled.is_none_or(|sent| next.returned < *sent)
        {
            let detail = format!("{next} took the task from {held}");
            return Err(Invariant::Lease.broken_at(next.returned, detail));
        }
    }
    Ok(())
}
