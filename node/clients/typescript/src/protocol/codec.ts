import { randomUUID } from "node:crypto";
import { StoreError } from "../errors.js";

export const JSON_TYPE = "application/json";

/** A JSON object on the wire. Fields that are `undefined` are not sent. */
export type Body = Record<string, unknown>;

/** The result of one item in a batch. */
export type ItemJson<T> = (T & { error?: undefined }) | { error: { reason: string; message: string } };

export function itemError({ reason, message }: { reason: string; message: string }): StoreError {
  return new StoreError(reason, message);
}

/** Encodes a payload, result or value as Base64: bytes unchanged, `undefined` as empty, and anything else as JSON. */
export function encode(value: unknown): string {
  if (value === undefined) return "";
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new TypeError(`a ${typeof value} cannot be serialized as JSON`);
  return Buffer.from(text).toString("base64");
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
    if (value !== undefined) body[field] = typeof value === "number" ? integer(option, value) : value;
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
  const time = Date.now().toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
