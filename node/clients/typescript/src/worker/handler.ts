import type { Store } from "../client/store.js";
import { describe, errorInfo, isError } from "../error-info.js";
import { Failure, RELEASE, encodeOutcome, requestedOutcome, type Settle } from "../outcome.js";
import { EXTEND_PROGRESS_BYTES_MAX } from "../protocol/v1.js";
import type { Task } from "../task.js";

/** What a worker passes to a handler beside its task. */
export interface WorkerContext {
  /** Aborted on a cancellation, a lost lease, a timeout (with a `TimeoutError`), or the end of the grace period. */
  readonly signal: AbortSignal;
  /** Reports progress of up to 4 KiB within a second. A retry finds it in `task.progress`. */
  readonly setProgress: (progress: string) => void;
  /** The worker's store. In a test, that is the test's store. */
  readonly store: Store;
}

/** Processes a task. What it returns is the task's result, and what it throws fails the attempt. */
export type WorkerHandler<Payload = unknown, Result = unknown> = (
  task: Task<Payload, Result>,
  context: WorkerContext,
) => Result | Promise<Result>;

/** Wraps every attempt, for tracing or metrics. `next` runs the handler. */
export type Middleware = (task: Task, next: () => Promise<unknown>, context: WorkerContext) => Promise<unknown>;

/** One run of a handler. */
export class Attempt implements WorkerContext {
  /** Created on demand, as many handlers never look at the signal. */
  #controller?: AbortController;

  constructor(
    readonly store: Store,
    private readonly onProgress: (progress: string) => void,
  ) {}

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  readonly setProgress = (progress: string): void => {
    const bytes = Buffer.byteLength(progress);
    if (bytes > EXTEND_PROGRESS_BYTES_MAX) {
      throw new RangeError(`progress must be at most ${EXTEND_PROGRESS_BYTES_MAX} bytes, got ${bytes}`);
    }
    this.onProgress(progress);
  };

  abort(reason: unknown): void {
    (this.#controller ??= new AbortController()).abort(reason);
  }

  /** Runs the handler and returns its outcome. */
  async run(handler: WorkerHandler, task: Task): Promise<Settle> {
    let result;
    try {
      result = await handler(task, this);
      // As JSON, an error would be an empty object, and the task would count as completed.
      if (isError(result)) throw result;
    } catch (error) {
      const requested = requestedOutcome(error);
      if (requested) return requested;
      // Libraries wrap the signal's reason in their own errors, so any error counts as the abort.
      const reason = this.#controller?.signal.reason as Error | undefined;
      if (reason && reason.name !== "TimeoutError") return RELEASE;
      const info = errorInfo(error);
      return { ...encodeOutcome(new Failure(describe(info))), error: info };
    }
    try {
      return encodeOutcome({ result });
    } catch (cause) {
      // A retry would repeat the work and fail the same way.
      const message = "the handler succeeded, but its result cannot be serialized";
      return encodeOutcome(new Failure(message, { discard: true, cause }));
    }
  }
}
