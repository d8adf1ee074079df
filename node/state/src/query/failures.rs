//! Groups the failed tasks that a search finds by their errors.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use taskstore_proto::v1;

use super::fingerprint::{Fingerprint, pattern};
use super::search::last_error;
use crate::data::State;
use crate::model::{AttemptError, Seq, TaskRow, TaskState, failure};
use limits::{EARLIER_ERROR_BYTES_MAX, FAILURE_GROUPS_COUNTED_MAX, FAILURE_GROUPS_MAX};

#[derive(Default)]
pub struct Failures {
    groups: BTreeMap<Fingerprint, Group>,
    tasks: u64,
}

struct Group {
    pattern: Box<str>,
    retryable: u64,
    discarded: u64,
    first_ms: u64,
    /// The latest failure.
    last: (u64, Seq),
}

impl Failures {
    /// An upper bound on the memory in use.
    pub const BYTES_MAX: usize = FAILURE_GROUPS_COUNTED_MAX * 512;

    pub fn add(&mut self, state: &State, row: &TaskRow) {
        let Some(error) = last_error(row).filter(|_| TaskState::FAILED.contains(&row.state()))
        else {
            return;
        };
        self.tasks += 1;
        let (fingerprint, failed_ms) = (Fingerprint::of(&error), state.last_event_ms(row));
        if self.groups.len() == FAILURE_GROUPS_COUNTED_MAX
            && !self.groups.contains_key(&fingerprint)
        {
            return;
        }
        let group = self.groups.entry(fingerprint).or_insert_with(|| Group {
            pattern: pattern(&error).into(),
            retryable: 0,
            discarded: 0,
            first_ms: failed_ms,
            last: (failed_ms, row.seq),
        });
        match row.state() {
            TaskState::Retryable => group.retryable += 1,
            _ => group.discarded += 1,
        }
        group.last = group.last.max((failed_ms, row.seq));
        let cut = &error[..error.floor_char_boundary(EARLIER_ERROR_BYTES_MAX)];
        let is_same = |it: &&AttemptError| {
            *it.text == *cut || Fingerprint::of(&failure::message(&it.text)) == fingerprint
        };
        let history = state.tables.errors.get(&row.seq);
        let first = history.and_then(|it| it.errors.iter().find(is_same));
        group.first_ms = group
            .first_ms
            .min(first.map_or(failed_ms, |it| it.failed_ms.0));
    }

    /// A group has no example if that task has changed since it was counted.
    pub fn finish(self, state: &State) -> v1::ListFailuresResponse {
        let size = |(_, group): &(_, Group)| group.retryable + group.discarded;
        let mut groups = Vec::from_iter(self.groups);
        groups.sort_by_key(|it| Reverse((size(it), it.1.last)));
        groups.truncate(FAILURE_GROUPS_MAX);
        groups.sort_by_key(|(_, group)| Reverse(group.last));
        let other_tasks = self.tasks - groups.iter().map(size).sum::<u64>();
        let groups = groups.into_iter().map(|(fingerprint, group)| {
            let example = state.tables.tasks.get(group.last.1).and_then(|row| {
                let error = last_error(row).filter(|it| Fingerprint::of(it) == fingerprint)?;
                Some((row.id.to_text(), error.into_owned()))
            });
            let (example_id, example_error) = example.unwrap_or_default();
            v1::FailureGroup {
                fingerprint: fingerprint.to_string(),
                pattern: group.pattern.into(),
                retryable: group.retryable,
                discarded: group.discarded,
                first_ms: group.first_ms,
                last_ms: group.last.0,
                example_id,
                example_error,
            }
        });
        v1::ListFailuresResponse {
            groups: groups.collect(),
            other_tasks,
        }
    }
}
