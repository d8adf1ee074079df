// Options that have two names, and errors in the names that the caller used.

import { StoreError } from "../errors.js";
import { OPTION_NAMES } from "./v1.js";

/** Returns the value of an option that has two names. */
export function either<T, K extends keyof T & string>(options: T, standard: K, earlier: K): T[K] {
  const [first, second] = [options[standard], options[earlier]];
  if (first !== undefined && second !== undefined) throw givenTwice(standard, earlier);
  return first ?? second;
}

export function givenTwice(...names: string[]): TypeError {
  return new TypeError(`give only one of ${names.join(" and ")}`);
}

/** Returns the error for a rejection, with the names of options in place of the store's field names. */
export function rejection(reason: string, detail: string, facts?: StoreError["facts"]): StoreError {
  const field = /^(?:\S*\.)?(\w+) /.exec(detail)?.[1] ?? "";
  const name = (word: string) => (Object.hasOwn(OPTION_NAMES, word) ? (OPTION_NAMES[word] ?? word) : word);
  if (reason !== "INVALID_FIELD" || name(field) === field) return new StoreError(reason, detail, facts);
  return new StoreError(reason, `${detail.replace(/\w+/g, name)} (API field ${field})`, facts);
}

/** Returns a `catch` callback that makes an error name each option as the caller did. */
export function inGivenNames(given: readonly object[], earlierNames: Readonly<Record<string, string>>) {
  return (error: unknown): never => {
    if (!(error instanceof StoreError && error.reason === "INVALID_FIELD")) throw error;
    const used = new Map(
      Object.entries(earlierNames).filter(([, earlier]) => given.some((it) => Reflect.get(it, earlier) !== undefined)),
    );
    const detail = error.detail.replace(/\w+/g, (word) => used.get(word) ?? word);
    throw detail === error.detail ? error : new StoreError(error.reason, detail, error.facts);
  };
}
