// Types that the modules share. Most of the API's come from the TypeScript client, where they are generated.

import type * as v1 from "../../../clients/typescript/src/protocol/v1.js";

declare global {
  /** Only for the generated file, which is written for Node.js. Browsers do not have it. */
  const Buffer: Record<"alloc" | "from", (...values: unknown[]) => Uint8Array>;
}

/** A response has all its fields. */
type Complete<T> = { [K in keyof T]-?: Complete<T[K]> };

export type State = v1.TaskState;
export type ApiFilter = v1.FilterJson;
export type Task = Complete<v1.TaskJson>;
export type Stats = Complete<v1.QueueStatsResponseJson>;
export type Settings = Complete<v1.QueueSettingsJson>;
export type Queue = Complete<v1.QueueJson>;
export type ListedQueue = Complete<v1.ListedQueueJson>;
export type QueueSample = Complete<v1.QueueSampleJson>;
export type Schedule = Complete<v1.ScheduleJson>;
export type StoredRecord = Complete<v1.RecordJson>;
export type Group = Complete<v1.GroupJson>;
export type GroupPage = { groups: Group[]; next_page_token: string; active_groups: number };
export type QueueId = { namespace: string; queue: string };
export type Count = Record<"tasks" | "unfinished" | "needed" | "spared", number> &
  Record<"revision" | "max_lease_token", string>;
export type Created = Complete<v1.CreateResponseJson>;
export type ListedWorker = { worker: string; namespace: string; queue: string; claimed_ago_ms: number };

/** Failed tasks with similar errors, which the API calls a failure group. */
export interface Cause {
  fingerprint: string;
  pattern: string;
  retryable: number;
  discarded: number;
  first_ms: number;
  last_ms: number;
  example_id: string;
  example_error: string;
}

export interface Member {
  id: number;
  name: string;
  votes: boolean;
  answers: boolean;
  leads: boolean;
  ready: boolean;
  disk_high_water: boolean;
  version: string;
  applied_index: number;
  backup_ms: number;
}

/** The items of each paginated list, by the field that holds them. */
export type Listed = {
  namespaces: { namespace: string };
  queues: ListedQueue;
  tasks: Task;
  schedules: Schedule;
  records: StoredRecord;
  workflows: ListedWorkflow;
};
export type Page<T> = { items: T[]; next: string; percent?: number; revision?: string };
export type PageFields = { next_page_token: string; searched_percent?: number; revision?: string };
export type Query = Record<string, string | string[] | number | boolean | undefined>;

export type FilterField =
  "error" | "payload_contains" | "kind" | "labels" | "group" | "since" | "before" | "fingerprint";
/** A task filter as the URL has it. Times are in ISO 8601. */
export type Filter = { state?: State } & Partial<Record<FilterField, string>>;

export type Counter = "created_total" | "completed_total" | "failed_total";
export type Metric = Counter | "runs_total" | "run_ms_total" | "available" | "retryable";
export type Sample = Record<Metric, number> & { time: number; raw: Record<Metric, number> };

/** Falsy values are skipped, so `condition && content` works. */
export type Content = Node | string | false | 0 | undefined | Content[];
export type Handler = (event: Event) => void | Promise<void>;
export type Attributes = Record<string, string | false | undefined | Handler>;
/**
 * The styles `wide` and `wider` hide a column on small screens. `stacked` gives it a line of its own there, and `below`
 * on large screens.
 */
export type Column<T> = [label: Content, style: string, cellOf: (row: T) => Content];

/** Sends a change to the store. */
export type Write = <T>(route: string, body?: object, options?: WriteOptions) => Promise<T>;

export interface WriteOptions {
  method?: "PUT" | "PATCH";
  /** Adds a task id, which stays the same until the store has confirmed or rejected the request. */
  createsTask?: boolean;
}

/** What an action is about to do, from data that was just read. */
export interface Question {
  label: string;
  style: string;
  content: Content;
  /** Fails with REVISION_MISMATCH if that data has changed. */
  act: () => Promise<void>;
}

export interface View {
  title: string;
  /** Polled while the view is shown. */
  load: () => Promise<void>;
  /** Polled on its own, so that a slow list delays nothing else. */
  loadList?: () => Promise<void>;
  /** Loads that scan a whole queue. They are polled on their own too, and back off further. */
  scans?: (() => Promise<void>)[];
  render: () => Content;
  /** Selects an element to scroll to on arrival. */
  reveal?: string;
}

export interface Route {
  /** The decoded path after the view's name. */
  segments: string[];
  query: URLSearchParams;
  /** Aborted when the user leaves the view. */
  signal: AbortSignal;
}

export type StepCount = { state: State; steps: number };

/** `id` is that of any step. */
export type WorkflowId = { namespace: string; id: string };

export interface WorkflowSummary {
  id: string;
  counts: StepCount[];
  status: string;
  failing_step: string;
  failing_error: string;
}

export interface ListedWorkflow extends WorkflowSummary {
  queue: string;
  created_ms: number;
}

export interface Workflow extends WorkflowSummary {
  /** In creation order, so the last step comes first. */
  steps: Task[];
  next_page_token: string;
  revision: string;
}

/** A box in the graph of a workflow. */
export interface Card {
  /** One step, many similar ones, or none for a gap where steps were removed. */
  steps: Task[];
  parent?: Card;
  /** The card whose children this one shares. */
  waitsWith?: Card;
  /** Whether its steps were created after the workflow. */
  isAdded: boolean;
}

export type Permission = "Create" | "Work" | "Read" | "Write" | "Manage" | "Monitor";

/** The lists have names, and prefixes that end in `*`. */
export interface Grant {
  permission: Permission;
  namespaces: string[];
  queues: string[];
  keys: string[];
}

/** Both are null in a store without access rules. */
export interface Session {
  name: string | null;
  grants: Grant[] | null;
}
