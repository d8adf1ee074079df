//! Log entries and their commands. They are persisted as postcard, which is positional: only append variants and
//! fields.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{
    Claim, ConfigureQueue, Drain, Extend, ReserveMembers, ScheduleChange, Settle, TaskAction, Write,
};
use crate::format::{DecodeError, encode_into};
use crate::legacy::{LegacyCreate, LegacyCreateCommand};
use crate::model::{
    AccessRow, Budget, ByResource, Caller, CreateTasks, Creation, Encoded, Level, Links, Name,
    NewTask, Quotas, UniqueKey,
};

/// Enough for most commands, excluding payloads.
const COMMAND_BYTES: usize = 256;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Monotonic time that advances only while there is a leader. Leases use it.
    pub lease_time_ms: u64,
    /// The leader's wall clock. `not_before` and retention use it.
    pub wall_time_ms: u64,
    pub commands: Vec<Command>,
}

impl Entry {
    /// Encodes an entry from commands that are already encoded.
    pub fn assemble(
        lease_time_ms: u64,
        wall_time_ms: u64,
        commands: &[impl AsRef<[u8]>],
    ) -> Vec<u8> {
        // The header is three varints of at most ten bytes each.
        let lengths = commands.iter().map(|command| command.as_ref().len());
        let bytes = 30 + lengths.sum::<usize>();
        let head = (lease_time_ms, wall_time_ms, commands.len());
        let mut entry = Vec::with_capacity(bytes);
        encode_into(&head, &mut entry);
        for command in commands {
            entry.extend_from_slice(command.as_ref());
        }
        entry
    }

    /// The highest feature level that the entry sets, if any.
    pub fn feature_level(&self) -> Option<Level> {
        let levels = self.commands.iter().filter_map(|command| match command {
            Command::SetLevel(level) => Some(*level),
            _ => None,
        });
        levels.max()
    }

    /// Decodes only the lease time and wall time of an encoded entry.
    pub fn clocks(encoded: &[u8]) -> Result<(u64, u64), DecodeError> {
        postcard::take_from_bytes(encoded).map(|(clocks, _)| clocks)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Does nothing itself. It exists so that an entry advances the clocks and runs the timers.
    Tick,
    Create(LegacyCreate),
    Claim(Claim),
    Settle(Vec<Settle>),
    Extend(Extend),
    ReserveMembers(ReserveMembers),
    SetLevel(Level),
    Act(TaskAction),
    CreateUnique(#[serde(with = "LegacyCreateCommand::<Option<UniqueKey>>")] CreateTasks),
    Write(Write),
    // From feature level 3 on:
    CreateLinked(#[serde(with = "LegacyCreateCommand::<(Option<UniqueKey>, Links)>")] CreateTasks),
    ConfigureQueue(ConfigureQueue),
    Schedule(ScheduleChange),
    // From feature level 5 on:
    CreateTasks(CreateTasks),
    Report(Extend, String),
    /// Sets the access rules. `None` disables authorization.
    SetAccess(Option<Box<AccessRow>>),
    WithCaller(WithCaller),
    // From feature level 6 on:
    /// Allows a standby to take over. `None` withdraws the permission.
    SetTakeover(Option<Box<Encoded<v1::BackupDestination>>>),
    Drain(Drain),
    /// Deletes some rows of a namespace that has moved.
    DeleteNamespace(Name),
    Evict(super::Evict),
    // From feature level 7 on:
    SetBudgets(ByResource<Budget>),
    SetQuotas(Quotas),
    // From feature level 8 on:
    /// Dead-letters the tasks, by `seq`, whose payloads no member has intact.
    LosePayloads(Vec<u64>),
}

impl Command {
    pub fn content(&self) -> &Command {
        match self {
            Command::WithCaller(inner) => inner.command.content(),
            command => command,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let tasks = match self.content() {
            Command::CreateTasks(create) => create.tasks.iter().map(Creation::bytes).sum(),
            _ => 0,
        };
        let mut encoded = Vec::with_capacity(COMMAND_BYTES + tasks);
        encode_into(self, &mut encoded);
        encoded
    }

    /// The tasks that the command may create. Used to recover their payloads from the log.
    pub fn into_new_tasks(self) -> Vec<NewTask> {
        match self {
            Command::Create(create) => create.tasks,
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => create.with(|new| new.task).tasks,
            Command::Write(write) => write.new_tasks().cloned().collect(),
            Command::Schedule(change) => change.into_new_tasks(),
            Command::WithCaller(inner) => inner.command.into_new_tasks(),
            _ => Vec::new(),
        }
    }

    pub fn creates(&self) -> bool {
        matches!(
            self.content(),
            Command::Create(_)
                | Command::CreateUnique(_)
                | Command::CreateLinked(_)
                | Command::CreateTasks(_)
        )
    }
}

/// A command from a caller whose permissions do not cover every queue in the namespace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WithCaller {
    pub by: Caller,
    #[serde(deserialize_with = "crate::model::nested::deserialize")]
    pub command: Box<Command>,
}
