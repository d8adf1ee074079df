import type { KeyValue } from "./client/transaction.js";
import type { Task } from "./task.js";

/** The store rejected a request or did not respond. */
export class StoreError extends Error {
  override name = "StoreError";

  constructor(
    /** A code from the error table in docs/tasks.md, such as `QUEUE_FULL`. */
    readonly reason: string,
    readonly detail: string,
    /** The field, limit or id that the error concerns. */
    readonly facts: Readonly<Record<string, unknown>> = {},
    options?: ErrorOptions,
  ) {
    super(`${reason}: ${detail}`, options);
  }
}

/** A record has changed or has another lease holder, or a counter would exceed its maximum. */
export class ConflictError extends StoreError {
  override name = "ConflictError";

  constructor(
    reason: "LEASE_HELD" | "REVISION_MISMATCH",
    detail: string,
    /** The conflicting records that exist. */
    readonly found: readonly KeyValue[],
  ) {
    super(reason, detail);
  }
}

/** Some items of a batch were rejected. The others succeeded. */
export class BatchError<T = unknown> extends AggregateError {
  override name = "BatchError";
  declare errors: StoreError[];

  constructor(
    /** Each item's result or error, in order. */
    readonly results: readonly (T | StoreError)[],
  ) {
    const errors = results.filter((result) => result instanceof StoreError);
    super(errors, `${errors.length} of ${results.length} items were rejected; first error: ${String(errors[0])}`);
  }
}

/** The task was discarded (dead-lettered) or cancelled, so it has no result. */
export class TaskFailedError extends Error {
  override name = "TaskFailedError";

  constructor(readonly task: Task) {
    super(`task ${task.id} is ${task.state}: ${task.error || "no error text"}`);
  }
}

export function hasReason(error: unknown, ...reasons: string[]): boolean {
  return error instanceof StoreError && reasons.includes(error.reason);
}

/** Whether a member serves another version of the API. During a rolling update, other members serve this client's. */
export function isVersionMismatch(error: unknown): boolean {
  return error instanceof StoreError && error.reason === "INVALID_FIELD" && error.facts.field === "api_version";
}

/** Whether the same request may succeed later. */
export function isTransient(error: unknown): boolean {
  const reasons = ["NO_LEADER", "NOT_READY", "OUTCOME_UNKNOWN", "QUOTA", "UNREACHABLE", "WRONG_INCARNATION"];
  return hasReason(error, ...reasons) || isVersionMismatch(error);
}

/** Whether someone else may hold the task or record by now. */
export function isLeaseLost(error: unknown): boolean {
  return hasReason(error, "LEASE_LOST", "TASK_NOT_FOUND");
}

/** Whether the request's content was rejected, so that it can never succeed. */
export function isMalformed(error: unknown): boolean {
  return hasReason(error, "INVALID_FIELD", "TOO_LARGE") && !isVersionMismatch(error);
}

/** Returns the results of a batch, or throws `BatchError` if any is an error. */
export function allSucceeded<T>(results: (T | StoreError)[]): T[] {
  if (results.some((result) => result instanceof StoreError)) throw new BatchError(results);
  return results as T[];
}
