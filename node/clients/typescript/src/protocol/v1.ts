// Generated from the `.proto` files by `cargo xtask generate`. Do not edit.

export const NEW_TASK_KIND_BYTES_MAX = 128;
export const NEW_TASK_PAYLOAD_BYTES_MAX = 1048576;
export const NEW_TASK_CONTENT_TYPE_BYTES_MAX = 128;
export const NEW_TASK_PRIORITY_MAX = 9;
export const NEW_TASK_LEASE_MS_MAX = 86400000;
export const NEW_TASK_ATTEMPTS_MAX = 1000;
export const NEW_TASK_UNIQUE_KEY_BYTES_MAX = 128;
export const NEW_TASK_GROUP_BYTES_MAX = 128;
export const NEW_TASK_LABELS_MAX = 8;
export const NEW_TASK_LABELS_BYTES_MAX = 128;
export const NEW_TASK_DELAY_MS_MAX = 315360000000;
export const CREATE_BATCH_TASKS_MAX = 1000;
export const CLAIM_QUEUES_MAX = 128;
export const CLAIM_TASKS_MAX = 1000;
export const CLAIM_BYTES_MAX = 3145728;
export const CLAIM_WAIT_MS_MAX = 60000;
export const CLAIM_LEASE_MS_MAX = 86400000;
export const CLAIM_CLAIM_ID_BYTES_MAX = 64;
export const CLAIM_WORKER_BYTES_MAX = 64;
export const EXTEND_LEASE_MS_MAX = 86400000;
export const EXTEND_PROGRESS_BYTES_MAX = 4096;
export const COMPLETE_RESULT_BYTES_MAX = 65536;
export const FAIL_RETRY_AFTER_MS_MAX = 315360000000;
export const RELEASE_DELAY_MS_MAX = 315360000000;
export const SETTLE_BATCH_SETTLES_MAX = 1000;
export const CHECK_LEASES_LEASES_MAX = 1000;
export const FILTER_KIND_BYTES_MAX = 128;
export const FILTER_LABELS_MAX = 8;
export const FILTER_LABELS_BYTES_MAX = 128;
export const FILTER_GROUP_BYTES_MAX = 128;
export const FILTER_ERROR_BYTES_MAX = 256;
export const FILTER_PAYLOAD_CONTAINS_BYTES_MAX = 256;
export const ACT_IDS_MAX = 1000;
export const GET_WAIT_MS_MAX = 60000;
export const LIST_PAGE_SIZE_MAX = 1000;
export const LIST_LABELS_MAX = 8;
export const LIST_LABELS_BYTES_MAX = 128;
export const LIST_KIND_BYTES_MAX = 128;
export const LIST_GROUP_BYTES_MAX = 128;
export const LIST_ERROR_BYTES_MAX = 256;
export const LIST_PAYLOAD_CONTAINS_BYTES_MAX = 256;
export const GET_WORKFLOW_PAGE_SIZE_MAX = 1000;
export const LIST_WORKFLOWS_PAGE_SIZE_MAX = 1000;
export const LIST_WORKFLOWS_GROUP_BYTES_MAX = 128;
export const LIST_WORKFLOWS_LABELS_MAX = 8;
export const LIST_WORKFLOWS_LABELS_BYTES_MAX = 128;
export const LIST_QUEUES_PREFIX_BYTES_MAX = 63;
export const LIST_QUEUES_PAGE_SIZE_MAX = 1000;
export const GET_RECORDS_KEYS_MAX = 1000;
export const LIST_RECORDS_PREFIX_BYTES_MAX = 512;
export const LIST_RECORDS_PAGE_SIZE_MAX = 1000;
export const WRITE_REQUEST_ID_BYTES_MAX = 128;
export const WRITE_WAIT_MS_MAX = 60000;
export const PUT_VALUE_BYTES_MAX = 1048576;
export const PUT_TTL_MS_MAX = 315360000000;
export const ADD_TTL_MS_MAX = 315360000000;
export const ACQUIRE_HOLDER_BYTES_MAX = 128;
export const ACQUIRE_LEASE_MS_MAX = 86400000;
export const CHANGES_PREFIX_BYTES_MAX = 512;
export const CHANGES_WAIT_MS_MAX = 60000;
export const PUT_RECORD_VALUE_BYTES_MAX = 1048576;
export const PUT_RECORD_TTL_MS_MAX = 315360000000;
export const PUT_RECORD_REQUEST_ID_BYTES_MAX = 128;
export const DELETE_RECORD_REQUEST_ID_BYTES_MAX = 128;
export const ACQUIRE_RECORD_HOLDER_BYTES_MAX = 128;
export const ACQUIRE_RECORD_LEASE_MS_MAX = 86400000;
export const ACQUIRE_RECORD_WAIT_MS_MAX = 60000;
export const ACQUIRE_RECORD_REQUEST_ID_BYTES_MAX = 128;
export const WRITE_BATCH_WRITES_MAX = 256;
export const QUEUE_SETTINGS_ATTEMPTS_MAX = 1000;
export const QUEUE_SETTINGS_LEASE_EXPIRATIONS_MAX = 1000;
export const QUEUE_SETTINGS_BACKOFF_INITIAL_MS_MAX = 315360000000;
export const QUEUE_SETTINGS_BACKOFF_MS_MAX = 315360000000;
export const QUEUE_SETTINGS_RATE_LIMIT_MAX = 1000000;
export const QUEUE_SETTINGS_RATE_PERIOD_MS_MAX = 86400000;
export const QUEUE_SETTINGS_RETENTION_MS_MAX = 7776000000;
export const QUEUE_SETTINGS_RETENTION_COUNT_MAX = 1000000;
export const QUEUE_SETTINGS_GROUP_RATE_LIMIT_MAX = 1000000;
export const QUEUE_SETTINGS_GROUP_RATE_PERIOD_MS_MAX = 86400000;
export const UPDATE_QUEUE_RESET_MAX = 100;
export const GROUP_SETTINGS_RATE_LIMIT_MAX = 1000000;
export const GROUP_SETTINGS_RATE_PERIOD_MS_MAX = 86400000;
export const LIST_GROUPS_GROUP_BYTES_MAX = 128;
export const LIST_GROUPS_PAGE_SIZE_MAX = 1000;
export const SET_GROUP_GROUP_BYTES_MAX = 128;
export const UPDATE_GROUP_GROUP_BYTES_MAX = 128;
export const UPDATE_GROUP_RESET_MAX = 100;
export const PAUSE_GROUP_GROUP_BYTES_MAX = 128;
export const PAUSE_GROUP_DURATION_MS_MAX = 315360000000;
export const RESUME_GROUP_GROUP_BYTES_MAX = 128;
export const LIST_NAMESPACES_PAGE_SIZE_MAX = 1000;
export const LIST_SCHEDULES_PAGE_SIZE_MAX = 1000;

