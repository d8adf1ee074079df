//! The ties of a task: its group, and the task that waits for it. Few tasks have such a row, so the others
//! take no memory for it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::groups::{Turn, TurnRow};
use super::index::Way;
use super::row::{Phase, TaskRow};
use crate::State;
use crate::command::{Rejection, TaskState, Tie};
use crate::id::TaskId;
use crate::numbers::{QueueId, Seq};

/// Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TieRow {
    pub seq: Seq,
    pub group: Option<Arc<str>>,
    /// The number of the task that waits for this one, and whether this one has ended for it.
    pub parent: Option<Seq>,
    pub has_counted: bool,
}

/// A task that waits for others, or has done so. Persisted as postcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentRow {
    pub seq: Seq,
    /// Children that have not ended yet.
    pub children: u32,
    pub failed: u32,
}

/// The other effects of the write that creates a task.
#[derive(Default)]
pub struct Together<'a> {
    /// Tasks whose leases are used together with this create. They count as running, even if the lease has run out:
    /// a task that is replaced loses its payload, and could not go on.
    pub held: Vec<&'a TaskId>,
    /// Tasks that are finished together with this create: they keep no unique key.
    pub finished: Vec<&'a TaskId>,
    /// Tasks that are created before this one.
    pub created: Vec<&'a TaskId>,
}

/// Refuses a parent whose worker may have begun.
pub(super) fn check_may_wait(revision: u64, parent: &TaskRow) -> Result<(), Rejection> {
    // A task that this very command has created has not been seen by a worker.
    let is_new = parent.revision == revision && parent.past().token == 0;
    let may_wait = match parent.state() {
        TaskState::Pending => true,
        TaskState::Available | TaskState::Scheduled => is_new,
        _ => false,
    };
    let id = &parent.id;
    match may_wait {
        true => Ok(()),
        false => Err(Rejection::ParentStarted { id: id.clone() }),
    }
}

impl State {
    /// Gives a new task its ties, if it has any.
    pub(super) fn bind(&mut self, seq: Seq, tie: Tie) {
        if tie == Tie::default() {
            return;
        }
        let row = self.tables.tasks.get(seq);
        let namespace = row.map(|row| self.index.queues[row.queue].namespace);
        let parent = namespace.zip(tie.parent).and_then(|(namespace, id)| {
            let row = self.index.task(&self.tables.tasks, namespace, &id)?;
            Some(row.seq)
        });
        self.set_tie(TieRow {
            seq,
            group: Some(tie.group).filter(|group| !group.is_empty()),
            parent,
            has_counted: false,
        });
        self.note_tie(seq, None);
        if let Some(parent) = parent {
            self.add_child(parent, false);
        }
    }

