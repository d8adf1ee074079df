// Skips time for `DevStore`, by ending timers early in the order in which they are due.
//
// The store's clock stays real, because other clients compute delays and ids from theirs. Time is skipped only after
// reading all timers, so a timer that is new to this clock was set after the previous skip.

import { isDeepStrictEqual } from "node:util";
import type { Store } from "./client/store.js";
import { performance, unixMs } from "./clock.js";
import { ACT_IDS_MAX } from "./protocol/v1.js";
import type { Task } from "./task.js";

/** Timers that are this close end together. One this close to now ends by itself. */
const TOGETHER_MS = 100;
/** Retries that differ only by the store's jitter also end together. Otherwise each would need a skip. */
const JITTER = 0.1;
/** After this long without a change, `drain` assumes that the running handlers wait for a timer. */
const STALL_MS = 5_000;
const UNFINISHED = ["SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE", "PENDING"] as const;
const REASONS: Record<string, string | undefined> = {
  WORKER: "a worker",
  TIME: "a delay",
  RETRY: "a retry",
  CHILDREN: "earlier steps",
  PAUSE: "a paused queue or group",
  QUEUE_LIMIT: "a concurrency limit",
  GROUP_LIMIT: "a concurrency limit",
  RATE: "a rate limit",
  TURN: "the tasks ahead",
  ISOLATION: "crash isolation",
};

type Counts = Record<"created" | "running" | "available" | "unfinished", number>;

interface Timer {
  readonly kind: "delay" | "retry" | "pause" | "ttl";
  /** Empty for a record. */
  readonly queue: string;
  /** A task's id, a group or a record's key. */
  readonly name: string;
  readonly realDueMs: number;
  /** Includes skipped time. */
  readonly dueMs: number;
}

/** Each of its steps skips at most once, and only if the workers of the given queues are idle. */
export class DevClock {
  skippedMs = 0;
  /** For each timer, the time that had been skipped when it was set. */
  readonly #skippedBefore = new Map<string, number>();
  #counts = new Map<string, Counts>();
  #changedAt = 0;
  timeoutStart = 0;
  #fewestTimers = Infinity;

  constructor(private readonly store: Store) {}