/** The option that sets each field of a request. */
export const OPTION_NAMES: Partial<globalThis.Record<string, string>> = {
  after_key: "afterKey",
  after_revision: "afterRevision",
  backoff_initial_ms: "backoffInitialMs",
  backoff_max_ms: "backoffMaxMs",
  before_ms: "beforeMs",
  claim_id: "claimId",
  content_type: "contentType",
  delay_ms: "delayMs",
  duration_ms: "durationMs",
  every_ms: "everyMs",
  expires_ms: "expiresMs",
  finished_before_ms: "finishedBeforeMs",
  finished_from_ms: "finishedFromMs",
  group_rate_limit: "groupRateLimit",
  group_rate_period_ms: "groupRatePeriodMs",
  if_revision: "ifRevision",
  keep_payloads: "keepPayloads",
  lease_ms: "leaseMs",
  lease_token: "leaseToken",
  max_attempts: "maxAttempts",
  max_bytes: "maxBytes",
  max_concurrency: "maxConcurrency",
  max_group_concurrency: "maxGroupConcurrency",
  max_lease_expirations: "maxLeaseExpirations",
  max_lease_token: "maxLeaseToken",
  max_length: "maxLength",
  max_revision: "maxRevision",
  max_tasks: "maxTasks",
  min_revision: "minRevision",
  needs_success: "needsSuccess",
  newest_first: "newestFirst",
  not_before_ms: "notBeforeMs",
  page_size: "pageSize",
  page_token: "pageToken",
  pause_group: "pauseGroup",
  paused_by: "pausedBy",
  payload_contains: "payloadContains",
  rate_limit: "rateLimit",
  rate_period_ms: "ratePeriodMs",
  request_id: "requestId",
  retention_count: "retentionCount",
  retention_ms: "retentionMs",
  retry_after_ms: "retryAfterMs",
  since_ms: "sinceMs",
  time_zone: "timeZone",
  timeout_ms: "timeoutMs",
  ttl_ms: "ttlMs",
  unique_key: "uniqueKey",
  unique_running: "uniqueRunning",
  wait_ms: "waitMs",
  waits_with: "waitsWith",
  with_tasks: "withTasks",
};

const EMPTY = Buffer.alloc(0);

function fromBase64(text: string): Uint8Array {
  return text ? Buffer.from(text, "base64") : EMPTY;
}

/** Why a task or an attempt has failed. A newer store may add values. */
export type Cause =
  | "UNSPECIFIED"
  | "EXPIRED"
  | "TIMED_OUT"
  | "LEASE_EXPIRED"
  | "PAYLOAD_LOST"
  | "NO_HANDLER"
  | "NOT_RELEASED"
  | "CANCELLED"
  | "REPLACED"
  | "FAILED_STEP";

export interface CreateResponse {
  id: string;
  revision: bigint;
  /** True if nothing was created: the request was a retry, or was deduplicated by its unique_key. */
  existed: boolean;
}

export interface CreateResponseJson {
  id?: string;
  revision?: string;
  existed?: boolean;
}

export function decodeCreateResponse(json: CreateResponseJson): CreateResponse {
  return {
    id: json.id ?? "",
    revision: BigInt(json.revision ?? 0),
    existed: json.existed ?? false,
  };
}

/** Selects the tasks in a queue that match all given fields. */
export interface Filter {
  /** Queue to select tasks from. */
  queue: string;
  /**
   * Only tasks in these states. Defaults to RETRYABLE and DISCARDED (dead-lettered) with `error` or `fingerprint`,
   * to DISCARDED for any other retry, and otherwise to all.
   */
  states: TaskState[];
  /** Only tasks of this kind. At most 128 bytes, no control characters. */
  kind: string | undefined;
  /** Unix time in milliseconds: only tasks that finished at or after it. */
  finishedFromMs: number | undefined;
  /** Unix time in milliseconds: only tasks that finished before it. */
  finishedBeforeMs: number | undefined;
  /** Only tasks that have all of these labels. At most 8 items. Each at most 128 bytes, no control characters. */
  labels: string[];
  /** Only tasks in this group. At most 128 bytes, no control characters. */
  group: string | undefined;
  /** Only tasks whose last error contains this text, ignoring ASCII case. At most 256 bytes. */
  error: string | undefined;
  /** Only tasks whose last error has this fingerprint, which identifies a failure group. */
  fingerprint: string | undefined;
  /**
   * Unix time in milliseconds: only tasks that finished at or after it. For an unfinished task, its last failure
   * counts, or else its creation.
   */
  sinceMs: number | undefined;
  /**
   * Unix time in milliseconds: only tasks that finished before it. For an unfinished task, its last failure
   * counts, or else its creation.
   */
  beforeMs: number | undefined;
  /** Only tasks whose payload is still stored and contains this text, ignoring ASCII case. At most 256 bytes. */
  payloadContains: string | undefined;
  /**
   * Confirms a wide action: a cancel or delete of a whole queue, or a delete by since_ms or before_ms in every
   * state.
   */
  all: boolean;
}

