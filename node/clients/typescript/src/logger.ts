import type { ErrorInfo } from "./error-info.js";
import type { Lenient, None } from "./lenient.js";

/** The structured form of a message about a failed attempt. */
export interface LogFields {
  queue: string;
  kind: string;
  id: string;
  attempt: number;
  error: ErrorInfo;
}

/** Failed attempts go to `error`, and lost leases to `warn`. A message is complete without its fields. */
export interface StructuredLogger {
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

/** A `StructuredLogger` that may have a second parameter of its own. `console` and most logging libraries fit. */
export interface Logger {
  warn<D>(message: string, ...none: None<D>): void;
  warn<D>(message: string, fields?: Lenient<LogFields, D>, ...none: None<D>): void;
  error<D>(message: string, ...none: None<D>): void;
  error<D>(message: string, fields?: Lenient<LogFields, D>, ...none: None<D>): void;
}

export const consoleLogger: Logger = {
  warn: (message) => console.warn(`taskstore: ${message}`),
  error: (message) => console.error(`taskstore: ${message}`),
};
