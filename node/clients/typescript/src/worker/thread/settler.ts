import { setTimeout as sleep } from "node:timers/promises";
import { isLeaseLost, isMalformed, isTransient } from "../../errors.js";
import { Failure, RELEASE, encodeOutcome, encodeRenewal, settleJson, type Settle } from "../../outcome.js";
import { batches, zip } from "../../protocol/batches.js";
import { itemError, type ItemJson } from "../../protocol/codec.js";
import { SETTLE_BATCH_SETTLES_MAX } from "../../protocol/v1.js";
import type { Transport } from "../../transport/transport.js";
import type { Report, Ticket } from "../messages.js";
import { RETRY_MS, type Held, type Leases } from "./leases.js";

/** Claims pause while more outcomes than this are waiting, which bounds memory. */
const BACKLOG_MAX = 2 * SETTLE_BATCH_SETTLES_MAX;

interface Item extends Settle {
  readonly held: Held;
  /** Whether this failure replaces an outcome that the store rejected. */
  readonly isFallback?: boolean;
}

/** Reports outcomes to the store. Those that arrive while a batch is in flight go into the next one. */
export class Settler {
  /** Resolves when all outcomes are reported or given up. */
  idle = Promise.resolve();
  /** From when an unreachable store is no longer waited for, so that it cannot block a shutdown. */
  giveUpAt = Infinity;
  #waiting: Item[] = [];
  #isSending = false;
  #batch = Promise.resolve();

  constructor(
    private readonly transport: Transport,
    private readonly leases: Leases,
    private readonly report: (report: Report) => void,
  ) {}

  settle(ticket: Ticket, outcome: Settle): void {
    const held = this.leases.get(ticket);
    if (!held || held.isStopping) {
      if (outcome.fields.pause_group) this.report({ type: "pauseSettled", ticket });
      if (!held) return;
      [outcome, held.progress] = [RELEASE, ""];
    }
    held.isSettling = true;
    if (outcome.error) this.leases.logFailure(held, outcome.error);
    // Save the progress for the next attempt.
    if (held.progress && outcome.action !== "complete")
      this.#waiting.push({ held, ...encodeRenewal(0, held.progress) });
    this.#waiting.push({ held, action: outcome.action, fields: outcome.fields, size: outcome.size });
    if (this.#isSending) return;
    this.#isSending = true;
    this.idle = Promise.resolve().then(() => this.#sendAll());
  }

  async hasRoom(): Promise<void> {
    while (this.#waiting.length > BACKLOG_MAX) await this.#batch;
  }

  async #sendAll(): Promise<void> {
    for (let batch; (batch = batches(this.#waiting.slice(0, SETTLE_BATCH_SETTLES_MAX))[0]);) {
      this.#waiting.splice(0, batch.length);
      await (this.#batch = this.#send(batch));
    }
    this.#isSending = false;
  }

  async #send(batch: Item[]): Promise<void> {
    let errors: unknown[];
    try {
      const request = { path: "/tasks:settle", body: { settles: batch.map((item) => settleJson(item.held, item)) } };
      const { results } = await this.transport.send<{ results: ItemJson<object>[] }>({ method: "POST", ...request });
      errors = results.map(({ error }) => error && itemError(error));
    } catch (error) {
      if (batch.length > 1 && !isTransient(error)) {
        // One malformed item, such as an oversized result, fails the whole batch, so isolate it.
        await this.#send(batch.slice(0, batch.length >> 1));
        await this.#send(batch.slice(batch.length >> 1));
        return;
      }
      errors = batch.map(() => error);
    }
    const again: Item[] = [];
    for (const [item, error] of zip(batch, errors)) {
      if (isTransient(error)) again.push(item);
      else if (item.action !== "extend") this.#end(item, error);
    }
    if (again.length > 0) await this.#retryLater(again, errors.find(isTransient));
  }

  /** Retrying is worthwhile even after the lease's duration, as lease timers pause while there is no leader. */
  async #retryLater(items: Item[], error: unknown): Promise<void> {
    this.#waiting = [...items, ...this.#waiting];
    const message = `failed to settle ${this.#waiting.length} tasks: ${String(error)}`;
    if (performance.now() < this.giveUpAt) {
      this.transport.logger.warn(message);
      await sleep(RETRY_MS);
    } else {
      this.transport.logger.error(message);
      for (const { held } of this.#waiting.splice(0)) this.leases.drop(held.ticket);
    }
  }

  #end({ held, action, fields, isFallback }: Item, error: unknown): void {
    if (fields.pause_group) this.report({ type: "pauseSettled", ticket: held.ticket });
    if (error instanceof Error) {
      if (isLeaseLost(error)) this.leases.logLost(held, `its outcome was dropped: ${error.message}`);
      else if (isFallback) this.transport.logger.error(`failed to settle task ${held.id}: ${error.message}`);
      else {
        this.leases.logFailure(held, { name: error.name, message: error.message });
        // If the result can never be stored, a retry would only repeat the work.
        const discard = action === "complete" && isMalformed(error);
        this.#waiting.push({ held, isFallback: true, ...encodeOutcome(new Failure(error.message, { discard })) });
        return;
      }
    }
    this.leases.drop(held.ticket);
  }
}