export interface FilterJson {
  queue?: string;
  states?: TaskState[];
  kind?: string;
  finished_from_ms?: number;
  finished_before_ms?: number;
  labels?: string[];
  group?: string;
  error?: string;
  fingerprint?: string;
  since_ms?: number;
  before_ms?: number;
  payload_contains?: string;
  all?: boolean;
}

export function decodeFilter(json: FilterJson): Filter {
  return {
    queue: json.queue ?? "",
    states: json.states ?? [],
    kind: json.kind,
    finishedFromMs: json.finished_from_ms,
    finishedBeforeMs: json.finished_before_ms,
    labels: json.labels ?? [],
    group: json.group,
    error: json.error,
    fingerprint: json.fingerprint,
    sinceMs: json.since_ms,
    beforeMs: json.before_ms,
    payloadContains: json.payload_contains,
    all: json.all ?? false,
  };
}

export const FILTER_FIELDS = {
  queue: "queue",
  states: "states",
  kind: "kind",
  finishedFromMs: "finished_from_ms",
  finishedBeforeMs: "finished_before_ms",
  labels: "labels",
  group: "group",
  error: "error",
  fingerprint: "fingerprint",
  sinceMs: "since_ms",
  beforeMs: "before_ms",
  payloadContains: "payload_contains",
  all: "all",
};

export interface Group {
  group: string;
  /** The group's own limits. */
  settings: GroupSettings;
  paused: boolean;
  /** Unix time in milliseconds at which a timed pause ends. */
  pausedUntilMs: number;
  /** Number of unfinished tasks, including the available and running ones. */
  unfinished: number;
  available: number;
  running: number;
  /** Why its available tasks are not running. Unspecified if it has none and is not paused. */
  waitsFor: Wait;
  /** Unix time in milliseconds before which they cannot run, if known. */
  waitsUntilMs: number;
}

export interface GroupJson {
  group?: string;
  settings?: GroupSettingsJson;
  paused?: boolean;
  paused_until_ms?: number;
  unfinished?: number;
  available?: number;
  running?: number;
  waits_for?: Wait;
  waits_until_ms?: number;
}

export function decodeGroup(json: GroupJson): Group {
  return {
    group: json.group ?? "",
    settings: decodeGroupSettings(json.settings ?? {}),
    paused: json.paused ?? false,
    pausedUntilMs: json.paused_until_ms ?? 0,
    unfinished: json.unfinished ?? 0,
    available: json.available ?? 0,
    running: json.running ?? 0,
    waitsFor: json.waits_for ?? "UNSPECIFIED",
    waitsUntilMs: json.waits_until_ms ?? 0,
  };
}

/** The limits of one group. 0 selects the queue's setting. */
export interface GroupSettings {
  /** Concurrency limit: the maximum number of running tasks. A FIFO group always runs one. */
  maxConcurrency: number;
  /** Rate limit: the maximum number of attempts started per period, in a sliding window. At most 1,000,000. */
  rateLimit: number;
  /**
   * Rate limit period. Requires a rate limit. Defaults to the queue's period per group, or else to 1 second. At
   * most 1 day.
   */
  ratePeriodMs: number;
}

export interface GroupSettingsJson {
  max_concurrency?: number;
  rate_limit?: number;
  rate_period_ms?: number;
}

export function decodeGroupSettings(json: GroupSettingsJson): GroupSettings {
  return {
    maxConcurrency: json.max_concurrency ?? 0,
    rateLimit: json.rate_limit ?? 0,
    ratePeriodMs: json.rate_period_ms ?? 0,
  };
}

export const GROUP_SETTINGS_FIELDS = {
  maxConcurrency: "max_concurrency",
  rateLimit: "rate_limit",
  ratePeriodMs: "rate_period_ms",
};

export interface ListedQueue {
  namespace: string;
  queue: string;
  stats: QueueStatsResponse;
  /** Samples, oldest first. */
  recent: QueueSample[];
  paused: boolean;
  /** Whether the queue has non-default settings. */
  hasSettings: boolean;
  /** Queue length limit; 0 means unlimited. */
  maxLength: number;
  /** Queue size limit; 0 means unlimited. */
  maxBytes: number;
  /**
   * Whether tasks are available, none is running, and no worker has claimed recently, although the queue is not
   * paused.
   */
  noWorker: boolean;
}

export interface ListedQueueJson {
  namespace?: string;
  queue?: string;
  stats?: QueueStatsResponseJson;
  recent?: QueueSampleJson[];
  paused?: boolean;
  has_settings?: boolean;
  max_length?: number;
  max_bytes?: number;
  no_worker?: boolean;
}

export function decodeListedQueue(json: ListedQueueJson): ListedQueue {
  return {
    namespace: json.namespace ?? "",
    queue: json.queue ?? "",
    stats: decodeQueueStatsResponse(json.stats ?? {}),
    recent: (json.recent ?? []).map(decodeQueueSample),
    paused: json.paused ?? false,
    hasSettings: json.has_settings ?? false,
    maxLength: json.max_length ?? 0,
    maxBytes: json.max_bytes ?? 0,
    noWorker: json.no_worker ?? false,
  };
}

