// Records, and the conditions and effects of a transaction.

import { ConflictError } from "../errors.js";
import { encodeOutcome, leaseJson, settleJson, type Outcome, type TaskLease } from "../outcome.js";
import { encode, lifetime, parseJson, positive, rejectUnknown, withJson, type Body } from "../protocol/codec.js";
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
}

/** A change in a transaction. Its first field names the operation and its target. */
export type Effect =
  | { put: string; value: unknown; ttlMs?: number }
  | { delete: string }
  | { add: string; by?: number | bigint; max?: number | bigint; ttlMs?: number }
  | ({ acquire: string } & AcquireOptions)
  | ({ create: QueueRef } & NewTask)
  | { settle: TaskLease; outcome: Outcome };

/** The result of a transaction that committed. */
export interface Committed {
  /** The revision of everything that it changed, and the token of each lease that it acquired. */
  revision: bigint;
  /** The new value of each counter. */
  added: number[];
}

/** The result of `tryWrite`. */
export interface Written extends Committed {
  /** Whether it committed. If not, nothing changed. */
  done: boolean;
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

/** Returns the error for a transaction that did not commit. */
export function conflict(effects: readonly Effect[], when: readonly Condition[], found: KeyValue[]): ConflictError {
  const isOwn = (key: string) => when.some((one) => "token" in one && one.key === key);
  const held = found.find(({ key, leaseToken }) => leaseToken && !isOwn(key));
  if (held)
    return new ConflictError("LEASE_HELD", `record ${held.key} is leased by ${held.holder || "another holder"}`, found);
  // The store does not name a conflicting record that is missing.
  const [first] = found;
  const causes: string[] = [];
  for (const one of when) {
    if (!("key" in one && "revision" in one) || one.revision === (first?.revision ?? 0n)) continue;
    if (!first) causes.push(`there is no record ${one.key}`);
    else if (first.key === one.key) causes.push(`record ${one.key} has revision ${first.revision}`);
  }
  for (const one of effects) {
    if ("add" in one && one.max !== undefined && one.add === (first?.key ?? one.add))
      causes.push(`record ${one.add} would exceed ${one.max}`);
  }
  return new ConflictError("REVISION_MISMATCH", causes.join(", or ") || "the transaction did not commit", found);
}

export function encodeCondition(condition: Condition): Body {
  if ("id" in condition) return { lease: leaseJson(condition) };
  if ("token" in condition) return { lease: { key: condition.key, lease_token: String(condition.token) } };
  return { record: { key: condition.key, revision: String(condition.revision) } };
}

export function encodeEffect(effect: Exclude<Effect, { create: unknown }>): Body {
  if ("put" in effect) {
    const { put: key, value, ttlMs, ...rest } = effect;
    rejectUnknown(rest);
    return { put: { key, value: encode(value), ttl_ms: lifetime("ttlMs", ttlMs) } };
  }
  if ("add" in effect) {
    const { add: key, by = 1, max, ttlMs, ...rest } = effect;
    rejectUnknown(rest);
    const limit = max === undefined ? undefined : exact("max", max);
    return { add: { key, by: exact("by", by), max: limit, ttl_ms: lifetime("ttlMs", ttlMs) } };
  }
  if ("acquire" in effect) {
    const { acquire: key, holder, leaseMs, ephemeral, ...rest } = effect;
    rejectUnknown(rest);
    return { acquire: { key, holder, lease_ms: positive("leaseMs", leaseMs), ephemeral } };
  }
  if ("settle" in effect) return { settle: settleJson(leaseJson(effect.settle), encodeOutcome(effect.outcome)) };
  if ("delete" in effect) {
    const { delete: key, ...rest } = effect;
    rejectUnknown(rest);
    return { delete: { key } };
  }
  throw new TypeError("an effect must have one of put, delete, add, acquire, create and settle");
}

function exact(name: string, value: number | bigint): string {
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return String(value);
  throw new RangeError(`${name} must be a safe integer or a bigint, got ${value}`);
}
