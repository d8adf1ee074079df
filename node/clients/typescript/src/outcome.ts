import { describe, errorInfo, innerErrors, type ErrorInfo } from "./error-info.js";
import { delay, encode, integer, rejectUnknown, type Body } from "./protocol/codec.js";
import type { Task } from "./task.js";

/** The store keeps 4,096 bytes of an error, so sending more characters than that is pointless. */
const ERROR_LENGTH_MAX = 4096;

export interface FailureOptions {
  /** The delay before the next attempt. It overrides the queue's backoff. */
  retryAfterMs?: number;
  /** Dead-letter the task instead of retrying it. */
  discard?: boolean;
  cause?: unknown;
}

/** Fails an attempt. Any error does that; throw this one to control the retry. */
export class Failure extends Error {
  override name = "Failure";
  readonly retryAfterMs: number | undefined;
  readonly discard: boolean;

  constructor(message: string, { retryAfterMs, discard = false, cause, ...rest }: FailureOptions = {}) {
    super(message, cause === undefined ? undefined : { cause });
    rejectUnknown(rest);
    this.retryAfterMs = retryAfterMs === undefined ? undefined : delay("retryAfterMs", retryAfterMs);
    this.discard = discard;
  }
}

export interface ReleaseOptions {
  delayMs?: number;
  /** Also pause the task's group for the delay, for example after a 429. */
  pauseGroup?: boolean;
}

/** Returns a task to its queue without using an attempt. A handler can throw it to snooze its task. */
export class Release extends Error {
  override name = "Release";
  readonly delayMs: number;
  readonly pauseGroup: boolean;

  constructor({ delayMs = 0, pauseGroup = false, ...rest }: ReleaseOptions = {}) {
    super("the task was released");
    rejectUnknown(rest);
    this.delayMs = delay("delayMs", delayMs);
    this.pauseGroup = pauseGroup;
  }
}

/** A worker's release of a task for whose kind it has no handler. */
export class Unhandled extends Release {}

/** How an attempt ended. */
export type Outcome = { result: unknown } | Failure | Release;

/** What identifies the lease on a claimed task. */
export type TaskLease = Pick<Task, "id" | "leaseToken">;

export interface LeaseJson {
  id: string;
  lease_token: string;
}

/** An item of a settle batch, without its lease. */
export interface Settle {
  readonly action: "complete" | "fail" | "release" | "extend";
  readonly fields: Body;
  readonly size: number;
  /** What a worker logs for a failure. */
  readonly error?: ErrorInfo;
}

export const RELEASE: Settle = { action: "release", fields: {}, size: 0 };

export function leaseJson(task: TaskLease): LeaseJson {
  return { id: task.id, lease_token: String(task.leaseToken) };
}

export function settleJson(lease: LeaseJson, { action, fields }: Settle): Body {
  return { [action]: { id: lease.id, lease_token: lease.lease_token, ...fields } };
}

/**
 * Returns the outcome that a thrown error asks for, if any, also from inside an `AggregateError` or `SuppressedError`.
 * A dead letter wins over a retry, a retry over a release, and a longer delay over a shorter one.
 */
export function requestedOutcome(thrown: unknown): Settle | undefined {
  if (thrown instanceof Failure || thrown instanceof Release) return encodeOutcome(thrown);
  const all = new Set([thrown]);
  for (const error of all) for (const inner of innerErrors(error)) all.add(inner);
  const [failure] = [...all]
    .filter((error) => error instanceof Failure)
    .sort((a, b) => Number(b.discard) - Number(a.discard) || (b.retryAfterMs ?? -1) - (a.retryAfterMs ?? -1));
  if (failure) {
    const { message, discard, retryAfterMs } = failure;
    return encodeOutcome(new Failure(message, { discard, retryAfterMs, cause: thrown }));
  }
  const releases = [...all].filter((error) => error instanceof Release);
  const [release] = releases.sort((a, b) => b.delayMs - a.delayMs);
  if (!release) return undefined;
  // The store records no error for a release, so the worker logs the others.
  const hasOthers = [...all].some((error) => !(error instanceof Release) && innerErrors(error).length === 0);
  return { ...encodeOutcome(release), error: hasOthers ? errorInfo(thrown) : undefined };
}

export function encodeOutcome(outcome: Outcome): Settle {
  if (outcome instanceof Release) {
    const fields = {
      delay_ms: outcome.delayMs || undefined,
      pause_group: outcome.pauseGroup || undefined,
      unhandled: outcome instanceof Unhandled || undefined,
    };
    return { ...RELEASE, fields };
  }
  if (outcome instanceof Failure) {
    const info = errorInfo(outcome);
    // The store rejects lone surrogates.
    const error = describe({ message: info.message, cause: info.cause }).slice(0, ERROR_LENGTH_MAX).toWellFormed();
    const fields = { error, retry_after_ms: outcome.retryAfterMs, discard: outcome.discard };
    return { action: "fail", fields, size: Buffer.byteLength(error), error: info };
  }
  const result = encode(outcome.result);
  return { action: "complete", fields: { result }, size: result.length };
}

/** A lease renewal. An empty progress keeps the stored one. */
export function encodeRenewal(leaseMs = 0, progress = ""): Settle {
  const fields = { lease_ms: integer("leaseMs", leaseMs), progress: progress.toWellFormed() };
  return { action: "extend", fields, size: Buffer.byteLength(progress) };
}