export interface ListedWorkflow {
  /** Id of the last step. */
  id: string;
  /** Queue of the last step. */
  queue: string;
  /** RUNNING while any step is unfinished. Then DISCARDED or CANCELLED if any step is, and otherwise COMPLETED. */
  state: TaskState;
  /** Number of retained steps in each state that has any. */
  counts: StepCount[];
  /** Unix time in milliseconds at which the workflow was created. */
  createdMs: number;
  /** Id of a dead-lettered step, if there is one. */
  failedStep: string;
  /** The first 256 bytes of that step's error. */
  error: string;
  /** What the workflow is doing, such as STUCK. */
  status: WorkflowStatus;
  /** Id of a dead-lettered step, or else of a retrying one, if there is one. */
  failingStep: string;
  /** The first 256 bytes of that step's error. */
  failingError: string;
}

export interface ListedWorkflowJson {
  id?: string;
  queue?: string;
  state?: TaskState;
  counts?: StepCountJson[];
  created_ms?: number;
  failed_step?: string;
  error?: string;
  status?: WorkflowStatus;
  failing_step?: string;
  failing_error?: string;
}

export function decodeListedWorkflow(json: ListedWorkflowJson): ListedWorkflow {
  return {
    id: json.id ?? "",
    queue: json.queue ?? "",
    state: json.state ?? "UNSPECIFIED",
    counts: (json.counts ?? []).map(decodeStepCount),
    createdMs: json.created_ms ?? 0,
    failedStep: json.failed_step ?? "",
    error: json.error ?? "",
    status: json.status ?? "UNSPECIFIED",
    failingStep: json.failing_step ?? "",
    failingError: json.failing_error ?? "",
  };
}

export interface NewTask {
  /** Task id, which makes the create idempotent: 1 to 128 bytes, no control characters. Defaults to a new UUIDv7. */
  id: string;
  /** Application-defined task type. At most 128 bytes, no control characters. */
  kind: string;
  /** Input for the worker. At most 1 MiB. */
  payload: Uint8Array;
  /** Media type of the payload, such as application/json. At most 128 bytes, no control characters. */
  contentType: string;
  /** Priority: lower values are claimed first. At most 9. */
  priority: number;
  /** Unix time in milliseconds until which the task is delayed; 0 means no delay. */
  notBeforeMs: number;
  /** Lease duration; 0 means the default of 30 s. 0, or 100 to 86,400,000 ms. */
  leaseMs: number;
  /**
   * Maximum attempts before the task is dead-lettered; 0 means the queue's setting (by default 40, over about 28
   * hours). At most 1,000.
   */
  maxAttempts: number;
  /**
   * Deduplication key: if a task with this key is already waiting in the queue, nothing is created and the
   * response has that task's id. At most 128 bytes, no control characters.
   */
  uniqueKey: string;
  /** Also deduplicate against a running task with the same unique key. */
  uniqueRunning: boolean;
  /** Cancel a waiting task with the same unique key, and create this one instead (debouncing). */
  replace: boolean;
  /**
   * Group for fair queuing, such as a tenant id. A queue serves its groups round-robin, and can limit their
   * concurrency or keep each in FIFO order. At most 128 bytes, no control characters.
   */
  group: string;
  /**
   * Dependency: the id of a task that runs once this task and its other children have completed. The parent must
   * already be pending, or come earlier in the same request.
   */
  parent: string;
  /**
   * Labels for listing tasks and for bulk actions, such as "customer=7". At most 8 items. Each at most 128 bytes,
   * no control characters.
   */
  labels: string[];
  /** Timeout: an attempt that runs longer fails, even if its lease is extended; 0 means no timeout. */
  timeoutMs: number;
  /**
   * Unix time in milliseconds of the task's expiration: it is dead-lettered if no worker has started it by then; 0
   * means never.
   */
  expiresMs: number;
  /** Ignored from feature level 11 on, where it is the default: run only if all children complete. */
  needsSuccess: boolean;
  /**
   * Cleanup step: run even if a child fails or the workflow is cancelled, and pass that failure on to the parent.
   * Excludes always and an expiration.
   */
  cleanup: boolean;
  /**
   * Fan-out: the id of a parallel step of the same workflow, whose children this task also waits for. That step
   * must come earlier in the same transaction, and its children later.
   */
  waitsWith: string;
  /**
   * Delay, counted from the first create with this id, so a repeated create is idempotent. Excludes not_before_ms.
   * At most 3,650 days.
   */
  delayMs: number;
  /** Run even if a child fails, and handle that failure, so that the parent runs too. */
  always: boolean;
  /**
   * Keep the parent waiting while its other children are created. Run releases the task, and it is dead-lettered
   * if its delay ends first. Requires parent and a delay.
   */
  held: boolean;
  /** Trace context: the W3C traceparent header. */
  traceparent: string;
  /** Trace context: the W3C tracestate header. */
  tracestate: string;
}

export interface NewTaskJson {
  id?: string;
  kind?: string;
  payload?: string;
  content_type?: string;
  priority?: number;
  not_before_ms?: number;
  lease_ms?: number;
  max_attempts?: number;
  unique_key?: string;
  unique_running?: boolean;
  replace?: boolean;
  group?: string;
  parent?: string;
  labels?: string[];
  timeout_ms?: number;
  expires_ms?: number;
  needs_success?: boolean;
  cleanup?: boolean;
  waits_with?: string;
  delay_ms?: number;
  always?: boolean;
  held?: boolean;
  traceparent?: string;
  tracestate?: string;
}

