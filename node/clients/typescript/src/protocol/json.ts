// JSON that keeps every digit of an integer, and rejects the values that it would change.
//
// A replacer or reviver is several times slower than plain JSON, so only a value that fails `isPlain` gets one.

import { types } from "node:util";

/** A deeper value may be circular, which `JSON.stringify` reports. */
const DEPTH_MAX = 100;

/** TypeScript has no types for the source text access of JSON. */
const json = JSON as {
  rawJSON(text: string): object;
  parse(text: string, reviver: (key: string, value: unknown, context: { source?: string }) => unknown): unknown;
} & JSON;

/** Whether a value has only plain objects, arrays and primitives that survive `JSON.stringify` and `JSON.parse`. */
export function isPlain(value: unknown, depth = 0): boolean {
  if (typeof value === "number") return isSafe(value);
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean" || value === undefined;
  if (value === null) return true;
  if (depth === DEPTH_MAX || (value as { toJSON?: unknown }).toJSON) return false;
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlain(item, depth + 1)) return false;
    return true;
  }
  if (value.constructor !== Object) return false;
  for (const key in value) if (!isPlain(value[key as keyof object], depth + 1)) return false;
  return true;
}

function isSafe(value: number): boolean {
  return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
}

/** Returns an integer outside the safe range as a `bigint`. */
export function parse(text: string): unknown {
  const parsed: unknown = JSON.parse(text);
  // An unsafe integer has at least 16 digits. Searching long strings for them would cost more than `isPlain`.
  if (isPlain(parsed) || !/\d{16}/.test(text)) return parsed;
  return json.parse(text, (_, value, { source = "" }) =>
    typeof value === "number" && !isSafe(value) && /^-?\d+$/.test(source) ? BigInt(source) : value,
  );
}

/** Writes a `bigint` as a number. */
export function stringify(value: unknown): string {
  if (isPlain(value)) return JSON.stringify(value);
  return JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    // Some types have a `toJSON` that would hide them.
    const given = this[key];
    const isHidden = typeof given === "bigint" || types.isUint8Array(given) || (types.isDate(given) && !converted);
    const one = isHidden ? given : converted;
    if (typeof one === "bigint") return json.rawJSON(String(one));
    const unsupported = unsupportedType(one);
    if (unsupported) throw new TypeError(`${unsupported} cannot be serialized as JSON${key && ` (field ${key})`}`);
    // With an exponent, it is not read back as an integer.
    return typeof one === "number" && !isSafe(one) ? json.rawJSON(one.toExponential()) : one;
  });
}

function unsupportedType(value: unknown): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  if (typeof value === "function" || typeof value === "symbol") return `a ${typeof value}`;
  if (typeof value !== "object" || value === null) return undefined;
  // The built-in classes keep their content outside their fields.
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  return type === "Object" || type === "Array" ? undefined : `an instance of ${type}`;
}

/** Returns a parsed value in a form that plain `JSON.stringify` accepts. */
export function withRawIntegers(value: unknown): unknown {
  if (typeof value === "bigint") return json.rawJSON(String(value));
  if (Array.isArray(value)) return value.map(withRawIntegers);
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, withRawIntegers(inner)]));
}
