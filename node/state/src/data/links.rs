//! Maintains groups and dependencies as tasks are created, finished and deleted.

use std::collections::HashSet;
use std::sync::Arc;

use super::state::State;
use crate::index::Child;
use crate::model::{
    Counted, Direction, Feature, Links, LinksRow, ParentRow, Part, Phase, QueueId, Rejection, Seq,
    TaskId, TaskRow, TaskState, Turn, TurnRow, charge,
};

/// What the other effects of a transaction do, as seen by one of its creates.
#[derive(Default)]
pub struct OtherEffects<'a> {
    /// Tasks whose leases the transaction uses. They count as running even if the lease has expired, because a replaced
    /// task loses its payload and could not continue.
    pub held: HashSet<&'a TaskId>,
    /// Tasks that the transaction finishes, which frees their unique keys.
    pub finished: HashSet<&'a TaskId>,
    /// Tasks that earlier effects create.
    pub created: HashSet<&'a TaskId>,
}

impl State {
    pub(crate) fn group(&self, seq: Seq) -> Option<&Arc<str>> {
        self.tables.links.get(&seq)?.group.as_ref()
    }

    /// `None` also if the parent has been deleted.
    pub(crate) fn parent(&self, seq: Seq) -> Option<Seq> {
        let parent = self.tables.links.get(&seq)?.parent?;
        self.tables.tasks.get(parent).map(|_| parent)
    }

