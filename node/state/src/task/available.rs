//! The tasks of a queue that a claim can get, in `Order`.

use std::collections::BTreeSet;
use std::iter;

use super::index::Way;
use super::row::{Order, Phase, TaskRow};
use super::rows::TaskRows;
use super::seqs::SeqSet;
use crate::clocks::WallTime;
use crate::numbers::Seq;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Available {
    /// The tasks that are available since their creation, by `at_once_place`. The one created first has the lowest
    /// number.
    at_once: SeqSet,
    /// All others, with a `not_before` or returned.
    timed: BTreeSet<Order>,
    /// The wall time since which each of those others is available, and its number.
    timed_since: BTreeSet<(WallTime, Seq)>,
}

/// The bits of a task's number. The priority stands above them, so that one set holds all priorities: there may be
/// millions of groups, and each has such a set.
const SEQ_BITS: u32 = 56;

fn at_once_place(priority: u8, seq: Seq) -> u64 {
    u64::from(priority) << SEQ_BITS | seq.0
}

fn seq_of(at_once_place: u64) -> Seq {
    Seq(at_once_place & ((1 << SEQ_BITS) - 1))
}

/// Whether the task is available since its creation, so that its number tells its age.
pub(super) fn is_at_once(row: &TaskRow) -> bool {
    match row.past().phase {
        Phase::AvailableAgain { .. } | Phase::AvailableInLine { .. } => false,
        Phase::AvailableOverdue => true,
        _ => row.not_before_ms == WallTime::NONE,
    }
}

impl Available {
    pub fn place(&mut self, way: Way, row: &TaskRow) {
        if !is_at_once(row) {
            way.entry(&mut self.timed, row.order());
            let since = (row.available_since_ms(), row.seq);
            way.entry(&mut self.timed_since, since);
            return;
        }
        let place = at_once_place(row.priority, row.seq);
        self.at_once.place(way, place);
    }

    /// The first of the tasks that are available since their creation and have at least this priority.
    fn first_at_once(&self, priority: u8) -> Option<(u8, Seq)> {
        let place = self
            .at_once
            .from(at_once_place(priority, Seq::MIN))
            .next()?;
        Some(((place >> SEQ_BITS) as u8, seq_of(place)))
    }

    pub fn first_priority(&self) -> Option<u8> {
        let at_once = self.first_at_once(0).map(|(priority, _)| priority);
        let timed = self.timed.first().map(|order| order.priority);
        at_once.into_iter().chain(timed).min()
    }

    pub fn iter<'a>(&'a self, rows: &'a TaskRows) -> impl Iterator<Item = &'a TaskRow> {
        let row = |seq: Seq| rows.get(seq).map(|row| &**row);
        let at_once = self.at_once.from(0).map(seq_of);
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
    pub fn oldest_since_ms(&self, rows: &TaskRows) -> Option<WallTime> {
        let next = |(priority, _): &(u8, Seq)| self.first_at_once(priority.checked_add(1)?);
        let firsts = iter::successors(self.first_at_once(0), next);
        let at_once = firsts.filter_map(|(_, seq)| Some(rows.get(seq)?.created_ms));
        let timed = self.timed_since.first().map(|(since_ms, _)| *since_ms);
        at_once.chain(timed).min()
    }
}
