//! The primary's side of a takeover: the permission, the drain and the seal.
//!
//! The state seals itself at the end of the entry that completes the drain, so no leader has to take a further step.
//! A split drains and seals only its namespaces, and the store then allows the next takeover.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::Command;
use crate::data::State;
use crate::model::{
    Encoded, Feature, LeaseTime, LogPosition, Namespaces, SealRow, Split, TakeoverPhase,
    TakeoverRow,
};

/// Starts the drain, or brings its deadline forward. Has no effect unless the store allows takeover, and has
/// completed exactly the records before this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    /// The cluster id of the standby.
    pub successor: String,
    /// With 0, this entry completes the drain.
    pub drain_ms: u64,
    /// The number of the successor record.
    pub record: u32,
    pub namespaces: Namespaces,
}

impl Command {
    /// Whether a sealed store still executes this. Its members can be replaced, upgraded and reconfigured.
    pub(super) fn is_maintenance(&self) -> bool {
        matches!(
            self,
            Command::ReserveMembers(_)
                | Command::SetLevel(_)
                | Command::SetAccess(_)
                | Command::SetTakeover(_)
                | Command::SetQuotas(_)
        )
    }
}

impl State {
    /// Once a takeover has begun, a withdrawal or another URL has no effect.
    pub(crate) fn set_takeover(&mut self, destination: Option<v1::BackupDestination>) {
        let mut phase = TakeoverPhase::Allowed;
        if let Some(row) = self.takeover().filter(|row| row.phase != phase) {
            if destination.as_ref().map(|to| &to.url) != Some(&row.destination.0.url) {
                return;
            }
            phase = row.phase.clone();
        }
        let destination = destination.map(Encoded);
        let row = destination.map(|destination| TakeoverRow { destination, phase });
        self.tables.takeover = row.map(Arc::new);
    }

    /// For the only member of a new incarnation, which must not serve before it has checked for a successor.
    pub fn allow_takeover(&mut self, destination: v1::BackupDestination) {
        self.raise_feature_level(Feature::Takeover.level());
        self.set_takeover(Some(destination));
    }

    /// For a new store that starts from another's state, even a sealed one.
    pub fn reset_takeover(&mut self) {
        self.tables.takeover = None;
        self.tables.seals.clear();
    }

    pub(crate) fn drain(&mut self, drain: Drain) {
        let requested_ms = self.now().lease_time_ms.after(drain.drain_ms);
        let is_next = drain.record == self.last_successor_record() + 1;
        let Some(row) = self.tables.takeover.as_mut().filter(|_| is_next) else {
            return;
        };
        match &mut Arc::make_mut(row).phase {
            phase @ TakeoverPhase::Allowed => {
                *phase = TakeoverPhase::Draining {
                    successor: drain.successor,
                    deadline_ms: requested_ms,
                    namespaces: drain.namespaces,
                }
            }
            TakeoverPhase::Draining { deadline_ms, .. } => {
                *deadline_ms = requested_ms.min(*deadline_ms);
            }
            TakeoverPhase::Sealed { .. } => {}
        }
    }

    /// When the drain ends, if the store is draining.
    pub(crate) fn seals_at(&self) -> Option<LeaseTime> {
        let TakeoverPhase::Draining { deadline_ms, .. } = self.takeover()?.phase else {
            return None;
        };
        let mut running = self.index.running_namespaces();
        match running.any(|namespace| self.is_draining(namespace)) {
            true => Some(deadline_ms),
            false => Some(LeaseTime(0)),
        }
    }

    pub(crate) fn seal_if_drained(&mut self, at: LogPosition) {
        let now = self.now().lease_time_ms;
        if self.seals_at().is_none_or(|at| at > now) {
            return;
        }
        let record = self.last_successor_record() + 1;
        let Some(row) = self.tables.takeover.as_mut() else {
            return;
        };
        let phase = &mut Arc::make_mut(row).phase;
        let TakeoverPhase::Draining {
            successor,
            namespaces,
            ..
        } = std::mem::replace(phase, TakeoverPhase::Allowed)
        else {
            return;
        };
        let index = at.index();
        if namespaces.is_all() {
            *phase = TakeoverPhase::Sealed { successor };
        } else {
            let split = Split {
                seal_index: index,
                ..Split::new(successor, namespaces)
            };
            self.add_split(record, split);
        }
        if self.feature_level().has(Feature::SealHashes) {
            let state_hash = self.hash();
            let seal = SealRow {
                record,
                index,
                state_hash,
            };
            self.tables.seals.insert(record, seal);
        }
    }
}
