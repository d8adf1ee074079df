// Code generated from the .proto files by `cargo xtask generate`. DO NOT EDIT.

package taskstore

import (
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// State is a task's state. A newer store may report other values.
type State string

// Delayed until a later time.
const StateScheduled State = "SCHEDULED"

// Ready to be claimed.
const StateAvailable State = "AVAILABLE"

// Leased to a worker.
const StateRunning State = "RUNNING"

// Waiting for its next attempt.
const StateRetryable State = "RETRYABLE"

const StateCompleted State = "COMPLETED"

// The dead-letter state: the task ran out of attempts, expired, or was discarded by its worker. Run
// redrives it.
const StateDiscarded State = "DISCARDED"

const StateCancelled State = "CANCELLED"

// Waiting for its dependencies: the tasks that name it as their parent.
const StatePending State = "PENDING"

// Cause is why a task or an attempt has failed. A newer store may report other values.
type Cause string

// No worker started the task before its expiration.
const CauseExpired Cause = "EXPIRED"

// The attempt exceeded its timeout.
const CauseTimedOut Cause = "TIMED_OUT"

// The worker did not renew its lease.
const CauseLeaseExpired Cause = "LEASE_EXPIRED"

// The payload is damaged on every member.
const CausePayloadLost Cause = "PAYLOAD_LOST"

// No worker has a handler for the task's kind.
const CauseNoHandler Cause = "NO_HANDLER"

// The producer did not release a held task.
const CauseNotReleased Cause = "NOT_RELEASED"

// A request cancelled the task, or a later step.
const CauseCancelled Cause = "CANCELLED"

// A task with the same unique key replaced it.
const CauseReplaced Cause = "REPLACED"

// An earlier step did not complete.
const CauseFailedStep Cause = "FAILED_STEP"

// Wait is why an unfinished task is not running. A newer store may report other values.
type Wait string

// The task is next in line, and no worker has claimed it yet.
const WaitWorker Wait = "WORKER"

// The task is delayed.
const WaitTime Wait = "TIME"

// The retry backoff or release delay has not elapsed.
const WaitRetry Wait = "RETRY"

// The task has unfinished dependencies.
const WaitChildren Wait = "CHILDREN"

// The queue or the task's group is paused.
const WaitPause Wait = "PAUSE"

// The queue is at its concurrency limit, or the task has `namespace_full`.
const WaitQueueLimit Wait = "QUEUE_LIMIT"

// The task's group is at its concurrency limit.
const WaitGroupLimit Wait = "GROUP_LIMIT"

// The queue or the task's group is at its rate limit.
const WaitRate Wait = "RATE"

// Other tasks are ahead in the queue.
const WaitTurn Wait = "TURN"

// Crash isolation: the task's leases keep expiring, and each worker that asked already runs another
// such task.
const WaitIsolation Wait = "ISOLATION"

// WorkflowStatus is a workflow's status. A newer store may report other values.
type WorkflowStatus string

// Unfinished, with a step that is retrying or dead-lettered.
const WorkflowStatusFailing WorkflowStatus = "FAILING"

// Unfinished.
const WorkflowStatusRunning WorkflowStatus = "RUNNING"

// It reached its end, and steps that always run have handled any failures.
const WorkflowStatusCompleted WorkflowStatus = "COMPLETED"

// A dead-lettered step can still be retried.
const WorkflowStatusStuck WorkflowStatus = "STUCK"

// Somebody cancelled a step.
const WorkflowStatusCancelled WorkflowStatus = "CANCELLED"

// It cannot resume.
const WorkflowStatusFailed WorkflowStatus = "FAILED"

// Options are the options of a new task. All are optional.
type Options struct {
	// Task id, which makes the create idempotent: 1 to 128 bytes, no control characters. Defaults to a new
	// UUIDv7.
	ID string

	// Application-defined task type. At most 128 bytes, no control characters.
	Kind string

	// Media type of the payload, such as application/json. At most 128 bytes, no control characters.
	ContentType string

	// Priority: lower values are claimed first. At most 9.
	Priority *int

	// Time until which the task is delayed; zero means no delay.
	NotBefore time.Time

	// Lease duration; 0 means the default of 30 s. 0, or 100 to 86,400,000 ms.
	Lease time.Duration

	// Maximum attempts before the task is dead-lettered; 0 means the queue's setting (by default 40, over
	// about 28 hours). At most 1,000.
	MaxAttempts int

	// Deduplication key: if a task with this key is already waiting in the queue, nothing is created and
	// the response has that task's id. At most 128 bytes, no control characters.
	UniqueKey string

	// Also deduplicate against a running task with the same unique key.
	UniqueRunning bool

	// Cancel a waiting task with the same unique key, and create this one instead (debouncing).
	Replace bool

	// Group for fair queuing, such as a tenant id. A queue serves its groups round-robin, and can limit
	// their concurrency or keep each in FIFO order. At most 128 bytes, no control characters.
	Group string

	// Dependency: the id of a task that runs once this task and its other children have completed. The
	// parent must already be pending, or come earlier in the same request.
	Parent string

	// Labels for listing tasks and for bulk actions, such as "customer=7". At most 8 items. Each at most
	// 128 bytes, no control characters.
	Labels []string

	// Timeout: an attempt that runs longer fails, even if its lease is extended; 0 means no timeout.
	Timeout time.Duration

	// Time of the task's expiration: it is dead-lettered if no worker has started it by then; zero means
	// never.
	ExpiresAt time.Time

	// Ignored from feature level 11 on, where it is the default: run only if all children complete.
	NeedsSuccess bool

	// Cleanup step: run even if a child fails or the workflow is cancelled, and pass that failure on to
	// the parent. Excludes always and an expiration.
	Cleanup bool

	// Fan-out: the id of a parallel step of the same workflow, whose children this task also waits for.
	// That step must come earlier in the same transaction, and its children later.
	WaitsWith string

	// Delay, counted from the first create with this id, so a repeated create is idempotent. Excludes
	// not_before_ms. At most 3,650 days.
	Delay time.Duration

	// Run even if a child fails, and handle that failure, so that the parent runs too.
	Always bool

	// Keep the parent waiting while its other children are created. Run releases the task, and it is
	// dead-lettered if its delay ends first. Requires parent and a delay.
	Held bool

	// Trace context: the W3C traceparent header.
	Traceparent string

	// Trace context: the W3C tracestate header.
	Tracestate string
}

func readOptions(w *v1.NewTask) (m Options) {
	if w == nil {
		return m
	}
	m.ID = w.ID
	m.Kind = w.Kind
	m.ContentType = w.ContentType
	m.Priority = new(w.Priority)
	m.NotBefore = time.Time(w.NotBeforeMs)
	m.Lease = time.Duration(w.LeaseMs)
	m.MaxAttempts = w.MaxAttempts
	m.UniqueKey = w.UniqueKey
	m.UniqueRunning = w.UniqueRunning
	m.Replace = w.Replace
	m.Group = w.Group
	m.Parent = w.Parent
	m.Labels = w.Labels
	m.Timeout = time.Duration(w.TimeoutMs)
	m.ExpiresAt = time.Time(w.ExpiresMs)
	m.NeedsSuccess = w.NeedsSuccess
	m.Cleanup = w.Cleanup
	m.WaitsWith = w.WaitsWith
	m.Delay = time.Duration(w.DelayMs)
	m.Always = w.Always
	m.Held = w.Held
	m.Traceparent = w.Traceparent
	m.Tracestate = w.Tracestate
	return m
}

func (m *Options) wire() (w v1.NewTask) {
	w.ID = m.ID
	w.Kind = m.Kind
	w.ContentType = m.ContentType
	w.Priority = orZero(m.Priority)
	w.NotBeforeMs = v1.Time(m.NotBefore)
	w.LeaseMs = v1.Duration(m.Lease)
	w.MaxAttempts = m.MaxAttempts
	w.UniqueKey = m.UniqueKey
	w.UniqueRunning = m.UniqueRunning
	w.Replace = m.Replace
	w.Group = m.Group
	w.Parent = m.Parent
	w.Labels = m.Labels
	w.TimeoutMs = v1.Duration(m.Timeout)
	w.ExpiresMs = v1.Time(m.ExpiresAt)
	w.NeedsSuccess = m.NeedsSuccess
	w.Cleanup = m.Cleanup
	w.WaitsWith = m.WaitsWith
	w.DelayMs = v1.Duration(m.Delay)
	w.Always = m.Always
	w.Held = m.Held
	w.Traceparent = m.Traceparent
	w.Tracestate = m.Tracestate
	return w
}

// Created is the result of a create.
type Created struct {
	ID string

	Revision uint64

	// True if nothing was created: the request was a retry, or was deduplicated by its unique_key.
	Existed bool
}

func readCreated(w *v1.CreateResponse) (m Created) {
	if w == nil {
		return m
	}
	m.ID = w.ID
	m.Revision = w.Revision
	m.Existed = w.Existed
	return m
}

// TaskInfo is a task as the store has it. Payload and result are not decoded.
type TaskInfo struct {
	Namespace string

	Queue string

	ID string

	Kind string

	RawPayload []byte

	ContentType string

	Priority int

	// Time until which the task is delayed.
	NotBefore time.Time

	// Lease duration.
	Lease time.Duration

	// Maximum attempts before the task is dead-lettered.
	MaxAttempts int

	// Current state. DISCARDED is the dead-letter state.
	State State

	// Number of failed attempts, plus the one that is running or has succeeded.
	Attempts int

	// Number of lease expirations.
	LeaseExpirations int

	// Time at which the task was created.
	CreatedAt time.Time

	// Time at which the task finished.
	FinishedAt time.Time

	// Fencing token of the current or most recent lease.
	LeaseToken uint64

	RawResult []byte

	// Error of the last failed attempt.
	Error string

	PayloadBytes uint64

	// Log position of the task's last change. It increases with every change.
	Revision uint64

	Group string

	// Id of the task that depends on this one.
	Parent string

	// Dependencies: the number of unfinished tasks that name this one as their parent.
	Children int

	// Number of children that were dead-lettered, cancelled or deleted.
	ChildrenFailed int

	// Why an unfinished task is not running, such as PAUSE or RATE.
	WaitsFor Wait

	// Time before which the task cannot run, if known.
	WaitsUntil time.Time

	// The last five errors, oldest first. All but the one in `error` are truncated to 1 KiB. When a store
	// has very many failed tasks, the oldest lose this history.
	Errors []FailedAttempt

	// Name of the worker that holds the lease. Empty unless the task is running.
	Worker string

	// Last reported progress. The next attempt receives it, and can resume from there.
	Progress string

	Labels []string

	// Timeout of each attempt; 0 means no timeout.
	Timeout time.Duration

	// Time of the task's expiration: it is dead-lettered if no worker has started it by then; zero means
	// never.
	ExpiresAt time.Time

	// Whether the task runs only if all its children complete.
	NeedsSuccess bool

	// Time at which the latest attempt started, if known.
	StartedAt time.Time

	// Name of the worker of the latest attempt, once that has ended.
	LastWorker string

	// Whether the task waits because its namespace has no space for another lease, until a running task
	// ends.
	NamespaceFull bool

	// Whether the task is a cleanup step, which passes the failure of a child on to its parent.
	Cleanup bool

	// Id of the parallel step whose children this task shares.
	WaitsWith string

	// Whether the task is a workflow step: it has a parent or children.
	Step bool

	// How long the task has been delayed because workers had no handler for its kind. A store that
	// supports `unhandled` releases sets it on every claimed task.
	Unhandled *time.Duration

	// Whether the task runs even if a child fails, and handles that failure.
	Always bool

	// Whether the step has been cancelled, and still waits for its worker to let go or for its children to
	// end.
	Cancelling bool

	// Why the task was cancelled, or else what caused its `error`.
	Cause Cause

	// With the cause FAILED_STEP, the id of the step that failed.
	FailedStep string

	// Whether the step has failed for good, because a later step has started or its workflow has closed.
	StepFinal bool

	Traceparent string

	Tracestate string
}

func readTaskInfo(w *v1.Task) (m TaskInfo) {
	if w == nil {
		return m
	}
	m.Namespace = w.Namespace
	m.Queue = w.Queue
	m.ID = w.ID
	m.Kind = w.Kind
	m.RawPayload = w.Payload
	m.ContentType = w.ContentType
	m.Priority = w.Priority
	m.NotBefore = time.Time(w.NotBeforeMs)
	m.Lease = time.Duration(w.LeaseMs)
	m.MaxAttempts = w.MaxAttempts
	m.State = State(w.State)
	m.Attempts = w.Attempts
	m.LeaseExpirations = w.LeaseExpirations
	m.CreatedAt = time.Time(w.CreatedMs)
	m.FinishedAt = time.Time(w.FinishedMs)
	m.LeaseToken = w.LeaseToken
	m.RawResult = w.Result
	m.Error = w.Error
	m.PayloadBytes = w.PayloadBytes
	m.Revision = w.Revision
	m.Group = w.Group
	m.Parent = w.Parent
	m.Children = w.Children
	m.ChildrenFailed = w.ChildrenFailed
	m.WaitsFor = Wait(w.WaitsFor)
	m.WaitsUntil = time.Time(w.WaitsUntilMs)
	m.Errors = readAll(w.Errors, readFailedAttempt)
	m.Worker = w.Worker
	m.Progress = w.Progress
	m.Labels = w.Labels
	m.Timeout = time.Duration(w.TimeoutMs)
	m.ExpiresAt = time.Time(w.ExpiresMs)
	m.NeedsSuccess = w.NeedsSuccess
	m.StartedAt = time.Time(w.StartedMs)
	m.LastWorker = w.LastWorker
	m.NamespaceFull = w.NamespaceFull
	m.Cleanup = w.Cleanup
	m.WaitsWith = w.WaitsWith
	m.Step = w.Step
	m.Unhandled = (*time.Duration)(w.UnhandledMs)
	m.Always = w.Always
	m.Cancelling = w.Cancelling
	m.Cause = Cause(w.Cause)
	m.FailedStep = w.FailedStep
	m.StepFinal = w.StepFinal
	m.Traceparent = w.Traceparent
	m.Tracestate = w.Tracestate
	return m
}

// FailedAttempt is the error of a failed attempt.
type FailedAttempt struct {
	// Time at which the attempt failed.
	FailedAt time.Time

	Message string

	// Time at which the attempt started, if known.
	StartedAt time.Time

	// Name of the attempt's worker.
	Worker string

	// What caused the error.
	Cause Cause
}

func readFailedAttempt(w *v1.TaskError) (m FailedAttempt) {
	if w == nil {
		return m
	}
	m.FailedAt = time.Time(w.FailedMs)
	m.Message = w.Message
	m.StartedAt = time.Time(w.StartedMs)
	m.Worker = w.Worker
	m.Cause = Cause(w.Cause)
	return m
}

// QueueInfo is a queue with its settings and task counts.
type QueueInfo struct {
	Namespace string

	Queue string

	Paused bool

	// Queue settings.
	Settings QueueConfig

	Stats QueueStats
}

func readQueueInfo(w *v1.Queue) (m QueueInfo) {
	if w == nil {
		return m
	}
	m.Namespace = w.Namespace
	m.Queue = w.Queue
	m.Paused = w.Paused
	m.Settings = readQueueConfig(w.Settings)
	m.Stats = readQueueStats(w.Stats)
	return m
}

// QueueConfig has a queue's settings. 0 stands for the default, which is unlimited unless stated
// otherwise.
type QueueConfig struct {
	// Maximum attempts before a task is dead-lettered, for new tasks that don't set their own. Defaults to
	// 40. At most 1,000.
	MaxAttempts int

	// Maximum lease expirations before a task is dead-lettered. Defaults to 5, or to the task's maximum
	// attempts if that is higher. At most 1,000.
	MaxLeaseExpirations int

	// Initial backoff: the delay after the first failure, doubled after each further one. Defaults to 1
	// second. At most 3,650 days.
	BackoffInitial time.Duration

	// Maximum backoff between attempts. Defaults to 1 hour. At most 3,650 days.
	BackoffMax time.Duration

	// Concurrency limit: the maximum number of running tasks, across all workers.
	MaxConcurrency int

	// Concurrency limit per group: the maximum number of running tasks in each group.
	MaxGroupConcurrency int

	// Rate limit: the maximum number of attempts started per period, in a sliding window. At most
	// 1,000,000.
	RateLimit int

	// Rate limit period. Defaults to 1 second. At most 1 day.
	RatePeriod time.Duration

	// Retention: how long completed tasks are kept. Defaults to 1 day. A nearly full store removes them
	// sooner. At most 90 days.
	Retention time.Duration

	// Retention count: how many completed tasks are kept for longer than a minute. Defaults to the
	// maximum. At most 1,000,000.
	RetentionCount uint64

	// FIFO groups: run each group's tasks one at a time, in creation order. A failed task blocks its group
	// until it finishes. Can be changed only while the queue has no unfinished tasks.
	Ordered bool

	// Queue length limit: the maximum number of unfinished tasks, including running ones. A create that
	// would exceed it is rejected with QUEUE_FULL; retries and redrives never are.
	MaxLength uint64

	// Queue size limit: the maximum total payload size of the unfinished tasks. A create that would exceed
	// it is rejected with QUEUE_FULL, or with TOO_LARGE if its payload alone does.
	MaxBytes uint64

	// Rate limit per group: the maximum number of attempts that each group starts per period, in a sliding
	// window. At most 1,000,000.
	GroupRateLimit int

	// Period of the rate limit per group. Defaults to 1 second. At most 1 day.
	GroupRatePeriod time.Duration

	// Keep the payloads of tasks that complete from now on, so that they can be searched and run again.
	// They take only spare storage, and are the first history to be evicted.
	KeepPayloads bool
}

func readQueueConfig(w *v1.QueueSettings) (m QueueConfig) {
	if w == nil {
		return m
	}
	m.MaxAttempts = w.MaxAttempts
	m.MaxLeaseExpirations = w.MaxLeaseExpirations
	m.BackoffInitial = time.Duration(w.BackoffInitialMs)
	m.BackoffMax = time.Duration(w.BackoffMaxMs)
	m.MaxConcurrency = w.MaxConcurrency
	m.MaxGroupConcurrency = w.MaxGroupConcurrency
	m.RateLimit = w.RateLimit
	m.RatePeriod = time.Duration(w.RatePeriodMs)
	m.Retention = time.Duration(w.RetentionMs)
	m.RetentionCount = w.RetentionCount
	m.Ordered = w.Ordered
	m.MaxLength = w.MaxLength
	m.MaxBytes = w.MaxBytes
	m.GroupRateLimit = w.GroupRateLimit
	m.GroupRatePeriod = time.Duration(w.GroupRatePeriodMs)
	m.KeepPayloads = w.KeepPayloads
	return m
}

// QueueStats are a queue's task counts by state, and its totals.
type QueueStats struct {
	Scheduled uint64

	Available uint64

	Running uint64

	Retryable uint64

	// Completed tasks that are still retained.
	Completed uint64

	// Dead-lettered tasks that are still retained.
	Discarded uint64

	// Tasks created since the queue was first used. The other totals cover the same period.
	CreatedTotal uint64

	CompletedTotal uint64

	// Failed attempts.
	FailedTotal uint64

	// Lease expirations.
	LeaseExpirationsTotal uint64

	DiscardedTotal uint64

	PayloadBytes uint64

	// Queue latency: how long the oldest available task has been claimable.
	OldestAvailable time.Duration

	Cancelled uint64

	Pending uint64

	// Total payload size of the unfinished tasks, which the queue's `max_bytes` limits.
	UnfinishedBytes uint64

	// Available tasks that more workers could start now. It excludes those that a pause, a concurrency
	// limit, a rate limit or the order of their group holds back. Scale workers by this count.
	Startable uint64
}

func readQueueStats(w *v1.QueueStatsResponse) (m QueueStats) {
	if w == nil {
		return m
	}
	m.Scheduled = w.Scheduled
	m.Available = w.Available
	m.Running = w.Running
	m.Retryable = w.Retryable
	m.Completed = w.Completed
	m.Discarded = w.Discarded
	m.CreatedTotal = w.CreatedTotal
	m.CompletedTotal = w.CompletedTotal
	m.FailedTotal = w.FailedTotal
	m.LeaseExpirationsTotal = w.LeaseExpirationsTotal
	m.DiscardedTotal = w.DiscardedTotal
	m.PayloadBytes = w.PayloadBytes
	m.OldestAvailable = time.Duration(w.OldestAvailableMs)
	m.Cancelled = w.Cancelled
	m.Pending = w.Pending
	m.UnfinishedBytes = w.UnfinishedBytes
	m.Startable = w.Startable
	return m
}

// ListedQueue is a queue in a listing.
type ListedQueue struct {
	Namespace string

	Queue string

	Stats QueueStats

	Paused bool

	// Whether the queue has non-default settings.
	HasSettings bool

	// Queue length limit; 0 means unlimited.
	MaxLength uint64

	// Queue size limit; 0 means unlimited.
	MaxBytes uint64

	// Whether tasks are available, none is running, and no worker has claimed recently, although the queue
	// is not paused.
	NoWorker bool
}

func readListedQueue(w *v1.ListedQueue) (m ListedQueue) {
	if w == nil {
		return m
	}
	m.Namespace = w.Namespace
	m.Queue = w.Queue
	m.Stats = readQueueStats(w.Stats)
	m.Paused = w.Paused
	m.HasSettings = w.HasSettings
	m.MaxLength = w.MaxLength
	m.MaxBytes = w.MaxBytes
	m.NoWorker = w.NoWorker
	return m
}

// GroupInfo is a group with its own settings and task counts.
type GroupInfo struct {
	Group string

	// The group's own limits.
	Settings GroupConfig

	Paused bool

	// Time at which a timed pause ends.
	PausedUntil time.Time

	// Number of unfinished tasks, including the available and running ones.
	Unfinished uint64

	Available uint64

	Running uint64

	// Why its available tasks are not running. Unspecified if it has none and is not paused.
	WaitsFor Wait

	// Time before which they cannot run, if known.
	WaitsUntil time.Time
}

func readGroupInfo(w *v1.Group) (m GroupInfo) {
	if w == nil {
		return m
	}
	m.Group = w.Group
	m.Settings = readGroupConfig(w.Settings)
	m.Paused = w.Paused
	m.PausedUntil = time.Time(w.PausedUntilMs)
	m.Unfinished = w.Unfinished
	m.Available = w.Available
	m.Running = w.Running
	m.WaitsFor = Wait(w.WaitsFor)
	m.WaitsUntil = time.Time(w.WaitsUntilMs)
	return m
}

// GroupConfig has the limits of one group. 0 stands for the queue's setting.
type GroupConfig struct {
	// Concurrency limit: the maximum number of running tasks. A FIFO group always runs one.
	MaxConcurrency int

	// Rate limit: the maximum number of attempts started per period, in a sliding window. At most
	// 1,000,000.
	RateLimit int

	// Rate limit period. Requires a rate limit. Defaults to the queue's period per group, or else to 1
	// second. At most 1 day.
	RatePeriod time.Duration
}

func readGroupConfig(w *v1.GroupSettings) (m GroupConfig) {
	if w == nil {
		return m
	}
	m.MaxConcurrency = w.MaxConcurrency
	m.RateLimit = w.RateLimit
	m.RatePeriod = time.Duration(w.RatePeriodMs)
	return m
}

// ListedWorkflow is a workflow in a listing.
type ListedWorkflow struct {
	// Id of the last step.
	ID string

	// Queue of the last step.
	Queue string

	// RUNNING while any step is unfinished. Then DISCARDED or CANCELLED if any step is, and otherwise
	// COMPLETED.
	State State

	// Number of retained steps in each state that has any.
	Counts []StepCount

	// Time at which the workflow was created.
	CreatedAt time.Time

	// Id of a dead-lettered step, if there is one.
	FailedStep string

	// The first 256 bytes of that step's error.
	Error string

	// What the workflow is doing, such as STUCK.
	Status WorkflowStatus

	// Id of a dead-lettered step, or else of a retrying one, if there is one.
	FailingStep string

	// The first 256 bytes of that step's error.
	FailingError string
}

func readListedWorkflow(w *v1.ListedWorkflow) (m ListedWorkflow) {
	if w == nil {
		return m
	}
	m.ID = w.ID
	m.Queue = w.Queue
	m.State = State(w.State)
	m.Counts = readAll(w.Counts, readStepCount)
	m.CreatedAt = time.Time(w.CreatedMs)
	m.FailedStep = w.FailedStep
	m.Error = w.Error
	m.Status = WorkflowStatus(w.Status)
	m.FailingStep = w.FailingStep
	m.FailingError = w.FailingError
	return m
}

// StepCount is the number of a workflow's steps in one state.
type StepCount struct {
	State State

	Steps uint64
}

func readStepCount(w *v1.StepCount) (m StepCount) {
	if w == nil {
		return m
	}
	m.State = State(w.State)
	m.Steps = w.Steps
	return m
}

// Schedule is a schedule and the task that each tick creates.
type Schedule struct {
	Namespace string

	Name string

	Queue string

	Cron string

	TimeZone string

	Every time.Duration

	Task Options

	Paused bool

	// Time of the next tick; zero while the schedule is paused.
	NextAt time.Time

	// Time of the last tick that created a task; zero before the first.
	LastAt time.Time

	// Id of that task: the schedule name, a dash and last_ms.
	LastID string

	// The TaskStoreNamespace that paused the schedule. Empty if it was paused by hand.
	PausedBy string

	// Payload of the task that each tick creates.
	RawPayload []byte
}

func readSchedule(w *v1.Schedule) (m Schedule) {
	if w == nil {
		return m
	}
	m.Namespace = w.Namespace
	m.Name = w.Name
	m.Queue = w.Queue
	m.Cron = w.Cron
	m.TimeZone = w.TimeZone
	m.Every = time.Duration(w.EveryMs)
	m.Task = readOptions(w.Task)
	m.Paused = w.Paused
	m.NextAt = time.Time(w.NextMs)
	m.LastAt = time.Time(w.LastMs)
	m.LastID = w.LastID
	m.PausedBy = w.PausedBy
	return m
}

// Record is a key-value record.
type Record struct {
	// 1 to 512 bytes of UTF-8, no control characters. Keys that start with $ are reserved.
	Key string

	Value []byte

	// Increases with every change to the record, except a lease extension.
	Revision uint64

	// Time at which the record expires; zero means never. A leased record is kept until its lease ends.
	ExpiresAt time.Time

	// Name of the lease holder, for display only.
	Holder string

	// Fencing token of the lease; 0 if the record is not leased.
	LeaseToken uint64

	// Remaining lease duration; 0 if the record is not leased.
	Lease time.Duration
}

func readRecord(w *v1.Record) (m Record) {
	if w == nil {
		return m
	}
	m.Key = w.Key
	m.Value = w.Value
	m.Revision = w.Revision
	m.ExpiresAt = time.Time(w.ExpiresMs)
	m.Holder = w.Holder
	m.LeaseToken = w.LeaseToken
	m.Lease = time.Duration(w.LeaseMs)
	return m
}

// Change is a record that was changed or deleted.
type Change struct {
	// The record. A deleted one is a tombstone, with only its key and the revision of the deletion.
	Record Record

	Removed bool
}

func readChange(w *v1.Change) (m Change) {
	if w == nil {
		return m
	}
	m.Record = readRecord(w.Record)
	m.Removed = w.Removed
	return m
}

// Setting names a setting that a [QueueUpdate] or [GroupUpdate] resets.
type Setting string

const (
	SettingMaxAttempts         Setting = "max_attempts"
	SettingMaxLeaseExpirations Setting = "max_lease_expirations"
	SettingBackoffInitial      Setting = "backoff_initial_ms"
	SettingBackoffMax          Setting = "backoff_max_ms"
	SettingMaxConcurrency      Setting = "max_concurrency"
	SettingMaxGroupConcurrency Setting = "max_group_concurrency"
	SettingRateLimit           Setting = "rate_limit"
	SettingRatePeriod          Setting = "rate_period_ms"
	SettingRetention           Setting = "retention_ms"
	SettingRetentionCount      Setting = "retention_count"
	SettingOrdered             Setting = "ordered"
	SettingMaxLength           Setting = "max_length"
	SettingMaxBytes            Setting = "max_bytes"
	SettingGroupRateLimit      Setting = "group_rate_limit"
	SettingGroupRatePeriod     Setting = "group_rate_period_ms"
	SettingKeepPayloads        Setting = "keep_payloads"
)

// QueueUpdate changes the settings that are not nil, and keeps the others. The store rejects a 0, which
// would lift a limit: use Reset for that.
type QueueUpdate struct {
	// Maximum attempts before a task is dead-lettered, for new tasks that don't set their own. Defaults to
	// 40. At most 1,000.
	MaxAttempts *int

	// Maximum lease expirations before a task is dead-lettered. Defaults to 5, or to the task's maximum
	// attempts if that is higher. At most 1,000.
	MaxLeaseExpirations *int

	// Initial backoff: the delay after the first failure, doubled after each further one. Defaults to 1
	// second. At most 3,650 days.
	BackoffInitial *time.Duration

	// Maximum backoff between attempts. Defaults to 1 hour. At most 3,650 days.
	BackoffMax *time.Duration

	// Concurrency limit: the maximum number of running tasks, across all workers.
	MaxConcurrency *int

	// Concurrency limit per group: the maximum number of running tasks in each group.
	MaxGroupConcurrency *int

	// Rate limit: the maximum number of attempts started per period, in a sliding window. At most
	// 1,000,000.
	RateLimit *int

	// Rate limit period. Defaults to 1 second. At most 1 day.
	RatePeriod *time.Duration

	// Retention: how long completed tasks are kept. Defaults to 1 day. A nearly full store removes them
	// sooner. At most 90 days.
	Retention *time.Duration

	// Retention count: how many completed tasks are kept for longer than a minute. Defaults to the
	// maximum. At most 1,000,000.
	RetentionCount *uint64

	// FIFO groups: run each group's tasks one at a time, in creation order. A failed task blocks its group
	// until it finishes. Can be changed only while the queue has no unfinished tasks.
	Ordered *bool

	// Queue length limit: the maximum number of unfinished tasks, including running ones. A create that
	// would exceed it is rejected with QUEUE_FULL; retries and redrives never are.
	MaxLength *uint64

	// Queue size limit: the maximum total payload size of the unfinished tasks. A create that would exceed
	// it is rejected with QUEUE_FULL, or with TOO_LARGE if its payload alone does.
	MaxBytes *uint64

	// Rate limit per group: the maximum number of attempts that each group starts per period, in a sliding
	// window. At most 1,000,000.
	GroupRateLimit *int

	// Period of the rate limit per group. Defaults to 1 second. At most 1 day.
	GroupRatePeriod *time.Duration

	// Keep the payloads of tasks that complete from now on, so that they can be searched and run again.
	// They take only spare storage, and are the first history to be evicted.
	KeepPayloads *bool

	// Settings to restore to their defaults. Resetting a rate limit also resets its period.
	Reset []Setting
}

// AsUpdate returns an update with the settings that are not zero, for example to copy them.
func (m QueueConfig) AsUpdate() (u QueueUpdate) {
	u.MaxAttempts = unlessZero(m.MaxAttempts)
	u.MaxLeaseExpirations = unlessZero(m.MaxLeaseExpirations)
	u.BackoffInitial = unlessZero(m.BackoffInitial)
	u.BackoffMax = unlessZero(m.BackoffMax)
	u.MaxConcurrency = unlessZero(m.MaxConcurrency)
	u.MaxGroupConcurrency = unlessZero(m.MaxGroupConcurrency)
	u.RateLimit = unlessZero(m.RateLimit)
	u.RatePeriod = unlessZero(m.RatePeriod)
	u.Retention = unlessZero(m.Retention)
	u.RetentionCount = unlessZero(m.RetentionCount)
	u.Ordered = unlessZero(m.Ordered)
	u.MaxLength = unlessZero(m.MaxLength)
	u.MaxBytes = unlessZero(m.MaxBytes)
	u.GroupRateLimit = unlessZero(m.GroupRateLimit)
	u.GroupRatePeriod = unlessZero(m.GroupRatePeriod)
	u.KeepPayloads = unlessZero(m.KeepPayloads)
	return u
}

func (u *QueueUpdate) wire() (patch, error) {
	p := patch{}
	p.set(SettingMaxAttempts, u.MaxAttempts)
	p.set(SettingMaxLeaseExpirations, u.MaxLeaseExpirations)
	p.set(SettingBackoffInitial, (*v1.Duration)(u.BackoffInitial))
	p.set(SettingBackoffMax, (*v1.Duration)(u.BackoffMax))
	p.set(SettingMaxConcurrency, u.MaxConcurrency)
	p.set(SettingMaxGroupConcurrency, u.MaxGroupConcurrency)
	p.set(SettingRateLimit, u.RateLimit)
	p.set(SettingRatePeriod, (*v1.Duration)(u.RatePeriod))
	p.set(SettingRetention, (*v1.Duration)(u.Retention))
	p.set(SettingRetentionCount, u.RetentionCount)
	p.set(SettingOrdered, u.Ordered)
	p.set(SettingMaxLength, u.MaxLength)
	p.set(SettingMaxBytes, u.MaxBytes)
	p.set(SettingGroupRateLimit, u.GroupRateLimit)
	p.set(SettingGroupRatePeriod, (*v1.Duration)(u.GroupRatePeriod))
	p.set(SettingKeepPayloads, u.KeepPayloads)
	return p, p.reset(u.Reset)
}

// GroupUpdate changes the settings that are not nil, and keeps the others. The store rejects a 0, which
// would lift a limit: use Reset for that.
type GroupUpdate struct {
	// Concurrency limit: the maximum number of running tasks. A FIFO group always runs one.
	MaxConcurrency *int

	// Rate limit: the maximum number of attempts started per period, in a sliding window. At most
	// 1,000,000.
	RateLimit *int

	// Rate limit period. Requires a rate limit. Defaults to the queue's period per group, or else to 1
	// second. At most 1 day.
	RatePeriod *time.Duration

	// Settings to restore to those of the queue. Resetting a rate limit also resets its period.
	Reset []Setting
}

// AsUpdate returns an update with the settings that are not zero, for example to copy them.
func (m GroupConfig) AsUpdate() (u GroupUpdate) {
	u.MaxConcurrency = unlessZero(m.MaxConcurrency)
	u.RateLimit = unlessZero(m.RateLimit)
	u.RatePeriod = unlessZero(m.RatePeriod)
	return u
}

func (u *GroupUpdate) wire() (patch, error) {
	p := patch{}
	p.set(SettingMaxConcurrency, u.MaxConcurrency)
	p.set(SettingRateLimit, u.RateLimit)
	p.set(SettingRatePeriod, (*v1.Duration)(u.RatePeriod))
	return p, p.reset(u.Reset)
}
