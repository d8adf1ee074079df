import { describe, type ErrorInfo } from "../../error-info.js";
import { isLeaseLost } from "../../errors.js";
import type { LogFields, Logger } from "../../logger.js";
import { encodeRenewal, settleJson, type LeaseJson } from "../../outcome.js";
import { batches, zip } from "../../protocol/batches.js";
import { itemError, type ItemJson } from "../../protocol/codec.js";
import type { ClaimedJson } from "../../task.js";
import type { Transport } from "../../transport/transport.js";
import { take, type Report, type ThreadData, type Ticket } from "../messages.js";

/** The delay after a failed request. */
export const RETRY_MS = 1_000;
/** A lease shrinks to nothing as its task's timeout nears, which must not make renewals spin or time out at once. */
const INTERVAL_MS_MIN = 20;
const DEADLINE_MS_MIN = 500;
/** A handler times out a tenth early, up to this long, so that its outcome reaches the store in time. */
const TIMEOUT_MARGIN_MS_MAX = 1_000;

/** A lease that this worker holds. Times are on the clock of `performance.now()`. */
export interface Held extends LeaseJson {
  readonly ticket: Ticket;
  readonly handover: Uint8Array;
  readonly index: number;
  readonly task: Omit<LogFields, "error">;
  readonly claimedAt: number;
  readonly timeoutMs: number;
  timeoutAt: number;
  leaseMs: number;
  renewAt: number;
  endsAt: number;
  /** Progress that the store does not have yet. */
  progress: string;
  /** Whether the task's outcome is on its way to the store. */
  isSettling?: boolean;
  /** Whether to renew at once, and send the progress along. */
  isUrgent?: boolean;
  isTimedOut?: boolean;
  /** Whether the task is a cancelled step. Its workflow waits while the lease is renewed. */
  isStopping?: boolean;
  isLogged?: boolean;
}

/** Renews each lease after a third of its duration, from its claim until it is settled or lost. */
export class Leases {
  /** When the engine's event loop last ran. */
  heartbeatAt = performance.now();
  readonly #held = new Map<Ticket, Held>();
  #isRenewing = false;
  #timer?: NodeJS.Timeout;
  #wakeAt = Infinity;

  constructor(
    private readonly transport: Transport,
    private readonly data: ThreadData,
    private readonly report: (report: Report) => void,
    private readonly release: (ticket: Ticket) => void,
  ) {}

  /** Renewals are timed from when the claim was sent, so one follows a long poll at once. */
  hold(tasks: ClaimedJson[], first: Ticket, handover: Uint8Array, sentAt: number): void {
    const now = performance.now();
    tasks.forEach(({ task, lease_token, lease_ms: leaseMs }, index) => {
      const { id, queue, kind = "", attempts: attempt = 0, timeout_ms: timeoutMs = 0 } = task;
      // A retried claim returns what is left of the lease, which shows how long the attempt has run.
      const elapsedMs = Math.max(Math.min(this.data.leaseMs || (task.lease_ms ?? 0), timeoutMs) - leaseMs, 0);
      const held = {
        id,
        lease_token,
        ticket: first + index,
        handover,
        index,
        task: { queue, kind, id, attempt },
        claimedAt: now,
        timeoutMs,
        timeoutAt: beforeTimeout(now - elapsedMs + timeoutMs, timeoutMs),
        leaseMs,
        renewAt: sentAt + leaseMs / 3,
        endsAt: now + leaseMs,
        progress: "",
      };
      this.#held.set(held.ticket, held);
      this.#wakeBy(Math.min(held.renewAt, held.timeoutAt));
    });
  }

  get(ticket: Ticket): Held | undefined {
    return this.#held.get(ticket);
  }

