import { setImmediate } from "../clock.js";
import { hasReason, isMalformed } from "../errors.js";
import { batches, zip } from "../protocol/batches.js";
import type { Body, ItemJson } from "../protocol/codec.js";
import type { CreateResponseJson } from "../protocol/v1.js";
import { decodeCreated, type Created, type EncodedTask } from "../task.js";
import { path, type History, type Transport } from "../transport/transport.js";

export interface CreateBatchJson {
  results: ItemJson<{ created: CreateResponseJson }>[];
}

interface Waiting {
  size: number;
  body: Body;
  resolve: (created: Created | Promise<Created>) => void;
  reject: (error: unknown) => void;
}

/** Sends concurrent creates for the same queue in one request. Each still succeeds or fails on its own. */
export class Coalescer {
  readonly #transport: Transport;
  #waiting = new Map<string, Waiting[]>();
  #inFlight = 0;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  create(queue: string, { size, body }: EncodedTask, signal?: AbortSignal): Promise<Created> {
    // An abort must not affect other callers.
    if (signal) return this.#sendAlone(queue, body, { inDoubt: false }, signal);
    return new Promise((resolve, reject) => {
      if (this.#waiting.size === 0) {
        // Under load, wait for the creates of this whole turn of the event loop.
        if (this.#inFlight > 0) setImmediate(() => this.#flush());
        else void Promise.resolve().then(() => this.#flush());
      }
      const waiting = this.#waiting.get(queue) ?? [];
      this.#waiting.set(queue, waiting);
      waiting.push({ size, body, resolve, reject });
    });
  }

  #flush(): void {
    const all = this.#waiting;
    this.#waiting = new Map();
    for (const [queue, waiting] of all) for (const batch of batches(waiting)) void this.#send(queue, batch);
  }

  async #send(queue: string, batch: Waiting[]): Promise<void> {
    const history = { inDoubt: false };
    // A rejected task is repeated alone, to get the error that it would have got without the others.
    const alone = (task: Waiting) => task.resolve(this.#sendAlone(queue, task.body, { ...history }));
    if (batch.length === 1) {
      batch.forEach(alone);
      return;
    }
    try {
      const body = { tasks: batch.map((task) => task.body) };
      const { results } = await this.#post<CreateBatchJson>(path`/queues/${queue}/tasks:batch`, body, history);
      for (const [task, result] of zip(batch, results)) {
        if (result.error) alone(task);
        else task.resolve(decodeCreated(result.created));
      }
    } catch (error) {
      const mayConcernOne = isMalformed(error) || hasReason(error, "FEATURE_NOT_ACTIVE");
      for (const task of batch) {
        if (mayConcernOne) alone(task);
        else task.reject(error);
      }
    }
  }

  async #sendAlone(queue: string, body: Body, history: History, signal?: AbortSignal): Promise<Created> {
    return decodeCreated(await this.#post(path`/queues/${queue}/tasks`, body, history, signal));
  }

  async #post<T>(path: string, body: Body, history: History, signal?: AbortSignal): Promise<T> {
    this.#inFlight++;
    try {
      return await this.#transport.send<T>({ method: "POST", path, body, history, signal });
    } finally {
      this.#inFlight--;
    }
  }
}
