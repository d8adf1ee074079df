//! Feature levels, and what each of them changes. Code never compares a level with a number: it asks
//! `level.has(Feature::X)`. A level that has been released is frozen, so a new feature gets a new level.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A store's feature level, or the highest one that a build supports. Encodes as its number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u32);

impl Level {
    /// Reported for a member whose level is not known, and the default. Lower than any level of a store.
    pub const UNKNOWN: Level = Level(0);
    /// The level of a store that never raised it.
    pub const FIRST: Level = Level(1);
    /// The highest level that has been released. A higher one may still change.
    pub const FROZEN: Level = Level(10);
    /// The highest level that this version supports.
    pub const LATEST: Level = Level(10);
    /// From this level on, a store keeps its level after an upgrade, so that the upgrade can be reverted.
    pub const FIRST_HELD: Level = Level(6);

    #[inline]
    pub const fn has(self, feature: Feature) -> bool {
        self.0 >= feature.level().0
    }

    pub const fn next(self) -> Level {
        Level(self.0 + 1)
    }
}

impl From<u32> for Level {
    fn from(number: u32) -> Level {
        Level(number)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

macro_rules! features {
    ($($level:literal $name:ident $behaviour:literal;)*) => {
        /// A change to replicated behaviour, to what members exchange, or to their files.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Feature {
            $(#[doc = $behaviour] $name,)*
        }

        impl Feature {
            /// The lowest level that has this feature.
            #[inline]
            pub const fn level(self) -> Level {
                match self {
                    $(Feature::$name => Level($level),)*
                }
            }
        }

        $(const _: () = assert!(Level::LATEST.has(Feature::$name));)*
    };
}

features! {
    2 Records                "Key-value records, locks and transactions.";
    2 TaskActions            "Tasks can be cancelled, deleted and retried.";
    2 Snooze                 "A release can have a delay.";
    2 UniqueTasks            "A task can have a unique key.";
    2 ClusterLists           "Queues and members can be listed.";
    2 CommandBatches         "One forwarded request can hold several commands.";
    2 FreeFormNames          "Names may have capitals, `_` and `.`, and ids more than letters, digits and `._~-`.";
    2 DefaultAttemptsInApply "Apply fills in the default `attempts_max`. Before, the command held it.";
    2 DelayClock             "Wall time may go back, and delays have their own clock. Before, it waited to catch up.";
    2 RevisionPerCommand     "Each command has its own revision. Before, an entry's commands shared one.";
    2 LateSettles            "A worker may settle after its lease has expired, if nobody else has claimed the task.";
    2 LeaseExpirationBackoff "A task backs off after its lease expires. Before, it was available at once.";
    2 AvailableSince         "A task that becomes available again records when.";
    2 Redrive                "A discarded task keeps its payload and more of its error, and a resent create is rejected.";

    3 QueueSettings          "Queues have settings, and can be paused.";
    3 Links                  "Tasks can have a group, a parent and children.";
    3 Schedules              "Schedules create tasks.";
    3 ExtendedResponses      "A forwarded response carries the fields that were added after level 1.";
    3 ResendIgnoresDefault   "A resent create without `attempts_max` matches any value. Before, only a default.";

    4 ErrorHistory           "A task keeps its earlier errors. Before, only the last.";
    4 ResendComparesOptions  "A resent create must always have the same options, such as its group and parent.";
    4 RecountRetriedChildren "A retried child counts as unfinished again.";
    4 TransactionConcurrency "Concurrency limits cover late extends in a transaction.";
    4 ConvertRateWindows     "Recent starts are converted when a rate limit changes. Before, they were kept as they were.";

    5 Authorization          "Access rules, and commands that name their caller.";
    5 TaskDetails            "The log holds a task's protobuf message, with labels, timeouts, expiration and traces.";
    5 Progress               "An extend can report progress.";
    5 FifoGroups             "A queue can deliver each group in order.";
    5 DeleteQueue            "Queues can be deleted.";
    5 RunSchedule            "A schedule can be run on demand.";
    5 ProtobufResponses      "Members forward responses as protobuf messages. Before, by position.";
    5 TypedErrors            "Rejections and the store's own task errors are stored as codes. Before, as texts.";
    5 RemoveEmptyQueues      "Empty queues and namespaces are removed, and their ids reused. Before, they stayed.";
    5 RemoveEmptyLocks       "A record that only ever held a lock is deleted with its lease.";
    5 ExactRateLimits        "A rate limit records the times of starts. Before, it counted them in buckets.";
    5 StrictBackoffMax       "The maximum backoff also caps the first one. Before, the first one raised the maximum.";
    5 RequeueAtBack          "A requeued or overdue task goes to the back of its queue. Before, it went ahead.";
    5 ExtendByClaimLength    "An extend defaults to the claim's lease length. Before, to the task's.";
    5 ClaimIdPerQueue        "A resent claim returns only tasks of the queues that it names.";
    5 ResendComparesKey      "A resent create must have the same unique key.";
    5 SkipDuplicateCreates   "A transaction skips a create whose unique key another task holds.";
    5 RetainChildResults     "A child's result is retained until its parent finishes.";
    5 UncountLateChildren    "A discarded child that completes late no longer counts as failed.";
    5 TickEndsBackoff        "A schedule's tick retries the failed task that holds its unique key.";

    6 QueueLimits            "A queue can have a maximum length and size.";
    6 Eviction               "Finished tasks and tombstones are deleted early when memory is full.";
    6 Takeover               "A store can drain and seal itself, or some namespaces, for a standby.";
    6 StrictFifo             "A FIFO group runs one task at a time. Before, an earlier task could run beside a later one.";
    6 EagerExpiration        "A task expires on time, frees its unique key and can be retried. Before, only a claim expired it.";
    6 TransactionProgress    "An extend in a transaction can report progress.";

    7 SealHashes             "A seal records the state hash, which the primary publishes for its successor to compare.";
    7 FailoverEndsDrain      "A failover ends the drain of an earlier switchover. Before, it waited for that drain.";
    7 Budgets                "Memory and storage budgets, and quotas, replace the fixed store-wide limits.";
    7 LargeRecords           "A record's value may have 1 MiB. Before, 256 KiB.";
    7 PredecessorSearch      "A member can search its bucket for predecessors, whatever the store's own level.";
    7 SearchActions          "A bulk action can select tasks by group, error and time of failure.";
    7 CountDeletedTasks      "The response to a forwarded queue deletion has the number of deleted tasks.";
    7 Checkpoints            "Payloads are written once, to payload files. Before, into every snapshot.";
    7 StaleLogSectors        "A reused log segment keeps its old sectors until they are overwritten. Before, it was zeroed.";
    7 CrashIsolation         "A worker runs only one task at a time whose leases have expired repeatedly.";

    8 OutcomeTiers           "Outcomes of transactions leave room for workers. Before, any could use up the workers' share.";
    8 EvictOldFirst          "A namespace loses recent tasks last in all its queues. Before, only within the largest.";
    8 ExpirationErrors       "Every lease expiration is recorded as an error. Before, only the last.";
    8 LostPayloads           "A task whose payload no member has intact is dead-lettered.";
    8 Workflows              "A task can require its children to succeed, and an action can apply to a whole workflow.";
    8 GroupRateLimits        "A queue can limit the rate of each group.";
    8 KeptPayloads           "A queue can keep the payloads of completed tasks.";
    8 AttemptStarts          "An attempt records its start and its worker.";
    8 WorkerLists            "The leader lists workers, and has a day of samples of each queue.";

    9 FanOut                 "A step can share the children of another, and a cleanup step passes their failure on.";
    9 FinalCancels           "A cancel of a stopped or dead-lettered step holds. Before, a redrive undid it.";
    9 NeededResults          "A deleted result stops the steps that read it, and a routine delete spares it.";
    9 StepBudget             "Steps that stop or resume count against the work limit of their entry.";
    9 GroupOverrides         "A group can have its own limits, and can be paused.";
    9 UnhandledReleases      "A worker can return a task of an unknown kind without starting it.";
    9 RateWindowShortage     "A full namespace names the rate limit windows of groups. Before, it counted them as tasks.";
    9 RunWithoutPayload      "A running task whose payload is lost can finish its attempt. Before, it was dead-lettered.";
    9 ExtendedAccess         "Access rules can have OIDC users and groups, namespace patterns and the Monitor permission.";
    9 LogErasure             "A quiet member empties its log. Before, an empty log meant a new store.";

    10 WorkflowMembership    "A step records its workflow, and housekeeping keeps what a live workflow needs.";
    10 WorkflowActions       "Any cancel takes a dead-lettered step, and nothing runs a pending cleanup step early.";
    10 WorkflowStatus        "Responses have a workflow's status, and say what an action left of a workflow.";
    10 PinnedGroupPeriods    "A group's own rate limit keeps its period. Before, it followed changes of the queue's.";
    10 ExtraAudiences        "An OIDC provider can have several audiences.";
    10 GrowingLog            "A member lengthens its log's files as the store grows. Before, their size was fixed.";
}
