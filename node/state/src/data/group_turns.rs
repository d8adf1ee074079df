//! Gives a group a turn in its queue's rotation for as long as it has unfinished tasks.

use std::sync::Arc;

use super::state::State;
use crate::model::{Direction, Part, QueueId, Seq, Turn, TurnRow, charge};

impl State {
    pub(crate) fn group(&self, seq: Seq) -> Option<&Arc<str>> {
        self.row(seq)?.group()
    }

    /// Returns the copy of the name that the group's tasks share.
    pub(crate) fn shared_group_name(&self, queue: QueueId, name: Arc<str>) -> Arc<str> {
        self.index.queues[queue]
            .groups
            .name(&name)
            .cloned()
            .unwrap_or(name)
    }

    pub(crate) fn update_turn_of(&mut self, seq: Seq) {
        if let Some((queue, group)) = self.row(seq).map(|row| (row.queue, row.group().cloned())) {
            self.update_turn(queue, group.as_ref());
        }
    }

    pub(crate) fn update_turn(&mut self, queue: QueueId, group: Option<&Arc<str>>) {
        let Some(group) = group else {
            return;
        };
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
}
