//! Each record is a linearizable register. Revisions give the order of its writes, so no search is needed.

use std::collections::BTreeMap;

use super::history::{Call, History, Response};
use super::{Invariant, Violation};

pub fn check(history: &History) -> Result<(), Violation> {
    let mut registers = BTreeMap::<_, Vec<&Call>>::new();
    for call in &history.calls {
        let (Response::Wrote { key, .. } | Response::Read { key, .. }) = call.result else {
            continue;
        };
        let earlier = registers.entry((call.namespace, key)).or_default();
        let is_comparable = |other: &&&Call| history.includes(call.incarnation(), other.revision);
        let mut others = earlier.iter().filter(is_comparable);
        if let Some(other) = others.find(|other| conflicts(other, call) || conflicts(call, other)) {
            let detail = format!("{call} contradicts {other}");
            return Err(Invariant::Linearizability.broken_at(call.returned, detail));
        }
        earlier.push(call);
    }
    Ok(())
}

/// A read reports the store's revision, so any earlier response shows that it is stale, not only one for its record.
pub fn check_freshness(history: &History) -> Result<(), Violation> {
    // The calls that raised the highest revision of each incarnation, in the order in which they returned.
    let mut raised = BTreeMap::<u16, Vec<&Call>>::new();
    for call in &history.calls {
        let raised = raised.entry(call.incarnation()).or_default();
        let before = raised[..raised.partition_point(|it| it.returned < call.sent)].last();
        if let Some(before) = before.filter(|it| !call.is_write() && it.revision > call.revision) {
            let detail = format!("{call} is older than {before}");
            return Err(Invariant::Linearizability.broken_at(call.returned, detail));
        }
        if raised
            .last()
            .is_none_or(|last| last.revision < call.revision)
        {
            raised.push(call);
        }
    }
    Ok(())
}

/// The revision of the record that the call wrote or saw, and its value.
fn version(call: &Call) -> (u64, &str) {
    match &call.result {
        Response::Wrote { value, .. } => (call.revision, value),
        Response::Read { value, version, .. } => (*version, value),
        _ => unreachable!("only calls on records have a version"),
    }
}

fn conflicts(first: &Call, second: &Call) -> bool {
    let ((old, old_value), (new, new_value)) = (version(first), version(second));
    let goes_back = first.returned < second.sent && (new < old || new == old && second.is_write());
    let skips = matches!(second.result, Response::Wrote { replaced: Some(from), .. } if from < old && old < new);
    // Every write has a value of its own, so equal values mean one write.
    goes_back || skips || (old == new) != (old_value == new_value)
}
