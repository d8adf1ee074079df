// The labels under which users see the API's fields.

import { hasReason } from "./api.js";
import { duration, fieldLabel } from "./format.js";

/**
 * The fields whose labels do not follow from their names.
 * @type {Record<string, string>}
 */
const LABELS = { error: "Error contains", fingerprint: "Cause", every_ms: "Interval" };

/** @type {(name: string) => string} */
export const labelOf = (name) => (Object.hasOwn(LABELS, name) ? LABELS[name] : fieldLabel(name));

/**
 * An error's message. The store rejects input under its own field names and in milliseconds, which nobody typed here.
 * @type {(error: Error) => string}
 */
export function errorText(error) {
  if (hasReason(error, "REVISION_MISMATCH")) return "The task had changed, so nothing was done. Check it again.";
  if (!hasReason(error, "INVALID_FIELD", "TOO_LARGE")) return error.message;
  return error.message
    .replace(/(?<=_ms must be \d.*)\d{4,}/g, (ms) => duration(Number(ms)))
    .replace(/^[\w.]*\w|(?<= with )\w+_\w+/g, (path) => labelOf(path.slice(path.lastIndexOf(".") + 1)));
}
