// Helpers for an application's unit tests. They need no store.

import type { CallOptions, StoreOptions } from "./client/base.js";
import type { OutboxOptions, SqlTransaction } from "./client/outbox.js";
import { Store } from "./client/store.js";
import { allSucceeded, hasReason, type StoreError } from "./errors.js";
import type { Settle } from "./outcome.js";
import { decode } from "./protocol/codec.js";
import { COMPLETE_RESULT_BYTES_MAX, decodeNewTask, type NewTaskJson } from "./protocol/v1.js";
import { defaultsOf, isIn, nameOf, type Destination, type Input, type Queue } from "./queue.js";
import { needsStore, Recording, type Request } from "./recording.js";
import {
  decodeCreated,
  decodeTask,
  encodeTask,
  withDefaults,
  type Created,
  type NewTask,
  type Task,
  type TaskOptions,
} from "./task.js";
import { Attempt, type WorkerHandler } from "./worker/handler.js";
import { Worker } from "./worker/worker.js";

/** A task that a `TestStore` has recorded. Its payload is as sent, before any schema transforms it. */
export type RecordedTask<Payload = unknown> = Pick<Task<Payload>, "id" | "queue" | "payload"> & TaskOptions;

/**
 * Validates and records new tasks. It also reads tasks and workflows, and runs transactions that create or complete
 * tasks. It accepts queue settings and group limits, but enforces none, and a queue's counts stay 0. Every other call
 * throws. It deduplicates by id, but not by `uniqueKey`.
 */
export class TestStore extends Store {
  /** @internal */
  readonly recording = new Recording();

  constructor({ onCreate }: Pick<StoreOptions, "onCreate"> = {}) {
    super({ onCreate });
    const send = (request: Request) => Promise.try(() => this.recording.respond(request));
    const transport = Object.defineProperty({ send }, "settings", { get: needsStore });
    Object.defineProperty(this, "transport", { enumerable: false, value: transport });
    Object.assign(this.recordSession, { get: send, write: send });
  }

  /** Returns the tasks so far, in order: all, or those with a queue's name and kind. */
  created<P, I = P>(queue?: Destination<P, I>): RecordedTask<I>[] {
    const tasks = this.recording.tasks
      .filter((task) => !queue || isIn(queue, task))
      .map((json) => {
        const task = decodeNewTask(json);
        return { ...task, queue: json.queue, payload: decode(task.payload, task.contentType) };
      });
    return tasks as RecordedTask<I>[];
  }

  override async create<P, I = P>(
    queue: Destination<P, I>,
    payload: NoInfer<I>,
    { signal, ...options }: TaskOptions & CallOptions = {},
  ): Promise<Created> {
    signal?.throwIfAborted();
    const task = await this.newTask(queue, payload, options);
    return this.#record(nameOf(queue), task.body);
  }

  override async createMany<P, I = P>(
    queue: Destination<P, I>,
    tasks: Iterable<NewTask<NoInfer<I>>>,
  ): Promise<Created[]> {
    const encoded = await this.newTasks(queue, tasks);
    return allSucceeded(encoded.map(({ body }) => this.#recordUnlessTaken(nameOf(queue), body)));
  }

  /** Records the task instead of using the transaction. */
  override createInOutbox<P, I = P>(
    _transaction: SqlTransaction,
    queue: Destination<P, I>,
    payload: NoInfer<I>,
    options?: OutboxOptions,
  ): Promise<string> {
    const insert = (_: string, [name = "", row = ""]: string[]) => {
      const { json, ...task } = JSON.parse(row) as NewTaskJson & { json?: unknown };
      return Promise.resolve(
        this.#recordUnlessTaken(name, json === undefined ? task : { ...encodeTask(name, json, {}).body, ...task }),
      );
    };
    return super.createInOutbox(insert, queue, payload, options);
  }

  override fromAnyMember(): this {
    return this;
  }

  override close(): void {
    // There are no connections.
  }

  #record(queue: string, json: NewTaskJson): Created {
    return decodeCreated(this.recording.create(queue, json));
  }

  #recordUnlessTaken(queue: string, json: NewTaskJson): Created | StoreError {
    try {
      return this.#record(queue, json);
    } catch (error) {
      if (hasReason(error, "DUPLICATE")) return error as StoreError;
      throw error;
    }
  }
}

/** What a worker would report to the store. */
export interface HandlerOutcome<Result = unknown> {
  status: "completed" | "failed" | "discarded" | "released";
  result?: Result;
  /** The task's error text. */
  error?: string;
  /** The delay that a `Failure` or `Release` asked for. */
  delayMs?: number;
  /** Set if a `Release` asked to pause the task's group. */
  pauseGroup?: true;
  /** The last progress reported. */
  progress?: string;
}

/**
 * Runs one attempt as a worker would, with JSON encoding and the queue's schema. Given a worker instead of a handler,
 * it also uses its routing and middleware. The options set fields of the task, and `signal` aborts the handler.
 */
export async function runHandler<P, R, I = P>(
  handler: NoInfer<WorkerHandler<P, R>> | Worker,
  queue: (Queue<P, R> & Input<I>) | string,
  payload: NoInfer<I>,
  { signal, ...fields }: Partial<Omit<Task, "payload">> & CallOptions = {},
): Promise<HandlerOutcome<R>> {
  const worker = handler instanceof Worker ? handler : new Worker(new TestStore()).handle<P, R>(queue, handler);
  const { body } = encodeTask(queue, payload, withDefaults(defaultsOf(queue), { contentType: fields.contentType }));
  const task = Object.assign(decodeTask({ ...body, queue: nameOf(queue), state: "RUNNING", attempts: 1 }), fields);
  const reported: { progress?: string } = {};
  const attempt = new Attempt(worker.store, (progress) => (reported.progress = progress));
  const abort = () => attempt.abort(signal?.reason);
  if (signal?.aborted) abort();
  signal?.addEventListener("abort", abort);
  const settle = await attempt.run(worker.router.dispatch, task);
  signal?.removeEventListener("abort", abort);
  return { ...(decodeOutcome(settle, task.contentType) as HandlerOutcome<R>), ...reported };
}

/**
 * Runs all recorded tasks, and those that they create, in the order of their workflows. Each gets one attempt, without
 * its delay, and is dead-lettered unless it completes. Read the outcomes with `get`, `result` or `workflow`.
 */
export async function runAll(worker: Worker, store: TestStore): Promise<void> {
  const { recording } = store;
  for (const json of recording.runnable()) {
    const task = decodeTask({ ...json, state: "RUNNING", attempts: 1 });
    recording.settle(json, await new Attempt(store, () => undefined).run(worker.router.dispatch, task));
  }
}

function decodeOutcome({ action, fields }: Settle, contentType: string): HandlerOutcome {
  const delayMs = (fields.delay_ms ?? fields.retry_after_ms) as number | undefined;
  const delay = delayMs === undefined ? {} : { delayMs };
  if (action === "release")
    return { status: "released", ...delay, ...(fields.pause_group ? { pauseGroup: true } : {}) };
  if (action === "fail")
    return { status: fields.discard ? "discarded" : "failed", error: fields.error as string, ...delay };
  const result = Buffer.from(fields.result as string, "base64");
  if (result.length <= COMPLETE_RESULT_BYTES_MAX) return { status: "completed", result: decode(result, contentType) };
  return {
    status: "discarded",
    error: `result must be at most ${COMPLETE_RESULT_BYTES_MAX} bytes, got ${result.length}`,
  };
}
