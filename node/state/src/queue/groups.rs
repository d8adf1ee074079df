//! The round-robin rotation of a queue's groups. The group at the front supplies a task and moves to the back, so a
//! flood in one group does not starve the others. A group that is paused or at a limit leaves the rotation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::available::{AvailableTasks, is_available_since_creation};
use super::seq_set::SeqSet;
use crate::format::{TaskTable, visit};
use crate::model::{
    Direction, EffectiveGroupSettings, GroupOverride, Seq, TaskRow, TaskState, Turn, WallTime,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Groups {
    by_name: BTreeMap<Arc<str>, Group>,
    rotation: BTreeSet<RotationKey>,
    /// The available tasks of all groups, and how many of them could start now.
    waiting: u64,
    startable: u64,
    ages: Ages,
    /// The starts in the rate limit window of each group that has any. A window outlasts its group's tasks.
    starts: BTreeMap<Arc<str>, u64>,
    overrides: BTreeMap<Arc<str>, GroupOverride>,
    /// In a FIFO queue, when each task became available, unless that was at its creation.
    available_since: BTreeMap<Seq, WallTime>,
}

/// Sorts a group by the priority of its next task, then by its turn.
pub(crate) type RotationKey = (u8, Turn, Arc<str>);

impl Groups {
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.by_name.get(name)
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The groups whose names come after this one.
    pub fn after<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Group)> + use<'a> {
        self.by_name
            .range::<str, _>((Bound::Excluded(name), Bound::Unbounded))
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn has_overrides(&self) -> bool {
        !self.overrides.is_empty()
    }

    pub fn waiting(&self) -> u64 {
        self.waiting
    }

    pub fn startable(&self) -> u64 {
        self.startable
    }

    pub fn oldest_since_ms(&self, rows: &TaskTable) -> Option<WallTime> {
        let first = self.ages.since_creation.after(0).next();
        let immediate = first.and_then(|seq| Some(rows.get(seq)?.created_ms));
        let delayed = self.ages.others.first().map(|(since_ms, _)| *since_ms);
        immediate.into_iter().chain(delayed).min()
    }

    /// Returns the group's interned name, which its tasks share.
    pub fn name(&self, name: &str) -> Option<&Arc<str>> {
        self.by_name.get_key_value(name).map(|(name, _)| name)
    }

    pub(crate) fn rotation(&self) -> impl Iterator<Item = &RotationKey> {
        self.rotation.iter()
    }

    /// Adds a task that has entered its phase, or removes one that is about to leave it.
    pub fn track(
        &mut self,
        direction: Direction,
        name: &Arc<str>,
        row: &TaskRow,
        settings: EffectiveGroupSettings,
    ) {
        if row.finished_ms().is_some() {
            return;
        }
        self.track_group(Direction::Remove, name, settings);
        if settings.ordered
            && row.state() == TaskState::Available
            && !is_available_since_creation(row)
        {
            match direction {
                Direction::Add => self
                    .available_since
                    .insert(row.seq, row.available_since_ms()),
                Direction::Remove => self.available_since.remove(&row.seq),
            };
        }
        let group = self.get_or_add(name);
        group.count(direction, row, settings);
        self.track_group(Direction::Add, name, settings);
    }

    pub fn set_turn(&mut self, name: &Arc<str>, turn: Turn, settings: EffectiveGroupSettings) {
        self.track_group(Direction::Remove, name, settings);
        self.get_or_add(name).turn = turn;
        self.track_group(Direction::Add, name, settings);
    }

    pub fn set_starts(&mut self, name: &Arc<str>, starts: u64, settings: EffectiveGroupSettings) {
        self.track_group(Direction::Remove, name, settings);
        match starts {
            0 => self.starts.remove(name),
            _ => self.starts.insert(name.clone(), starts),
        };
        if let Some(group) = self.by_name.get_mut(name) {
            group.starts = starts;
        }
        self.track_group(Direction::Add, name, settings);
    }

    pub fn set_override(
        &mut self,
        name: &Arc<str>,
        own: GroupOverride,
        settings: EffectiveGroupSettings,
    ) {
        self.track_group(Direction::Remove, name, settings);
        match own == GroupOverride::default() {
            true => self.overrides.remove(name),
            false => self.overrides.insert(name.clone(), own),
        };
        if let Some(group) = self.by_name.get_mut(name) {
            group.own = own;
        }
        self.track_group(Direction::Add, name, settings);
    }

    fn get_or_add(&mut self, name: &Arc<str>) -> &mut Group {
        self.by_name.entry(name.clone()).or_insert_with(|| Group {
            starts: self.starts.get(name).copied().unwrap_or(0),
            own: self.overrides.get(name).copied().unwrap_or_default(),
            ..Group::default()
        })
    }

    /// The group must have no unfinished tasks.
    pub fn remove(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    /// Applies new settings. There may be millions of groups, so only those that enter or leave the rotation are
    /// updated. `ordered` changes only while the queue has no unfinished tasks.
    pub fn set_settings(
        &mut self,
        before: EffectiveGroupSettings,
        settings: EffectiveGroupSettings,
    ) {
        let mut moved = Vec::new();
        for (name, group) in &self.by_name {
            let (could, can) = (group.startable(before), group.startable(settings));
            match (could > 0, group.is_held(before)) == (can > 0, group.is_held(settings)) {
                true => self.startable = self.startable - could + can,
                false => moved.push(name.clone()),
            }
        }
        for name in moved {
            self.track_group(Direction::Remove, &name, before);
            self.track_group(Direction::Add, &name, settings);
        }
    }

    /// Adds a group to the totals, the rotation and the ages, or removes it from them.
    fn track_group(
        &mut self,
        direction: Direction,
        name: &Arc<str>,
        settings: EffectiveGroupSettings,
    ) {
        let Some(group) = self.by_name.get(name) else {
            return;
        };
        direction.count(&mut self.waiting, group.waiting);
        direction.count(&mut self.startable, group.startable(settings));
        if !settings.ordered && !group.is_held(settings) {
            for (seq, since) in group.available.oldest() {
                self.ages.track(direction, seq, since);
            }
        }
        if let Some(key) = group.rotation_key(name, settings) {
            direction.entry(&mut self.rotation, key);
            if let Some((head, _)) = group.fifo_head() {
                let since = self.available_since.get(&head).copied();
                self.ages.track(direction, head, since);
            }
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub available: AvailableTasks,
    pub waiting: u64,
    pub running: u64,
    pub unfinished: u64,
    /// Copies of its entries in `Groups::starts` and `Groups::overrides`, which save lookups on every change.
    starts: u64,
    own: GroupOverride,
    pub turn: Turn,
    /// In a FIFO queue, the tasks that hold a position, with the priority of those that are available. Scheduled and
    /// pending tasks take their position later.
    fifo: BTreeMap<Seq, Option<u8>>,
}

impl Group {
    /// How many of its tasks could start now.
    pub fn startable(&self, settings: EffectiveGroupSettings) -> u64 {
        visit();
        let candidates = match settings.ordered {
            true => u64::from(self.fifo_head().is_some()),
            false => self.waiting,
        };
        candidates
            .min(self.free_slots(settings))
            .min(self.starts_left(settings))
    }

    pub fn free_slots(&self, settings: EffectiveGroupSettings) -> u64 {
        self.own
            .apply(settings)
            .max_concurrency
            .saturating_sub(self.running)
    }

    fn starts_left(&self, settings: EffectiveGroupSettings) -> u64 {
        self.own
            .apply(settings)
            .rate_limit
            .saturating_sub(self.starts)
    }

    /// Whether it is paused or at its rate limit.
    fn is_held(&self, settings: EffectiveGroupSettings) -> bool {
        self.starts_left(settings) == 0
    }

    /// The only task that a FIFO group may start, and its priority.
    pub fn fifo_head(&self) -> Option<(Seq, u8)> {
        let (seq, priority) = self.fifo.first_key_value()?;
        priority.map(|priority| (*seq, priority))
    }

    fn count(&mut self, direction: Direction, row: &TaskRow, settings: EffectiveGroupSettings) {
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
            Direction::Add if settings.ordered => _ = self.fifo.insert(row.seq, priority),
            Direction::Add => {}
            Direction::Remove => _ = self.fifo.remove(&row.seq),
        }
    }

    fn rotation_key(
        &self,
        name: &Arc<str>,
        settings: EffectiveGroupSettings,
    ) -> Option<RotationKey> {
        let priority = match settings.ordered {
            true => self.fifo_head()?.1,
            false => self.available.first_priority()?,
        };
        (self.startable(settings) > 0).then(|| (priority, self.turn, name.clone()))
    }
}

/// The tasks that determine a queue's age: the oldest available ones of each group that is not held, but in a FIFO
/// queue only those that can start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Ages {
    /// Tasks that have been available since their creation, so the lowest `seq` is the oldest.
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
