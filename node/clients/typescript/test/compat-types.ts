// Programs in the styles of each earlier release. They are not run: the build fails if one no longer compiles.

import { Store, Worker } from "../src/index.js";
import type { ContextMiddleware, Handler, HandlerContext, LogFields, Logger } from "../src/index.js";
import type { Middleware, StructuredLogger, Task, WorkerOptions } from "../src/index.js";

declare const task: Task;
declare const next: () => Promise<unknown>;
declare const inner: Middleware;
declare function use(...values: unknown[]): void;
declare function write(message: string, fields?: Record<string, unknown>): void;

/** Middleware had no context, and a logger no fields. */
export function level6(options: WorkerOptions): void {
  const composed: Middleware = (task, next) => inner(task, () => inner(task, next));
  const spread: Middleware = (...args) => inner(...args);
  const declared = (...args: Parameters<Middleware>) => inner(...args);
  const labelled = (_: Task, next: () => Promise<unknown>, label = "none") => next().finally(() => use(label));
  for (const middleware of [composed, spread, declared, labelled]) new Worker(new Store(), { middleware });
  void options.middleware?.(task, next);

  const logger: Logger = { warn: use, error: (message: string, cause?: Error) => use(message, cause?.stack) };
  const forwarding: Logger = { warn: (...args) => logger.warn(...args), error: (...args) => logger.error(...args) };
  use(new Store({ logger: forwarding }), new Store({ logger: console }));
}

/** The context and the fields were typed. */
export function level7(context: HandlerContext): void {
  const middleware: Middleware = (task, next, context) => {
    context.signal.addEventListener("abort", (event) => use(event.type));
    return inner(task, next, context);
  };
  const declared: Middleware = (_, next, { setProgress }: HandlerContext) => next().finally(() => setProgress("done"));
  void declared(task, next, context);
  new Worker(new Store(), { middleware });
  new Worker(new Store(), { middleware: (_, next, { signal }) => next().finally(() => use(signal.aborted)) });

  const logger: Logger = {
    warn: (message: string, fields?: LogFields) => use(message, fields?.id),
    error: (_, fields) => fields?.error.errors?.forEach((error) => use(error.message)),
  };
  const record = (fields?: LogFields) => use(fields);
  use(new Store({ logger }), new Store({ logger: { ...logger, warn: (_, fields) => record(fields) } }));
}

/** The context and the fields were `any`. */
export function level8(): void {
  const adding: Middleware = (_, next, context) => {
    context.tenant = "acme";
    return next();
  };
  const reading: Middleware = (_, next, context) => next().finally(() => use(context.tenant));
  const optional: Middleware = (task, next, context?) => inner(task, next, context);
  const strict: ContextMiddleware = (task, next, context) => adding(task, () => reading(task, next, context), context);
  for (const middleware of [strict, optional]) new Worker(new Store(), { middleware });
  new Worker(new Store(), { middleware: (_, next, { tenant }) => next().finally(() => use(tenant)) });

  const logger: Logger = {
    warn: (message, fields) => write(message, fields),
    error: (message, fields) => write(message, { ...fields, tenant: fields?.tenant as unknown }),
  };
  use(new Store({ logger: { ...logger, warn: (message, fields: object = {}) => use(message, fields) } }));
  const structured: StructuredLogger = logger;
  logger.warn("slow", { ms: 7 });
  use(new Store({ logger }), new Store({ logger: structured }));
}

/** A handler's context had no store. */
export function level9(): void {
  const handler: Handler<number, boolean> = (_, { signal }) => signal.aborted;
  void handler(task as Task<number, boolean>, { signal: AbortSignal.abort(), setProgress: use });
  new Worker().handle<number, boolean>("mail", handler);
}