  /** Starts the timeout again. So does each skip with fewer timers left, as a thousand take a while. */
  restartTimeout(timers = Infinity): void {
    [this.timeoutStart, this.#fewestTimers] = [performance.now(), timers];
  }

  /** Ends the queues' next timers, and returns whether they have no unfinished task. */
  async drainStep(queues: string[]): Promise<boolean> {
    await this.#readCounts();
    if (!queues.some((queue) => this.#counts.get(queue)?.unfinished)) return true;
    const timers = await this.#timersIfIdle(queues, performance.now() - this.#changedAt > STALL_MS);
    await this.#endFirst(timers?.filter(({ queue }) => queues.includes(queue)) ?? []);
    return false;
  }

  /** Ends the store's next timers, and returns whether `skippedMs` has been reached. */
  async advanceStep(queues: string[], skippedMs: number): Promise<boolean> {
    await this.#readCounts();
    const timers = await this.#timersIfIdle(queues, false);
    if (!timers) return false;
    const endMs = unixMs() + skippedMs;
    const due = timers.filter(({ dueMs }) => dueMs <= endMs);
    if (due.length > 0) await this.#endFirst(due);
    else this.skippedMs = skippedMs;
    return due.length === 0;
  }

  /** Returns what the queues' unfinished tasks wait for, and which queues have any. */
  async explain(queues: string[]): Promise<{ reasons: string[]; left: string[] }> {
    const [reasons, left]: [string[], string[]] = [[], []];
    for (const queue of new Set(queues.toSorted())) {
      const waits = new Map<string, { first: Task; count: number }>();
      for await (const task of this.#unfinished(queue)) {
        const reason = task.state === "RUNNING" ? "a running handler" : (REASONS[task.waitsFor] ?? task.waitsFor);
        const { first, count } = waits.get(reason) ?? { first: task, count: 0 };
        waits.set(reason, { first, count: count + 1 });
      }
      for (const [reason, { first, count }] of waits) {
        const example = `task ${first.id}${first.group && ` of group ${first.group}`}`;
        reasons.push(`${queue} has ${count} waiting for ${reason} (${example})`);
      }
      if (waits.size > 0) left.push(queue);
    }
    return { reasons, left };
  }

  /** Returns whether they have changed. It is one read, because a task may create one in another queue. */
  async #readCounts(): Promise<boolean> {
    const counts = new Map<string, Counts>();
    for await (const { queue, stats } of this.store.queues()) {
      const { createdTotal: created, running, available } = stats;
      const unfinished = running + available + stats.scheduled + stats.retryable + stats.pending;
      counts.set(queue, { created, running, available, unfinished });
    }
    if (isDeepStrictEqual(counts, this.#counts)) return false;
    [this.#counts, this.#changedAt] = [counts, performance.now()];
    return true;
  }

  #unfinished(queue: string): AsyncIterable<Task> {
    return this.store.tasks(queue, { states: [...UNFINISHED] });
  }

  /** Returns the store's timers in order, or nothing if a task of the queues can run without a skip. */
  async #timersIfIdle(queues: string[], ignoreRunning: boolean): Promise<Timer[] | undefined> {
    if (!ignoreRunning && queues.some((queue) => this.#counts.get(queue)?.running)) return undefined;
    const timers: Timer[] = [];
    for (const queue of this.#counts.keys()) {
      for await (const { id, state, waitsFor, waitsUntilMs, notBeforeMs } of this.#unfinished(queue)) {
        const canRun = state === "RUNNING" ? !ignoreRunning : waitsFor === "WORKER" || waitsFor === "RATE";
        if (canRun && queues.includes(queue)) return undefined;
        if (state === "SCHEDULED") timers.push(this.#timer("delay", queue, id, waitsUntilMs));
        if (state === "RETRYABLE") timers.push(this.#timer("retry", queue, id, waitsUntilMs));
        // A step's delay counts from its creation, but it also waits for the steps before it.
        if (state === "PENDING") this.#timer("delay", queue, id, notBeforeMs);
      }
      for await (const { group, pausedUntilMs } of this.store.groups(queue, { overridden: true })) {
        if (pausedUntilMs) timers.push(this.#timer("pause", queue, group, pausedUntilMs));
      }
    }
    for await (const { key, expiresMs, leaseToken } of this.store.records()) {
      if (expiresMs && !leaseToken) timers.push(this.#timer("ttl", "", key, expiresMs));
    }
    return (await this.#readCounts()) ? undefined : timers.sort((a, b) => a.dueMs - b.dueMs);
  }

  #timer(kind: Timer["kind"], queue: string, name: string, realDueMs: number): Timer {
    const key = JSON.stringify([kind, queue, name, realDueMs]);
    const skippedMs = this.#skippedBefore.getOrInsert(key, this.skippedMs);
    return { kind, queue, name, realDueMs, dueMs: realDueMs + skippedMs };
  }

  async #endFirst(timers: Timer[]): Promise<void> {
    const [[first], nowMs] = [timers, unixMs()];
    // A task that became due by itself may have failed since, and running it would redrive it.
    if (!first || timers.some(({ realDueMs }) => realDueMs < nowMs + TOGETHER_MS)) return;
    if (timers.length < this.#fewestTimers) this.restartTimeout(timers.length);
    const jitterMs = first.kind === "retry" ? JITTER * Math.max(first.dueMs - this.skippedMs - nowMs, 0) : 0;
    const [ids, pauses]: [string[], Timer[]] = [[], []];
    for (const timer of timers.slice(0, ACT_IDS_MAX)) {
      if (timer.dueMs > first.dueMs + TOGETHER_MS + (timer.kind === "retry" ? jitterMs : 0)) break;
      this.skippedMs = Math.max(this.skippedMs, timer.dueMs - nowMs);
      if (timer.kind === "ttl") await this.store.delete(timer.name);
      else if (timer.kind === "pause") pauses.push(timer);
      else ids.push(timer.name);
    }
    // One request, because a handler may cancel another of these tasks.
    if (ids.length > 0)
      await this.store.transport.send({ method: "POST", path: "/tasks:act", body: { action: "RUN", ids } });
    for (const { queue, name } of pauses) await this.store.resumeGroup(queue, name);
  }
}
