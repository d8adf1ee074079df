//! The tasks of a queue that a claim can get, in `Order`.

use std::collections::BTreeSet;
use std::iter;

use super::seq_set::SeqSet;
use crate::format::TaskTable;
use crate::model::{Direction, DispatchOrder, Phase, Seq, TaskRow, WallTime};

/// The bits of a task's number. The priority state_now above them, so that one set holds all priorities: there may be
/// millions of groups, and each has such a set.
const SEQ_BITS: u32 = 56;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AvailableTasks {
    /// The tasks that are available since their creation, by `position`. The one created first has the lowest
    /// number.
    at_once: SeqSet,
    /// All others, with a `not_before` or returned.
    timed: BTreeSet<DispatchOrder>,
    /// The wall time since which each of those others is available, and its number.
    timed_since: BTreeSet<(WallTime, Seq)>,
}

fn position(priority: u8, seq: Seq) -> u64 {
    u64::from(priority) << SEQ_BITS | seq.0
}

fn seq_at(position: u64) -> Seq {
    Seq(position & ((1 << SEQ_BITS) - 1))
}

/// Whether the task is available since its creation, so that its number tells its age.
pub(crate) fn is_available_since_creation(row: &TaskRow) -> bool {
    match row.history().phase {
        Phase::AvailableAgain { .. } | Phase::AvailableInLine { .. } => false,
        Phase::AvailableOverdue => true,
        _ => row.not_before_ms == WallTime::NONE,
    }
}

impl AvailableTasks {
    pub fn track(&mut self, direction: Direction, row: &TaskRow) {
        if !is_available_since_creation(row) {
            direction.entry(&mut self.timed, row.order());
            let since = (row.available_since_ms(), row.seq);
            direction.entry(&mut self.timed_since, since);
            return;
        }
        let place = position(row.priority, row.seq);
        self.at_once.track(direction, place);
    }

    /// The first of the tasks that are available since their creation and have at least this priority.
    fn first_at_once(&self, priority: u8) -> Option<(u8, Seq)> {
        let place = self.at_once.from(position(priority, Seq::MIN)).next()?;
        Some(((place >> SEQ_BITS) as u8, seq_at(place)))
    }

    pub fn first_priority(&self) -> Option<u8> {
        let at_once = self.first_at_once(0).map(|(priority, _)| priority);
        let timed = self.timed.first().map(|order| order.priority);
        at_once.into_iter().chain(timed).min()
    }

    pub fn iter<'a>(&'a self, rows: &'a TaskTable) -> impl Iterator<Item = &'a TaskRow> {
        let row = |seq: Seq| rows.get(seq).map(|row| &**row);
        let at_once = self.at_once.from(0).map(seq_at);
        let mut at_once = at_once.filter_map(row).peekable();
        let timed = self.timed.iter().map(|order| order.seq);
        let mut timed = timed.filter_map(row).peekable();
        iter::from_fn(move || match (at_once.peek(), timed.peek()) {
            (Some(one), Some(other)) if other.order() < one.order() => timed.next(),
            (Some(_), _) => at_once.next(),
            (None, _) => timed.next(),
        })
    }

    /// The first of each priority that has one, so a handful of look-ups.
    pub fn oldest_since_ms(&self, rows: &TaskTable) -> Option<WallTime> {
        let next = |(priority, _): &(u8, Seq)| self.first_at_once(priority.checked_add(1)?);
        let firsts = iter::successors(self.first_at_once(0), next);
        let at_once = firsts.filter_map(|(_, seq)| Some(rows.get(seq)?.created_ms));
        let timed = self.timed_since.first().map(|(since_ms, _)| *since_ms);
        at_once.chain(timed).min()
    }
}
