/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. */
export interface Schema<Output> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly output: Output } | undefined;
  };
}

type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** A queue's name with the types of its payloads and results. Producers and workers share it. */
export interface Queue<Payload = unknown, Result = unknown> {
  readonly name: string;
  readonly schema?: Schema<Payload> | undefined;
  /** Exists only for type inference. */
  readonly "~types"?: { payload: Payload; result: Result };
}

/** A queue, or only its name if the types do not matter. */
export type QueueRef<Payload = unknown, Result = unknown> = Queue<Payload, Result> | string;

/**
 * Declares a typed queue. This sends no request: the store creates a queue on first use.
 *
 * With a `schema`, payloads are validated when a task is created and again before its handler runs.
 */
export function queue<Payload = unknown, Result = unknown>(
  name: string,
  options: { schema?: Schema<Payload> } = {},
): Queue<Payload, Result> {
  return { name, schema: options.schema };
}

export function nameOf(queue: QueueRef): string {
  return typeof queue === "string" ? queue : queue.name;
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