export function decodeNewTask(json: NewTaskJson): NewTask {
  return {
    id: json.id ?? "",
    kind: json.kind ?? "",
    payload: fromBase64(json.payload ?? ""),
    contentType: json.content_type ?? "",
    priority: json.priority ?? 0,
    notBeforeMs: json.not_before_ms ?? 0,
    leaseMs: json.lease_ms ?? 0,
    maxAttempts: json.max_attempts ?? 0,
    uniqueKey: json.unique_key ?? "",
    uniqueRunning: json.unique_running ?? false,
    replace: json.replace ?? false,
    group: json.group ?? "",
    parent: json.parent ?? "",
    labels: json.labels ?? [],
    timeoutMs: json.timeout_ms ?? 0,
    expiresMs: json.expires_ms ?? 0,
    needsSuccess: json.needs_success ?? false,
    cleanup: json.cleanup ?? false,
    waitsWith: json.waits_with ?? "",
    delayMs: json.delay_ms ?? 0,
    always: json.always ?? false,
    held: json.held ?? false,
    traceparent: json.traceparent ?? "",
    tracestate: json.tracestate ?? "",
  };
}

export const NEW_TASK_FIELDS = {
  id: "id",
  kind: "kind",
  payload: "payload",
  contentType: "content_type",
  priority: "priority",
  notBeforeMs: "not_before_ms",
  leaseMs: "lease_ms",
  maxAttempts: "max_attempts",
  uniqueKey: "unique_key",
  uniqueRunning: "unique_running",
  replace: "replace",
  group: "group",
  parent: "parent",
  labels: "labels",
  timeoutMs: "timeout_ms",
  expiresMs: "expires_ms",
  needsSuccess: "needs_success",
  cleanup: "cleanup",
  waitsWith: "waits_with",
  delayMs: "delay_ms",
  always: "always",
  held: "held",
  traceparent: "traceparent",
  tracestate: "tracestate",
};

export interface Queue {
  namespace: string;
  queue: string;
  paused: boolean;
  /** Queue settings. */
  settings: QueueSettings;
  stats: QueueStatsResponse;
}

export interface QueueJson {
  namespace?: string;
  queue?: string;
  paused?: boolean;
  settings?: QueueSettingsJson;
  stats?: QueueStatsResponseJson;
}

export function decodeQueue(json: QueueJson): Queue {
  return {
    namespace: json.namespace ?? "",
    queue: json.queue ?? "",
    paused: json.paused ?? false,
    settings: decodeQueueSettings(json.settings ?? {}),
    stats: decodeQueueStatsResponse(json.stats ?? {}),
  };
}

export interface QueueSample {
  /** Age of the sample. */
  agoMs: number;
  available: number;
  createdTotal: number;
  completedTotal: number;
  failedTotal: number;
  retryable: number;
  /** Attempts that have ended, and their total run time. Both restart from 0 when the member does. */
  runsTotal: number;
  runMsTotal: number;
}

export interface QueueSampleJson {
  ago_ms?: number;
  available?: number;
  created_total?: number;
  completed_total?: number;
  failed_total?: number;
  retryable?: number;
  runs_total?: number;
  run_ms_total?: number;
}

export function decodeQueueSample(json: QueueSampleJson): QueueSample {
  return {
    agoMs: json.ago_ms ?? 0,
    available: json.available ?? 0,
    createdTotal: json.created_total ?? 0,
    completedTotal: json.completed_total ?? 0,
    failedTotal: json.failed_total ?? 0,
    retryable: json.retryable ?? 0,
    runsTotal: json.runs_total ?? 0,
    runMsTotal: json.run_ms_total ?? 0,
  };
}

/** Queue settings. 0 selects the default, which is unlimited unless stated otherwise. */
export interface QueueSettings {
  /**
   * Maximum attempts before a task is dead-lettered, for new tasks that don't set their own. Defaults to 40. At
   * most 1,000.
   */
  maxAttempts: number;
  /**
   * Maximum lease expirations before a task is dead-lettered. Defaults to 5, or to the task's maximum attempts if
   * that is higher. At most 1,000.
   */
  maxLeaseExpirations: number;
  /**
   * Initial backoff: the delay after the first failure, doubled after each further one. Defaults to 1 second. At
   * most 3,650 days.
   */
  backoffInitialMs: number;
  /** Maximum backoff between attempts. Defaults to 1 hour. At most 3,650 days. */
  backoffMaxMs: number;
  /** Concurrency limit: the maximum number of running tasks, across all workers. */
  maxConcurrency: number;
  /** Concurrency limit per group: the maximum number of running tasks in each group. */
  maxGroupConcurrency: number;
  /** Rate limit: the maximum number of attempts started per period, in a sliding window. At most 1,000,000. */
  rateLimit: number;
  /** Rate limit period. Defaults to 1 second. At most 1 day. */
  ratePeriodMs: number;
  /**
   * Retention: how long completed tasks are kept. Defaults to 1 day. A nearly full store removes them sooner. At
   * most 90 days.
   */
  retentionMs: number;
  /**
   * Retention count: how many completed tasks are kept for longer than a minute. Defaults to the maximum. At most
   * 1,000,000.
   */
  retentionCount: number;
  /**
   * FIFO groups: run each group's tasks one at a time, in creation order. A failed task blocks its group until it
   * finishes. Can be changed only while the queue has no unfinished tasks.
   */
  ordered: boolean;
  /**
   * Queue length limit: the maximum number of unfinished tasks, including running ones. A create that would exceed
   * it is rejected with QUEUE_FULL; retries and redrives never are.
   */
  maxLength: number;
  /**
   * Queue size limit: the maximum total payload size of the unfinished tasks. A create that would exceed it is
   * rejected with QUEUE_FULL, or with TOO_LARGE if its payload alone does.
   */
  maxBytes: number;
  /**
   * Rate limit per group: the maximum number of attempts that each group starts per period, in a sliding window.
   * At most 1,000,000.
   */
  groupRateLimit: number;
  /** Period of the rate limit per group. Defaults to 1 second. At most 1 day. */
  groupRatePeriodMs: number;
  /**
   * Keep the payloads of tasks that complete from now on, so that they can be searched and run again. They take
   * only spare storage, and are the first history to be evicted.
   */
  keepPayloads: boolean;
}

