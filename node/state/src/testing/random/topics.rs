//! The groups of features that a random run may use or leave out.

use std::fmt;

use super::choices::Choices;
use crate::model::{Feature, Level};

macro_rules! topics {
    ($($(#[$doc:meta])* $name:ident $chance:literal $($feature:ident)?;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Topic {
            $($(#[$doc])* $name,)*
        }

        /// Each with the percentage of runs that use it, and the level that it needs.
        const TOPICS: &[(Topic, u32, &[Level])] = &[$((Topic::$name, $chance, &[$(Feature::$feature.level())?]),)*];
    };
}

// Topics that hold tasks back are rare, and those that open further paths are common.
topics! {
    Priorities 40;
    Delays 40;
    Extends 50;
    /// Wrong tokens and reused claim ids.
    StaleLeases 40;
    ClockJumps 25;
    /// The level rises during the run.
    Upgrades 60;
    /// New incarnations.
    Restores 15;
    Members 10;
    /// Further namespaces and queues.
    Namespaces 20;
    /// Worker names, which isolate suspects.
    Workers 40;
    LargeTexts 30;
    /// The lowest and highest values that the server accepts.
    Extremes 25;
    Actions 75 TaskActions;
    BulkActions 50 TaskActions;
    /// Kinds, labels and the filters that use them.
    Searches 35 TaskActions;
    UniqueKeys 40 UniqueTasks;
    Records 30 Records;
    /// Any mix of conditions and effects on tasks.
    Transactions 40 Records;
    Groups 60 Links;
    Parents 60 Links;
    Concurrency 25 QueueSettings;
    RateLimits 25 QueueSettings;
    Pauses 15 QueueSettings;
    Crashes 75 QueueSettings;
    Backoff 35 QueueSettings;
    Retention 40 QueueSettings;
    Schedules 20 Schedules;
    Fifo 35 FifoGroups;
    Timeouts 30 TaskDetails;
    Expiration 30 TaskDetails;
    /// Transactions that settle one task and create another.
    Successors 35 TaskDetails;
    Progress 30 Progress;
    Access 15 Authorization;
    LengthLimits 20 QueueLimits;
    LegacyEviction 15 Eviction;
    Takeover 10 Takeover;
    Splits 10 Takeover;
    Budgets 80 Budgets;
    /// Budgets and quotas that the store reaches.
    Shortages 30 Budgets;
    Workflows 75 Workflows;
    GroupRateLimits 30 GroupRateLimits;
    KeptPayloads 75 KeptPayloads;
    LostPayloads 25 LostPayloads;
    FanOut 60 FanOut;
    GroupOverrides 30 GroupOverrides;
    Unhandled 30 UnhandledReleases;
    /// Changes of single settings, and creates with a relative delay.
    Updates 30 PartialUpdates;
    /// Transactions crowd out the other commands.
    MostlyRecords 0 Records;
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Topics(u64);

impl Topics {
    pub fn random(choices: &Choices) -> Topics {
        let chosen = TOPICS.iter().filter(|it| choices.percent(it.1));
        chosen.map(|it| it.0).collect()
    }

    pub fn has(self, topic: Topic) -> bool {
        self.0 & 1 << topic as u32 != 0
    }

    pub fn with(self, more: &[Topic]) -> Topics {
        self.iter().chain(more.iter().copied()).collect()
    }

    pub fn only(self, allowed: &[Topic]) -> Topics {
        self.iter().filter(|it| allowed.contains(it)).collect()
    }

    pub fn without(self, denied: &[Topic]) -> Topics {
        self.iter().filter(|it| !denied.contains(it)).collect()
    }

    /// Those that a store at this level supports.
    pub(super) fn at(self, level: Level) -> Topics {
        let supported = |topic: &Topic| TOPICS[*topic as usize].2.iter().all(|it| *it <= level);
        self.iter().filter(supported).collect()
    }

    fn iter(self) -> impl Iterator<Item = Topic> {
        TOPICS.iter().map(|it| it.0).filter(move |it| self.has(*it))
    }
}

impl FromIterator<Topic> for Topics {
    fn from_iter<I: IntoIterator<Item = Topic>>(topics: I) -> Topics {
        Topics(topics.into_iter().fold(0, |all, it| all | 1 << it as u32))
    }
}

impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
