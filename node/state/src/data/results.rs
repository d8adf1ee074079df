//! Retains the results of children until their parent finishes, because it may read them. From feature level 5 on.

use super::state::State;
use crate::model::{Direction, Feature, Seq, TaskRow, TaskState};

impl State {
    /// Exempts a completed child from retention while its parent is unfinished.
    pub(crate) fn retain_result(&mut self, seq: Seq) {
        let parent = self.tables.links.get(&seq).and_then(|links| links.parent);
        let (Some(parent), Some(row)) = (parent, self.tables.tasks.get(seq)) else {
            return;
        };
        if !self.feature_level().has(Feature::RetainChildResults)
            || row.state() != TaskState::Completed
        {
            return;
        }
        if self.awaits_results(parent) {
            self.index
                .track_retention(Direction::Remove, row, self.extra_bytes(seq));
        }
    }

    /// Updates the retention of a parent's children after it has finished, been retried or been deleted.
    pub(crate) fn update_results_of(&mut self, parent: Seq) {
        let direction = match self.awaits_results(parent) {
            true => Direction::Remove,
            false => Direction::Add,
        };
        let results = Vec::from_iter(self.results_of(parent).map(|row| row.seq));
        for seq in results {
            if let Some(row) = self.tables.tasks.get(seq) {
                self.index
                    .track_retention(direction, row, self.extra_bytes(seq));
                self.update_overfull(row.queue);
            }
        }
    }

    /// Indexes the results of all children when the store reaches level 5.
    pub(crate) fn retain_all_results(&mut self) {
        let links: Vec<Seq> = self.tables.links.keys().copied().collect();
        for seq in links {
            self.retain_result(seq);
        }
    }

    /// The completed children of a task.
    pub(crate) fn results_of(&self, parent: Seq) -> impl Iterator<Item = &TaskRow> {
        let is_retained = self.feature_level().has(Feature::RetainChildResults);
        self.children_of(parent)
            .filter(move |row| is_retained && row.state() == TaskState::Completed)
    }

    /// Whether a task may still read the results of its children. A step that has stopped may resume days later.
    pub(crate) fn awaits_results(&self, seq: Seq) -> bool {
        let row = self.tables.tasks.get(seq);
        row.is_some_and(|row| {
            row.finished_ms().is_none() || row.may_run() && self.needs_success(seq)
        })
    }
}
