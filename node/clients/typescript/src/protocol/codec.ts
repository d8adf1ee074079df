import { randomUUIDv7 } from "node:crypto";
import { types } from "node:util";
import type { StoreError } from "../errors.js";
import { parse, stringify, withRawIntegers } from "./json.js";
import { rejection } from "./rejection.js";

export const JSON_TYPE = "application/json";

/** A JSON object on the wire. Fields that are `undefined` are not sent. */
export type Body = Record<string, unknown>;

interface ItemErrorJson {
  reason: string;
  message: string;
  cancelled?: boolean;
}

/** The result of one item in a batch. */
export type ItemJson<T> = (T & { error?: undefined }) | { error: ItemErrorJson };

export function itemError(error: ItemErrorJson): StoreError {
  return rejection(error.reason, error.message, error.cancelled ? { cancelled: "true" } : {});
}

/** Encodes a payload, result or value as Base64: bytes unchanged, `undefined` as empty, and anything else as JSON. */
export function encode(value: unknown): string {
  if (value === undefined) return "";
  if (types.isUint8Array(value)) return Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
  return Buffer.from(stringify(value)).toString("base64");
}

/** Lets `JSON.stringify` serialize a response. As on the wire, a `bigint` is a decimal string and bytes are Base64. */
export function withJson<T extends object>(response: T): T {
  return Object.defineProperty(response, "toJSON", { value: toJSON, writable: true, configurable: true });
}

function toJSON(this: Body): Body {
  const json: Body = {};
  for (const [key, value] of Object.entries(this)) {
    if (types.isUint8Array(value)) json[key] = encode(value);
    else if (key === "payload" || key === "result") json[key] = withRawIntegers(value);
    else if (typeof value !== "function") json[key] = typeof value === "bigint" ? String(value) : value;
  }
  return json;
}

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** Reverses `encode`. Invalid JSON is returned as bytes, whatever the content type. */
export function decode(bytes: Uint8Array, contentType: string): unknown {
  if (!isJson(contentType)) return bytes;
  try {
    return parseJson(bytes);
  } catch {
    return bytes;
  }
}

export function parseJson(bytes: Uint8Array): unknown {
  return bytes.length === 0 ? undefined : parse(utf8.decode(bytes));
}

function isJson(contentType: string): boolean {
  return contentType === JSON_TYPE || /^\s*(application\/json|text\/json|[^;]*\+json)\s*(;|$)/i.test(contentType);
}

/** Takes the options that remain after destructuring. In JavaScript, a misspelled one would otherwise be ignored. */
export function rejectUnknown(rest: object): void {
  toFields(rest, {});
}

/** Renames options to their JSON fields. Those that are `undefined` are left out. */
export function toFields(options: object, fields: Readonly<Record<string, string>>): Body {
  const body: Body = {};
  for (const [option, value] of Object.entries(options)) {
    const field = Object.hasOwn(fields, option) ? fields[option] : undefined;
    if (field === undefined) throw new TypeError(`unknown option ${option}`);
    if (value === undefined) continue;
    body[field] = typeof value === "number" ? integer(option, value) : value;
  }
  return body;
}

/** Like `toFields`, but `undefined` is sent as `null`, which the store rejects. Leaving it out would match more. */
export function toFilter(filter: object, fields: Readonly<Record<string, string>>): Body {
  const entries = Object.entries(filter).map(([name, value]: [string, unknown]) => [name, value ?? null] as const);
  return toFields(Object.fromEntries(entries), fields);
}

/** Rounds a number for the wire. JSON would turn `NaN` into `null`, which selects the default. */
export function integer(name: string, value: number): number {
  if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`${name} must be a finite number of at least 0, got ${value}`);
  }
  return Math.round(value);
}

/** Encodes an option for which 0 on the wire means that it was not given. */
export function positive(name: string, value: number | undefined): number {
  if (value === undefined) return 0;
  if (integer(name, value) === 0) throw new RangeError(`${name} must be at least 1, got ${value}; or omit it`);
  return Math.round(value);
}

/** Encodes a TTL or a pause. One that has run out lasts 1 ms, because 0 on the wire means forever. */
export function lifetime(name: string, ms: number | undefined): number {
  return positive(name, typeof ms === "number" ? Math.max(ms, 1) : ms);
}

/** Encodes a delay. One that was computed from a time may already be negative. */
export function delay(name: string, ms: number): number {
  return integer(name, Math.max(ms, 0));
}

/** Returns a new UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it. */
export function newId(): string {
  return randomUUIDv7();
}
