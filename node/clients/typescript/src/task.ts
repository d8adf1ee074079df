import { types } from "node:util";
import { unixMs } from "./clock.js";
import { JSON_TYPE, decode, encodePayload, integer, newId, toFields, withJson, type Body } from "./protocol/codec.js";
import { inGivenNames } from "./protocol/names.js";
import * as v1 from "./protocol/v1.js";
import { hasSchema, validate, type QueueRef } from "./queue.js";

/** Options for a new task. */
export interface TaskOptions extends Partial<Omit<v1.NewTask, "payload">> {
  /** Delays the task by this long. An alternative to `notBeforeMs`. */
  delayMs?: number;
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
  /** The payload as stored. Parse it yourself if it has integers above 2^53. */
  rawPayload: Uint8Array;
  /** The result as stored. */
  rawResult: Uint8Array;
}

/** A task as a handler gets it. In `Task`, the renamed fields are optional, because a literal or copy may lack them. */
export type ClaimedTask<Payload = unknown, Result = unknown> = Task<Payload, Result> &
  Required<Pick<v1.Task, keyof typeof v1.TASK_EARLIER_NAMES>>;

/** A new task in its JSON form. Its id and start time are fixed, which makes retries idempotent. */
export interface EncodedTask {
  readonly id: string;
  readonly size: number;
  readonly body: Body;
  /** The options as they were given, for error messages. */
  readonly options: TaskOptions;
}

const EARLIER_NAMES = Object.entries(v1.NEW_TASK_EARLIER_NAMES) as [keyof TaskOptions, keyof TaskOptions][];

/** Options override defaults, unless they are `undefined`. */
export function withDefaults(defaults: TaskOptions | undefined, options: TaskOptions): TaskOptions {
  const merged: Body = { ...defaults };
  // Either of these replaces the other.
  if ((options.delayMs ?? options.notBeforeMs) !== undefined) merged.delayMs = merged.notBeforeMs = undefined;
  for (const [standard, earlier] of EARLIER_NAMES) {
    if ((options[standard] ?? options[earlier]) !== undefined) merged[standard] = merged[earlier] = undefined;
  }
  for (const [option, value] of Object.entries(options)) merged[option] = value ?? merged[option];
  return merged;
}

export function encodeTask(payload: unknown, { delayMs, ...options }: TaskOptions): EncodedTask {
  const body = toFields(options, v1.NEW_TASK_FIELDS);
  if (delayMs !== undefined) {
    if (options.notBeforeMs !== undefined) throw new TypeError("give either delayMs or notBeforeMs");
    // A delay that was computed from a time may already be negative.
    if (!(delayMs <= 0)) body.not_before_ms = unixMs() + integer("delayMs", delayMs);
  }
  const id = options.id || newId();
  const data = encodePayload(payload);
  body.id = id;
  body.payload = data;
  if (!types.isUint8Array(payload)) body.content_type ??= JSON_TYPE;
  return { id, size: data.length, body, options };
}

/** Runs `create`, and makes its error name each option as these tasks do. */
export async function namingOptions<T>(tasks: readonly EncodedTask[], create: () => T | Promise<T>): Promise<T> {
  try {
    return await create();
  } catch (error) {
    return inGivenNames(
      tasks.map((task) => task.options),
      v1.NEW_TASK_EARLIER_NAMES,
    )(error);
  }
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
