import { inspect } from "node:util";
import type { Logger } from "../logger.js";
import { Failure, RELEASE, Release, encodeOutcome, type Settle } from "../outcome.js";
import { EXTEND_PROGRESS_BYTES_MAX } from "../protocol/v1.js";
import type { Task } from "../task.js";

export interface HandlerContext {
  /** Aborted when the lease is lost, or when the grace period of a shutdown ends. */
  readonly signal: AbortSignal;
  /** Reports progress or a checkpoint of up to 4 KiB with the next renewal. A retry finds it in `task.progress`. */
  readonly setProgress: (progress: string) => void;
}

/** Processes a task. What it returns is the task's result, and what it throws fails the attempt. */
export type Handler<Payload = unknown, Result = unknown> = (
  task: Task<Payload, Result>,
  context: HandlerContext,
) => Result | Promise<Result>;

/** Wraps every attempt, for tracing or metrics. `next` runs the handler. */
export type Middleware = (task: Task, next: () => Promise<unknown>) => Promise<unknown>;

/** One run of a handler. */
export class Attempt implements HandlerContext {
  /** Created on demand, as many handlers never look at the signal. */
  #controller?: AbortController;

  constructor(private readonly onProgress: (progress: string) => void) {}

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

  abort(reason: Error): void {
    (this.#controller ??= new AbortController()).abort(reason);
  }

  /** Runs the handler and returns its outcome. */
  async run(handler: Handler, task: Task, logger: Logger): Promise<Settle> {
    let result;
    try {
      result = await handler(task, this);
      // As JSON, an error would be an empty object, and the task would count as completed.
      if (result instanceof Error) throw result;
    } catch (error) {
      if (error instanceof Failure || error instanceof Release) return encodeOutcome(error);
      // Libraries wrap the signal's reason in their own errors.
      if (this.#controller?.signal.aborted) return RELEASE;
      const message = describe(error);
      logger.error(`task ${task.id} failed: ${message}`);
      return encodeOutcome(new Failure(message));
    }
    try {
      return encodeOutcome({ result });
    } catch (error) {
      // A retry would repeat the work and fail the same way.
      const message = `the handler succeeded, but its result cannot be serialized: ${describe(error)}`;
      logger.error(`task ${task.id}: ${message}`);
      return encodeOutcome(new Failure(message, { discard: true }));
    }
  }
}

/** Omits an error's other properties: those of HTTP clients often hold credentials. */
function describe(error: unknown, depth = 0): string {
  if (!(error instanceof Error)) return typeof error === "string" ? error : inspect(error, { depth: 1 });
  const { name, message, stack = "", cause } = error;
  const text = stack.includes(message) && stack ? stack : `${name}: ${message}\n${stack}`;
  return cause instanceof Error && depth < 3 ? `${text}\nCaused by: ${describe(cause, depth + 1)}` : text;
}
