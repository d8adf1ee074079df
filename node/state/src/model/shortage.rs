//! Why a namespace has no space. Persisted as postcard: only append variants and fields.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::{Name, Resource, TaskId};

/// What a namespace uses its space for. Everything but history is protected: it is never deleted for space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum Part {
    #[display("unfinished tasks")]
    Tasks,
    /// Includes cancelled tasks, which can be retried too.
    #[display("dead letters")]
    DeadLetters,
    #[display("results that workflows keep")]
    Results,
    #[display("records")]
    Records,
    #[display("queues and schedules")]
    Definitions,
    #[display("leases")]
    Leases,
    #[display("outcomes of recent transactions")]
    Outcomes,
    #[display("history")]
    History,
    // From feature level 9 on:
    #[display("rate limit windows of groups")]
    GroupWindows,
    #[display("settings of single groups")]
    GroupOverrides,
}

impl Part {
    pub const COUNT: usize = Part::GroupOverrides as usize + 1;
    pub const PROTECTED: [Part; Part::COUNT - 1] = [
        Part::Tasks,
        Part::DeadLetters,
        Part::Results,
        Part::Records,
        Part::Definitions,
        Part::Leases,
        Part::Outcomes,
        Part::GroupWindows,
        Part::GroupOverrides,
    ];

    fn remedy(self) -> &'static str {
        match self {
            Part::Tasks => "add workers or delete tasks",
            Part::DeadLetters => "retry or delete them",
            Part::Results => "finish or delete those workflows",
            Part::Records | Part::Definitions => "delete some",
            Part::Leases | Part::Outcomes | Part::History => "retry later",
            Part::GroupWindows => "wait until they end, shorten the rate limit period",
            Part::GroupOverrides => "resume groups and reset their limits",
        }
    }
}

/// What sets a namespace's limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum LimitCause {
    #[display("quota")]
    Quota,
    #[display("store")]
    Store,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortage {
    pub namespace: Name,
    pub resource: Resource,
    pub cause: LimitCause,
    pub used_bytes: u64,
    pub limit_bytes: u64,
    /// What all other namespaces use.
    pub others_bytes: u64,
    pub largest: (Part, u64),
    /// The request fits once the outcomes of recent transactions have expired.
    pub is_temporary: bool,
    /// The task that awaits the result that does not fit.
    pub parent: Option<TaskId>,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (resource, limit) = (self.resource, Size(self.limit_bytes));
        let namespace = &self.namespace;
        let allowance = match self.cause {
            LimitCause::Quota => format!("{resource} quota of {limit}"),
            LimitCause::Store => format!("{limit} share of the store's {resource}"),
        };
        let (part, bytes) = self.largest;
        let is_crowded_out = self.cause == LimitCause::Store && self.others_bytes > self.used_bytes;
        if is_crowded_out && !self.is_temporary {
            let others = Size(self.others_bytes);
            write!(
                f,
                "namespace {namespace} is at its {allowance}, because other namespaces use {others}; free space in them"
            )?;
        } else if self.used_bytes < self.limit_bytes / 2 && !self.is_temporary {
            write!(
                f,
                "the request does not fit into the {allowance} of namespace {namespace}; make it smaller"
            )?;
        } else {
            let (bytes, remedy) = (Size(bytes), part.remedy());
            write!(
                f,
                "namespace {namespace} is at its {allowance}, with {bytes} of {part}; {remedy}"
            )?;
        }
        f.write_str(match (self.cause, resource) {
            (LimitCause::Quota, _) => ", or raise spec.quotas",
            (LimitCause::Store, Resource::Memory) => ", or raise the members' memory limit",
            (LimitCause::Store, Resource::Storage) => ", or expand the members' volumes",
        })?;
        match &self.parent {
            Some(parent) => write!(f, " (task {parent} awaits this result)"),
            None => Ok(()),
        }
    }
}

struct Size(u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 >> 20 {
            0..10 => write!(f, "{} KiB", self.0 >> 10),
            mib => write!(f, "{mib} MiB"),
        }
    }
}
