//! Compares a round's ledger with the tasks that the store holds, including their payloads and their order.

use std::collections::BTreeMap;

use bytes::Bytes;
use crc32c::crc32c;
use jiff::Timestamp;
use load::ledger::Seen;
use taskstore_api::v1;

use super::Violation;

/// The result that a worker stores for the comparison: the checksum of the payload that it got, and the claim's revision.
pub fn result(claimed: &v1::Task) -> Bytes {
    format!("{} {}", crc32c(&claimed.payload), claimed.revision).into()
}

fn decode(result: &[u8]) -> Option<(u32, u64)> {
    let (checksum, revision) = str::from_utf8(result).ok()?.split_once(' ')?;
    Some((checksum.parse().ok()?, revision.parse().ok()?))
}

/// `sent` is in creation order.
pub fn compare(
    seen: &Seen,
    sent: &[v1::NewTask],
    stored: Vec<v1::Task>,
    is_fifo: bool,
) -> Result<(), Violation> {
    let stored = BTreeMap::from_iter(stored.into_iter().map(|task| (task.id.clone(), task)));
    seen.check(&stored, Timestamp::MAX)?;
    let mut last_in_group: BTreeMap<&str, &v1::Task> = BTreeMap::new();
    for sent in sent.iter().filter(|it| seen.created.contains_key(&it.id)) {
        let task = &stored[&sent.id];
        let checksum = decode(&task.result).map(|(checksum, _)| checksum);
        if seen.completed.contains_key(&sent.id) && checksum != Some(crc32c(&sent.payload)) {
            return Err(Violation::Corrupt(sent.id.clone()));
        }
        if let Some(earlier) = last_in_group.insert(&task.group, task)
            && is_fifo
        {
            check_order(earlier, task)?;
        }
    }
    Ok(())
}

fn check_order(earlier: &v1::Task, later: &v1::Task) -> Result<(), Violation> {
    let Some((_, claimed_at)) = decode(&later.result) else {
        return Ok(());
    };
    // The revision of a completed task is that of its completion.
    match earlier.state() == v1::TaskState::Completed && earlier.revision < claimed_at {
        true => Ok(()),
        false => Err(Violation::OutOfOrder {
            earlier: earlier.id.clone(),
            later: later.id.clone(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Timestamp = Timestamp::UNIX_EPOCH;

    #[derive(Default)]
    struct History {
        seen: Seen,
        sent: Vec<v1::NewTask>,
        stored: Vec<v1::Task>,
    }

    /// Tasks a and c are in one group and run in sequence. Task b overlaps both.
    fn history() -> History {
        let mut history = History::default();
        let tasks = [("a", "1", 10, 20), ("b", "2", 5, 50), ("c", "1", 30, 40)];
        for (id, group, lease_token, revision) in tasks {
            history.seen.created.insert(id.into(), AT);
            let tokens = [(lease_token, AT)].into();
            history.seen.completed.insert(id.into(), tokens);
            history.sent.push(v1::NewTask {
                id: id.into(),
                payload: "payload".into(),
                ..Default::default()
            });
            let claimed = v1::Task {
                payload: "payload".into(),
                revision: lease_token,
                ..Default::default()
            };
            history.stored.push(v1::Task {
                id: id.into(),
                group: group.into(),
                state: v1::TaskState::Completed.into(),
                result: result(&claimed),
                lease_token,
                revision,
                ..Default::default()
            });
        }
        history
    }

    fn after(change: impl FnOnce(&mut History)) -> String {
        let mut it = history();
        change(&mut it);
        let verdict = compare(&it.seen, &it.sent, it.stored, true);
        verdict.map_or_else(|violation| violation.to_string(), |()| "ok".into())
    }

    #[test]
    fn a_correct_history_passes() {
        assert_eq!(after(|_| {}), "ok");
    }

    #[test]
    fn a_missing_create_or_complete_is_a_lost_write() {
        let verdicts = [
            after(|it| it.stored.truncate(2)),
            after(|it| it.stored[2].set_state(v1::TaskState::Running)),
            after(|it| it.stored[2].lease_token = 35),
        ];
        for verdict in verdicts {
            assert!(verdict.starts_with("lost write: task c"), "{verdict}");
        }
    }

    #[test]
    fn two_accepted_completes_fail() {
        assert_eq!(
            after(|it| _ = it.seen.completed.get_mut("b").unwrap().insert(7, AT)),
            "task b was settled under the lease tokens [5, 7]"
        );
    }

    #[test]
    fn a_changed_payload_fails() {
        let verdict = after(|it| it.sent[0].payload = "other".into());
        assert!(verdict.contains("task a is corrupt"), "{verdict}");
    }

    #[test]
    fn overlap_in_a_group_fails_only_in_a_fifo_queue() {
        let mut it = history();
        it.stored[0].revision = 31;
        let verdict = |is_fifo| compare(&it.seen, &it.sent, it.stored.clone(), is_fifo);
        let (earlier, later) = ("a".to_owned(), "c".to_owned());
        let expected = Violation::OutOfOrder { earlier, later };
        assert_eq!(verdict(true), Err(expected));
        assert_eq!(verdict(false), Ok(()));
    }
}
