//! The groups of a queue stand in line. The group at the front gives its next task, and goes to the back. So a group
//! with a flood of tasks does not hold up the others. A group that runs as many tasks as it may steps out of the line.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::available::{Available, is_at_once};
use super::index::Way;
use super::row::TaskRow;
use super::rows::TaskRows;
use super::seqs::SeqSet;
use crate::clocks::WallTime;
use crate::command::TaskState;
use crate::numbers::{QueueId, Seq};

/// When a group came into the line, or gave a task for the last time: the revision, and the task's place in its claim.
/// The lowest is at the front.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Turn {
    pub revision: u64,
    pub place: u32,
}

/// The turn of a group, for as long as it has an unfinished task. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub turn: Turn,
}

/// The rules of a queue for each of its groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupRule {
    pub running_max: u64,
    /// The tasks of a group run one by one, in the order of their creation.
    pub ordered: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub available: Available,
    pub waiting: u64,
    pub running: u64,
    pub unfinished: u64,
    pub turn: Turn,
    /// In an ordered queue, the tasks that hold a place, with the priority of those that are available. One that is
    /// scheduled or pending comes into its place later.
    in_order: BTreeMap<Seq, Option<u8>>,
}

/// Where a group stands in line: first by the priority of its next task.
pub(super) type Place = (u8, Turn, Arc<str>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Groups {
    by_name: BTreeMap<Arc<str>, Group>,
    line: BTreeSet<Place>,
    /// Available tasks of all groups, and how many of them could start now.
    waiting: u64,
    startable: u64,
    ages: Ages,
    /// In a FIFO queue, since when each task has been available, unless that is since its creation.
    available_since: BTreeMap<Seq, WallTime>,
}

/// The tasks that count for the age of a queue: all available ones, but in a FIFO queue only those that can start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Ages {
    /// Tasks that have been available since their creation, so that the lowest number is the oldest.
    since_creation: SeqSet,
    others: BTreeSet<(WallTime, Seq)>,
}

impl Ages {
    fn place(&mut self, way: Way, seq: Seq, since: Option<WallTime>) {
        match since {
            None => self.since_creation.place(way, seq),
            Some(since) => way.entry(&mut self.others, (since, seq)),
        }
    }
}

impl Turn {
    /// Behind every other turn.
    pub const LAST: Turn = Turn {
        revision: u64::MAX,
        place: u32::MAX,
    };
}

impl Group {
    /// How many of its tasks could start now.
    pub fn startable(&self, rule: GroupRule) -> u64 {
        let candidates = match rule.ordered {
            true => u64::from(self.next_in_order().is_some()),
            false => self.waiting,
        };
        candidates.min(rule.running_max.saturating_sub(self.running))
    }

    /// The only task that an ordered group may start now, and its priority.
    pub fn next_in_order(&self) -> Option<(Seq, u8)> {
        let (seq, priority) = self.in_order.first_key_value()?;
        priority.map(|priority| (*seq, priority))
    }

    fn count(&mut self, way: Way, row: &TaskRow, rule: GroupRule) {
        way.count(&mut self.unfinished, 1);
        let priority = match row.state() {
            TaskState::Available => {
                self.available.place(way, row);
                way.count(&mut self.waiting, 1);
                Some(row.priority)
            }
            TaskState::Running => {
                way.count(&mut self.running, 1);
                None
            }
            TaskState::Retryable => None,
            _ => return,
        };
        match way {
            Way::In if rule.ordered => _ = self.in_order.insert(row.seq, priority),
            Way::In => {}
            Way::Out => _ = self.in_order.remove(&row.seq),
        }
    }

    fn place(&self, name: &Arc<str>, rule: GroupRule) -> Option<Place> {
        let priority = match rule.ordered {
            true => self.next_in_order()?.1,
            false => self.available.first_priority()?,
        };
        (self.startable(rule) > 0).then(|| (priority, self.turn, name.clone()))
    }
}

impl Groups {
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.by_name.get(name)
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn waiting(&self) -> u64 {
        self.waiting
    }

    pub fn startable(&self) -> u64 {
        self.startable
    }

    pub fn oldest_since_ms(&self, rows: &TaskRows) -> Option<WallTime> {
        let first = self.ages.since_creation.after(0).next();
        let at_once = first.and_then(|seq| Some(rows.get(seq)?.created_ms));
        let timed = self.ages.others.first().map(|(since_ms, _)| *since_ms);
        at_once.into_iter().chain(timed).min()
    }

    /// Returns the name of a group as the group itself keeps it, so that its tasks share the text.
    pub fn name(&self, name: &str) -> Option<&Arc<str>> {
        self.by_name.get_key_value(name).map(|(name, _)| name)
    }

    pub(super) fn line(&self) -> impl Iterator<Item = &Place> {
        self.line.iter()
    }

    /// Counts a task that has just come into its phase, or is about to leave it.
    pub fn place(&mut self, way: Way, name: &Arc<str>, row: &TaskRow, rule: GroupRule) {
        if row.finished_ms().is_some() {
            return;
        }
        let state = row.state();
        self.list(Way::Out, name, rule);
        if state == TaskState::Available {
            let since = (!is_at_once(row)).then(|| row.available_since_ms());
            match (rule.ordered, since, way) {
                (false, ..) => self.ages.place(way, row.seq, since),
                (true, None, _) => {}
                (true, Some(since), Way::In) => _ = self.available_since.insert(row.seq, since),
                (true, Some(_), Way::Out) => _ = self.available_since.remove(&row.seq),
            }
        }
        let group = self.by_name.entry(name.clone()).or_default();
        group.count(way, row, rule);
        self.list(Way::In, name, rule);
    }

    pub fn set_turn(&mut self, name: &Arc<str>, turn: Turn, rule: GroupRule) {
        self.list(Way::Out, name, rule);
        self.by_name.entry(name.clone()).or_default().turn = turn;
        self.list(Way::In, name, rule);
    }

    /// The group has no unfinished task.
    pub fn forget(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    /// Applies new settings. There may be millions of groups, so only those that enter or leave the line are updated.
    /// `ordered` changes only while the queue has no unfinished tasks.
    pub fn set_rule(&mut self, before: GroupRule, rule: GroupRule) {
        let mut moved = Vec::new();
        for (name, group) in &self.by_name {
            let (could, can) = (group.startable(before), group.startable(rule));
            match (could > 0) == (can > 0) {
                true => self.startable = self.startable - could + can,
                false => moved.push(name.clone()),
            }
        }
        for name in moved {
            self.list(Way::Out, &name, before);
            self.list(Way::In, &name, rule);
        }
    }

    /// Adds a group to the sums, the line and the ages, or removes it from them.
    fn list(&mut self, way: Way, name: &Arc<str>, rule: GroupRule) {
        let Some(group) = self.by_name.get(name) else {
            return;
        };
        way.count(&mut self.waiting, group.waiting);
        way.count(&mut self.startable, group.startable(rule));
        if let Some(place) = group.place(name, rule) {
            way.entry(&mut self.line, place);
            if let Some((head, _)) = group.next_in_order() {
                let since = self.available_since.get(&head).copied();
                self.ages.place(way, head, since);
            }
        }
    }
}