export interface QueueSettingsJson {
  max_attempts?: number;
  max_lease_expirations?: number;
  backoff_initial_ms?: number;
  backoff_max_ms?: number;
  max_concurrency?: number;
  max_group_concurrency?: number;
  rate_limit?: number;
  rate_period_ms?: number;
  retention_ms?: number;
  retention_count?: number;
  ordered?: boolean;
  max_length?: number;
  max_bytes?: number;
  group_rate_limit?: number;
  group_rate_period_ms?: number;
  keep_payloads?: boolean;
}

export function decodeQueueSettings(json: QueueSettingsJson): QueueSettings {
  return {
    maxAttempts: json.max_attempts ?? 0,
    maxLeaseExpirations: json.max_lease_expirations ?? 0,
    backoffInitialMs: json.backoff_initial_ms ?? 0,
    backoffMaxMs: json.backoff_max_ms ?? 0,
    maxConcurrency: json.max_concurrency ?? 0,
    maxGroupConcurrency: json.max_group_concurrency ?? 0,
    rateLimit: json.rate_limit ?? 0,
    ratePeriodMs: json.rate_period_ms ?? 0,
    retentionMs: json.retention_ms ?? 0,
    retentionCount: json.retention_count ?? 0,
    ordered: json.ordered ?? false,
    maxLength: json.max_length ?? 0,
    maxBytes: json.max_bytes ?? 0,
    groupRateLimit: json.group_rate_limit ?? 0,
    groupRatePeriodMs: json.group_rate_period_ms ?? 0,
    keepPayloads: json.keep_payloads ?? false,
  };
}

export const QUEUE_SETTINGS_FIELDS = {
  maxAttempts: "max_attempts",
  maxLeaseExpirations: "max_lease_expirations",
  backoffInitialMs: "backoff_initial_ms",
  backoffMaxMs: "backoff_max_ms",
  maxConcurrency: "max_concurrency",
  maxGroupConcurrency: "max_group_concurrency",
  rateLimit: "rate_limit",
  ratePeriodMs: "rate_period_ms",
  retentionMs: "retention_ms",
  retentionCount: "retention_count",
  ordered: "ordered",
  maxLength: "max_length",
  maxBytes: "max_bytes",
  groupRateLimit: "group_rate_limit",
  groupRatePeriodMs: "group_rate_period_ms",
  keepPayloads: "keep_payloads",
};

export interface QueueStatsResponse {
  scheduled: number;
  available: number;
  running: number;
  retryable: number;
  /** Completed tasks that are still retained. */
  completed: number;
  /** Dead-lettered tasks that are still retained. */
  discarded: number;
  /** Tasks created since the queue was first used. The other totals cover the same period. */
  createdTotal: number;
  completedTotal: number;
  /** Failed attempts. */
  failedTotal: number;
  /** Lease expirations. */
  leaseExpirationsTotal: number;
  discardedTotal: number;
  payloadBytes: number;
  /** Queue latency: how long the oldest available task has been claimable. */
  oldestAvailableMs: number;
  cancelled: number;
  pending: number;
  /** Total payload size of the unfinished tasks, which the queue's `max_bytes` limits. */
  unfinishedBytes: number;
  /**
   * Available tasks that more workers could start now. It excludes those that a pause, a concurrency limit, a rate
   * limit or the order of their group holds back. Scale workers by this count.
   */
  startable: number;
}

export interface QueueStatsResponseJson {
  scheduled?: number;
  available?: number;
  running?: number;
  retryable?: number;
  completed?: number;
  discarded?: number;
  created_total?: number;
  completed_total?: number;
  failed_total?: number;
  lease_expirations_total?: number;
  discarded_total?: number;
  payload_bytes?: number;
  oldest_available_ms?: number;
  cancelled?: number;
  pending?: number;
  unfinished_bytes?: number;
  startable?: number;
}

export function decodeQueueStatsResponse(json: QueueStatsResponseJson): QueueStatsResponse {
  return {
    scheduled: json.scheduled ?? 0,
    available: json.available ?? 0,
    running: json.running ?? 0,
    retryable: json.retryable ?? 0,
    completed: json.completed ?? 0,
    discarded: json.discarded ?? 0,
    createdTotal: json.created_total ?? 0,
    completedTotal: json.completed_total ?? 0,
    failedTotal: json.failed_total ?? 0,
    leaseExpirationsTotal: json.lease_expirations_total ?? 0,
    discardedTotal: json.discarded_total ?? 0,
    payloadBytes: json.payload_bytes ?? 0,
    oldestAvailableMs: json.oldest_available_ms ?? 0,
    cancelled: json.cancelled ?? 0,
    pending: json.pending ?? 0,
    unfinishedBytes: json.unfinished_bytes ?? 0,
    startable: json.startable ?? 0,
  };
}

export interface Record {
  /** 1 to 512 bytes of UTF-8, no control characters. Keys that start with $ are reserved. */
  key: string;
  value: Uint8Array;
  /** Increases with every change to the record, except a lease extension. */
  revision: bigint;
  /**
   * Unix time in milliseconds at which the record expires; 0 means never. A leased record is kept until its lease
   * ends.
   */
  expiresMs: number;
  /** Name of the lease holder, for display only. */
  holder: string;
  /** Fencing token of the lease; 0 if the record is not leased. */
  leaseToken: bigint;
  /** Remaining lease duration; 0 if the record is not leased. */
  leaseMs: number;
}

