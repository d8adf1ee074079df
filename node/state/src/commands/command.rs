//! Log entries and their commands. Persisted as postcard, which is positional: variants and fields are only ever appended.

use serde::{Deserialize, Serialize};

use super::actions::TaskAction;
use super::claim::Claim;
use super::members::ReserveMembers;
use super::queue_settings::ConfigureQueue;
use super::schedules::ScheduleChange;
use super::settle::{Extend, Settle};
use crate::commands::transaction::Write;
use crate::legacy::{LegacyCreate, LegacyCreateCommand};
use crate::model::{AccessRow, Caller, CreateTasks, Links, NewTask, TaskOptions, UniqueKey};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's monotonic time in office, summed over all leaders; leases run on it.
    pub lease_time_ms: u64,
    /// The leader's clock; `not_before` and retention run on it.
    pub wall_time_ms: u64,
    pub commands: Vec<Command>,
}

impl Entry {
    /// The bytes of an entry of commands that are encoded already, each on its own.
    pub fn assemble(
        lease_time_ms: u64,
        wall_time_ms: u64,
        commands: &[impl AsRef<[u8]>],
    ) -> Vec<u8> {
        // Three numbers of at most ten bytes stand before the commands.
        let lengths = commands.iter().map(|command| command.as_ref().len());
        let bytes = 30 + lengths.sum::<usize>();
        let head = (lease_time_ms, wall_time_ms, commands.len());
        let mut entry =
            postcard::to_extend(&head, Vec::with_capacity(bytes)).expect("numbers always encode");
        commands
            .iter()
            .for_each(|command| entry.extend_from_slice(command.as_ref()));
        entry
    }

    /// The feature level that it raises the store to, if it does.
    pub fn feature_level(&self) -> Option<u32> {
        let levels = self.commands.iter().filter_map(|command| match command {
            Command::SetLevel(level) => Some(*level),
            _ => None,
        });
        levels.max()
    }

    /// Lease time and wall time of an encoded entry; its commands are not looked at.
    pub fn clocks(encoded: &[u8]) -> Result<(u64, u64), postcard::Error> {
        postcard::take_from_bytes(encoded).map(|(clocks, _)| clocks)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Moves what is due: expired leases, `not_before`, back-offs, old finished rows.
    Tick,
    Create(LegacyCreate),
    Claim(Claim),
    Settle(Vec<Settle>),
    Extend(Extend),
    ReserveMembers(ReserveMembers),
    SetLevel(u32),
    Act(TaskAction),
    CreateUnique(#[serde(with = "LegacyCreateCommand::<Option<UniqueKey>>")] CreateTasks),
    Write(Write),
    // From feature level 3 on:
    CreateTied(#[serde(with = "LegacyCreateCommand::<(Option<UniqueKey>, Links)>")] CreateTasks),
    ConfigureQueue(ConfigureQueue),
    Schedule(ScheduleChange),
    // From feature level 5 on:
    CreateTasks(CreateTasks),
    /// Extends a lease, and says how far its worker is.
    Report(Extend, String),
    /// Sets who may do what; `None` lets everybody do everything.
    SetAccess(Option<Box<AccessRow>>),
    WithCaller(WithCaller),
}

impl Command {
    /// The command without its caller.
    pub fn content(&self) -> &Command {
        match self {
            Command::WithCaller(called) => called.command.content(),
            command => command,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("a command of plain values always encodes")
    }

    /// The tasks that it may create. Their payloads are read again from the log.
    pub fn into_new_tasks(self) -> Vec<NewTask> {
        match self {
            Command::Create(create) => create.tasks,
            Command::CreateUnique(create)
            | Command::CreateTied(create)
            | Command::CreateTasks(create) => create.with(|new| new.task).tasks,
            Command::Write(write) => write.new_tasks().cloned().collect(),
            Command::Schedule(change) => change.into_new_tasks(),
            Command::WithCaller(called) => called.command.into_new_tasks(),
            _ => Vec::new(),
        }
    }
}

impl Command {
    /// Whether the command creates tasks and does nothing else.
    pub fn creates(&self) -> bool {
        matches!(
            self.content(),
            Command::Create(_)
                | Command::CreateUnique(_)
                | Command::CreateTied(_)
                | Command::CreateTasks(_)
        )
    }
}

/// A command of a caller whose rules do not cover all queues of the namespace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WithCaller {
    pub by: Caller,
    pub command: Box<Command>,
}

impl CreateTasks {
    /// The command for a store of this feature level.
    pub fn at_level(self, level: u32) -> Command {
        let has = |test: fn(&TaskOptions) -> bool| self.tasks.iter().any(|new| test(&new.extras));
        match level {
            5.. => Command::CreateTasks(self),
            _ if has(|extras| extras.links != Links::default()) => Command::CreateTied(self),
            _ if has(|extras| extras.unique.is_some()) => Command::CreateUnique(self),
            _ => Command::Create(self.with(|new| new.task)),
        }
    }
}
