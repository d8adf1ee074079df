import type { Logger } from "../logger.js";
import { Failure, Unhandled } from "../outcome.js";
import { CLAIM_QUEUES_MAX } from "../protocol/v1.js";
import { defaultsOf, hasSchema, nameOf, validate, type QueueRef } from "../queue.js";
import { withJson } from "../protocol/codec.js";
import type { Task } from "../task.js";
import type { Middleware, WorkerHandler } from "./handler.js";

/** Finds a task's handler by its queue and kind. */
export class Router {
  /** The fallback of a queue has the kind "". */
  readonly #queues = new Map<string, { weight?: number; byKind: Map<string, WorkerHandler> }>();

  constructor(
    private readonly middleware?: Middleware,
    private readonly logger?: Logger,
    private readonly failUnknownKinds = false,
  ) {}

  add(queue: QueueRef, handler: WorkerHandler, weight?: number): void {
    const [name, kind] = [nameOf(queue), defaultsOf(queue).kind ?? ""];
    const known = this.#queues.get(name);
    const byKind = known?.byKind ?? new Map<string, WorkerHandler>();
    if (byKind.has(kind)) throw new Error(`queue ${name} already has a handler${kind && ` for kind "${kind}"`}`);
    if (!known && this.#queues.size === CLAIM_QUEUES_MAX) {
      throw new RangeError(`a worker can serve at most ${CLAIM_QUEUES_MAX} queues`);
    }
    if (weight !== undefined) {
      if (!(weight > 0 && weight < Infinity)) throw new RangeError(`weight must be greater than 0, got ${weight}`);
      if (known?.weight && known.weight !== weight) throw new Error(`queue ${name} already has weight ${known.weight}`);
    }
    const checked: WorkerHandler = hasSchema(queue)
      ? async (task, context) => handler(withJson({ ...task, payload: await validate(queue, task.payload) }), context)
      : handler;
    this.#queues.set(name, { weight: weight ?? known?.weight, byKind: byKind.set(kind, checked) });
  }

  queues(): { name: string; weight: number }[] {
    return Array.from(this.#queues, ([name, { weight = 1 }]) => ({ name, weight }));
  }

  /** Runs a task's handler inside the middleware. */
  readonly dispatch: WorkerHandler = (task, context) => {
    const byKind = this.#queues.get(task.queue)?.byKind;
    const handler = byKind?.get(task.kind) ?? byKind?.get("") ?? (() => this.#unhandled(task));
    const { middleware } = this;
    return middleware ? middleware(task, () => Promise.try(handler, task, context), context) : handler(task, context);
  };

  #unhandled(task: Task): never {
    const message = `no handler for kind ${JSON.stringify(task.kind)}`;
    const waitedMs = waited(task, message);
    if (this.failUnknownKinds || waitedMs >= UNKNOWN_KIND_MS) throw new Failure(message);
    this.logger?.warn(`${message}; task ${task.id} waits for another worker`);
    const delayMs = Math.min(Math.max(waitedMs / 10, 1_000), 60_000);
    throw new Unhandled({ delayMs });
  }
}

/** How long a task waits for a worker that knows its kind, before that counts as a failure. */
const UNKNOWN_KIND_MS = 3_600_000;

/** Returns how long a task has waited for a handler, in milliseconds. */
function waited({ unhandledMs, attempts, error }: Task, message: string): number {
  // The task is from a test helper, so no other worker will come for it.
  if (unhandledMs === undefined) return UNKNOWN_KIND_MS;
  // Otherwise every attempt would wait for another hour.
  return attempts > 1 && error === message ? UNKNOWN_KIND_MS : unhandledMs;
}
