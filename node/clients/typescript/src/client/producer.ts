import { randomUUID } from "node:crypto";
import { unixMs } from "../clock.js";
import { StoreError, allSucceeded, hasReason } from "../errors.js";
import { batches, zip } from "../protocol/batches.js";
import { itemError, newId, type ItemJson } from "../protocol/codec.js";
import { CREATE_BATCH_TASKS_MAX, type CreateResponseJson, type TaskJson } from "../protocol/v1.js";
import { nameOf, type Destination } from "../queue.js";
import { decodeCreated, type Created, type EncodedTask, type NewTask, type TaskOptions } from "../task.js";
import { afterDoubt, outcomeUnknown } from "../transport/retry.js";
import { path } from "../transport/transport.js";
import { BaseClient, type CallOptions } from "./base.js";
import { Coalescer, type Batching } from "./coalescer.js";
import { outboxInsert, type OutboxOptions, type SqlTransaction } from "./outbox.js";
import { planCreate } from "./plan.js";

/** How long a producer has to create all children of a task, across restarts. */
const HOLD_MS = 86_400_000;
/** The reasons for which a child that was rejected is not missing. */
const EXISTS = ["DUPLICATE", "TASK_CANCELLED", "TASK_DISCARDED"];

type Results = Map<EncodedTask, Created | StoreError>;

interface CreateBatchJson {
  results: ItemJson<{ created: CreateResponseJson }>[];
}

const CREATES: Batching<CreateResponseJson, CreateBatchJson> = {
  itemsMax: CREATE_BATCH_TASKS_MAX,
  merge: (tasks, path) => ({ method: "POST", path: `${path}:batch`, body: { tasks } }),
  split: ({ results }) => results.map((item) => (item.error ? item : { result: item.created })),
};

/** The calls that create tasks. */
export class ProducerCalls extends BaseClient {
  readonly #coalescer = new Coalescer(this.transport, CREATES);

  /**
   * Creates a task. The payload is a JSON value or a `Uint8Array`, up to 1 MiB.
   * Concurrent calls without a `signal` share requests.
   */
  async create<P, I = P>(
    queue: Destination<P, I>,
    payload: NoInfer<I>,
    { signal, ...options }: TaskOptions & CallOptions = {},
  ): Promise<Created> {
    const { body, size } = await this.newTask(queue, payload, options);
    const call = { method: "POST", path: path`/queues/${nameOf(queue)}/tasks`, body, signal } as const;
    return decodeCreated(await this.#coalescer.send(call, size));
  }

  /**
   * Inserts a task into the outbox table within your PostgreSQL transaction, and returns its id. The relay creates the
   * task after the commit. This sends no request to the store.
   */
  async createInOutbox<P, I = P>(
    transaction: SqlTransaction,
    queue: Destination<P, I>,
    payload: NoInfer<I>,
    { table, ...options }: OutboxOptions = {},
  ): Promise<string> {
    // The store would reject a UUIDv7 after a day in the outbox.
    const task = await this.newTask(queue, payload, options, randomUUID());
    const insert = outboxInsert(nameOf(queue), task.body, table);
    await ("query" in transaction ? transaction.query(...insert) : transaction(...insert));
    return task.id;
  }

  /**
   * Creates any number of tasks. Throws `BatchError` if some were rejected.
   *
   * A parent waits for all its children, even if they span several requests, which needs the `Manage` permission.
   * After an error, repeat the call with the same ids within a day. Later, the parent stops at a dead-lettered child.
   */
  async createMany<P, I = P>(
    queue: Destination<P, I>,
    tasks: Iterable<NewTask<NoInfer<I>>>,
    call: CallOptions = {},
  ): Promise<Created[]> {
    const encoded = await this.newTasks(queue, tasks);
    const name = nameOf(queue);
    const { requests, held } = planCreate(encoded);
    const results: Results = new Map();
    if (held.length > 0) await this.#checkManagePermission(name, call);
    for (const task of held) Object.assign(task.body, { held: true, not_before_ms: unixMs() + HOLD_MS });
    try {
      for (const request of requests) await this.#createBatch(name, request, results, call);
      await this.#releaseHeld(name, held, results, call);
    } catch (error) {
      // If earlier requests took effect, the error must not mean that nothing was done.
      throw results.size > 0 ? outcomeUnknown(error) : error;
    }
    return allSucceeded(encoded.flatMap((task) => results.get(task) ?? []));
  }

  async #createBatch(queue: string, tasks: EncodedTask[], results: Results, { signal }: CallOptions): Promise<void> {
    const history = { inDoubt: false };
    const request = { path: path`/queues/${queue}/tasks:batch`, body: { tasks: tasks.map((task) => task.body) } };
    let response;
    try {
      response = await this.transport.send<CreateBatchJson>({ method: "POST", ...request, history, signal });
    } catch (error) {
      if (!(error instanceof StoreError && error.reason === "QUEUE_FULL")) throw error;
      for (const task of tasks) results.set(task, error);
      return;
    }
    for (const [task, result] of zip(tasks, response.results)) {
      if (!result.error) results.set(task, decodeCreated(result.created));
      else results.set(task, history.inDoubt ? afterDoubt(itemError(result.error)) : itemError(result.error));
    }
  }

  async #releaseHeld(queue: string, held: EncodedTask[], results: Results, call: CallOptions): Promise<void> {
    for (const task of held.filter((task) => hasReason(results.get(task), "DUPLICATE"))) {
      // An earlier call may have created and held the same task.
      const request = { path: path`/tasks/${task.id}`, signal: call.signal };
      task.body.not_before_ms = (await this.transport.send<TaskJson>({ method: "GET", ...request })).not_before_ms;
      await this.#createBatch(queue, [task], results, call);
    }
    for (const [task, result] of results) {
      if (task.body.parent && result instanceof StoreError && !EXISTS.includes(result.reason)) return;
    }
    // A different id means that the unique key matched an existing task, which was never held.
    const created = held.filter((task) => (results.get(task) as Partial<Created>).id === task.id);
    for (const tasks of batches(created)) {
      const body = { action: "RUN", ids: tasks.map((task) => task.id) };
      const response = await this.post<{ results: ItemJson<object>[] }>("/tasks:act", body, call);
      for (const [task, { error }] of zip(tasks, response.results)) {
        // WRONG_STATE: an earlier call released the task, and it has completed.
        if (error && error.reason !== "WRONG_STATE") results.set(task, itemError(error));
      }
    }
  }

  /** Checks that held tasks can be released later, using a filter that matches no task. */
  async #checkManagePermission(queue: string, call: CallOptions): Promise<void> {
    try {
      await this.post("/tasks:act", { action: "RUN", filter: { queue, states: ["RUNNING"], kind: newId() } }, call);
    } catch (error) {
      if (!(error instanceof StoreError && error.reason === "NOT_ALLOWED")) throw error;
      const detail = `${error.detail}; it is required when a parent's children span several requests`;
      throw new StoreError(error.reason, detail, error.facts);
    }
  }
}
