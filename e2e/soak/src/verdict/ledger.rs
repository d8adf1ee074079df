//! Compares what the store has acknowledged with the tasks that it holds.

use std::collections::BTreeMap;

use bytes::Bytes;
use crc32c::crc32c;
use taskstore_api::v1;

use super::Violation;

/// A task whose create was acknowledged.
#[derive(Clone, Debug)]
pub struct Acknowledged {
    pub id: String,
    pub payload: Bytes,
    /// The lease tokens under which a complete was acknowledged.
    pub tokens: Vec<u64>,
}

/// The result that a worker stores for the comparison: the checksum of the payload that it got, and the claim's revision.
pub fn result(claimed: &v1::Task) -> Bytes {
    format!("{} {}", crc32c(&claimed.payload), claimed.revision).into()
}

fn decode(result: &[u8]) -> Option<(u32, u64)> {
    let (checksum, revision) = str::from_utf8(result).ok()?.split_once(' ')?;
    Some((checksum.parse().ok()?, revision.parse().ok()?))
}

/// `acknowledged` is in creation order.
pub fn compare(
    acknowledged: &[Acknowledged],
    stored: &[v1::Task],
    is_fifo: bool,
) -> Result<(), Violation> {
    let stored: BTreeMap<&str, &v1::Task> = stored.iter().map(|task| (&*task.id, task)).collect();
    let mut last_in_group: BTreeMap<&str, &v1::Task> = BTreeMap::new();
    for expected in acknowledged {
        let id = &expected.id;
        let missing = || Violation::LostWrite(format!("task {id} was created, but is missing"));
        let task = *stored.get(id.as_str()).ok_or_else(missing)?;
        check_completion(expected, task)?;
        if let Some(earlier) = last_in_group.insert(&task.group, task)
            && is_fifo
        {
            check_order(earlier, task)?;
        }
    }
    Ok(())
}

fn check_completion(expected: &Acknowledged, task: &v1::Task) -> Result<(), Violation> {
    let id = expected.id.clone();
    let checksum = decode(&task.result).map(|(checksum, _)| checksum);
    match expected.tokens[..] {
        [] => Ok(()),
        [token] if task.state() != v1::TaskState::Completed || task.lease_token != token => {
            Err(Violation::LostWrite(format!(
                "task {id} was completed under the lease token {token}, but is {:?} under {}",
                task.state(),
                task.lease_token
            )))
        }
        [_] if checksum != Some(crc32c(&expected.payload)) => Err(Violation::Corrupt(id)),
        [_] => Ok(()),
        _ => Err(Violation::SettledTwice {
            id,
            tokens: expected.tokens.clone(),
        }),
    }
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

    /// Tasks a and c are in one group and run in sequence. Task b overlaps both.
    fn history() -> (Vec<Acknowledged>, Vec<v1::Task>) {
        let task = |(id, group, lease_token, revision): (&str, &str, u64, u64)| {
            let acknowledged = Acknowledged {
                id: id.into(),
                payload: "payload".into(),
                tokens: vec![lease_token],
            };
            let claimed = v1::Task {
                payload: "payload".into(),
                revision: lease_token,
                ..Default::default()
            };
            let stored = v1::Task {
                id: id.into(),
                group: group.into(),
                state: v1::TaskState::Completed.into(),
                result: result(&claimed),
                lease_token,
                revision,
                ..Default::default()
            };
            (acknowledged, stored)
        };
        let tasks = [("a", "1", 10, 20), ("b", "2", 5, 50), ("c", "1", 30, 40)];
        tasks.into_iter().map(task).unzip()
    }

    fn after(change: impl FnOnce(&mut Vec<Acknowledged>, &mut Vec<v1::Task>)) -> String {
        let (mut acknowledged, mut stored) = history();
        change(&mut acknowledged, &mut stored);
        let verdict = compare(&acknowledged, &stored, true);
        verdict.map_or_else(|violation| violation.to_string(), |()| "ok".into())
    }

    #[test]
    fn a_correct_history_passes() {
        assert_eq!(after(|_, _| {}), "ok");
    }

    #[test]
    fn a_missing_create_or_complete_is_a_lost_write() {
        let verdicts = [
            after(|_, stored| stored.truncate(2)),
            after(|_, stored| stored[2].set_state(v1::TaskState::Running)),
            after(|_, stored| stored[2].lease_token = 35),
        ];
        for verdict in verdicts {
            assert!(verdict.starts_with("lost write: task c"), "{verdict}");
        }
    }

    #[test]
    fn two_accepted_completes_fail() {
        assert_eq!(
            after(|acknowledged, _| acknowledged[1].tokens.push(7)),
            "task b was settled under the lease tokens [5, 7]"
        );
    }

    #[test]
    fn a_changed_payload_fails() {
        let verdict = after(|acknowledged, _| acknowledged[0].payload = "other".into());
        assert!(verdict.contains("task a is corrupt"), "{verdict}");
    }

    #[test]
    fn overlap_in_a_group_fails_only_in_a_fifo_queue() {
        let (acknowledged, mut stored) = history();
        stored[0].revision = 31;
        let (earlier, later) = ("a".to_owned(), "c".to_owned());
        let expected = Violation::OutOfOrder { earlier, later };
        assert_eq!(compare(&acknowledged, &stored, true), Err(expected));
        assert_eq!(compare(&acknowledged, &stored, false), Ok(()));
    }
}
