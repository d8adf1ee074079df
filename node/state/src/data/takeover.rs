//! Reads the takeover and seal rows.

use super::state::State;
use crate::model::{NamespaceId, SealRow, TakeoverPhase, TakeoverRow, TakeoverSummary};

impl State {
    /// `None` if the store does not allow takeover.
    pub fn takeover(&self) -> Option<&TakeoverRow> {
        self.tables.takeover.as_deref()
    }

    /// The seals of this store, oldest first. Those from before `Feature::SealHashes` are missing.
    pub fn seals(&self) -> impl Iterator<Item = SealRow> {
        self.tables.seals.values().copied()
    }

    pub fn takeover_summary(&self) -> TakeoverSummary {
        let takeover = self.takeover().map(|row| row.phase.message());
        TakeoverSummary {
            phase: takeover.unwrap_or_default(),
            awaits_access: self.tables.awaits_access,
            lacks_rules: self.access().is_none_or(|row| **row == Default::default()),
            ownership_version: self.ownership().map(|row| row.last_record),
        }
    }

    /// Whether a takeover makes the namespace's queues act as paused.
    pub(crate) fn is_draining(&self, namespace: NamespaceId) -> bool {
        match self.takeover().map(|row| &row.phase) {
            None | Some(TakeoverPhase::Allowed) => false,
            Some(TakeoverPhase::Draining { namespaces, .. }) => {
                let name = self.tables.namespaces.get(&namespace);
                name.is_some_and(|name| namespaces.covers(name)) && self.owns(namespace)
            }
            Some(TakeoverPhase::Sealed { .. }) => true,
        }
    }

    pub(crate) fn is_sealed(&self) -> bool {
        let phase = self.takeover().map(|row| &row.phase);
        matches!(phase, Some(TakeoverPhase::Sealed { .. }))
    }
}
