//! Counts the children of each parent, as tasks are created, finished and deleted.

use super::results::Reads;
use crate::data::State;
use crate::index::Liveness;
use crate::model::{
    ChildCounts, Counted, Feature, LegacyLink, Link, Phase, Seq, StepOptions, TaskId, TaskRow,
    TaskState,
};

/// What other tasks depend on, as it was before a change.
pub(crate) struct Facts {
    state: TaskState,
    reads: Reads,
    liveness: Liveness,
}

impl TaskRow {
    pub(crate) fn legacy_facts(&self) -> Option<Facts> {
        self.legacy_link().map(|_| Facts {
            state: self.state(),
            reads: self.reads(),
            liveness: Liveness::of(self),
        })
    }
}

impl State {
    pub(super) fn link_of(&self, seq: Seq) -> Option<&LegacyLink> {
        self.row(seq)?.legacy_link()
    }

    pub(super) fn change_link(&mut self, seq: Seq, change: impl FnOnce(&mut LegacyLink)) {
        self.amend_extras(seq, |extras| {
            let link = extras
                .link
                .get_or_insert_with(|| Box::new(Link::Legacy(LegacyLink::default())));
            if let Link::Legacy(link) = &mut **link {
                change(link);
            }
        });
    }

    /// `None` also if the parent has been deleted.
    pub(super) fn parent(&self, seq: Seq) -> Option<Seq> {
        self.link_of(seq)?
            .parent
            .filter(|parent| self.row(*parent).is_some())
    }

    /// Links a task that was just created.
    pub(crate) fn add_legacy_link(
        &mut self,
        seq: Seq,
        parent: Option<Seq>,
        waits_with: Option<Seq>,
        options: &StepOptions,
    ) {
        if options.has_legacy_option() {
            self.add_legacy_step(seq, waits_with, options);
        }
        if let Some(parent) = parent {
            self.change_link(seq, |link| link.parent = Some(parent));
            self.recount(parent, Counted::No, Counted::Unfinished);
        }
    }

    /// Runs `create`, which replaces a task by one with the parent `new_parent`. If both have the same parent, that keeps
    /// waiting. Without a child in between, it and all later steps would move on and back.
    pub(crate) fn holding_legacy_parent<T>(
        &mut self,
        replaced: Option<Seq>,
        new_parent: Option<&TaskId>,
        create: impl FnOnce(&mut State) -> T,
    ) -> T {
        let held = replaced.and_then(|seq| self.parent(seq)).filter(|seq| {
            self.row(*seq).map(|row| &row.id) == new_parent
                && self.feature_level().has(Feature::ReplacedSteps)
        });
        if let Some(parent) = held {
            self.recount(parent, Counted::No, Counted::Unfinished);
        }
        let created = create(self);
        if let Some(parent) = held {
            self.recount(parent, Counted::Unfinished, Counted::No);
        }
        created
    }

    pub(crate) fn follow_legacy_change(&mut self, seq: Seq, before: Facts) {
        let Some(now) = self.row(seq).and_then(TaskRow::legacy_facts) else {
            return;
        };
        if let Some(workflow) = self
            .workflow_of(seq)
            .filter(|_| before.liveness != now.liveness)
        {
            self.index_retention(workflow);
        }
        if before.reads != now.reads {
            self.index_reader(seq);
        }
        if now.state == TaskState::Completed && before.state != now.state {
            self.pass_children_on(seq);
            if before.state == TaskState::Discarded {
                self.uncount_failed_child(seq);
            }
        }
        self.update_turn_of(seq);
        let uncounted = self.link_of(seq).filter(|link| !link.has_counted);
        if let Some(parent) = uncounted.and_then(|link| link.parent)
            && now.liveness != Liveness::Unfinished
        {
            self.change_link(seq, |link| link.has_counted = true);
            let counted = match now.state {
                TaskState::Completed => Counted::No,
                _ => Counted::Failed,
            };
            self.recount(parent, Counted::Unfinished, counted);
        }
        self.index_retention(seq);
    }

    /// Cleans up after a task that was just deleted. `was_needed` is set if a step still needs its result.
    pub(crate) fn follow_legacy_delete(
        &mut self,
        task: &TaskRow,
        link: &LegacyLink,
        was_needed: bool,
    ) {
        if let Some(workflow) = link.workflow {
            self.index_retention(workflow);
        }
        if let Some(step) = link.step {
            self.delete_step(task.seq, step);
        }
        if link.children.is_some() {
            self.release_children(task.seq);
        }
        self.update_turn(task.queue, task.group());
        match link.parent {
            Some(parent) if !link.has_counted => {
                self.recount(parent, Counted::Unfinished, Counted::Failed)
            }
            Some(parent) if was_needed => self.recount(
                parent,
                link.step.unwrap_or_default().passes_on,
                Counted::Failed,
            ),
            _ => {}
        }
    }

    /// Changes how one child counts for its parent, and moves the steps that wait for it along.
    pub(super) fn recount(&mut self, parent: Seq, from: Counted, to: Counted) {
        if from == to || self.row(parent).is_none() {
            return;
        }
        let before = self.child_counts(parent);
        let after = before.recount(from, to);
        self.set_child_counts(self.owner_of_children(parent), after);
        let readers = match before.overall() == after.overall() {
            true => vec![parent],
            false => Vec::from_iter(self.readers(parent)),
        };
        for seq in readers {
            // The child may have replaced its parent, which then has no payload and cannot run.
            if before.unfinished == 0
                && after.unfinished > 0
                && self.row(seq).is_some_and(can_become_pending)
            {
                self.update(seq, |row| row.enter(Phase::Pending));
            }
            self.follow_children(seq);
        }
    }

    /// From feature level 4 on, a retried child counts as unfinished again. Its parent waits for it, unless the parent
    /// has already started.
    pub(crate) fn recount_child(&mut self, seq: Seq) {
        if let Some(parent) = self.parent(seq)
            && self.link_of(seq).is_some_and(|link| link.has_counted)
            && self.feature_level().has(Feature::RecountRetriedChildren)
        {
            self.change_link(seq, |link| link.has_counted = false);
            self.recount(parent, Counted::Failed, Counted::Unfinished);
        }
    }

    /// From feature level 5 on, a discarded child that completes late no longer counts as failed.
    fn uncount_failed_child(&mut self, seq: Seq) {
        if let Some(parent) = self.parent(seq)
            && self.feature_level().has(Feature::UncountLateChildren)
        {
            self.recount(parent, Counted::Failed, Counted::No);
        }
    }

    pub(super) fn set_child_counts(&mut self, seq: Seq, counts: ChildCounts) {
        let is_first = self.link_of(seq).is_none_or(|link| link.children.is_none());
        self.change_link(seq, |link| link.children = Some(counts));
        if is_first {
            self.index_awaited(seq);
        }
    }

    /// Not if a worker may already have started the parent, or it shares the children of another step.
    pub(crate) fn accepts_legacy_children(&self, parent: &TaskRow) -> bool {
        // No worker has seen a task that this same command created.
        let is_new = parent.revision == self.revision() && parent.history().token == 0;
        let may_wait = match parent.state() {
            TaskState::Pending => true,
            TaskState::Available | TaskState::Scheduled => is_new,
            _ => false,
        };
        may_wait && self.waits_with(parent.seq).is_none()
    }
}

fn can_become_pending(row: &TaskRow) -> bool {
    matches!(row.state(), TaskState::Available | TaskState::Scheduled)
        && !row.history().has_failed()
}
