//! What each feature level changes, as far as code depends on it. A level that has been released is frozen, so a new
//! feature gets a new level.
//!
//! No member serves below `Level::FIRST_SERVED`, but it replays logs and loads snapshots of every level. A log holds
//! requests, not results, so an entry must be applied by the rules of its own level, or acknowledged writes are lost.

use taskstore_proto::level::{Gated, Level};

macro_rules! features {
    ($($level:literal $name:ident $behaviour:literal;)*) => {
        /// A change to replicated behaviour, or to the files that hold the state.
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

        impl Gated for Feature {
            #[inline]
            fn level(self) -> Level {
                Feature::level(self)
            }
        }

        $(const _: () = assert!($level <= Level::LATEST.0);)*
    };
}

features! {
    2 Records                "Key-value records, locks and transactions.";
    2 TaskActions            "Tasks can be cancelled, deleted and retried.";
    2 Snooze                 "A release can have a delay.";
    2 UniqueTasks            "A task can have a unique key.";
    2 DefaultAttemptsInApply "Apply fills in the default `max_attempts`. Before, the command held it.";
    2 DelayClock             "Wall time may go back, and delays have their own clock. Before, it waited to catch up.";
    2 RevisionPerCommand     "Each command has its own revision. Before, an entry's commands shared one.";
    2 LateSettles            "A worker may settle after its lease has expired, if nobody else has claimed the task.";
    2 LeaseExpirationBackoff "A task backs off after its lease expires. Before, it was available at once.";
    2 AvailableSince         "A task that becomes available again records when.";
    2 Redrive                "A discarded task keeps its payload and more of its error, and a resent create is rejected.";

    3 QueueSettings          "Queues have settings, and can be paused.";
    3 Links                  "Tasks can have a group, a parent and children.";
    3 Schedules              "Schedules create tasks.";
    3 ResendIgnoresDefault   "A resent create without `max_attempts` matches any value. Before, only a default.";

    4 ErrorHistory           "A task keeps its earlier errors. Before, only the last.";
    4 ResendComparesOptions  "A resent create must always have the same options, such as its group and parent.";
    4 RecountRetriedChildren "A retried child counts as unfinished again.";
    4 TransactionConcurrency "Concurrency limits cover late extends in a transaction.";
    4 ConvertRateWindows     "Recent starts are converted when a rate limit changes. Before, they were kept as they were.";

    5 Authorization          "Access rules, and commands that name their caller.";
    5 TaskDetails            "The log holds a task's protobuf message, with labels, timeouts, expiration and traces.";
    5 Progress               "An extend can report progress.";
    5 FifoGroups             "A queue can deliver each group in order.";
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
    7 SearchActions          "A bulk action can select tasks by group, error and time of failure.";
    7 Checkpoints            "Payloads are written once, to payload files. Before, into every snapshot.";
    7 CrashIsolation         "A worker runs only one task at a time whose leases have expired repeatedly.";

    8 OutcomeTiers           "Outcomes of transactions leave room for workers. Before, any could use up the workers' share.";
    8 EvictOldFirst          "A namespace loses recent tasks last in all its queues. Before, only within the largest.";
    8 ExpirationErrors       "Every lease expiration is recorded as an error. Before, only the last.";
    8 LostPayloads           "A task whose payload no member has intact is dead-lettered.";
    8 Workflows              "A task can require its children to succeed, and an action can apply to a whole workflow.";
    8 GroupRateLimits        "A queue can limit the rate of each group.";
    8 KeptPayloads           "A queue can keep the payloads of completed tasks.";
    8 AttemptStarts          "An attempt records its start and its worker.";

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

    11 PartialUpdates        "A command can change single settings of a queue or group, or only a schedule's pause.";
    11 RelativeDelays        "A resent create with `delay_ms` matches the first. Before, their times had to be equal.";
    11 CancelDeadLetters     "A cancel takes any dead letter. Before, only a step.";
    11 SkipExpired           "A bulk retry can skip expired tasks.";
    11 GuardedActions        "An action can leave alone the tasks that have changed since a revision.";
    11 ProgressClearsSuspects "New progress ends a task's crash isolation, and an isolated task has its own phase.";
    11 SqsRedelivery         "A message that an SQS consumer does not delete returns at once, however often it was received.";
    11 AddToEmptyLocks       "An add counts from 0 on a record that an ephemeral lock created. Before, it was rejected.";
    11 ValueDigests          "A large value is hashed once, apart from its record's lease, and is never a number.";
    11 ReplacedSteps         "A parent keeps waiting while one child replaces another. Before, it moved on and back.";
    11 ShortStopReasons      "A stopped step looks for the cause through a limited number of cleanup steps.";
    11 WorkflowRules         "New dependencies follow `model::Step`, and are created atomically. Before, `legacy_workflows`.";
}
