import type { ErrorInfo } from "./error-info.js";

/** The structured form of a message about a failed attempt. */
export interface LogFields {
  queue: string;
  kind: string;
  id: string;
  attempt: number;
  error: ErrorInfo;
}

/** Failed attempts go to `error`, and lost leases to `warn`. A message is complete without its fields. */
export interface Logger {
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export const consoleLogger: Logger = {
  warn: (message) => console.warn(`taskstore: ${message}`),
  error: (message) => console.error(`taskstore: ${message}`),
};