export interface RecordJson {
  key?: string;
  value?: string;
  revision?: string;
  expires_ms?: number;
  holder?: string;
  lease_token?: string;
  lease_ms?: number;
}

export function decodeRecord(json: RecordJson): Record {
  return {
    key: json.key ?? "",
    value: fromBase64(json.value ?? ""),
    revision: BigInt(json.revision ?? 0),
    expiresMs: json.expires_ms ?? 0,
    holder: json.holder ?? "",
    leaseToken: BigInt(json.lease_token ?? 0),
    leaseMs: json.lease_ms ?? 0,
  };
}

export interface Schedule {
  namespace: string;
  name: string;
  queue: string;
  cron: string;
  timeZone: string;
  everyMs: number;
  task: NewTask;
  paused: boolean;
  /** Unix time in milliseconds of the next tick; 0 while the schedule is paused. */
  nextMs: number;
  /** Unix time in milliseconds of the last tick that created a task; 0 before the first. */
  lastMs: number;
  /** Id of that task: the schedule name, a dash and last_ms. */
  lastId: string;
  /** The TaskStoreNamespace that paused the schedule. Empty if it was paused by hand. */
  pausedBy: string;
}

export interface ScheduleJson {
  namespace?: string;
  name?: string;
  queue?: string;
  cron?: string;
  time_zone?: string;
  every_ms?: number;
  task?: NewTaskJson;
  paused?: boolean;
  next_ms?: number;
  last_ms?: number;
  last_id?: string;
  paused_by?: string;
}

export function decodeSchedule(json: ScheduleJson): Schedule {
  return {
    namespace: json.namespace ?? "",
    name: json.name ?? "",
    queue: json.queue ?? "",
    cron: json.cron ?? "",
    timeZone: json.time_zone ?? "",
    everyMs: json.every_ms ?? 0,
    task: decodeNewTask(json.task ?? {}),
    paused: json.paused ?? false,
    nextMs: json.next_ms ?? 0,
    lastMs: json.last_ms ?? 0,
    lastId: json.last_id ?? "",
    pausedBy: json.paused_by ?? "",
  };
}

export interface StepCount {
  state: TaskState;
  steps: number;
}

export interface StepCountJson {
  state?: TaskState;
  steps?: number;
}

export function decodeStepCount(json: StepCountJson): StepCount {
  return {
    state: json.state ?? "UNSPECIFIED",
    steps: json.steps ?? 0,
  };
}

export interface Task {
  namespace: string;
  queue: string;
  id: string;
  kind: string;
  payload: Uint8Array;
  contentType: string;
  priority: number;
  /** Unix time in milliseconds until which the task is delayed. */
  notBeforeMs: number;
  /** Lease duration. */
  leaseMs: number;
  /** Maximum attempts before the task is dead-lettered. */
  maxAttempts: number;
  /** Current state. DISCARDED is the dead-letter state. */
  state: TaskState;
  /** Number of failed attempts, plus the one that is running or has succeeded. */
  attempts: number;
  /** Number of lease expirations. */
  leaseExpirations: number;
  /** Unix time in milliseconds at which the task was created. */
  createdMs: number;
  /** Unix time in milliseconds at which the task finished. */
  finishedMs: number;
  /** Fencing token of the current or most recent lease. */
  leaseToken: bigint;
  result: Uint8Array;
  /** Error of the last failed attempt. */
  error: string;
  payloadBytes: number;
  /** Log position of the task's last change. It increases with every change. */
  revision: bigint;
  group: string;
  /** Id of the task that depends on this one. */
  parent: string;
  /** Dependencies: the number of unfinished tasks that name this one as their parent. */
  children: number;
  /** Number of children that were dead-lettered, cancelled or deleted. */
  childrenFailed: number;
  /** Why an unfinished task is not running, such as PAUSE or RATE. */
  waitsFor: Wait;
  /** Unix time in milliseconds before which the task cannot run, if known. */
  waitsUntilMs: number;
  /**
   * The last five errors, oldest first. All but the one in `error` are truncated to 1 KiB. When a store has very
   * many failed tasks, the oldest lose this history.
   */
  errors: TaskError[];
  /** Name of the worker that holds the lease. Empty unless the task is running. */
  worker: string;
  /** Last reported progress. The next attempt receives it, and can resume from there. */
  progress: string;
  labels: string[];
  /** Timeout of each attempt; 0 means no timeout. */
  timeoutMs: number;
  /**
   * Unix time in milliseconds of the task's expiration: it is dead-lettered if no worker has started it by then; 0
   * means never.
   */
  expiresMs: number;
  /** Whether the task runs only if all its children complete. */
  needsSuccess: boolean;
  /** Unix time in milliseconds at which the latest attempt started, if known. */
  startedMs: number;
  /** Name of the worker of the latest attempt, once that has ended. */
  lastWorker: string;
  /** Whether the task waits because its namespace has no space for another lease, until a running task ends. */
  namespaceFull: boolean;
  /** Whether the task is a cleanup step, which passes the failure of a child on to its parent. */
  cleanup: boolean;
  /** Id of the parallel step whose children this task shares. */
  waitsWith: string;
  /** Whether the task is a workflow step: it has a parent or children. */
  step: boolean;
  /**
   * How long the task has been delayed because workers had no handler for its kind. A store that supports
   * `unhandled` releases sets it on every claimed task.
   */
  unhandledMs: number | undefined;
  /** Whether the task runs even if a child fails, and handles that failure. */
  always: boolean;
  /** Whether the step has been cancelled, and still waits for its worker to let go or for its children to end. */
  cancelling: boolean;
  /** Why the task was cancelled, or else what caused its `error`. */
  cause: Cause;
  /** With the cause FAILED_STEP, the id of the step that failed. */
  failedStep: string;
  /** Whether the step has failed for good, because a later step has started or its workflow has closed. */
  stepFinal: boolean;
  traceparent: string;
  tracestate: string;
}

