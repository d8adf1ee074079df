import { unixMs } from "./clock.js";
import { types } from "node:util";
import { JSON_TYPE, decode, delay, encode, newId, positive, toFields, withJson, type Body } from "./protocol/codec.js";
import { rejection } from "./protocol/rejection.js";
import * as v1 from "./protocol/v1.js";
import { hasSchema, validate, type QueueRef } from "./queue.js";

/** The options for which the store would take 0 to mean its default, or no limit. */
const LIMITS = ["leaseMs", "maxAttempts", "timeoutMs", "expiresMs"] as const;

/** Options for a new task. */
export interface TaskOptions extends Partial<Omit<v1.NewTask, "payload">> {
  /** Lease duration, from 100 ms to a day. Defaults to 30 s. */
  leaseMs?: number;
  /** Maximum attempts before the task is dead-lettered, from 1 to 1,000. Defaults to the queue's setting. */
  maxAttempts?: number;
  /** An attempt that runs longer fails, even if its lease is extended. By default, there is no timeout. */
  timeoutMs?: number;
  /** Unix time in milliseconds at which the task is dead-lettered, if no worker has started it. */
  expiresMs?: number;
}

/** A task to create in a batch or transaction. */
export interface NewTask<Payload = unknown> extends TaskOptions {
  payload: Payload;
}

/** The result of a create. */
export type Created = v1.CreateResponse;

/** A task. Its payload and result are present after a claim or `get`, and in a `full` list. */
export interface Task<Payload = unknown, Result = unknown> extends Omit<v1.Task, "payload" | "result"> {
  /** The input of the handler. A completed task no longer has one. */
  payload: Payload;
  result: Result | undefined;
  /** The payload as stored. */
  rawPayload: Uint8Array;
  /** The result as stored. */
  rawResult: Uint8Array;
}

/** A new task in its JSON form. Its id is fixed, which makes retries idempotent. */
export interface EncodedTask {
  readonly id: string;
  readonly size: number;
  readonly body: Body;
}

/** Options override defaults, unless they are `undefined`. */
export function withDefaults(defaults: TaskOptions | undefined, options: TaskOptions): TaskOptions {
  const merged: Body = { ...defaults };
  // Either of these replaces the other.
  if ((options.delayMs ?? options.notBeforeMs) !== undefined) merged.delayMs = merged.notBeforeMs = undefined;
  for (const [option, value] of Object.entries(options)) merged[option] = value ?? merged[option];
  return merged;
}

export function encodeTask(queue: QueueRef, payload: unknown, { delayMs, ...options }: TaskOptions): EncodedTask {
  const body = toFields(options, v1.NEW_TASK_FIELDS);
  for (const name of LIMITS) positive(name, options[name]);
  if (delayMs !== undefined) body.delay_ms = delay("delayMs", delayMs);
  const id = options.id || newId();
  const data = encode(payload);
  body.id = id;
  body.payload = data;
  if (!types.isUint8Array(payload)) body.content_type ??= JSON_TYPE;
  return { id, size: data.length, body };
}

/** Checks the payload against the queue's schema as a worker will: after a JSON round trip. */
export async function validated(queue: QueueRef, task: EncodedTask): Promise<EncodedTask> {
  if (hasSchema(queue)) await validate(queue, decodeTask(task.body).payload);
  return task;
}

export function decodeCreated(json: v1.CreateResponseJson): Created {
  return withJson(v1.decodeCreateResponse(json));
}

export function decodeTask<P, R>(json: v1.TaskJson): Task<P, R> {
  const fields = v1.decodeTask(json);
  const { payload, result, contentType } = fields;
  return Object.assign(withJson(fields), {
    payload: decode(payload, contentType) as P,
    result: fields.state === "COMPLETED" ? (decode(result, contentType) as R) : undefined,
    rawPayload: payload,
    rawResult: result,
  });
}

export interface ClaimedJson {
  task: v1.TaskJson & { id: string; queue: string };
  lease_token: string;
  lease_ms: number;
}

export function decodeClaimed<P, R>({ task, lease_token, lease_ms }: ClaimedJson): Task<P, R> {
  task.lease_token = lease_token;
  task.lease_ms = lease_ms;
  return decodeTask(task);
}

/** Turns a task's delay into a time, as the store does. */
export function withStartTime(task: v1.NewTaskJson): v1.NewTaskJson {
  if (task.delay_ms && task.not_before_ms)
    throw rejection("INVALID_FIELD", "delay_ms cannot be combined with not_before_ms");
  return task.delay_ms ? { ...task, not_before_ms: unixMs() + task.delay_ms } : task;
}
