// The names under which users see the API's fields.

import { hasReason } from "./api.js";
import { duration } from "./format.js";

/**
 * A setting has the name of its flag in the CLI.
 * @type {Record<string, string>}
 */
export const LABELS = {
  attempts_max: "Max attempts",
  crashes_max: "Max lease expirations",
  retry_ms_first: "Backoff initial",
  retry_ms_max: "Backoff max",
  running_max: "Max concurrency",
  group_running_max: "Max group concurrency",
  starts_max: "Rate limit",
  starts_per_ms: "Rate period",
  group_starts_max: "Group rate limit",
  keep_ms: "Retention",
  keep_tasks: "Retention count",
  keep_payloads: "Keep payloads",
  ordered: "Ordered",
  max_length: "Max length",
  max_bytes: "Max bytes",

  duration_ms: "Duration",
  kind: "Kind",
  group: "Group",
  labels: "Labels",
  content_type: "Content type",
  payload: "Payload",

  error: "Error contains",
  payload_contains: "Payload contains",
  since_ms: "Since",
  before_ms: "Before",
  fingerprint: "Cause",
};

/**
 * An error's message. The store rejects input under its own field names and in milliseconds, which nobody typed here.
 * @type {(error: Error) => string}
 */
export function errorText(error) {
  if (!hasReason(error, "INVALID_FIELD", "TOO_LARGE")) return error.message;
  return error.message
    .replace(/(?<=_ms must be \d.*)\d{4,}/g, (ms) => duration(Number(ms)))
    .replace(/^[\w.]+|\w+_\w+/g, (path) => {
      const name = path.slice(path.lastIndexOf(".") + 1);
      return Object.hasOwn(LABELS, name) ? LABELS[name] : path;
    });
}
