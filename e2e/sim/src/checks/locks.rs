//! A namespace's lock has one holder at a time, and its token fences earlier holders. A new incarnation ends leases.

use super::history::{Call, History, Response};
use super::leases::TOLERANCE;
use super::{Invariant, Violation};

pub fn check(history: &History) -> Result<(), Violation> {
    let calls = history.calls.iter();
    let locks = Vec::from_iter(calls.filter(|it| matches!(it.result, Response::Locked { .. })));
    for call in &history.calls {
        let later_holders = |token: u64| {
            let all = locks.iter().copied();
            all.filter(move |it| it.namespace == call.namespace && it.revision > token)
        };
        let rival: Option<&Call> = match call.result {
            Response::Locked { lease } => later_holders(call.revision).find(|next| {
                let released = history.releases_sent.get(&call.revision);
                next.incarnation() == call.incarnation()
                    && next.returned + TOLERANCE < call.sent + lease
                    && released.is_none_or(|sent| next.returned < *sent)
            }),
            Response::WroteLocked { token } => later_holders(token).find(|next| {
                next.revision < call.revision && history.includes(call.incarnation(), next.revision)
            }),
            _ => None,
        };
        if let Some(rival) = rival {
            let (at, detail) = (
                call.returned.max(rival.returned),
                format!("{call} overlaps {rival}"),
            );
            return Err(Invariant::Locks.broken_at(at, detail));
        }
    }
    Ok(())
}