    pub(crate) fn has_links<'a>(
        &self,
        row: &TaskRow,
        links: &Links,
        find: impl Fn(&TaskId) -> Option<&'a TaskRow>,
    ) -> bool {
        let found = self.tables.links.get(&row.seq);
        let group = found.and_then(|found| found.group.as_deref());
        let parent = found.and_then(|found| found.parent);
        let is_same_parent = match (&links.parent, parent) {
            // The parent may have been deleted since.
            (Some(id), Some(seq)) => find(id).is_none_or(|parent| parent.seq == seq),
            (None, None) => true,
            _ => false,
        };
        group.unwrap_or_default() == &*links.group && is_same_parent
    }

    /// Stores a new task's group and parent, if it has any.
    pub(crate) fn link(&mut self, seq: Seq, links: Links) {
        if links == Links::default() {
            return;
        }
        let row = self.tables.tasks.get(seq);
        let namespace = row.map(|row| self.index.queues[row.queue].namespace);
        let parent = namespace.zip(links.parent).and_then(|(namespace, id)| {
            let row = self.index.task(&self.tables.tasks, namespace, &id)?;
            Some(row.seq)
        });
        self.set_links(LinksRow {
            seq,
            group: Some(links.group).filter(|group| !group.is_empty()),
            parent,
            has_counted: false,
        });
        self.update_links(seq, None);
        if let Some(parent) = parent {
            self.recount(parent, Counted::No, Counted::Unfinished);
        }
    }

    /// Stores the links of an existing task.
    pub(crate) fn set_links(&mut self, mut row: LinksRow) {
        let seq = row.seq;
        let before = self.group(seq).cloned();
        let Some(task) = self.tables.tasks.get(seq).cloned() else {
            return;
        };
        let groups = &self.index.queues[task.queue].groups;
        let known = row.group.as_ref().and_then(|name| groups.name(name));
        row.group = known.cloned().or(row.group);
        let group = row.group.clone();
        self.index.track(
            Direction::Remove,
            &task,
            before.as_ref(),
            self.extra_bytes(seq),
        );
        self.tables.links.set(row, &mut self.scratch);
        self.index
            .track(Direction::Add, &task, group.as_ref(), self.extra_bytes(seq));
        self.index_child(seq);
        self.retain_result(seq);
    }

    pub(super) fn index_child(&mut self, seq: Seq) {
        let parent = self.tables.links.get(&seq).and_then(|row| row.parent);
        let Some((parent, row)) = parent.and_then(|it| Some((it, self.tables.tasks.get(seq)?)))
        else {
            return;
        };
        let class = match (row.state(), self.passed_on(seq)) {
            (TaskState::Completed, Counted::No) => Child::Done,
            _ => Child::Open,
        };
        self.index.children.set(parent, seq, class);
    }

    /// Updates the task's group and, if the task has just finished in state `end`, its parent.
    pub(crate) fn update_links(&mut self, seq: Seq, end: Option<TaskState>) {
        let Some(links) = self.tables.links.get(&seq).cloned() else {
            return;
        };
        if let (Some(group), Some(task)) = (&links.group, self.tables.tasks.get(seq)) {
            self.update_turn(task.queue, group);
        }
        if let (Some(end), Some(parent), false) = (end, links.parent, links.has_counted) {
            self.set_links(LinksRow {
                has_counted: true,
                ..LinksRow::clone(&links)
            });
            let counted = match end {
                TaskState::Completed => Counted::No,
                _ => Counted::Failed,
            };
            self.recount(parent, Counted::Unfinished, counted);
        }
    }

    /// Cleans up after a task that was just deleted. `was_needed` is set if a step still needs its result.
    pub(crate) fn delete_links(&mut self, task: &TaskRow, was_needed: bool) {
        let passed_on = self.passed_on(task.seq);
        self.delete_step(task.seq);
        if self
            .tables
            .parents
            .take(&task.seq, &mut self.scratch)
            .is_some()
        {
            self.release_children(task.seq);
        }
        let Some(links) = self.tables.links.take(&task.seq, &mut self.scratch) else {
            return;
        };
        if let Some(parent) = links.parent {
            self.index.children.remove(parent, task.seq);
        }
        if let Some(group) = &links.group {
            self.update_turn(task.queue, group);
        }
        match links.parent {
            Some(parent) if !links.has_counted => {
                self.recount(parent, Counted::Unfinished, Counted::Failed)
            }
            Some(parent) if was_needed => self.recount(parent, passed_on, Counted::Failed),
            _ => {}
        }
    }

    /// A group has a turn for as long as it has unfinished tasks.
    fn update_turn(&mut self, queue: QueueId, group: &Arc<str>) {
        let groups = &self.index.queues[queue].groups;
        let is_active = groups.get(group).is_some_and(|group| group.unfinished > 0);
        let key = (queue, group.clone());
        match (is_active, self.tables.turns.contains_key(&key)) {
            (true, false) => self.set_turn(TurnRow {
                queue,
                group: group.clone(),
                turn: Turn {
                    revision: self.revision(),
                    position: 0,
                },
            }),
            (false, true) => {
                self.tables.turns.take(&key, &mut self.scratch);
                self.index.queues[queue].groups.remove(group);
                self.index
                    .charge(Direction::Remove, queue, Part::Tasks, charge::group(group));
            }
            _ => {}
        }
    }

    pub(crate) fn set_turn(&mut self, row: TurnRow) {
        let index = &mut self.index.queues[row.queue];
        let settings = index.settings.group_settings();
        index.groups.set_turn(&row.group, row.turn, settings);
        let (queue, bytes) = (row.queue, charge::group(&row.group));
        if self.tables.turns.set(row, &mut self.scratch).is_none() {
            self.index.charge(Direction::Add, queue, Part::Tasks, bytes);
        }
    }

    /// Changes how one child counts for its parent, and moves the steps that wait for it along.
    pub(crate) fn recount(&mut self, parent: Seq, from: Counted, to: Counted) {
        if from == to || self.tables.tasks.get(parent).is_none() {
            return;
        }
        let before = self.child_counts(parent);
        let after = before.recount(from, to);
        self.set_parent(after);
        let readers = match before.overall() == after.overall() {
            true => vec![parent],
            false => Vec::from_iter(self.readers(parent)),
        };
        for seq in readers {
            // The child may have replaced its parent, which then has no payload and cannot run.
            let task = self.tables.tasks.get(seq);
            if before.children == 0 && after.children > 0 && task.is_some_and(can_become_pending) {
                self.update(seq, |row| row.enter(Phase::Pending));
            }
            self.follow_children(seq);
        }
    }

    /// From feature level 4 on, a retried child counts as unfinished again. Its parent waits for it, unless the parent
    /// has already started.
    pub(crate) fn recount_child(&mut self, seq: Seq) {
        let Some(links) = self.tables.links.get(&seq).cloned() else {
            return;
        };
        let counts_again =
            links.has_counted && self.feature_level().has(Feature::RecountRetriedChildren);
        let Some(parent) = links.parent.filter(|_| counts_again) else {
            return;
        };
        if self.tables.tasks.get(parent).is_some() {
            self.set_links(LinksRow {
                has_counted: false,
                ..LinksRow::clone(&links)
            });
            self.recount(parent, Counted::Failed, Counted::Unfinished);
        }
    }

    /// From feature level 5 on, a discarded child that completes late no longer counts as failed.
    pub(crate) fn uncount_failed_child(&mut self, seq: Seq) {
        if let Some(parent) = self.parent(seq)
            && self.feature_level().has(Feature::UncountLateChildren)
        {
            self.recount(parent, Counted::Failed, Counted::No);
        }
    }

    pub(crate) fn set_parent(&mut self, row: ParentRow) {
        if self.tables.parents.set(row, &mut self.scratch).is_none() {
            self.recharge(row.seq, 0, charge::PARENT_BYTES);
            self.index_awaited(row.seq);
        }
    }

    /// Rejects a parent that a worker may already have started, or that shares the children of another step.
    pub(crate) fn check_accepts_children(&self, parent: &TaskRow) -> Result<(), Rejection> {
        // No worker has seen a task that this same command created.
        let is_new = parent.revision == self.revision() && parent.history().token == 0;
        let may_wait = match parent.state() {
            TaskState::Pending => true,
            TaskState::Available | TaskState::Scheduled => is_new,
            _ => false,
        };
        let id = &parent.id;
        match may_wait && self.waits_with(parent.seq).is_none() {
            true => Ok(()),
            false => Err(Rejection::ParentStarted { id: id.clone() }),
        }
    }
}

fn can_become_pending(row: &Arc<TaskRow>) -> bool {
    let history = row.history();
    matches!(row.state(), TaskState::Available | TaskState::Scheduled) && !history.has_failed()
}
