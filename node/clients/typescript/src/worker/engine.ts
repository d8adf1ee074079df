import { Worker as Thread } from "node:worker_threads";
import type { Store } from "../client/store.js";
import { clearInterval, clearTimeout, performance, setImmediate, setInterval, setTimeout } from "../clock.js";
import { StoreError } from "../errors.js";
import { RELEASE, type Settle } from "../outcome.js";
import { decodeClaimed, type ClaimedJson } from "../task.js";
import { Attempt } from "./handler.js";
import { take, type Command, type Report, type ThreadData, type Ticket } from "./messages.js";
import { GroupPauses } from "./pauses.js";
import { Prefetch } from "./prefetch.js";
import type { Router } from "./router.js";
import { THREAD_SOURCE } from "./thread-source.js";
import { QueueWeights } from "./weights.js";

/** How long aborted handlers get to clean up. */
const CLEANUP_MS = 2_000;
/** After starting handlers for this long, the engine lets the event loop serve the rest of the application. */
const TURN_MS = 5;
const HEARTBEAT_MS = 1_000;
/** Three long polls. */
const SILENCE_MS_MAX = 30_000;

export interface EngineOptions extends Pick<ThreadData, "name" | "leaseMs" | "maxBlockedMs"> {
  readonly concurrency: number;
  readonly graceMs: number;
}

/** A claimed task that waits for a slot. */
interface Waiting {
  readonly json: ClaimedJson;
  readonly ticket: Ticket;
  readonly handover: Uint8Array;
  readonly index: number;
  /** When its claim was first sent. */
  readonly sentAt: number;
}

/** One run of a worker, from start to shutdown. `messages.ts` shows how it works with its thread. */
export class Engine {
  /** Settles after the shutdown. */
  readonly done: Promise<void>;
  readonly #thread: Thread;
  readonly #weights: QueueWeights;
  readonly #prefetch = new Prefetch();
  readonly #pauses = new GroupPauses();
  /** The occupied slots. A handler keeps its slot until it returns, even if its lease is lost. */
  readonly #running = new Map<Ticket, Attempt>();
  #waiting: Waiting[] = [];
  #outcomes: [Ticket, Settle][] = [];
  #claim?: { maxTasks: number; sentAt: number };
  #phase: "running" | "draining" | "finishing" = "running";
  #isTurnScheduled = false;
  #shutdownTimer?: NodeJS.Timeout;
  #error?: Error;
  /** When a claim last got a response, or none was needed. */
  #healthyAt = -Infinity;

