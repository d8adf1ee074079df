import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { Store } from "../client/store.js";
import { positive, rejectUnknown } from "../protocol/codec.js";
import { CLAIM_LEASE_MS_MAX, CLAIM_WORKER_BYTES_MAX } from "../protocol/v1.js";
import type { QueueRef } from "../queue.js";
import { Engine, type EngineOptions } from "./engine.js";
import type { Middleware, WorkerHandler } from "./handler.js";
import { Router } from "./router.js";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** A longer timer would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WorkerOptions {
  /** How many handlers run at once. Defaults to 10. */
  concurrency?: number;
  /** Defaults to each task's own lease duration. */
  leaseMs?: number;
  /** How long handlers have to finish at shutdown. Defaults to 25 s. The rest are aborted, and get 2 s to clean up. */
  graceMs?: number;
  /** How long leases are renewed while the event loop is blocked. Defaults to 5 minutes. */
  maxBlockedMs?: number;
  /** Shown on running tasks. It must differ between processes. Defaults to the host name with a random suffix. */
  name?: string;
  middleware?: Middleware;
  /** Fail a task without a handler at once, instead of leaving it to other workers for an hour. */
  failUnknownKinds?: boolean;
}

/** Claims tasks and calls a handler for each. A thread renews the leases, so handlers may block the event loop. */
export class Worker {
  /** @internal */
  readonly store: Store;
  readonly #options: EngineOptions;
  /** @internal */
  readonly router: Router;
  #engine?: Engine;

  constructor(store = new Store(), options: WorkerOptions = {}) {
    const {
      concurrency = 10,
      leaseMs,
      graceMs = 25_000,
      maxBlockedMs = 300_000,
      name = defaultName(),
      middleware,
      failUnknownKinds,
      ...rest
    } = options;
    rejectUnknown(rest);
    const { read } = new TextEncoder().encodeInto(name, new Uint8Array(CLAIM_WORKER_BYTES_MAX));
    this.store = store;
    this.router = new Router(middleware, store.transport.logger, failUnknownKinds);
    this.#options = {
      concurrency: Math.floor(within("concurrency", concurrency, 1, 1_000_000)),
      leaseMs: within("leaseMs", positive("leaseMs", leaseMs), 0, CLAIM_LEASE_MS_MAX),
      graceMs: within("graceMs", graceMs, 0, TIMER_MS_MAX),
      maxBlockedMs: within("maxBlockedMs", maxBlockedMs, 100, Infinity),
      name: name.slice(0, read),
    };
  }

  /**
   * Registers the handler for a queue's `kind`. Without a kind, it gets the tasks that no other handler matches.
   *
   * Queues share the worker by weight: while both have tasks, a weight of 3 gets three times as many as 1.
   */
  handle<P, R>(
    queue: QueueRef<P, R>,
    handler: NoInfer<WorkerHandler<P, R>>,
    { weight, ...rest }: { weight?: number } = {},
  ): this {
    rejectUnknown(rest);
    if (this.#engine) throw new Error("handlers must be registered before the worker runs");
    this.router.add(queue, handler as WorkerHandler, weight);
    return this;
  }

  /** Whether the worker is running, and the store has responded in the last 30 s or all slots are busy. */
  get isHealthy(): boolean {
    return this.#engine?.isHealthy ?? false;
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

  /**
   * Runs until `stop`, for an application that handles signals itself. Like `run`, it rejects if the store denies a
   * claim or the worker's thread dies.
   */
  async serve(): Promise<void> {
    if (this.#engine) throw new Error("the worker is already running");
    if (this.router.queues().length === 0)
      throw new Error("the worker has no handler: call worker.handle(queue, handler)");
    this.#engine = new Engine(this.store, this.router, this.#options);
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

/** A process id would not do: it is the same in every container. */
function defaultName(): string {
  const suffix = `-${randomUUID().slice(0, 8)}`;
  return hostname().slice(0, CLAIM_WORKER_BYTES_MAX - suffix.length) + suffix;
}

function within(name: string, value: number, min: number, max: number): number {
  if (!(value >= min && value <= max)) throw new RangeError(`${name} must be ${min} to ${max}, got ${value}`);
  return value;
}
