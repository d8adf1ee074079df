import { inspect } from "node:util";

/** Causes can be circular, and an `AggregateError` can have thousands of errors. */
const DEPTH_MAX = 3;
const ERRORS_MAX = 5;

/** An error as plain data. Its other properties are omitted: those of HTTP clients often hold credentials. */
export interface ErrorInfo {
  /** Absent if what was thrown is not an `Error`. */
  name?: string;
  message: string;
  stack?: string;
  cause?: ErrorInfo;
  /** The first errors of an `AggregateError`, or both of a `SuppressedError`. */
  errors?: ErrorInfo[];
}

/** Also recognizes errors from another realm, as those of Node.js are under Jest. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

/** Returns the errors of an `AggregateError` or `SuppressedError`, in the order in which they were thrown. */
export function innerErrors(error: unknown): unknown[] {
  if (!isError(error)) return [];
  if ("suppressed" in error && "error" in error) return [error.suppressed, error.error];
  return "errors" in error && Array.isArray(error.errors) ? error.errors : [];
}

export function errorInfo(error: unknown, depth = 0): ErrorInfo {
  if (!isError(error)) return { message: toText(error) };
  const { name, message, stack = "", cause } = error;
  const info: ErrorInfo = { name: toText(name), message: toText(message), stack: toText(stack) };
  if (depth === DEPTH_MAX) return info;
  const isShown = (inner: unknown) => isError(inner) || typeof inner === "string";
  if (isShown(cause)) info.cause = errorInfo(cause, depth + 1);
  const shown = innerErrors(error).filter(isShown).slice(0, ERRORS_MAX);
  if (shown.length > 0) info.errors = shown.map((inner) => errorInfo(inner, depth + 1));
  return info;
}

/** Returns an error's stack, followed by those of its causes. */
export function describe({ name, message, stack = "", cause, errors = [] }: ErrorInfo): string {
  const headline = name ? `${name}: ${message}` : message;
  const text = !stack ? headline : stack.includes(message) ? stack : `${headline}\n${stack}`;
  return [text, ...errors.concat(cause ?? []).map(describe)].join("\nCaused by: ");
}

function toText(value: unknown): string {
  return typeof value === "string" ? value : inspect(value, { depth: 1 });
}