  constructor(
    private readonly store: Store,
    private readonly router: Router,
    private readonly options: EngineOptions,
  ) {
    this.#weights = new QueueWeights(router.queues());
    const { settings, incarnation } = store.transport;
    const workerData: ThreadData = { ...options, settings, incarnation };
    // The application's flags and preloaded modules are not meant for this thread.
    this.#thread = new Thread(THREAD_SOURCE, { eval: true, workerData, execArgv: [], env: {} });
    const beat = () => this.#send({ type: "heartbeat" });
    const beating = setInterval(beat, Math.min(HEARTBEAT_MS, options.maxBlockedMs / 10));
    this.done = this.#listen().finally(async () => {
      clearInterval(beating);
      clearTimeout(this.#shutdownTimer);
      await this.#thread.terminate();
    });
    this.#scheduleTurn();
  }

  get isHealthy(): boolean {
    return this.#phase === "running" && (this.#isBusy || performance.now() - this.#healthyAt < SILENCE_MS_MAX);
  }

  get #isBusy(): boolean {
    return this.#running.size >= this.options.concurrency;
  }

  /** Stops claiming, and gives running handlers the grace period. */
  stop(): void {
    if (this.#phase !== "running") return;
    this.#phase = "draining";
    this.#send({ type: "stop", graceMs: this.options.graceMs });
    this.#shutdownTimer = setTimeout(() => {
      this.#abortAll(new DOMException("the worker is shutting down", "AbortError"));
      this.#shutdownTimer = setTimeout(() => this.#finish(), CLEANUP_MS);
    }, this.options.graceMs);
    this.#scheduleTurn();
  }

  #listen(): Promise<void> {
    return new Promise((resolve, reject) => {
      const died = (cause?: unknown) => {
        const error = new Error("the worker's thread died, so its leases are no longer renewed", { cause });
        this.#phase = "finishing";
        this.#abortAll(error);
        reject(error);
      };
      this.#thread.on("error", died).on("exit", () => died());
      this.#thread.on("message", (report: Report) => {
        if (report.type !== "finished") this.#receive(report);
        else if (this.#error) reject(this.#error);
        else resolve();
      });
    });
  }

  #receive(report: Exclude<Report, { type: "finished" }>): void {
    switch (report.type) {
      case "claimed": {
        const { first, handover } = report;
        const { tasks } = JSON.parse(report.response) as { tasks: ClaimedJson[] };
        const sentAt = this.#claim?.sentAt ?? 0;
        this.#waiting.push(...tasks.map((json, index) => ({ json, ticket: first + index, handover, index, sentAt })));
        this.#weights.record(tasks.map(({ task }) => task.queue));
        this.#prefetch.claimed(tasks.length === this.#claim?.maxTasks, sentAt, performance.now());
        this.#claim = undefined;
        this.#healthyAt = performance.now();
        this.#scheduleTurn();
        break;
      }
      case "lost":
        this.#running.get(report.ticket)?.abort(new StoreError("LEASE_LOST", report.detail));
        break;
      case "timeout":
        this.#running.get(report.ticket)?.abort(new DOMException(report.detail, "TimeoutError"));
        break;
      case "pauseSettled":
        this.#pauses.settled(report.ticket);
        break;
      case "log":
        // A console would print an `undefined` argument.
        if (report.fields) this.store.transport.logger[report.level](report.message, report.fields);
        else this.store.transport.logger[report.level](report.message);
        break;
      case "failed":
        this.#error = new StoreError(report.reason, report.detail, report.facts);
        this.stop();
    }
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    setImmediate(() => {
      this.#isTurnScheduled = false;
      // The next handler may block, so hand over the outcomes first.
      this.#sendOutcomes();
      if (this.#phase === "running") {
        this.#requestClaim();
        this.#fillSlots();
      } else if (this.#running.size === 0) this.#finish();
    });
  }

  #requestClaim(): void {
    const maxTasks = this.#prefetch.capacity(this.options.concurrency - this.#running.size, this.#waiting.length);
    if (this.#claim || maxTasks === 0) return;
    this.#claim = { maxTasks, sentAt: performance.now() };
    this.#send({ type: "claim", queues: this.#weights.order(), maxTasks });
  }

  #fillSlots(): void {
    const end = performance.now() + TURN_MS;
    for (let next; !this.#isBusy && (next = this.#waiting.shift());) {
      if (!take(next.handover, next.index)) {
        this.#prefetch.reset();
        this.#scheduleTurn();
      } else if (this.#pauses.holds(next.json.task, next.sentAt)) {
        this.#outcomes.push([next.ticket, RELEASE]);
        this.#scheduleTurn();
      } else {
        void this.#run(next);
      }
      if (performance.now() > end) {
        this.#scheduleTurn();
        return;
      }
    }
  }

  async #run({ json, ticket }: Waiting): Promise<void> {
    const attempt = new Attempt(this.store, (progress) => this.#send({ type: "progress", ticket, progress }));
    this.#running.set(ticket, attempt);
    const outcome = await attempt.run(this.router.dispatch, decodeClaimed(json));
    if (this.#isBusy) this.#healthyAt = performance.now();
    if (!this.#running.delete(ticket)) return;
    this.#outcomes.push([ticket, outcome]);
    this.#pauses.ended(ticket, json.task, outcome);
    this.#prefetch.ended();
    this.#scheduleTurn();
  }

  /** Releases the tasks whose handlers are still running, and waits for the thread to report all outcomes. */
  #finish(): void {
    if (this.#phase === "finishing") return;
    this.#phase = "finishing";
    for (const ticket of this.#running.keys()) this.#outcomes.push([ticket, RELEASE]);
    this.#running.clear();
    this.#sendOutcomes();
    this.#send({ type: "finish" });
  }

  #abortAll(reason: Error): void {
    for (const attempt of this.#running.values()) attempt.abort(reason);
  }

  #sendOutcomes(): void {
    if (this.#outcomes.length > 0) this.#send({ type: "settle", outcomes: this.#outcomes });
    this.#outcomes = [];
  }

  #send(command: Command): void {
    this.#thread.postMessage(command);
  }
}
