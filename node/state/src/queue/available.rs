//! The available tasks of a queue or group, in `DispatchOrder`.

use std::collections::BTreeSet;
use std::iter;

use super::seq_set::SeqSet;
use crate::format::TaskTable;
use crate::model::{Availability, Direction, DispatchOrder, Phase, Seq, TaskRow, WallTime};

/// The priority is stored above these bits of `seq`, so that one set holds all priorities. There may be millions of
/// groups, each with its own set.
const SEQ_BITS: u32 = 56;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AvailableTasks {
    /// Tasks that have been available since their creation, by `position`.
    immediate: SeqSet,
    /// All other tasks: those with a `not_before`, and those that became available again.
    delayed: BTreeSet<DispatchOrder>,
    /// The delayed tasks, by the time at which they became available.
    delayed_since: BTreeSet<(WallTime, Seq)>,
}

impl AvailableTasks {
    pub fn track(&mut self, direction: Direction, row: &TaskRow) {
        if !is_available_since_creation(row) {
            direction.entry(&mut self.delayed, row.order());
            let since = (row.available_since_ms(), row.seq);
            direction.entry(&mut self.delayed_since, since);
            return;
        }
        let key = position(row.priority, row.seq);
        self.immediate.track(direction, key);
    }

    /// The first immediate task whose priority value is at least `priority`.
    fn first_immediate(&self, priority: u8) -> Option<(u8, Seq)> {
        let key = self.immediate.from(position(priority, Seq::MIN)).next()?;
        Some(((key >> SEQ_BITS) as u8, seq_at(key)))
    }

    pub fn first_priority(&self) -> Option<u8> {
        let immediate = self.first_immediate(0).map(|(priority, _)| priority);
        let delayed = self.delayed.first().map(|order| order.priority);
        immediate.into_iter().chain(delayed).min()
    }

    pub fn iter<'a>(&'a self, rows: &'a TaskTable) -> impl Iterator<Item = &'a TaskRow> {
        let row = |seq: Seq| rows.get(seq).map(|row| &**row);
        let immediate = self.immediate.from(0).map(seq_at);
        let mut immediate = immediate.filter_map(row).peekable();
        let delayed = self.delayed.iter().map(|order| order.seq);
        let mut delayed = delayed.filter_map(row).peekable();
        iter::from_fn(move || match (immediate.peek(), delayed.peek()) {
            (Some(one), Some(other)) if other.order() < one.order() => delayed.next(),
            (Some(_), _) => immediate.next(),
            (None, _) => delayed.next(),
        })
    }

    pub fn oldest_since_ms(&self, rows: &TaskTable) -> Option<WallTime> {
        let since_ms = |(seq, since_ms): (Seq, Option<WallTime>)| {
            since_ms.or_else(|| Some(rows.get(seq)?.created_ms))
        };
        self.oldest().filter_map(since_ms).min()
    }

    /// The few tasks that may be the oldest, and since when each is available, unless that was at its creation.
    pub fn oldest(&self) -> impl Iterator<Item = (Seq, Option<WallTime>)> {
        let next = |(priority, _): &(u8, Seq)| self.first_immediate(priority.checked_add(1)?);
        let immediate = iter::successors(self.first_immediate(0), next);
        let delayed = self
            .delayed_since
            .first()
            .map(|(since_ms, seq)| (*seq, Some(*since_ms)));
        immediate.map(|(_, seq)| (seq, None)).chain(delayed)
    }
}

/// If so, the task's `seq` orders it by age.
pub(crate) fn is_available_since_creation(row: &TaskRow) -> bool {
    match row.history().phase {
        Phase::Available(Availability::InPlace(_) | Availability::Requeued(_)) => false,
        Phase::Available(Availability::Overdue) => true,
        _ => row.not_before_ms == WallTime::NONE,
    }
}

fn position(priority: u8, seq: Seq) -> u64 {
    u64::from(priority) << SEQ_BITS | seq.0
}

fn seq_at(position: u64) -> Seq {
    Seq(position & ((1 << SEQ_BITS) - 1))
}
