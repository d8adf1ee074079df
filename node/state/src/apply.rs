//! The state and the only way to change it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::access::{Caller, Right};
use super::clocks::{LeaseTime, WallTime};
use super::command::{Command, Entry, Lease, Outcome, Settle};
use super::encoded::Encoded;
use super::id::{Name, Token};
use super::numbers::QueueId;
use super::record::index::RecordIndex;
use super::schedule::row::ScheduleIndex;
use super::tables::Tables;
use super::task::index::Index;
use super::task::rules::{Rules, RulesRow};

/// The highest feature level whose rules this version knows.
pub const FEATURE_LEVEL: u32 = 6;

/// Where an entry stands in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct At(Token);

impl At {
    pub fn new(incarnation: u16, index: u64) -> At {
        At(Token::new(incarnation, index))
    }

    /// Token of the leases on tasks given by this entry.
    pub fn token(self) -> Token {
        self.0
    }

    /// The least revision of the rows changed here: like a token it grows across a disaster restore.
    pub fn revision(self) -> u64 {
        self.0.0
    }
}

/// A change to the payloads that the store holds. `apply` never reads one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PayloadEffect {
    Keep { seq: u64, payload: Bytes },
    Drop { seq: u64 },
}

/// Going on would make this member differ from the others: the process ends.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    #[error("feature level {level} is not known to this build, which knows up to {known}")]
    UnknownLevel { level: u32, known: u32 },
}

macro_rules! bounds {
    ($($name:ident: $kind:ty = $most:expr;)*) => {
        /// The caps that apply itself enforces; the same on every member, but for what its build knows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct Bounds {
            $(pub $name: $kind,)*
        }

        impl Default for Bounds {
            fn default() -> Bounds {
                Bounds { $($name: $most,)* }
            }
        }
    };
}

bounds! {
    feature_level_max: u32 = FEATURE_LEVEL;
    task_rows_max: u64 = limits::TASK_ROWS_MAX;
    queues_max: usize = limits::QUEUES_MAX;
    payloads_bytes_max: u64 = limits::PAYLOADS_BYTES_MAX;
    results_bytes_max: u64 = limits::RESULTS_BYTES_MAX;
    errors_bytes_max: u64 = limits::ERRORS_BYTES_MAX;
    details_bytes_max: u64 = limits::ALL_DETAILS_BYTES_MAX;
    finished_rows_max: u64 = limits::FINISHED_ROWS_MAX;
    finished_age_ms_max: u64 = limits::FINISHED_AGE_MS_MAX;
    finished_age_ms_min: u64 = limits::FINISHED_AGE_MS_MIN;
    discarded_age_ms_max: u64 = limits::DISCARDED_AGE_MS_MAX;
    tick_items_max: usize = limits::TICK_ITEMS_MAX;
    namespaces_max: usize = limits::NAMESPACES_MAX;
    records_max: u64 = limits::RECORDS_MAX;
    records_bytes_max: u64 = limits::RECORDS_BYTES_MAX;
    marks_max: usize = limits::MARKS_MAX;
    marks_bytes_max: u64 = limits::MARKS_BYTES_MAX;
    writes_bytes_max: u64 = limits::WRITES_BYTES_MAX;
    schedules_max: usize = limits::SCHEDULES_MAX;
    schedules_bytes_max: u64 = limits::SCHEDULES_BYTES_MAX;
}

#[derive(Default)]
pub struct State {
    pub(super) tables: Tables,
    pub(super) index: Index,
    pub(super) record_index: RecordIndex,
    pub(super) schedule_index: ScheduleIndex,
    pub(super) bounds: Bounds,
    /// Finished rows of these queues are more than the bound.
    pub(super) overfull: BTreeSet<QueueId>,
    /// Tasks that were finished since they were last asked for, by their `seq`.
    pub(super) finished_now: Vec<u64>,
    /// The token of the leases that the entry gives which is being applied. No worker can know it yet.
    pub(super) new_token: Token,
    /// The changes to payloads of the entry that is being applied.
    pub(super) effects: Vec<PayloadEffect>,
    pub(super) scratch: Vec<u8>,
}

