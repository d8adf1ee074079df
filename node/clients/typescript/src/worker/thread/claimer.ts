import { setTimeout as sleep } from "node:timers/promises";
import { StoreError, isTransient } from "../../errors.js";
import { newId, type Body } from "../../protocol/codec.js";
import type { ClaimedJson } from "../../task.js";
import type { Request, Transport } from "../../transport/transport.js";
import { newHandover, type Report, type ThreadData, type Ticket } from "../messages.js";
import { RETRY_MS, type Leases } from "./leases.js";
import type { Settler } from "./settler.js";

const LONG_POLL_MS = 10_000;
/** How long a claimed task may wait for a slot before it is released to other workers. */
const SLOT_WAIT_MS = 1_000;
/** How long shutdown waits for a claim in flight. One that returns tasks usually responds sooner. */
const LAST_CLAIM_MS = 250;
/** The retry deadline for recovering the tasks of an abandoned claim. */
const RECOVERY_MS = 2_000;

/** Claims tasks for the engine, and releases those that it does not start in time. */
export class Claimer {
  /** Resolves when no claim is in flight. */
  idle = Promise.resolve();
  readonly #abandoned = new AbortController();
  #isStopping = false;
  #next: Ticket = 0;

  constructor(
    private readonly transport: Transport,
    private readonly leases: Leases,
    private readonly settler: Settler,
    private readonly data: ThreadData,
    private readonly report: (report: Report) => void,
  ) {}

  claim(queues: string[], maxTasks: number): void {
    const { leaseMs, name } = this.data;
    this.idle = this.#claim({ queues, max_tasks: maxTasks, lease_ms: leaseMs, worker: name });
  }

  stop(): void {
    this.#isStopping = true;
    this.#releaseWaiting(this.leases.all().map(({ ticket }) => ticket));
    setTimeout(() => this.#abandoned.abort(), LAST_CLAIM_MS);
  }

  async #claim(fields: Body): Promise<void> {
    await this.settler.hasRoom();
    // Every retry has the same claim id, so it recovers the tasks of a lost response.
    const body = { ...fields, claim_id: newId() };
    const { signal } = this.#abandoned;
    const sentAt = performance.now();
    let inDoubt = false;
    while (!this.#isStopping) {
      const history = { inDoubt: false };
      try {
        await this.#send({ body, waitMs: LONG_POLL_MS, signal, history }, sentAt);
        return;
      } catch (error) {
        inDoubt ||= history.inDoubt;
        if (signal.aborted) break;
        if (!(error instanceof StoreError)) throw error;
        if (!isTransient(error)) {
          this.report({ type: "failed", reason: error.reason, detail: error.detail, facts: error.facts });
          return;
        }
        this.transport.logger.warn(`failed to claim tasks: ${error.message}`);
        await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
    // The store may have granted the abandoned claim. If this fails too, those leases expire.
    if (inDoubt) await this.#send({ body, deadlineMs: RECOVERY_MS }, sentAt).catch(() => undefined);
  }

  async #send(request: Omit<Request, "method" | "path">, sentAt: number): Promise<void> {
    const parse = (response: string) => ({ response, tasks: (JSON.parse(response) as { tasks: ClaimedJson[] }).tasks });
    const { response, tasks } = await this.transport.send({ method: "POST", path: "/tasks:claim", ...request }, parse);
    const [first, handover] = [this.#next, newHandover(tasks.length)];
    this.#next += tasks.length;
    const tickets = tasks.map((_, index) => first + index);
    this.leases.hold(tasks, first, handover, sentAt);
    if (this.#isStopping) {
      this.#releaseWaiting(tickets);
    } else {
      // Copying the text and parsing it again is cheaper than cloning the tasks.
      this.report({ type: "claimed", response, first, handover });
      setTimeout(() => this.#releaseWaiting(tickets), SLOT_WAIT_MS);
    }
  }

  #releaseWaiting(tickets: Ticket[]): void {
    for (const ticket of tickets) this.leases.releaseIfWaiting(ticket);
  }
}
