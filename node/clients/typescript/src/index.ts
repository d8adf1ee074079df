export type { CallOptions, StoreOptions } from "./client/base.js";
export type { Lock } from "./client/lock.js";
export type { ListedNamespace, NamespaceUsage } from "./client/namespaces.js";
export type { OutboxOptions, SqlTransaction } from "./client/outbox.js";
export type { RecordConditions, WriteOptions } from "./client/records.js";
export type { Schedule, ScheduleOptions } from "./client/schedules.js";
export type { Group, GroupSettings, ListedQueue, QueueInfo, QueueSettings } from "./client/settings.js";
export { Store, type LockOptions } from "./client/store.js";
export type { ClaimOptions, ListOptions, TaskFilter } from "./client/tasks.js";
export type { Committed, Condition, Effect, KeyValue, Lease, Written } from "./client/transaction.js";
export type { Workflow } from "./client/workflows.js";
export type { ErrorInfo } from "./error-info.js";
export { BatchError, ConflictError, StoreError, TaskFailedError } from "./errors.js";
export type { LogFields, Logger } from "./logger.js";
export { Failure, Release, type FailureOptions, type Outcome, type ReleaseOptions } from "./outcome.js";
export type { ListedWorkflow, QueueStatsResponse as QueueStats, TaskState, WorkflowStatus } from "./protocol/v1.js";
export {
  queue,
  type Destination,
  type Input,
  type Json,
  type NotJson,
  type Queue,
  type QueueDefaults,
  type QueueRef,
  type Schema,
} from "./queue.js";
export type { Created, NewTask, Task, TaskOptions } from "./task.js";
export { TestStore, runAll, runHandler, type HandlerOutcome, type RecordedTask } from "./testing.js";
export type { Middleware, WorkerContext, WorkerHandler } from "./worker/handler.js";
export { Worker, type WorkerOptions } from "./worker/worker.js";
export { chain, step, type Steps } from "./workflow.js";
