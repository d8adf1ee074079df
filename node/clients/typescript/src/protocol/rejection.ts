// Words the store's rejections for the users of this library.

import { StoreError } from "../errors.js";
import { OPTION_NAMES } from "./v1.js";

const OUTDATED_STORE = "the store is older than this client library and must be upgraded";

/** Returns the error for a rejection, with the names of options in place of the store's field names. */
export function rejection(reason: string, detail: string, facts?: StoreError["facts"]): StoreError {
  if (reason !== "INVALID_FIELD") return new StoreError(reason, detail, facts);
  // A store that knows the parameter says itself which version it serves.
  if (detail.startsWith("api_version is not a parameter")) return new StoreError(reason, OUTDATED_STORE, facts);
  const field = /^(?:\S*\.)?(\w+) /.exec(detail)?.[1] ?? "";
  const name = (word: string) => (Object.hasOwn(OPTION_NAMES, word) ? (OPTION_NAMES[word] ?? word) : word);
  return new StoreError(reason, name(field) === field ? detail : detail.replace(/\w+/g, name), facts);
}