  all(): Held[] {
    return [...this.#held.values()];
  }

  drop(ticket: Ticket): void {
    this.#held.delete(ticket);
  }

  /** Releases a task unless the engine has started it, and returns whether it did. */
  releaseIfWaiting(ticket: Ticket): boolean {
    const held = this.#held.get(ticket);
    const isWaiting = held !== undefined && take(held.handover, held.index);
    if (isWaiting) this.release(ticket);
    return isWaiting;
  }

  setProgress(ticket: Ticket, progress: string): void {
    const held = this.#held.get(ticket);
    if (held) held.progress = progress;
  }

  renewNow(leases: Held[]): void {
    for (const held of leases) held.isUrgent = true;
    if (leases.length > 0) this.#wakeBy(performance.now());
  }

  /** Logs why an attempt failed, unless that is already done. */
  logFailure(held: Held, error: ErrorInfo, level: keyof Logger = "error"): void {
    if (held.isLogged) return;
    held.isLogged = true;
    const { queue, kind, id, attempt } = held.task;
    const where = `queue ${queue}, ${kind && `kind ${kind}, `}attempt ${attempt}`;
    const message = `task ${id} ${level === "warn" ? "lost its lease" : "failed"} (${where}): ${describe(error)}`;
    this.report({ type: "log", level, message, fields: { ...held.task, error } });
  }

  /** Logs that the store has ended an attempt. */
  logLost(held: Held, message: string): void {
    if (held.isTimedOut) this.logFailure(held, { name: "TimeoutError", message: timeoutMessage(held) });
    else this.logFailure(held, { name: "StoreError", message }, "warn");
  }

  #wakeBy(time: number): void {
    if (time >= this.#wakeAt) return;
    this.#wakeAt = time;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(), Math.max(Math.ceil(time - performance.now()), 1));
  }

  #tick(): void {
    const now = performance.now();
    const { maxBlockedMs } = this.data;
    const isHung = now - this.heartbeatAt > maxBlockedMs;
    const due: Held[] = [];
    let wakeAt = Infinity;
    for (const held of this.#held.values()) {
      if (now >= held.timeoutAt) this.#timeOut(held);
      if (now >= held.endsAt) this.#lose(held, "it could not be renewed in time");
      else if (isHung) this.#lose(held, `the event loop was blocked for more than ${maxBlockedMs} ms`);
      else {
        // Renewing a little early lets one request cover the leases of many claims.
        if (held.isUrgent || held.renewAt - held.leaseMs / 12 <= now) due.push(held);
        wakeAt = Math.min(wakeAt, held.endsAt, held.timeoutAt, held.renewAt > now ? held.renewAt : Infinity);
      }
    }
    this.#wakeAt = Infinity;
    this.#wakeBy(wakeAt);
    if (!this.#isRenewing && due.some((held) => held.renewAt <= now || held.isUrgent)) void this.#renewAll(due);
  }

  async #renewAll(due: Held[]): Promise<void> {
    this.#isRenewing = true;
    const renewals = due.map((held) => {
      const sent = held.isUrgent ? held.progress : "";
      held.isUrgent = false;
      return { held, sent, ...encodeRenewal(this.data.leaseMs, sent) };
    });
    for (const batch of batches(renewals)) {
      const sentAt = performance.now();
      const deadlineMs = Math.max(Math.min(...batch.map(({ held }) => held.endsAt - sentAt)), DEADLINE_MS_MIN);
      const body = { settles: batch.map((renewal) => settleJson(renewal.held, renewal)) };
      try {
        const { results } = await this.transport.send<{ results: ItemJson<{ extended: { lease_ms: number } }>[] }>({
          method: "POST",
          path: "/tasks:settle",
          body,
          deadlineMs,
        });
        for (const [{ held, sent }, result] of zip(batch, results)) {
          if (result.error?.cancelled) this.#stop(held, sentAt);
          else if (result.error) this.#onError([held], itemError(result.error));
          else this.#onRenewed(held, result.extended.lease_ms, sentAt, sent);
        }
      } catch (error) {
        this.#onError(
          batch.map(({ held }) => held),
          error,
        );
      }
    }
    this.#isRenewing = false;
    this.#wakeBy(performance.now() + INTERVAL_MS_MIN);
  }

  #onRenewed(held: Held, leaseMs: number, sentAt: number, progress: string): void {
    // The store shortens a lease to end at the timeout, which is sooner than expected if the claim's response was slow.
    if (leaseMs < held.leaseMs && !held.isTimedOut) {
      held.timeoutAt = Math.min(held.timeoutAt, beforeTimeout(sentAt + leaseMs, held.timeoutMs));
    }
    held.leaseMs = leaseMs;
    held.renewAt = sentAt + leaseMs / 3;
    held.endsAt = sentAt + leaseMs;
    if (held.progress === progress) held.progress = "";
  }

  #onError(leases: Held[], error: unknown): void {
    if (isLeaseLost(error)) {
      for (const held of leases)
        this.#lose(held, "the task was cancelled, has expired, or was settled by someone else");
      return;
    }
    // A lease remains valid until it expires, so keep trying.
    this.transport.logger.warn(`failed to renew ${leases.length} leases: ${String(error)}`);
    for (const held of leases) held.renewAt = performance.now() + Math.min(RETRY_MS, held.leaseMs / 6);
  }

  /** The store renews the lease of a cancelled step, although it reports it as lost. */
  #stop(held: Held, sentAt: number): void {
    this.#onRenewed(held, held.leaseMs, sentAt, held.progress);
    if (held.isStopping) return;
    held.isStopping = true;
    if (held.isSettling || this.releaseIfWaiting(held.ticket)) return;
    this.report({ type: "lost", ticket: held.ticket, detail: `step ${held.id} was cancelled` });
  }

  #timeOut(held: Held): void {
    held.timeoutAt = Infinity;
    held.isTimedOut = true;
    if (this.releaseIfWaiting(held.ticket)) return;
    this.report({ type: "timeout", ticket: held.ticket, detail: timeoutMessage(held) });
  }

  #lose(held: Held, why: string): void {
    if (!this.#held.delete(held.ticket) || held.isSettling || take(held.handover, held.index)) return;
    const detail = `the lease on task ${held.id} was lost: ${why}`;
    this.logLost(held, `LEASE_LOST: ${why}`);
    this.report({ type: "lost", ticket: held.ticket, detail });
  }
}

/** Returns when to abort a handler whose attempt the store ends at `end`. */
function beforeTimeout(end: number, timeoutMs: number): number {
  return timeoutMs ? end - Math.min(timeoutMs / 10, TIMEOUT_MARGIN_MS_MAX) : Infinity;
}

function timeoutMessage({ timeoutMs }: Held): string {
  return `the attempt reached its timeout of ${timeoutMs} ms`;
}
