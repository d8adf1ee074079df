//! Results of children stay until their parent has ended, since it may read them. From feature level 5 on.

use super::index::Way;
use super::row::Phase;
use crate::State;
use crate::numbers::Seq;

impl State {
    /// Takes note of a child that is completed, or that was loaded so.
    pub(super) fn note_result(&mut self, seq: Seq) {
        let parent = self.tables.ties.get(&seq).and_then(|tie| tie.parent);
        let (Some(parent), Some(row)) = (parent, self.tables.tasks.get(seq)) else {
            return;
        };
        if self.feature_level() < 5 || !matches!(row.past().phase, Phase::Completed(_)) {
            return;
        }
        self.index.results.insert((parent, seq));
        if self.is_unfinished(parent) {
            let row = row.clone();
            self.index.forget_in_time(Way::Out, &row);
        }
    }

    /// Keeps or frees the results of the children of a parent that has ended, is run again or has gone.
    pub(super) fn note_results_of(&mut self, parent: Seq) {
        let is_unfinished = self.is_unfinished(parent);
        let results = &self.index.results;
        let results = results.range((parent, Seq::MIN)..=(parent, Seq::MAX));
        let results: Vec<Seq> = results.map(|(_, seq)| *seq).collect();
        for seq in results {
            if let Some(row) = self.tables.tasks.get(seq).cloned() {
                let way = if is_unfinished { Way::Out } else { Way::In };
                self.index.forget_in_time(way, &row);
                self.note_overfull(row.queue);
            }
        }
    }

    /// Notes the results of all children, for a store that has just reached level 5.
    pub(crate) fn note_results(&mut self) {
        let ties: Vec<Seq> = self.tables.ties.keys().copied().collect();
        for seq in ties {
            self.note_result(seq);
        }
    }

    fn is_unfinished(&self, seq: Seq) -> bool {
        let row = self.tables.tasks.get(seq);
        row.is_some_and(|row| row.finished_ms().is_none())
    }
}
