import { TaskFailedError, allSucceeded, hasReason, type StoreError } from "../errors.js";
import { Failure, Release, encodeOutcome, encodeRenewal, leaseJson, settleJson } from "../outcome.js";
import type { FailureOptions, Outcome, ReleaseOptions, TaskLease } from "../outcome.js";
import { batches } from "../protocol/batches.js";
import { integer, itemError, newId, positive, rejectUnknown, toFilter, type ItemJson } from "../protocol/codec.js";
import { FILTER_FIELDS, GET_WAIT_MS_MAX, type Filter, type TaskJson, type TaskState } from "../protocol/v1.js";
import { nameOf, wholeQueue, withKind, type QueueRef } from "../queue.js";
import { decodeClaimed, decodeTask, type ClaimedJson, type Task } from "../task.js";
import { outcomeUnknown } from "../transport/retry.js";
import { path } from "../transport/transport.js";
import type { CallOptions, DeleteOptions } from "./base.js";
import { ProducerCalls } from "./producer.js";

/** Selects the tasks of a bulk action. A field that is present must not be empty, 0, `null` or `undefined`. */
export type TaskFilter = Partial<Omit<Filter, "queue">>;

export interface ClaimOptions extends CallOptions {
  /** Defaults to 1. */
  maxTasks?: number;
  /** Long polling: how long to wait for the first task, at most a minute. */
  waitMs?: number;
  /** Defaults to each task's own lease duration. */
  leaseMs?: number;
  /** A name that is shown on the running tasks. */
  worker?: string;
}

/** A filter that is present must not be empty, 0, `null` or `undefined`. */
export interface ListOptions
  extends
    CallOptions,
    Partial<Pick<Filter, "kind" | "group" | "error" | "payloadContains" | "fingerprint" | "sinceMs" | "beforeMs">> {
  states?: readonly TaskState[];
  /** Only tasks that have all of these labels. */
  labels?: readonly string[];
  /** Include payloads and results. */
  full?: boolean;
  newestFirst?: boolean;
}

interface ActJson {
  tasks: number;
  more: boolean;
  spared: number;
}

/** The calls that read, claim, settle and manage tasks. */
export class TaskCalls extends ProducerCalls {
  /** Returns a task. With `waitMs`, waits up to that long for it to finish. The queue only supplies the types. */
  async get<P, R>(
    _queue: QueueRef<P, R>,
    id: string,
    { waitMs = 0, signal }: { waitMs?: number } & CallOptions = {},
  ): Promise<Task<P, R>> {
    const request = { path: path`/tasks/${id}`, query: { view: "FULL" }, waitMs: integer("waitMs", waitMs), signal };
    return decodeTask(await this.transport.send({ method: "GET", ...request }));
  }

  /**
   * Waits for a task to finish and returns its result. Throws `TaskFailedError` if it was discarded or cancelled.
   *
   * For a timeout, pass `signal: AbortSignal.timeout(ms)`.
   */
  async result<R>(queue: QueueRef<unknown, R>, id: string, { signal }: CallOptions = {}): Promise<R> {
    for (;;) {
      const task = await this.get(queue, id, { waitMs: GET_WAIT_MS_MAX, signal });
      if (task.state === "COMPLETED") return task.result as R;
      if (task.state === "DISCARDED" || task.state === "CANCELLED") throw new TaskFailedError(task);
    }
  }

  /** Lists a queue's tasks that match its kind and all given options, in creation order or newest first. */
  async *tasks<P, R>(
    queue: QueueRef<P, R>,
    { full, newestFirst, signal, ...filter }: ListOptions = {},
  ): AsyncGenerator<Task<P, R>, void> {
    const query = {
      ...toFilter(withKind(queue, filter), FILTER_FIELDS),
      view: full ? "FULL" : "BASIC",
      newest_first: newestFirst,
    };
    const pages = this.pages<{ tasks: TaskJson[] }>(path`/queues/${nameOf(queue)}/tasks`, query, { signal });
    for await (const page of pages) {
      yield* page.tasks.map(decodeTask<P, R>);
    }
  }

  /** Leases tasks from the first queue that has any. The caller must extend and settle them, as `Worker` does. */
  async claim<P, R>(queues: QueueRef<P, R> | QueueRef<P, R>[], options: ClaimOptions = {}): Promise<Task<P, R>[]> {
    const { maxTasks = 1, waitMs = 0, leaseMs, worker, signal, ...rest } = options;
    rejectUnknown(rest);
    const body = {
      queues: [queues].flat().map(wholeQueue),
      claim_id: newId(),
      max_tasks: positive("maxTasks", maxTasks),
      lease_ms: positive("leaseMs", leaseMs),
      worker,
    };
    const request = { path: "/tasks:claim", body, waitMs: integer("waitMs", waitMs), signal };
    const { tasks } = await this.transport.send<{ tasks: ClaimedJson[] }>({ method: "POST", ...request });
    return tasks.map(decodeClaimed<P, R>);
  }

