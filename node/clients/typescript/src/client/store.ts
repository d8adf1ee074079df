import { hostname } from "node:os";
import { performance } from "../clock.js";
import { ConflictError, hasReason } from "../errors.js";
import { positive, rejectUnknown, withJson } from "../protocol/codec.js";
import { WRITE_WAIT_MS_MAX } from "../protocol/v1.js";
import { path } from "../transport/transport.js";
import type { CallOptions } from "./base.js";
import { RenewedLock, type Lock } from "./lock.js";
import type { AcquireOptions, Lease } from "./transaction.js";
import { WorkflowCalls } from "./workflows.js";

/** The store's default lease duration. */
const LEASE_MS = 30_000;

export interface LockOptions extends AcquireOptions, CallOptions {
  /** How long to wait for another holder before throwing `ConflictError`. May be `Infinity`. */
  waitMs?: number;
}

/**
 * A client for one namespace of a store. Create one and share it.
 *
 * Omitted options come from the environment: `TASKSTORE_ENDPOINTS`, `TASKSTORE_CA_FILE` and so on.
 */
export class Store extends WorkflowCalls {
  /**
   * Returns a view with follower reads: the connected member serves its record gets and lists. They reflect every record
   * that this client or its views have written or read, but may miss recent writes of others. It shares the connections.
   */
  fromAnyMember(): Store {
    return new Store({}, this);
  }

  /**
   * Runs `work` while holding a lock, which is a lease on the record `key`, and returns its result.
   *
   * By default, this waits forever for the lock and deletes the record afterwards. It throws `LEASE_LOST` if the lock
   * was lost before `work` ended.
   */
  async lock<T>(key: string, work: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    const { leaseMs = LEASE_MS, waitMs = Infinity, holder = hostname(), ephemeral = true, ...rest } = options;
    const { lease, sentAt } = await this.#acquire(key, { leaseMs, waitMs, holder, ephemeral, ...rest });
    const { logger } = this.transport;
    const extend = (signal: AbortSignal, deadlineMs: number) => this.#extend(lease, leaseMs, signal, deadlineMs);
    const lock = new RenewedLock(lease, leaseMs, sentAt, extend, logger);
    const release = async () => {
      const { isLost } = lock;
      lock.stop();
      if (isLost) throw lock.signal.reason;
      await this.releaseLease(lease);
    };
    let result: T;
    try {
      result = await work(lock);
    } catch (error) {
      await release().catch((failure: unknown) => logger.warn(`failed to release lock ${key}: ${String(failure)}`));
      throw error;
    }
    await release();
    return result;
  }

  /** Acquires the lease on a record, which need not exist. Unlike `lock`, this neither waits by default nor renews. */
  async acquire(key: string, options: LockOptions = {}): Promise<Lease> {
    return (await this.#acquire(key, options)).lease;
  }

  /** Renews a record's lease, and returns its duration in milliseconds. */
  extendLease(lease: Lease, { leaseMs, signal }: { leaseMs?: number } & CallOptions = {}): Promise<number> {
    return this.#extend(lease, leaseMs, signal);
  }

  /** Releases a record's lease. */
  async releaseLease({ key, token }: Lease, call: CallOptions = {}): Promise<void> {
    this.recordSession.observe(await this.post(path`/records/${key}:release`, { lease_token: String(token) }, call));
  }

  async #extend({ key, token }: Lease, leaseMs?: number, signal?: AbortSignal, deadlineMs?: number): Promise<number> {
    const body = { lease_token: String(token), lease_ms: positive("leaseMs", leaseMs) };
    const request = { path: path`/records/${key}:extend`, body, signal, deadlineMs };
    return (await this.transport.send<{ lease_ms: number }>({ method: "POST", ...request })).lease_ms;
  }

  /** Also returns the earliest time at which the lease can have started. */
  async #acquire(key: string, options: LockOptions): Promise<{ lease: Lease; sentAt: number }> {
    const { holder, leaseMs, waitMs = 0, ephemeral, signal, ...rest } = options;
    rejectUnknown(rest);
    for (const end = performance.now() + waitMs; ;) {
      let sentAt = performance.now();
      const leftMs = Math.max(end - sentAt, 0);
      try {
        const wait = { waitMs: Math.min(leftMs, WRITE_WAIT_MS_MAX), signal };
        const { revision } = await this.write([{ acquire: key, holder, leaseMs, ephemeral }], wait);
        const lease = withJson({ key, token: revision });
        while (performance.now() - sentAt > (leaseMs ?? LEASE_MS) / 3) {
          // The lease started at an unknown point in the long poll, so renew it.
          sentAt = performance.now();
          await this.#extend(lease, leaseMs, signal);
        }
        return { lease, sentAt };
      } catch (error) {
        const keepsWaiting = error instanceof ConflictError && leftMs > WRITE_WAIT_MS_MAX;
        if (!keepsWaiting && !hasReason(error, "LEASE_LOST")) throw error;
      }
    }
  }
}