export interface TaskJson {
  namespace?: string;
  queue?: string;
  id?: string;
  kind?: string;
  payload?: string;
  content_type?: string;
  priority?: number;
  not_before_ms?: number;
  lease_ms?: number;
  max_attempts?: number;
  state?: TaskState;
  attempts?: number;
  lease_expirations?: number;
  created_ms?: number;
  finished_ms?: number;
  lease_token?: string;
  result?: string;
  error?: string;
  payload_bytes?: number;
  revision?: string;
  group?: string;
  parent?: string;
  children?: number;
  children_failed?: number;
  waits_for?: Wait;
  waits_until_ms?: number;
  errors?: TaskErrorJson[];
  worker?: string;
  progress?: string;
  labels?: string[];
  timeout_ms?: number;
  expires_ms?: number;
  needs_success?: boolean;
  started_ms?: number;
  last_worker?: string;
  namespace_full?: boolean;
  cleanup?: boolean;
  waits_with?: string;
  step?: boolean;
  unhandled_ms?: number;
  always?: boolean;
  cancelling?: boolean;
  cause?: Cause;
  failed_step?: string;
  step_final?: boolean;
  traceparent?: string;
  tracestate?: string;
}

export function decodeTask(json: TaskJson): Task {
  return {
    namespace: json.namespace ?? "",
    queue: json.queue ?? "",
    id: json.id ?? "",
    kind: json.kind ?? "",
    payload: fromBase64(json.payload ?? ""),
    contentType: json.content_type ?? "",
    priority: json.priority ?? 0,
    notBeforeMs: json.not_before_ms ?? 0,
    leaseMs: json.lease_ms ?? 0,
    maxAttempts: json.max_attempts ?? 0,
    state: json.state ?? "UNSPECIFIED",
    attempts: json.attempts ?? 0,
    leaseExpirations: json.lease_expirations ?? 0,
    createdMs: json.created_ms ?? 0,
    finishedMs: json.finished_ms ?? 0,
    leaseToken: BigInt(json.lease_token ?? 0),
    result: fromBase64(json.result ?? ""),
    error: json.error ?? "",
    payloadBytes: json.payload_bytes ?? 0,
    revision: BigInt(json.revision ?? 0),
    group: json.group ?? "",
    parent: json.parent ?? "",
    children: json.children ?? 0,
    childrenFailed: json.children_failed ?? 0,
    waitsFor: json.waits_for ?? "UNSPECIFIED",
    waitsUntilMs: json.waits_until_ms ?? 0,
    errors: (json.errors ?? []).map(decodeTaskError),
    worker: json.worker ?? "",
    progress: json.progress ?? "",
    labels: json.labels ?? [],
    timeoutMs: json.timeout_ms ?? 0,
    expiresMs: json.expires_ms ?? 0,
    needsSuccess: json.needs_success ?? false,
    startedMs: json.started_ms ?? 0,
    lastWorker: json.last_worker ?? "",
    namespaceFull: json.namespace_full ?? false,
    cleanup: json.cleanup ?? false,
    waitsWith: json.waits_with ?? "",
    step: json.step ?? false,
    unhandledMs: json.unhandled_ms,
    always: json.always ?? false,
    cancelling: json.cancelling ?? false,
    cause: json.cause ?? "UNSPECIFIED",
    failedStep: json.failed_step ?? "",
    stepFinal: json.step_final ?? false,
    traceparent: json.traceparent ?? "",
    tracestate: json.tracestate ?? "",
  };
}

/** The error of a failed attempt. */
export interface TaskError {
  /** Unix time in milliseconds at which the attempt failed. */
  failedMs: number;
  message: string;
  /** Unix time in milliseconds at which the attempt started, if known. */
  startedMs: number;
  /** Name of the attempt's worker. */
  worker: string;
  /** What caused the error. */
  cause: Cause;
}

export interface TaskErrorJson {
  failed_ms?: number;
  message?: string;
  started_ms?: number;
  worker?: string;
  cause?: Cause;
}

export function decodeTaskError(json: TaskErrorJson): TaskError {
  return {
    failedMs: json.failed_ms ?? 0,
    message: json.message ?? "",
    startedMs: json.started_ms ?? 0,
    worker: json.worker ?? "",
    cause: json.cause ?? "UNSPECIFIED",
  };
}

/** A newer store may add values. */
export type TaskState =
  | "UNSPECIFIED"
  | "SCHEDULED"
  | "AVAILABLE"
  | "RUNNING"
  | "RETRYABLE"
  | "COMPLETED"
  | "DISCARDED"
  | "CANCELLED"
  | "PENDING";

/** Why an unfinished task is not running. A newer store may add values. */
export type Wait =
  | "UNSPECIFIED"
  | "WORKER"
  | "TIME"
  | "RETRY"
  | "CHILDREN"
  | "PAUSE"
  | "QUEUE_LIMIT"
  | "GROUP_LIMIT"
  | "RATE"
  | "TURN"
  | "ISOLATION";

/** What a workflow is doing. The first status that applies is reported. A newer store may add values. */
export type WorkflowStatus =
  | "UNSPECIFIED"
  | "FAILING"
  | "RUNNING"
  | "COMPLETED"
  | "STUCK"
  | "CANCELLED"
  | "FAILED";
