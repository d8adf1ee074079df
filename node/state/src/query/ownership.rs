//! Describes a store's splits to the operator.

use taskstore_proto::v1;

use crate::data::State;
use crate::model::{Ownership, Split, TakeoverPhase};

/// A pattern may match any number of namespaces, but the status must stay small.
const UNDELETED_MAX: usize = 20;

impl State {
    /// `None` if the store has never taken part in a split.
    pub fn ownership_status(&self) -> Option<v1::Ownership> {
        let draining = match self.takeover().map(|row| &row.phase) {
            Some(TakeoverPhase::Draining {
                successor,
                namespaces,
                ..
            }) if !namespaces.is_all() => Some(v1::Split {
                namespaces: namespaces.texts(),
                successor: successor.clone(),
                draining: true,
                ..v1::Split::default()
            }),
            _ => None,
        };
        if draining.is_none() && self.ownership().is_none() {
            return None;
        }
        let row = self.ownership_or_all();
        let splits = row.splits.iter().enumerate();
        let splits = splits.map(|(position, split)| v1::Split {
            namespaces: split.namespaces.texts(),
            successor: split.successor.clone(),
            draining: false,
            seal_index: split.seal_index,
            undeleted: self.undeleted(&row, position, split),
        });
        Some(v1::Ownership {
            namespaces: row.namespaces.texts(),
            splits: splits.chain(draining).collect(),
        })
    }

    fn undeleted(&self, row: &Ownership, position: usize, split: &Split) -> Vec<String> {
        let patterns = split.namespaces.patterns().iter();
        patterns
            .flat_map(|pattern| self.namespaces_matching(pattern))
            .filter(|(name, id)| {
                !self.index.empty.contains(id) && row.split_of(name) == Some(position)
            })
            .map(|(name, _)| name.to_string())
            .take(UNDELETED_MAX)
            .collect()
    }
}
