import { hostname } from "node:os";
import { Store } from "../client/store.js";
import { CLAIM_LEASE_MS_MAX, CLAIM_QUEUES_MAX, CLAIM_WORKER_BYTES_MAX } from "../protocol/v1.js";
import { hasSchema, nameOf, validate, type QueueRef } from "../queue.js";
import { Engine, type EngineOptions, type Route } from "./engine.js";
import type { Handler, Middleware } from "./handler.js";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** A longer timer would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WorkerOptions {
  /** How many handlers run at once. Defaults to 10. */
  concurrency?: number;
  /** Defaults to each task's own lease duration. */
  leaseMs?: number;
  /** How long running tasks have to finish at shutdown, before they are released. Defaults to 25 s. */
  graceMs?: number;
  /** How long leases are renewed while the event loop is blocked. Defaults to 5 minutes. */
  blockedMaxMs?: number;
  /** Shown on running tasks. Defaults to the host name. */
  name?: string;
  middleware?: Middleware;
}

/** Claims tasks and calls a handler for each. A thread renews the leases, so handlers may block the event loop. */
export class Worker {
  readonly #store: Store;
  readonly #options: EngineOptions;
  readonly #middleware: Middleware | undefined;
  readonly #routes = new Map<string, Route>();
  #engine?: Engine;

  constructor(store = new Store(), options: WorkerOptions = {}) {
    const { concurrency = 10, leaseMs = 0, graceMs = 25_000, blockedMaxMs = 300_000, name = hostname() } = options;
    const { read } = new TextEncoder().encodeInto(name, new Uint8Array(CLAIM_WORKER_BYTES_MAX));
    this.#store = store;
    this.#middleware = options.middleware;
    this.#options = {
      concurrency: Math.floor(within("concurrency", concurrency, 1, 1_000_000)),
      leaseMs: Math.round(within("leaseMs", leaseMs, 0, CLAIM_LEASE_MS_MAX)),
      graceMs: within("graceMs", graceMs, 0, TIMER_MS_MAX),
      blockedMaxMs: within("blockedMaxMs", blockedMaxMs, 100, Infinity),
      name: name.slice(0, read),
    };
  }

  /**
   * Registers the handler of a queue.
   *
   * Queues share the worker by weight: while both have tasks, a weight of 3 gets three times as many as 1.
   */
  handle<P, R>(queue: QueueRef<P, R>, handler: NoInfer<Handler<P, R>>, { weight = 1 }: { weight?: number } = {}): this {
    const name = nameOf(queue);
    if (this.#engine) throw new Error("handlers must be registered before the worker runs");
    if (this.#routes.has(name)) throw new Error(`queue ${name} already has a handler`);
    if (this.#routes.size === CLAIM_QUEUES_MAX)
      throw new RangeError(`a worker can serve at most ${CLAIM_QUEUES_MAX} queues`);
    if (!(weight > 0 && weight < Infinity)) throw new RangeError(`weight must be greater than 0, got ${weight}`);
    const plain = handler as Handler;
    const checked: Handler = hasSchema(queue)
      ? async (task, context) => plain({ ...task, payload: await validate(queue, task.payload) }, context)
      : plain;
    const middleware = this.#middleware;
    const wrapped: Handler = middleware
      ? (task, context) => middleware(task, async () => await checked(task, context))
      : checked;
    this.#routes.set(name, { name, weight, handler: wrapped });
    return this;
  }

  /** Runs until SIGTERM, Ctrl-C or `stop`, then shuts down gracefully. A second signal ends the process. */
  async run(): Promise<void> {
    const ignoreSignals = () => SIGNALS.forEach((signal) => process.off(signal, stop));
    const stop = () => {
      ignoreSignals();
      this.#engine?.stop();
    };
    SIGNALS.forEach((signal) => process.on(signal, stop));
    try {
      await this.serve();
    } finally {
      ignoreSignals();
    }
  }

  /** Runs until `stop`, for an application that handles signals itself. Rejects if the store denies the worker. */
  async serve(): Promise<void> {
    if (this.#engine) throw new Error("the worker is already running");
    if (this.#routes.size === 0) throw new Error("the worker has no handler: call worker.handle(queue, handler)");
    this.#engine = new Engine(this.#store.transport, this.#routes, this.#options);
    try {
      await this.#engine.done;
    } finally {
      this.#engine = undefined;
    }
  }

  /** Shuts down gracefully, and resolves when that is done. Errors go to the caller of `run` or `serve`. */
  async stop(): Promise<void> {
    this.#engine?.stop();
    await this.#engine?.done.catch(() => undefined);
  }
}

function within(name: string, value: number, min: number, max: number): number {
  if (!(value >= min && value <= max)) throw new RangeError(`${name} must be ${min} to ${max}, got ${value}`);
  return value;
}
