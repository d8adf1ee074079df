import { StoreError, allSucceeded, hasReason } from "../errors.js";
import { batches, zip } from "../protocol/batches.js";
import { itemError, newId, type ItemJson } from "../protocol/codec.js";
import { decodeCreateResponse, type TaskJson } from "../protocol/v1.js";
import { hasSchema, nameOf, validate, type QueueRef } from "../queue.js";
import type { Created, EncodedTask, NewTask, TaskOptions } from "../task.js";
import { afterDoubt, outcomeUnknown } from "../transport/retry.js";
import { path } from "../transport/transport.js";
import { BaseClient, type CallOptions } from "./base.js";
import { Coalescer, type CreateBatchJson } from "./coalescer.js";
import { planCreate } from "./plan.js";

/** How long a producer has to create all children of a task, across restarts. */
const HOLD_MS = 86_400_000;

type Results = Map<EncodedTask, Created | StoreError>;

/** The calls that create tasks. */
export class ProducerCalls extends BaseClient {
  readonly #coalescer = new Coalescer(this.transport);

  /** Creates a task. The payload is a JSON value or a `Uint8Array`, up to 1 MiB. Concurrent calls share requests. */
  async create<P>(
    queue: QueueRef<P>,
    payload: NoInfer<P>,
    { signal, ...options }: TaskOptions & CallOptions = {},
  ): Promise<Created> {
    if (hasSchema(queue)) await validate(queue, payload);
    return this.#coalescer.create(nameOf(queue), this.newTask(queue, payload, options), signal);
  }

  /**
   * Creates any number of tasks. Throws `BatchError` if some were rejected.
   *
   * A parent waits for all its children, even if they span several requests, which needs the `Manage` permission.
   * After `OUTCOME_UNKNOWN`, repeat the call with the same ids within a day.
   */
  async createMany<P>(
    queue: QueueRef<P>,
    tasks: Iterable<NewTask<NoInfer<P>>>,
    call: CallOptions = {},
  ): Promise<Created[]> {
    const encoded: EncodedTask[] = [];
    for (const { payload, ...options } of tasks) {
      if (hasSchema(queue)) await validate(queue, payload);
      encoded.push(this.newTask(queue, payload, options));
    }
    const name = nameOf(queue);
    const { requests, held } = planCreate(encoded);
    const results: Results = new Map();
    if (held.length > 0) await this.#checkManagePermission(name, call);
    for (const task of held) task.body.not_before_ms = Date.now() + HOLD_MS;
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
    const response = await this.transport.send<CreateBatchJson>({
      method: "POST",
      path: path`/queues/${queue}/tasks:batch`,
      body: { tasks: tasks.map((task) => task.body) },
      history,
      signal,
    });
    for (const [task, result] of zip(tasks, response.results)) {
      if (!result.error) results.set(task, decodeCreateResponse(result.created));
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
