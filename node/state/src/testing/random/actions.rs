//! Random retries, cancels and deletes.

use super::choices::any_variant;
use super::commands::Draw;
use super::topics::Topic::*;
use crate::commands::{Action, Target, TaskAction, TaskFilter};
use crate::model::{Feature, Seen, TaskState};
use crate::query::Selection;

impl Draw<'_> {
    pub fn action(&self) -> TaskAction {
        let may_search = self.has(Searches) && self.is_at(Feature::SearchActions);
        let target = any_variant!(self, Target {
            Target::Ids(_), self.weight(Actions, 6) => Target::Ids(self.some(3, || self.known_id())),
            Target::Filter(_), self.weight(BulkActions, 3) => Target::Filter(self.filter()),
            Target::Found(..), 2 * usize::from(may_search) => {
                // Some of the found tasks are gone, belong to another queue or no longer match.
                let last_seq = self.state.tables.meta.last_seq;
                let found = (last_seq.saturating_sub(20)..=last_seq).filter(|_| self.percent(70));
                Target::Found(Box::new(self.filter()), found.collect())
            },
            Target::Workflow(_), self.weight(Workflows, 2) => Target::Workflow(self.known_id()),
        });
        let action = any_variant!(self, Action {
            Action::Run, 6 => Action::Run,
            Action::Cancel, 4 => Action::Cancel,
            Action::Delete, 2 => Action::Delete,
            Action::Prune, usize::from(self.is_at(Feature::NeededResults)) => Action::Prune,
            Action::Purge, usize::from(self.is_at(Feature::WorkflowActions)) => Action::Purge,
            Action::RunUnexpired, usize::from(self.is_at(Feature::SkipExpired)) => Action::RunUnexpired,
            Action::ForceDelete, usize::from(self.is_at(Feature::WorkflowRules)) => Action::ForceDelete,
        });
        let is_guarded = may_search && self.is_at(Feature::GuardedActions) && self.percent(25);
        let recent = || Seen {
            revision: self
                .state
                .revision()
                .saturating_sub(self.one_of(&[0, 2, 20])),
            lease_token: self.one_of(&[0, u64::MAX]),
        };
        TaskAction {
            namespace: self.namespace.clone(),
            target,
            action,
            seen: is_guarded.then(recent),
        }
    }

    fn filter(&self) -> TaskFilter {
        let now_ms = self.world.wall_time_ms;
        let state = || {
            let finished = self.row(|row| row.finished_ms().is_some());
            finished.map_or(TaskState::Discarded, |row| row.state())
        };
        let states = match self.option(Searches, &[0, 1, 2]) {
            0 => vec![state()],
            1 => self.some(4, || self.one_of(&TaskState::ALL)),
            _ => Vec::new(),
        };
        let labels = self.labels();
        let last_seq = self.state.tables.meta.last_seq;
        TaskFilter {
            queue: self.queue(),
            selection: Selection { states, labels },
            kind: self.option(Searches, &["", "", "k"]).into(),
            finished_from_ms: self.option(Searches, &[0, 0, now_ms - 20_000]),
            finished_before_ms: self.option(Searches, &[0, 0, now_ms - 1_000]),
            after_seq: self.option(Searches, &[0, 0, last_seq.saturating_sub(8)]),
        }
    }
}
