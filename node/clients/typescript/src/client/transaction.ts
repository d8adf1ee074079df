// Records, and the conditions and effects of a transaction.

import { encodeOutcome, leaseJson, settleJson, type Outcome, type TaskLease } from "../outcome.js";
import { encode, integer, parseJson, withJson, type Body } from "../protocol/codec.js";
import { either } from "../protocol/names.js";
import * as v1 from "../protocol/v1.js";
import type { QueueRef } from "../queue.js";
import type { NewTask } from "../task.js";

/** A key-value record. */
export interface KeyValue extends v1.Record {
  /** Parses the value as JSON. An empty value, as after `acquire` creates the record, is `undefined`. */
  json(): unknown;
}

/** A lease on a record. */
export interface Lease {
  readonly key: string;
  /** A fencing token: it increases with every holder. */
  readonly token: bigint;
}

/** A record has this revision, or does not exist if it is 0. Or a lease on a record or claimed task is still held. */
export type Condition = { key: string; revision: bigint } | Lease | TaskLease;

export interface AcquireOptions {
  /** A name for display only. */
  holder?: string;
  /** Defaults to 30 s. */
  leaseMs?: number;
  /** Delete the record when the lease ends. */
  ephemeral?: boolean;
  /** @deprecated Use `ephemeral`. */
  drop?: boolean;
}

/** A change in a transaction. Its first field names the operation and its target. */
export type Effect =
  | { put: string; value: unknown; ttlMs?: number }
  | { delete: string }
  | { add: string; by?: number | bigint; max?: number | bigint; ttlMs?: number }
  | ({ acquire: string } & AcquireOptions)
  | ({ create: QueueRef } & NewTask)
  | { settle: TaskLease; outcome: Outcome };

/** The result of a transaction. */
export interface Written {
  /** Whether it committed. If not, nothing changed. */
  done: boolean;
  /** The revision of everything that it changed, and the token of each lease that it acquired. */
  revision: bigint;
  /** The new value of each counter. */
  added: number[];
  /** The conflicting records that exist. */
  found: KeyValue[];
}

export interface WrittenJson {
  done: boolean;
  revision: string;
  added: number[];
  found: v1.RecordJson[];
}

export function decodeKeyValue(json: v1.RecordJson): KeyValue {
  const record = v1.decodeRecord(json);
  return withJson({ ...record, json: () => parseJson(record.value) });
}

export function decodeWritten({ done, revision, added, found }: WrittenJson): Written {
  if (!added.every(Number.isSafeInteger)) {
    throw new RangeError("the write committed, but a counter is beyond 2^53; read its exact value from its record");
  }
  return withJson({ done, revision: BigInt(revision), added, found: found.map(decodeKeyValue) });
}

export function encodeCondition(condition: Condition): Body {
  if ("id" in condition) return { lease: leaseJson(condition) };
  if ("token" in condition) return { lease: { key: condition.key, lease_token: String(condition.token) } };
  return { record: { key: condition.key, revision: String(condition.revision) } };
}

export function encodeEffect(effect: Exclude<Effect, { create: unknown }>): Body {
  if ("put" in effect) {
    return { put: { key: effect.put, value: encode(effect.value), ttl_ms: integer("ttlMs", effect.ttlMs ?? 0) } };
  }
  if ("add" in effect) {
    const { add: key, by = 1, max, ttlMs = 0 } = effect;
    const limit = max === undefined ? undefined : exact("max", max);
    return { add: { key, by: exact("by", by), max: limit, ttl_ms: integer("ttlMs", ttlMs) } };
  }
  if ("acquire" in effect) {
    const { acquire: key, holder, leaseMs = 0 } = effect;
    const drop = either(effect, "ephemeral", "drop");
    return { acquire: { key, holder, lease_ms: integer("leaseMs", leaseMs), drop } };
  }
  if ("settle" in effect) return { settle: settleJson(leaseJson(effect.settle), encodeOutcome(effect.outcome)) };
  if ("delete" in effect) return { delete: { key: effect.delete } };
  throw new TypeError("an effect must have one of put, delete, add, acquire, create and settle");
}

function exact(name: string, value: number | bigint): string {
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return String(value);
  throw new RangeError(`${name} must be a safe integer or a bigint, got ${value}`);
}