impl State {
    pub fn with_bounds(bounds: Bounds) -> State {
        let default_rules = Arc::new(Rules::new(&RulesRow::default(), &bounds, 0));
        let mut state = State {
            bounds,
            ..State::default()
        };
        state.index.default_rules = default_rules;
        state
    }

    /// An error is the entry's as a whole: nothing of it was applied, and nothing behind it may be.
    pub fn apply(
        &mut self,
        at: At,
        entry: Entry,
        effects: &mut Vec<PayloadEffect>,
    ) -> Result<Vec<Outcome>, Fatal> {
        let known = self.bounds.feature_level_max;
        if let Some(level) = entry.feature_level().filter(|level| *level > known) {
            return Err(Fatal::UnknownLevel { level, known });
        }
        std::mem::swap(&mut self.effects, effects);
        self.new_token = at.token();
        self.next(at);
        self.advance(LeaseTime(entry.lease_time_ms), WallTime(entry.wall_time_ms));
        let mut expirations_left = self.bounds.tick_items_max;
        self.expire_tasks(&mut expirations_left);
        let mut outcomes = Vec::with_capacity(entry.commands.len());
        for command in entry.commands {
            self.next(at);
            outcomes.push(self.carry(command, None));
            // The command may have created a task that has already expired.
            self.expire_tasks(&mut expirations_left);
        }
        self.new_token = Token::default();
        std::mem::swap(&mut self.effects, effects);
        Ok(outcomes)
    }

    /// Carries out a command as far as its caller may give it. Without a caller, no right has to be looked at.
    fn carry(&mut self, command: Command, by: Option<&Caller>) -> Outcome {
        match command {
            Command::Tick => Outcome::Done,
            Command::Create(create) => {
                // Up to feature level 3, a task with ties passes for one without.
                let takes_any = self.feature_level() < 4;
                Outcome::Created(self.create(by, create.into(), takes_any))
            }
            Command::Claim(claim) => Outcome::Claimed(self.claim(&claim)),
            Command::Settle(settles) => {
                let settled = settles.into_iter().map(|settle| {
                    let Lease { namespace, id, .. } = &settle.lease;
                    self.check_task(by, Right::Work, namespace, id)?;
                    let plan = settle.check(self)?;
                    Ok(Settle::act(self, plan))
                });
                Outcome::Settled(settled.collect())
            }
            Command::Extend(extend) => Outcome::Extended(self.extend(by, extend, String::new())),
            Command::ReserveMembers(reserve) => Outcome::Reserved(self.reserve_members(reserve)),
            Command::SetLevel(level) => {
                self.raise(level);
                Outcome::Done
            }
            Command::Act(act) => self.act(by, act),
            Command::CreateUnique(create)
            | Command::CreateTied(create)
            | Command::CreateTasks(create) => Outcome::Created(self.create(by, create, false)),
            Command::Write(write) => {
                let checked = self.check_write(by, &write);
                Outcome::Written(checked.and_then(|()| self.write(&write)))
            }
            Command::SetRules(set) => Outcome::Queue(self.change_rules(set).map(Encoded)),
            Command::Schedule(change) => match self.check_schedule(by, &change) {
                Ok(()) => self.change_schedules(change),
                Err(refusal) => Outcome::Schedule(refusal),
            },
            Command::Report(extend, progress) => {
                Outcome::Extended(self.extend(by, extend, progress))
            }
            Command::SetAccess(row) => {
                self.set_access(row.map(|row| *row));
                Outcome::Done
            }
            Command::Called(called) => self.carry(*called.command, Some(&called.by)),
        }
    }

    /// From feature level 2 on each command has a revision of its own, and so has what time moves before the first:
    /// a second change in one entry must not pass for the first. At level 1 they share that of the entry.
    fn next(&mut self, entry: At) {
        let meta = &mut self.tables.meta;
        meta.revision = match meta.feature_level {
            0..=1 => entry.revision(),
            _ => entry.revision().max(meta.revision + 1),
        };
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
    pub fn take_gained(&mut self) -> Vec<(Name, Name)> {
        let gained = std::mem::take(&mut self.index.gained);
        gained
            .into_iter()
            .filter_map(|queue| self.queue_names(queue))
            .collect()
    }

    /// Returns the `seq` of each task that was finished since the last call.
    pub fn take_finished(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.finished_now)
    }
}
