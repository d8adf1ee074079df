import { hasReason } from "../errors.js";
import { integer, newId, rejectUnknown, withJson, type Body } from "../protocol/codec.js";
import type { RecordJson } from "../protocol/v1.js";
import { nameOf } from "../queue.js";
import type { CallOptions } from "./base.js";
import type { RecordsJson } from "./record-session.js";
import { ScheduleCalls } from "./schedules.js";
import { conflict, decodeKeyValue, decodeWritten, encodeCondition, encodeEffect } from "./transaction.js";
import type { Committed, Condition, Effect, KeyValue, Lease, Written } from "./transaction.js";

/** Long-poll time of one request of a watch. */
const WATCH_MS = 30_000;

export interface WriteOptions extends CallOptions {
  /** Conditions, which must all hold. */
  when?: readonly Condition[];
  /** How long the store may wait for the transaction to become possible, at most a minute. */
  waitMs?: number;
}

/** A condition that is present must not be `undefined`. */
export interface RecordConditions extends CallOptions {
  /** Compare-and-swap: the record must have this revision, or not exist if it is 0. */
  revision?: bigint;
  /** A lease that must still be held. A leased record can be changed only with its own. */
  lease?: Lease;
}

interface ChangesJson {
  changes: { record: RecordJson; removed: boolean }[];
  revision: string;
  last_key: string;
}

/** The calls on key-value records. */
export class RecordCalls extends ScheduleCalls {
  /** Returns a record, if it exists. Concurrent calls without a `signal` share requests, as do writes. */
  async record(key: string, { signal }: CallOptions = {}): Promise<KeyValue | undefined> {
    const body = { keys: [key], min_revision: this.#minRevision() };
    const response = await this.recordSession.get({
      method: "POST",
      path: "/records:get",
      body,
      readOnly: true,
      signal,
    });
    this.recordSession.observe(response);
    return response.records.map(decodeKeyValue)[0];
  }

  /** Lists the records with this key prefix, sorted by key. */
  async *records(prefix = "", options: { descending?: boolean } & CallOptions = {}): AsyncGenerator<KeyValue, void> {
    for await (const page of this.#pages(prefix, options)) {
      yield* page.records.map(decodeKeyValue);
    }
  }

  /**
   * A transaction: applies all effects or none. Throws `ConflictError` if a condition fails, a record has another lease
   * holder, or a counter would exceed its `max`.
   */
  async write(effects: readonly Effect[], options: WriteOptions = {}): Promise<Committed> {
    const { done, found, ...committed } = await this.tryWrite(effects, options);
    if (!done) throw conflict(effects, options.when ?? [], found);
    return withJson(committed);
  }

  /** Like `write`, but a conflict is not an error: `done` is then false. */
  async tryWrite(effects: readonly Effect[], options: WriteOptions = {}): Promise<Written> {
    const { when = [], waitMs = 0, signal, ...rest } = options;
    rejectUnknown(rest);
    const encoded: Body[] = [];
    for (const effect of effects) {
      if ("create" in effect) {
        const { create: queue, payload, ...options } = effect;
        const task = await this.newTask(queue, payload, options);
        encoded.push({ create: { queue: nameOf(queue), task: task.body } });
      } else {
        encoded.push(encodeEffect(effect));
      }
    }
    const body = { request_id: newId(), conditions: when.map(encodeCondition), effects: encoded };
    const request = { path: "/records:write", body, waitMs: integer("waitMs", waitMs), signal };
    const response = await this.recordSession.write({ method: "POST", ...request });
    for (const seen of [response, ...response.found]) this.recordSession.observe(seen);
    return decodeWritten(response);
  }

  /** Sets a value, as JSON unless it is a `Uint8Array`, and returns its revision. Throws `ConflictError`. */
  async put(
    key: string,
    value: unknown,
    { ttlMs, ...options }: { ttlMs?: number } & RecordConditions = {},
  ): Promise<bigint> {
    return (await this.write([{ put: key, value, ttlMs }], conditional(key, options))).revision;
  }

  /** Deletes a record, if it exists. Throws `ConflictError`. */
  async delete(key: string, options: RecordConditions = {}): Promise<void> {
    await this.write([{ delete: key }], conditional(key, options));
  }

  /**
   * Increments a counter and returns its new value. `ttlMs` starts at the first increment.
   *
   * Throws `ConflictError` if the sum would exceed `max`. Beyond 2^53, it throws after the write instead of rounding.
   */
  async add(
    key: string,
    by: number | bigint = 1,
    { max, ttlMs, ...call }: { max?: number | bigint; ttlMs?: number } & CallOptions = {},
  ): Promise<number> {
    return Number((await this.write([{ add: key, by, max, ttlMs }], call)).added[0]);
  }

  /** Yields all records under a prefix by key: immediately, then after each change. An error ends the iteration. */
  async *watch(prefix = "", { signal }: CallOptions = {}): AsyncGenerator<Map<string, KeyValue>, undefined> {
    for (;;) {
      const records = new Map<string, KeyValue>();
      let revision: string | undefined;
      for await (const page of this.#pages(prefix, { signal })) {
        revision ??= page.revision;
        for (const record of page.records.map(decodeKeyValue)) records.set(record.key, record);
      }
      yield new Map(records);
      try {
        for (let after = { after_revision: revision, after_key: "" }; ;) {
          const request = { path: "/records:changes", body: { prefix, ...after }, waitMs: WATCH_MS, signal };
          const response = await this.transport.send<ChangesJson>({ method: "POST", readOnly: true, ...request });
          this.recordSession.observe(response);
          after = { after_revision: response.revision, after_key: response.last_key };
          for (const change of response.changes) {
            const record = decodeKeyValue(change.record);
            if (change.removed) records.delete(record.key);
            else records.set(record.key, record);
          }
          if (response.changes.length > 0) yield new Map(records);
        }
      } catch (error) {
        // The tombstones were compacted, so only a new list shows what was deleted.
        if (!hasReason(error, "COMPACTED")) throw error;
      }
    }
  }

  #minRevision(): string | undefined {
    return this.isFromAnyMember ? String(this.recordSession.revision) : undefined;
  }

  async *#pages(prefix: string, options: { descending?: boolean } & CallOptions): AsyncGenerator<RecordsJson> {
    const query = { prefix, descending: options.descending, min_revision: this.#minRevision() };
    for await (const page of this.pages<RecordsJson>("/records", query, options)) {
      this.recordSession.observe(page);
      yield page;
      // Another member may serve the next page.
      query.min_revision = this.#minRevision();
    }
  }
}

/** Returns the options of a transaction on one record. */
function conditional(key: string, options: RecordConditions): WriteOptions {
  const { revision, lease, signal, ...rest } = options;
  rejectUnknown(rest);
  // Such as `record?.revision`, which would make the write unconditional.
  if ("revision" in options && revision === undefined) {
    throw new TypeError("revision must not be undefined: pass 0n if the record must not exist, or omit it");
  }
  if ("lease" in options && !lease) throw new TypeError("lease must not be undefined: omit it instead");
  return { signal, when: [...(revision === undefined ? [] : [{ key, revision }]), ...(lease ? [lease] : [])] };
}