    pub(super) fn is_tied_so<'a>(
        &self,
        row: &TaskRow,
        tie: &Tie,
        find: impl Fn(&TaskId) -> Option<&'a TaskRow>,
    ) -> bool {
        let found = self.tables.ties.get(&row.seq);
        let group = found.and_then(|found| found.group.as_deref());
        let parent = found.and_then(|found| found.parent);
        let is_same_parent = match (&tie.parent, parent) {
            // The parent may have been deleted since.
            (Some(id), Some(seq)) => find(id).is_none_or(|parent| parent.seq == seq),
            (None, None) => true,
            _ => false,
        };
        group.unwrap_or_default() == &*tie.group && is_same_parent
    }

    pub(crate) fn group(&self, seq: Seq) -> Option<&Arc<str>> {
        self.tables.ties.get(&seq)?.group.as_ref()
    }

    /// Gives a task that is there already its ties.
    pub(crate) fn set_tie(&mut self, mut row: TieRow) {
        let seq = row.seq;
        let before = self.group(seq).cloned();
        if let Some(task) = self.tables.tasks.get(seq) {
            let groups = &self.index.queues[task.queue].groups;
            let known = row.group.as_ref().and_then(|name| groups.name(name));
            row.group = known.cloned().or(row.group);
            self.index.place(Way::Out, task, before.as_ref());
            self.index.place(Way::In, task, row.group.as_ref());
        }
        self.tables.ties.set(row, &mut self.scratch);
        self.note_result(seq);
    }

    /// Keeps the turn of the task's group, and tells the task that waits for this one of its end. `end` is the state in
    /// which the task has just ended.
    pub(super) fn note_tie(&mut self, seq: Seq, end: Option<TaskState>) {
        let Some(tie) = self.tables.ties.get(&seq).cloned() else {
            return;
        };
        if let (Some(group), Some(task)) = (&tie.group, self.tables.tasks.get(seq)) {
            self.keep_turn(task.queue, group);
        }
        if let (Some(end), Some(parent), false) = (end, tie.parent, tie.has_counted) {
            self.set_tie(TieRow {
                has_counted: true,
                ..TieRow::clone(&tie)
            });
            self.end_child(parent, end != TaskState::Completed);
        }
    }

    /// The task has just gone.
    pub(super) fn delete_tie(&mut self, task: &TaskRow) {
        let scratch = &mut self.scratch;
        if self.tables.parents.take(&task.seq, scratch).is_some() {
            self.note_results_of(task.seq);
        }
        let Some(tie) = self.tables.ties.take(&task.seq, &mut self.scratch) else {
            return;
        };
        if let Some(parent) = tie.parent {
            self.index.results.remove(&(parent, task.seq));
        }
        if let Some(group) = &tie.group {
            self.keep_turn(task.queue, group);
        }
        if let (Some(parent), false) = (tie.parent, tie.has_counted) {
            self.end_child(parent, true);
        }
    }

    /// A group has a turn for as long as it has an unfinished task.
    fn keep_turn(&mut self, queue: QueueId, group: &Arc<str>) {
        let groups = &self.index.queues[queue].groups;
        let is_there = groups.get(group).is_some_and(|group| group.unfinished > 0);
        let key = (queue, group.clone());
        match (is_there, self.tables.turns.contains_key(&key)) {
            (true, false) => self.set_turn(TurnRow {
                queue,
                group: group.clone(),
                turn: Turn {
                    revision: self.revision(),
                    place: 0,
                },
            }),
            (false, true) => {
                self.tables.turns.take(&key, &mut self.scratch);
                self.index.queues[queue].groups.forget(group);
            }
            _ => {}
        }
    }

    pub(crate) fn set_turn(&mut self, row: TurnRow) {
        let index = &mut self.index.queues[row.queue];
        let rule = index.rules.of_groups();
        index.groups.set_turn(&row.group, row.turn, rule);
        self.tables.turns.set(row, &mut self.scratch);
    }

    /// From feature level 4 on, a child that is run again counts again. Its parent waits for it, unless that has started.
    pub(super) fn renew_child(&mut self, seq: Seq) {
        let Some(tie) = self.tables.ties.get(&seq).cloned() else {
            return;
        };
        let counts_again = tie.has_counted && self.feature_level() >= 4;
        let Some(parent) = tie.parent.filter(|_| counts_again) else {
            return;
        };
        if self.tables.tasks.get(parent).is_some() {
            self.set_tie(TieRow {
                has_counted: false,
                ..TieRow::clone(&tie)
            });
            self.add_child(parent, true);
        }
    }

    /// `had_failed`: the child has counted as a failed one.
    fn add_child(&mut self, parent: Seq, had_failed: bool) {
        let row = self.tables.parents.get(&parent).map(|row| **row);
        let row = row.unwrap_or(ParentRow {
            seq: parent,
            children: 0,
            failed: 0,
        });
        self.set_parent(ParentRow {
            children: row.children + 1,
            failed: row.failed.saturating_sub(u32::from(had_failed)),
            ..row
        });
        // The create of the child may have replaced its parent, which then has no payload left to run with.
        let task = self.tables.tasks.get(parent);
        if row.children == 0 && task.is_some_and(can_begin_to_wait) {
            self.update(parent, |row| row.enter(Phase::Pending));
        }
    }

    fn end_child(&mut self, parent: Seq, has_failed: bool) {
        let Some(row) = self.tables.parents.get(&parent).map(|row| **row) else {
            return;
        };
        let row = ParentRow {
            children: row.children - 1,
            failed: row.failed + u32::from(has_failed),
            ..row
        };
        self.set_parent(row);
        if row.children == 0 && self.tables.tasks.get(parent).is_some_and(is_pending) {
            let now = self.now();
            self.update(parent, |row| {
                row.enter(match row.not_before_ms > now.wall_time_ms {
                    true => Phase::Scheduled,
                    false => now.available(),
                });
            });
        }
    }

    /// From feature level 5 on, a child that was given up and completed after all has not failed.
    pub(super) fn forgive_child(&mut self, seq: Seq) {
        let tie = self.tables.ties.get(&seq);
        let parent = tie.and_then(|tie| self.tables.parents.get(&tie.parent?));
        if let Some(parent) = parent.filter(|_| self.feature_level() >= 5) {
            self.set_parent(ParentRow {
                failed: parent.failed.saturating_sub(1),
                ..**parent
            });
        }
    }

    pub(crate) fn set_parent(&mut self, row: ParentRow) {
        self.tables.parents.set(row, &mut self.scratch);
    }
}

fn is_pending(row: &Arc<TaskRow>) -> bool {
    row.state() == TaskState::Pending
}

fn can_begin_to_wait(row: &Arc<TaskRow>) -> bool {
    let past = row.past();
    matches!(row.state(), TaskState::Available | TaskState::Scheduled)
        && past.failures + past.abandonments == 0
}
