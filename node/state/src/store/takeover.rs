//! Reads the takeover row.

use super::state::State;
use crate::model::{Admission, TakeoverPhase, TakeoverRow};

impl State {
    /// `None` if the store does not allow takeover.
    pub fn takeover(&self) -> Option<&TakeoverRow> {
        self.tables.takeover.as_deref()
    }

    pub fn admission(&self) -> Admission {
        let takeover = self.takeover().map(|row| row.phase.message());
        Admission {
            takeover: takeover.unwrap_or_default(),
            awaits_access: self.tables.awaits_access,
        }
    }

    /// The cluster id of the standby that is taking over, or has taken over.
    pub fn successor(&self) -> Option<&str> {
        self.takeover()?.phase.successor()
    }

    pub(crate) fn is_sealed(&self) -> bool {
        let phase = self.takeover().map(|row| &row.phase);
        matches!(phase, Some(TakeoverPhase::Sealed { .. }))
    }
}
