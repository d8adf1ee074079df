import { clearTimeout, performance, setTimeout, sleep } from "../clock.js";
import { StoreError, isLeaseLost } from "../errors.js";
import type { Logger } from "../logger.js";
import type { Lease } from "./transaction.js";

/** The longest delay after a failed renewal. */
const RETRY_MS = 1_000;
/** The share of its lease after which a lock counts as lost, so that work stops before the next holder starts. */
const USABLE = 0.9;

/** A lock that is held. It is also a lease: pass it to `put`, `delete` and `write` to fence them. */
export interface Lock extends Lease {
  /** Aborted once the lock is lost or has under a tenth of its lease left. Stop the protected work then. */
  readonly signal: AbortSignal;
  /** The same as `signal.aborted`, but it reads the clock, so it is also correct while the event loop is blocked. */
  readonly isLost: boolean;
}

/** Renews a record's lease until it is stopped or lost. */
export class RenewedLock implements Lock {
  readonly key: string;
  readonly token: bigint;
  readonly #lost = new AbortController();
  readonly #ended = new AbortController();
  #validUntil = 0;
  #expiry?: NodeJS.Timeout;

  /** `sentAt` is the earliest time at which the lease can have started. */
  constructor(
    lease: Lease,
    private readonly leaseMs: number,
    sentAt: number,
    private readonly extend: (signal: AbortSignal, deadlineMs: number) => Promise<unknown>,
    private readonly logger: Logger,
  ) {
    this.key = lease.key;
    this.token = lease.token;
    void this.#renew(sentAt);
  }

  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get isLost(): boolean {
    if (performance.now() >= this.#validUntil) this.#lose();
    return this.signal.aborted;
  }

  stop(): void {
    clearTimeout(this.#expiry);
    this.#ended.abort();
  }

  async #renew(sentAt: number): Promise<void> {
    const { signal } = this.#ended;
    for (let due = this.#extended(sentAt); ;) {
      try {
        await sleep(Math.max(due - performance.now(), 0), undefined, { signal });
        if (this.#hasEnded()) return;
        const now = performance.now();
        await this.extend(signal, this.#validUntil - now);
        if (this.#hasEnded()) return;
        due = this.#extended(now);
      } catch (error) {
        if (isLeaseLost(error)) this.#lose();
        if (this.#hasEnded()) return;
        this.logger.warn(`failed to renew lock ${this.key}: ${String(error)}`);
        due = performance.now() + Math.min(RETRY_MS, this.leaseMs / 10);
      }
    }
  }

  #hasEnded(): boolean {
    return this.isLost || this.#ended.signal.aborted;
  }

  /** Records a renewal, and returns when the next one is due. */
  #extended(sentAt: number): number {
    this.#validUntil = sentAt + USABLE * this.leaseMs;
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => this.#lose(), Math.max(this.#validUntil - performance.now(), 0));
    return sentAt + this.leaseMs / 3;
  }

  #lose(): void {
    if (this.#ended.signal.aborted) return;
    this.stop();
    this.#lost.abort(new StoreError("LEASE_LOST", `lock ${this.key} was lost`));
  }
}
