//! The groups of a queue stand in line. The group at the front gives its next task, and goes to the back. So a group
//! with a flood of tasks does not hold up the others. A group that runs as many tasks as it may steps out of the line.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::available::{AvailableTasks, is_available_since_creation};
use super::seq_set::SeqSet;
use crate::format::TaskTable;
use crate::model::{Direction, GroupSettings, Seq, TaskRow, TaskState, Turn, WallTime};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub available: AvailableTasks,
    pub waiting: u64,
    pub running: u64,
    pub unfinished: u64,
    pub turn: Turn,
    /// In an ordered queue, the tasks that hold a place, with the priority of those that are available. One that is
    /// scheduled or pending comes into its place later.
    in_order: BTreeMap<Seq, Option<u8>>,
}

/// Where a group state_now in line: first by the priority of its next task.
pub(crate) type LinePosition = (u8, Turn, Arc<str>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Groups {
    by_name: BTreeMap<Arc<str>, Group>,
    line: BTreeSet<LinePosition>,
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
    fn track(&mut self, direction: Direction, seq: Seq, since: Option<WallTime>) {
        match since {
            None => self.since_creation.track(direction, seq),
            Some(since) => direction.entry(&mut self.others, (since, seq)),
        }
    }
}

impl Group {
    /// How many of its tasks could start now.
    pub fn startable(&self, rule: GroupSettings) -> u64 {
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

    fn count(&mut self, direction: Direction, row: &TaskRow, rule: GroupSettings) {
        direction.count(&mut self.unfinished, 1);
        let priority = match row.state() {
            TaskState::Available => {
                self.available.track(direction, row);
                direction.count(&mut self.waiting, 1);
                Some(row.priority)
            }
            TaskState::Running => {
                direction.count(&mut self.running, 1);
                None
            }
            TaskState::Retryable => None,
            _ => return,
        };
        match direction {
            Direction::Add if rule.ordered => _ = self.in_order.insert(row.seq, priority),
            Direction::Add => {}
            Direction::Remove => _ = self.in_order.remove(&row.seq),
        }
    }

    fn place(&self, name: &Arc<str>, rule: GroupSettings) -> Option<LinePosition> {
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

    pub fn oldest_since_ms(&self, rows: &TaskTable) -> Option<WallTime> {
        let first = self.ages.since_creation.after(0).next();
        let at_once = first.and_then(|seq| Some(rows.get(seq)?.created_ms));
        let timed = self.ages.others.first().map(|(since_ms, _)| *since_ms);
        at_once.into_iter().chain(timed).min()
    }

    /// Returns the name of a group as the group itself keeps it, so that its tasks share the text.
    pub fn name(&self, name: &str) -> Option<&Arc<str>> {
        self.by_name.get_key_value(name).map(|(name, _)| name)
    }

    pub(crate) fn line(&self) -> impl Iterator<Item = &LinePosition> {
        self.line.iter()
    }

    /// Counts a task that has just come into its phase, or is about to leave it.
    pub fn track(
        &mut self,
        direction: Direction,
        name: &Arc<str>,
        row: &TaskRow,
        rule: GroupSettings,
    ) {
        if row.finished_ms().is_some() {
            return;
        }
        let state = row.state();
        self.list(Direction::Remove, name, rule);
        if state == TaskState::Available {
            let since = (!is_available_since_creation(row)).then(|| row.available_since_ms());
            match (rule.ordered, since, direction) {
                (false, ..) => self.ages.track(direction, row.seq, since),
                (true, None, _) => {}
                (true, Some(since), Direction::Add) => {
                    _ = self.available_since.insert(row.seq, since)
                }
                (true, Some(_), Direction::Remove) => _ = self.available_since.remove(&row.seq),
            }
        }
        let group = self.by_name.entry(name.clone()).or_default();
        group.count(direction, row, rule);
        self.list(Direction::Add, name, rule);
    }

    pub fn set_turn(&mut self, name: &Arc<str>, turn: Turn, rule: GroupSettings) {
        self.list(Direction::Remove, name, rule);
        self.by_name.entry(name.clone()).or_default().turn = turn;
        self.list(Direction::Add, name, rule);
    }

    /// The group has no unfinished task.
    pub fn forget(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    /// Applies new settings. There may be millions of groups, so only those that enter or leave the line are updated.
    /// `ordered` changes only while the queue has no unfinished tasks.
    pub fn set_rule(&mut self, before: GroupSettings, rule: GroupSettings) {
        let mut moved = Vec::new();
        for (name, group) in &self.by_name {
            let (could, can) = (group.startable(before), group.startable(rule));
            match (could > 0) == (can > 0) {
                true => self.startable = self.startable - could + can,
                false => moved.push(name.clone()),
            }
        }
        for name in moved {
            self.list(Direction::Remove, &name, before);
            self.list(Direction::Add, &name, rule);
        }
    }

    /// Adds a group to the sums, the line and the ages, or removes it from them.
    fn list(&mut self, direction: Direction, name: &Arc<str>, rule: GroupSettings) {
        let Some(group) = self.by_name.get(name) else {
            return;
        };
        direction.count(&mut self.waiting, group.waiting);
        direction.count(&mut self.startable, group.startable(rule));
        if let Some(place) = group.place(name, rule) {
            direction.entry(&mut self.line, place);
            if let Some((head, _)) = group.next_in_order() {
                let since = self.available_since.get(&head).copied();
                self.ages.track(direction, head, since);
            }
        }
    }
}
