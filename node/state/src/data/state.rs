//! `State`: the replicated tables and the indexes derived from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use crate::format::Tables;
use crate::index::{RecordIndex, ScheduleIndex, TaskIndex};
use crate::model::{
    CapacityRow, EffectiveSettings, Evicted, Evictions, Level, Limits, Name, NamespaceId, Now,
    QueueId, Seq, SettingsRow, Token, WorkerNames,
};

#[derive(Default)]
pub struct State {
    pub(crate) tables: Tables,
    pub(crate) index: TaskIndex,
    pub(crate) record_index: RecordIndex,
    pub(crate) schedule_index: ScheduleIndex,
    pub(crate) limits: Limits,
    /// Queues with more finished tasks than the limit allows.
    pub(crate) overfull: BTreeSet<QueueId>,
    /// Tasks that finished or were deleted since the last `take_finished`.
    pub(crate) newly_finished: Vec<u64>,
    /// What each account has lost since this state was loaded. Only logged.
    pub(crate) evictions: BTreeMap<Option<NamespaceId>, Evictions>,
    /// The lease token of the entry being applied. No worker can know it yet.
    pub(crate) new_token: Token,
    /// The payload changes of the entry being applied.
    pub(crate) effects: Vec<PayloadEffect>,
    /// The steps whose turn may have changed. Empty between commands.
    pub(crate) due_steps: BTreeSet<Seq>,
    /// Likewise for `legacy_workflows`.
    pub(crate) cascade: VecDeque<Seq>,
    /// How many steps the entry being applied has changed for the sake of other steps.
    pub(crate) steps_moved: usize,
    pub(crate) worker_names: WorkerNames,
    pub(crate) scratch: Vec<u8>,
}

impl State {
    pub fn with_limits(limits: Limits) -> State {
        let default_settings = Arc::new(EffectiveSettings::new(
            &SettingsRow::default(),
            &limits,
            Level::FIRST,
        ));
        let mut state = State {
            limits,
            ..State::default()
        };
        state.index.default_settings = default_settings;
        state
    }

    pub(crate) fn set_capacity(&mut self, row: CapacityRow) {
        self.tables.capacity = Some(row);
        self.limits = self.limits.with_budgets();
    }

    /// The revision of the last applied command.
    pub fn revision(&self) -> u64 {
        self.tables.meta.revision
    }

    pub fn feature_level(&self) -> Level {
        self.tables.meta.feature_level
    }

    pub fn lease_time_ms(&self) -> u64 {
        self.tables.meta.lease_time_ms.0
    }

    pub fn wall_time_ms(&self) -> u64 {
        self.tables.meta.wall_time_ms.0
    }

    /// Clone the tables for a cheap, consistent snapshot.
    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Members that have applied the same entries have the same hash.
    pub fn hash(&self) -> u128 {
        self.tables.hash()
    }

    /// The queues in which a task may have become claimable since the last call.
    pub fn take_ready_queues(&mut self) -> Vec<(Name, Name)> {
        let ready_queues = std::mem::take(&mut self.index.ready_queues);
        ready_queues
            .into_iter()
            .filter_map(|queue| self.queue_names(queue))
            .collect()
    }

    /// The `seq` of each task that finished or was deleted since the last call.
    pub fn take_finished(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.newly_finished)
    }

    pub(crate) fn count_eviction(&mut self, owner: Option<NamespaceId>, what: Evicted) {
        if let Some(capacity) = &mut self.tables.capacity {
            capacity.evicted[what as usize] += 1;
            self.evictions.entry(owner).or_default()[what as usize] += 1;
        }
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

/// A change that the caller of `apply` must make to the payload store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PayloadEffect {
    Keep { seq: u64, payload: Bytes },
    Drop { seq: u64 },
}
