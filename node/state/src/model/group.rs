//! The settings of a single group, which override those of its queue.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{DelayTime, EffectiveGroupSettings, Encoded, QueueId};

/// Only a group that has its own limits or is paused has this row. Persisted as postcard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct GroupRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub limits: Encoded<v1::GroupSettings>,
    pub pause: Pause,
}

/// Ordered by length.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Pause {
    #[default]
    None,
    Until(DelayTime),
    UntilResumed,
}

/// The part of a `GroupRow` that dispatch needs. A limit of 0 selects the queue's.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct GroupOverride {
    max_concurrency: u32,
    rate_limit: u32,
    is_paused: bool,
}

impl GroupRow {
    pub(crate) fn is_default(&self) -> bool {
        self.to_override() == GroupOverride::default()
    }

    pub(crate) fn to_override(&self) -> GroupOverride {
        GroupOverride {
            max_concurrency: self.limits.0.max_concurrency,
            rate_limit: self.limits.0.rate_limit,
            is_paused: self.pause != Pause::None,
        }
    }
}

impl GroupOverride {
    pub fn apply(self, queue: EffectiveGroupSettings) -> EffectiveGroupSettings {
        EffectiveGroupSettings {
            max_concurrency: match self.max_concurrency {
                own @ 1.. if !queue.ordered => own.into(),
                _ => queue.max_concurrency,
            },
            rate_limit: match self.rate_limit {
                _ if self.is_paused => 0,
                0 => queue.rate_limit,
                own => own.into(),
            },
            ordered: queue.ordered,
        }
    }
}

/// A group's position in the fair queuing rotation: the revision at which it joined or was last served, and that task's
/// position in its claim. The lowest goes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Turn {
    pub revision: u64,
    pub position: u32,
}

impl Turn {
    pub const LAST: Turn = Turn {
        revision: u64::MAX,
        position: u32::MAX,
    };
}

/// A group has this row while it has unfinished tasks. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub turn: Turn,
}
