import { isLeaseLost } from "../../errors.js";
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

/** A lease that this worker holds. Times are on the clock of `performance.now()`. */
export interface Held extends LeaseJson {
  readonly ticket: Ticket;
  readonly handover: Uint8Array;
  readonly index: number;
  leaseMs: number;
  renewAt: number;
  endsAt: number;
  /** Progress that the store does not have yet. */
  progress: string;
  /** Whether the task's outcome is on its way to the store. */
  isSettling: boolean;
}

/** Renews each lease after a third of its duration, from its claim until it is settled or lost. */
export class Leases {
  readonly #held = new Map<Ticket, Held>();
  #isRenewing = false;
  #timer?: NodeJS.Timeout;
  #wakeAt = Infinity;

  constructor(
    private readonly transport: Transport,
    private readonly data: ThreadData,
    private readonly report: (report: Report) => void,
  ) {}

  /** Renewals are timed from when the claim was sent, so one follows a long poll at once. */
  hold(tasks: ClaimedJson[], first: Ticket, handover: Uint8Array, sentAt: number): void {
    const now = performance.now();
    tasks.forEach(({ task: { id }, lease_token, lease_ms: leaseMs }, index) => {
      const [ticket, renewAt, endsAt] = [first + index, sentAt + leaseMs / 3, now + leaseMs];
      const held = {
        id,
        lease_token,
        ticket,
        handover,
        index,
        leaseMs,
        renewAt,
        endsAt,
        progress: "",
        isSettling: false,
      };
      this.#held.set(ticket, held);
      this.#wakeBy(renewAt);
    });
  }

  get(ticket: Ticket): Held | undefined {
    return this.#held.get(ticket);
  }

  tickets(): Ticket[] {
    return [...this.#held.keys()];
  }

  drop(ticket: Ticket): void {
    this.#held.delete(ticket);
  }

  /** Takes back a task that the engine has not started, and returns whether it did. */
  withdraw(ticket: Ticket): boolean {
    const held = this.#held.get(ticket);
    return held !== undefined && take(held.handover, held.index);
  }

  setProgress(ticket: Ticket, progress: string): void {
    const held = this.#held.get(ticket);
    if (held) held.progress = progress;
  }

  #wakeBy(time: number): void {
    if (time >= this.#wakeAt) return;
    this.#wakeAt = time;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(), Math.max(Math.ceil(time - performance.now()), 1));
  }

  #tick(): void {
    const now = performance.now();
    const { heartbeat, blockedMaxMs } = this.data;
    const isHung = Number(process.hrtime.bigint() - Atomics.load(heartbeat, 0)) / 1e6 > blockedMaxMs;
    const due: Held[] = [];
    let wakeAt = Infinity;
    for (const held of this.#held.values()) {
      if (now >= held.endsAt) this.#lose(held, "it could not be renewed in time");
      else if (isHung) this.#lose(held, `the event loop was blocked for more than ${blockedMaxMs} ms`);
      else {
        // Renewing a little early lets one request cover the leases of many claims.
        if (held.renewAt - held.leaseMs / 12 <= now) due.push(held);
        wakeAt = Math.min(wakeAt, held.endsAt, held.renewAt > now ? held.renewAt : Infinity);
      }
    }
    this.#wakeAt = Infinity;
    this.#wakeBy(wakeAt);
    if (!this.#isRenewing && due.some((held) => held.renewAt <= now)) void this.#renewAll(due);
  }

  async #renewAll(due: Held[]): Promise<void> {
    this.#isRenewing = true;
    const renewals = due.map((held) => ({
      held,
      sent: held.progress,
      ...encodeRenewal(this.data.leaseMs, held.progress),
    }));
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
          if (result.error) this.#onError([held], itemError(result.error));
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
    held.leaseMs = leaseMs;
    held.renewAt = sentAt + leaseMs / 3;
    held.endsAt = sentAt + leaseMs;
    if (held.progress === progress) held.progress = "";
  }

  #onError(leases: Held[], error: unknown): void {
    if (isLeaseLost(error)) {
      for (const held of leases) this.#lose(held, "the task has expired, or someone else has settled it");
      return;
    }
    // A lease remains valid until it expires, so keep trying.
    this.transport.logger.warn(`failed to renew ${leases.length} leases: ${String(error)}`);
    for (const held of leases) held.renewAt = performance.now() + Math.min(RETRY_MS, held.leaseMs / 6);
  }

  #lose(held: Held, why: string): void {
    if (!this.#held.delete(held.ticket) || held.isSettling || take(held.handover, held.index)) return;
    this.report({ type: "lost", ticket: held.ticket, detail: `the lease on task ${held.id} was lost: ${why}` });
  }
}