  /** Renews a task's lease, optionally reports progress, and returns the lease duration in milliseconds. */
  async extend(task: TaskLease, options: { leaseMs?: number; progress?: string } & CallOptions = {}): Promise<number> {
    const { fields } = encodeRenewal(positive("leaseMs", options.leaseMs), options.progress);
    const body = { lease_token: String(task.leaseToken), ...fields };
    return (await this.post<{ lease_ms: number }>(path`/tasks/${task.id}:extend`, body, options)).lease_ms;
  }

  /** Completes a claimed task. The result is a JSON value or a `Uint8Array`, up to 64 KiB. */
  async complete(task: TaskLease, result?: unknown, call: CallOptions = {}): Promise<void> {
    await this.#settleOne(task, { result }, call);
  }

  /** Fails a claimed task. It is retried with backoff, unless `discard` dead-letters it. */
  async fail(
    task: TaskLease,
    message: string,
    { signal, ...options }: FailureOptions & CallOptions = {},
  ): Promise<void> {
    await this.#settleOne(task, new Failure(message, options), { signal });
  }

  /** Returns a claimed task to its queue, without using an attempt. */
  async release(task: TaskLease, { signal, ...options }: ReleaseOptions & CallOptions = {}): Promise<void> {
    await this.#settleOne(task, new Release(options), { signal });
  }

  async #settleOne(task: TaskLease, outcome: Outcome, call: CallOptions): Promise<void> {
    const { action, fields } = encodeOutcome(outcome);
    await this.post(path`/tasks/${task.id}:${action}`, { lease_token: String(task.leaseToken), ...fields }, call);
  }

  /** Settles any number of claimed tasks. Throws `BatchError` if some were rejected. */
  async settle(outcomes: Iterable<readonly [TaskLease, Outcome]>, call: CallOptions = {}): Promise<void> {
    const items = Array.from(outcomes, ([task, outcome]) => ({ lease: leaseJson(task), ...encodeOutcome(outcome) }));
    const errors: (StoreError | undefined)[] = [];
    try {
      for (const batch of batches(items)) {
        const settles = batch.map((item) => settleJson(item.lease, item));
        const { results } = await this.post<{ results: ItemJson<object>[] }>("/tasks:settle", { settles }, call);
        errors.push(...results.map(({ error }) => error && itemError(error)));
      }
    } catch (error) {
      throw errors.length > 0 ? outcomeUnknown(error) : error;
    }
    allSucceeded(errors);
  }

  /**
   * Cancels a task. A running handler's signal is aborted in about a second, and a bulk retry skips a dead letter.
   * A workflow step is cancelled with the steps before it, so a workflow's id cancels the workflow.
   */
  async cancel(id: string, call: CallOptions = {}): Promise<void> {
    const response = await this.post<{ workflow_continues?: boolean }>(path`/tasks/${id}:cancel`, {}, call);
    if (response.workflow_continues) {
      this.transport.logger.warn(
        `cancelled only step ${id}; its workflow continues. To stop all steps, use cancelWorkflow`,
      );
    }
  }

  /** Runs a waiting task now, or retries (redrives) a discarded or cancelled one. */
  async runNow(id: string, call: CallOptions = {}): Promise<void> {
    await this.post(path`/tasks/${id}:run`, {}, call);
  }

  /** Deletes a task in any state, if it exists. Its id can be reused. */
  async deleteTask(id: string, { force, signal }: DeleteOptions = {}): Promise<void> {
    try {
      await this.transport.send({ method: "DELETE", path: path`/tasks/${id}`, query: { force }, signal });
    } catch (error) {
      if (!hasReason(error, "TASK_NOT_FOUND")) throw error;
    }
  }

  /**
   * Retries, cancels or deletes a queue's tasks that match its kind and the filter, and returns their number.
   * Cancelling or deleting every task needs `all: true`.
   */
  async act(
    action: "RUN" | "CANCEL" | "DELETE",
    queue: QueueRef,
    { force, signal, ...filter }: TaskFilter & DeleteOptions = {},
  ): Promise<number> {
    const name = nameOf(queue);
    const body = { action, force, filter: { ...toFilter(withKind(queue, filter), FILTER_FIELDS), queue: name } };
    for (let changed = 0; ;) {
      const { tasks, more, spared } = await this.post<ActJson>("/tasks:act", body, { signal });
      changed += tasks;
      if (more) continue;
      const why = action === "RUN" ? "they have expired, or are final steps" : "a workflow still needs them";
      if (spared) this.transport.logger.warn(`skipped ${spared} tasks of queue ${name}, because ${why}`);
      return changed;
    }
  }
}
