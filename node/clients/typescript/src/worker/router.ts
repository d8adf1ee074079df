import { Failure } from "../outcome.js";
import { CLAIM_QUEUES_MAX } from "../protocol/v1.js";
import { defaultsOf, hasSchema, nameOf, validate, type QueueRef } from "../queue.js";
import { withJson } from "../protocol/codec.js";
import type { Handler, Middleware } from "./handler.js";

/** Finds a task's handler by its queue and kind. */
export class Router {
  /** The fallback of a queue has the kind "". */
  readonly #queues = new Map<string, { weight?: number; byKind: Map<string, Handler> }>();

  constructor(private readonly middleware?: Middleware) {}

  add(queue: QueueRef, handler: Handler, weight?: number): void {
    const [name, kind] = [nameOf(queue), defaultsOf(queue).kind ?? ""];
    const known = this.#queues.get(name);
    const byKind = known?.byKind ?? new Map<string, Handler>();
    if (byKind.has(kind)) throw new Error(`queue ${name} already has a handler${kind && ` for kind "${kind}"`}`);
    if (!known && this.#queues.size === CLAIM_QUEUES_MAX) {
      throw new RangeError(`a worker can serve at most ${CLAIM_QUEUES_MAX} queues`);
    }
    if (weight !== undefined) {
      if (!(weight > 0 && weight < Infinity)) throw new RangeError(`weight must be greater than 0, got ${weight}`);
      if (known?.weight && known.weight !== weight) throw new Error(`queue ${name} already has weight ${known.weight}`);
    }
    const checked: Handler = hasSchema(queue)
      ? async (task, context) => handler(withJson({ ...task, payload: await validate(queue, task.payload) }), context)
      : handler;
    this.#queues.set(name, { weight: weight ?? known?.weight, byKind: byKind.set(kind, checked) });
  }

  queues(): { name: string; weight: number }[] {
    return Array.from(this.#queues, ([name, { weight = 1 }]) => ({ name, weight }));
  }

  /** Runs a task's handler inside the middleware. */
  readonly dispatch: Handler = (task, context) => {
    const byKind = this.#queues.get(task.queue)?.byKind;
    const handler = byKind?.get(task.kind) ?? byKind?.get("") ?? unhandled;
    const { middleware } = this;
    return middleware ? middleware(task, async () => await handler(task, context), context) : handler(task, context);
  };
}

/** The task is retried, since a newer worker may know its kind. */
const unhandled: Handler = ({ kind }) => {
  throw new Failure(`no handler for kind ${JSON.stringify(kind)}`);
};
