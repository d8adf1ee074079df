import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { unixMs } from "../clock.js";
import type { StoreError } from "../errors.js";
import { givenTwice, rejection } from "./names.js";

export const JSON_TYPE = "application/json";

/** A JSON object on the wire. Fields that are `undefined` are not sent. */
export type Body = Record<string, unknown>;

/** The result of one item in a batch. */
export type ItemJson<T> = (T & { error?: undefined }) | { error: { reason: string; message: string } };

export function itemError({ reason, message }: { reason: string; message: string }): StoreError {
  return rejection(reason, message);
}

type Replacer = (key: string, value: unknown) => unknown;

/** Encodes a payload, result or value as Base64: bytes unchanged, `undefined` as empty, and anything else as JSON. */
export function encode(value: unknown, replacer?: Replacer): string {
  if (value === undefined) return "";
  if (types.isUint8Array(value)) return Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
  return Buffer.from(stringify(value, replacer)).toString("base64");
}

function stringify(value: unknown, replacer?: Replacer): string {
  const text = JSON.stringify(value, replacer) as string | undefined;
  if (text === undefined) throw new TypeError(`a ${typeof value} cannot be serialized as JSON`);
  return text;
}

/** Rejects a `Set` or `Map`, whose content JSON would drop. */
export function encodePayload(payload: unknown): string {
  if (payload === undefined || types.isUint8Array(payload)) return encode(payload);
  const text = stringify(payload);
  // A replacer is slow, and such a value leaves `{}`.
  if (text.includes("{}")) {
    JSON.stringify(payload, (key, value: unknown) => {
      if (!types.isSet(value) && !types.isMap(value)) return value;
      throw new TypeError(`payload${key && ` field ${key}`} is a Set or Map, which JSON cannot carry: send an array`);
    });
  }
  return Buffer.from(text).toString("base64");
}

/** Turns a `bigint` into a decimal string, since a handler may return a revision from its last call. */
export function encodeResult(result: unknown): string {
  try {
    return encode(result);
  } catch {
    return encode(result, (_, value) => (typeof value === "bigint" ? String(value) : value));
  }
}

/** Lets `JSON.stringify` serialize a response. As on the wire, a `bigint` is a decimal string and bytes are Base64. */
export function withJson<T extends object>(response: T): T {
  return Object.defineProperty(response, "toJSON", { value: toJSON, writable: true, configurable: true });
}

function toJSON(this: Body): Body {
  const convert = (value: unknown) =>
    typeof value === "bigint" ? String(value) : types.isUint8Array(value) ? encode(value) : value;
  return Object.fromEntries(Object.entries(this).map(([key, value]) => [key, convert(value)]));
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
  return bytes.length === 0 ? undefined : JSON.parse(utf8.decode(bytes));
}

function isJson(contentType: string): boolean {
  return contentType === JSON_TYPE || /^\s*(application\/json|text\/json|[^;]*\+json)\s*(;|$)/i.test(contentType);
}

/** Renames options to their JSON fields. Only those given are sent, because older stores reject unknown fields. */
export function toFields(options: object, fields: Readonly<Record<string, string>>): Body {
  const body: Body = {};
  for (const [option, value] of Object.entries(options)) {
    const field = Object.hasOwn(fields, option) ? fields[option] : undefined;
    if (field === undefined) throw new TypeError(`unknown option ${option}`);
    if (value === undefined) continue;
    if (field in body) throw givenTwice(...Object.keys(options).filter((name) => fields[name] === field));
    body[field] = typeof value === "number" ? integer(option, value) : value;
  }
  return body;
}

/** Rounds a number for the wire. JSON would turn `NaN` into `null`, which selects the default. */
export function integer(name: string, value: number): number {
  if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`${name} must be a finite number of at least 0, got ${value}`);
  }
  return Math.round(value);
}

/** Returns a new UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it. */
export function newId(): string {
  // `toString(16)` is slow for a number this large.
  const time = BigInt(unixMs()).toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
