import type { TaskOptions } from "./task.js";

/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. */
export interface Schema<Output, In = unknown> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input?: In; readonly output: Output } | undefined;
  };
}

type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Options for each task that is created through a typed queue. `kind` also selects the tasks of its handler, lists and bulk actions. */
export type QueueDefaults = Omit<TaskOptions, "id" | "parent" | "waitsWith" | "cleanup" | "notBeforeMs" | "expiresMs">;

/** A queue's name with the types of its payloads and results. Producers and workers share it. */
export interface Queue<Payload = unknown, Result = unknown> {
  readonly name: string;
  readonly schema?: Schema<Payload> | undefined;
  readonly defaults?: QueueDefaults;
  /** Exists only for type inference. */
  readonly "~types"?: { payload: Payload; result: Result };
}

/** A queue, or only its name if the types do not matter. */
export type QueueRef<Payload = unknown, Result = unknown> = Queue<Payload, Result> | string;

/** The type of payload that producers give, where it differs from what the handler gets. */
export interface Input<In> {
  /** Exists only for type inference. */
  "~input"?(payload: In): void;
}

/** A queue as its producers see it. */
export type Destination<Payload, In = Payload> = (Queue<Payload> & Input<In>) | string;

/** No value has this type. The compiler's error shows its field. */
export interface NotJson {
  "does not survive JSON: send a string or array, or convert it with a schema": never;
}

/** `T`, with `NotJson` in place of the types that JSON would turn into others. `queue<Json<T>>` rejects those. */
export type Json<T> = T extends string | number | bigint | boolean | ((...args: never) => unknown)
  ? T
  : T extends Date | RegExp | ReadonlySet<unknown> | ReadonlyMap<unknown, unknown> | Uint8Array
    ? NotJson
    : T extends readonly (infer Item)[]
      ? readonly Json<Item>[]
      : T extends object
        ? { [Key in keyof T]: Json<T[Key]> }
        : T;

/** Declares a queue whose payloads a schema validates, when a task is created and again before its handler runs. */
export function queue<Payload, Result, In>(
  name: string,
  options: QueueDefaults & { schema: Schema<Payload, In> },
): Queue<Payload, Result> & Input<In>;
/** Declares a typed queue, with default task options. This sends no request: the store creates a queue on first use. */
export function queue<Payload = unknown, Result = unknown>(
  name: string,
  options?: QueueDefaults & { schema?: Schema<Payload> },
): Queue<Payload, Result>;
export function queue(name: string, { schema, ...defaults }: QueueDefaults & Pick<Queue, "schema"> = {}): Queue {
  return { name, schema, defaults };
}

export function defaultsOf(queue: QueueRef): QueueDefaults {
  return typeof queue === "string" ? {} : (queue.defaults ?? {});
}

export function nameOf(queue: QueueRef): string {
  return typeof queue === "string" ? queue : queue.name;
}

/** Returns the name for a call that cannot be limited to one kind. */
export function wholeQueue(queue: QueueRef): string {
  const [name, { kind }] = [nameOf(queue), defaultsOf(queue)];
  if (kind) throw new TypeError(`this call applies to all kinds in queue ${name}, not only to ${kind}: pass its name`);
  return name;
}

/** Adds the queue's kind, if it has one, to a filter. */
export function withKind(queue: QueueRef, filter: object): object {
  const { kind } = defaultsOf(queue);
  return kind ? { kind, ...filter } : filter;
}

/** Whether a task has the queue's name, and its kind if it has one. */
export function isIn(queue: QueueRef, task: { queue?: string; kind?: string }): boolean {
  const { kind } = defaultsOf(queue);
  return task.queue === nameOf(queue) && (!kind || task.kind === kind);
}

export function hasSchema<P>(queue: QueueRef<P>): queue is Queue<P> & { schema: Schema<P> } {
  return typeof queue !== "string" && queue.schema !== undefined;
}

/** Returns the schema's output for a payload, or throws a `TypeError` that names the invalid fields. */
export async function validate<P>(queue: Queue<P> & { schema: Schema<P> }, payload: unknown): Promise<P> {
  const validation = await queue.schema["~standard"].validate(payload);
  if (!validation.issues) return validation.value;
  const issues = validation.issues.map(({ message, path = [] }) => {
    const keys = path.map((step) => String(typeof step === "object" ? step.key : step));
    return `${["payload", ...keys].join(".")}: ${message}`;
  });
  throw new TypeError(`invalid payload for queue ${queue.name}: ${issues.join("; ")}`);
}
