//! The replicated state.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::format::Tables;
use crate::index::{RecordIndex, ScheduleIndex, TaskIndex};
use crate::model::{Limits, Name, Now, QueueId, QueueSettings, SettingsRow, Token};

/// A change to the payloads that the store holds. `apply` never reads one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PayloadEffect {
    Keep { seq: u64, payload: Bytes },
    Drop { seq: u64 },
}

#[derive(Default)]
pub struct State {
    pub(crate) tables: Tables,
    pub(crate) index: TaskIndex,
    pub(crate) record_index: RecordIndex,
    pub(crate) schedule_index: ScheduleIndex,
    pub(crate) bounds: Limits,
    /// Finished rows of these queues are more than the bound.
    pub(crate) overfull: BTreeSet<QueueId>,
    /// Tasks that were finished since they were last asked for, by their `seq`.
    pub(crate) finished_now: Vec<u64>,
    /// The token of the leases that the entry gives which is being applied. No worker can know it yet.
    pub(crate) new_token: Token,
    /// The changes to payloads of the entry that is being applied.
    pub(crate) effects: Vec<PayloadEffect>,
    pub(crate) scratch: Vec<u8>,
}

impl State {
    pub fn with_bounds(bounds: Limits) -> State {
        let default_settings = Arc::new(QueueSettings::new(&SettingsRow::default(), &bounds, 0));
        let mut state = State {
            bounds,
            ..State::default()
        };
        state.index.default_settings = default_settings;
        state
    }

    /// The revision of the last command applied.
    pub fn revision(&self) -> u64 {
        self.tables.meta.revision
    }

    pub fn feature_level(&self) -> u32 {
        self.tables.meta.feature_level
    }

    pub fn lease_time_ms(&self) -> u64 {
        self.tables.meta.lease_time_ms.0
    }

    pub fn wall_time_ms(&self) -> u64 {
        self.tables.meta.wall_time_ms.0
    }

    /// A consistent copy that later changes do not touch, at the cost of a few pointers.
    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Hash over all rows: equal states on two members have equal hashes.
    pub fn hash(&self) -> u128 {
        self.tables.hash()
    }

    /// Queues that got a task which may start since the last call.
    pub fn take_ready_queues(&mut self) -> Vec<(Name, Name)> {
        let ready_queues = std::mem::take(&mut self.index.ready_queues);
        ready_queues
            .into_iter()
            .filter_map(|queue| self.queue_names(queue))
            .collect()
    }

    /// Returns the `seq` of each task that was finished since the last call.
    pub fn take_finished(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.finished_now)
    }

    pub(crate) fn now(&self) -> Now {
        let meta = &self.tables.meta;
        Now {
            lease_time_ms: meta.lease_time_ms,
            wall_time_ms: meta.wall_time_ms,
            delay_time_ms: meta.delay_time_ms,
            level: meta.feature_level,
        }
    }
}
