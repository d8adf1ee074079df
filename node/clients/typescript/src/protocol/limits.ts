// The store's checks of a request, for where no store can make them in time: in the outbox and in tests.

import { unixMs } from "../clock.js";
import { StoreError } from "../errors.js";
import * as v1 from "./v1.js";

const ID_BYTES_MAX = 128;
const LEASE_MS_MIN = 100;
const DETAILS_BYTES_MAX = 4_096;
/** A smaller Unix time is probably in seconds. */
const TIME_MS_MIN = 1e11;
const DEFAULTS = v1.decodeNewTask({});

/** Turns a task's delay into a time, as the store does. */
export function withStartTime(task: v1.NewTaskJson): v1.NewTaskJson {
  return task.delay_ms ? { ...task, not_before_ms: unixMs() + task.delay_ms } : task;
}

/** Throws `INVALID_FIELD` or `TOO_LARGE` if the store would. */
export function checkNewTask(queue: string, json: v1.NewTaskJson): void {
  const task = v1.decodeNewTask(json);
  const { id, labels, notBeforeMs, delayMs } = task;
  for (const [field, value] of Object.entries(task)) {
    const type = typeof DEFAULTS[field as keyof v1.NewTask];
    check(typeof value === type, field, `must be a ${type === "object" ? "list" : type}`);
  }
  check(/^\w[\w.-]{0,62}$/.test(queue), "queue", "must be 1 to 63 of A-Z a-z 0-9 _ . -, not starting with . or -");
  checkText("id", id, ID_BYTES_MAX);
  check(id !== "." && id !== "..", "id", "must not be '.' or '..'");
  checkText("kind", task.kind, v1.NEW_TASK_KIND_BYTES_MAX);
  checkText("contentType", task.contentType, v1.NEW_TASK_CONTENT_TYPE_BYTES_MAX);
  checkText("group", task.group, v1.NEW_TASK_GROUP_BYTES_MAX);
  checkText("uniqueKey", task.uniqueKey, v1.NEW_TASK_UNIQUE_KEY_BYTES_MAX);
  if (task.uniqueRunning || task.replace)
    check(!!task.uniqueKey, "uniqueKey", "is required with uniqueRunning or replace");
  check(!(task.cleanup && task.needsSuccess), "cleanup", "must not be combined with needsSuccess");
  checkRange("priority", task.priority, 0, v1.NEW_TASK_PRIORITY_MAX);
  checkRange("maxAttempts", task.maxAttempts, 0, v1.NEW_TASK_ATTEMPTS_MAX);
  checkRange("leaseMs", task.leaseMs, LEASE_MS_MIN, v1.NEW_TASK_LEASE_MS_MAX);
  const latestMs = unixMs() + v1.RELEASE_DELAY_MS_MAX;
  checkRange("notBeforeMs", notBeforeMs, TIME_MS_MIN, latestMs);
  checkRange("delayMs", delayMs, 0, v1.NEW_TASK_DELAY_MS_MAX);
  check(!(delayMs && notBeforeMs), "delayMs", "cannot be combined with notBeforeMs");
  checkRange("expiresMs", task.expiresMs, Math.max(withStartTime(json).not_before_ms ?? 0, TIME_MS_MIN), latestMs);
  const labelsMax = v1.NEW_TASK_LABELS_MAX;
  check(
    labels.length <= labelsMax,
    "labels",
    `must have at most ${labelsMax} items, got ${labels.length}`,
    "TOO_LARGE",
  );
  for (const label of labels) {
    check(typeof label === "string" && /^[^,]+$/.test(label), "labels", "must be non-empty strings without commas");
    checkText("labels", label, v1.NEW_TASK_LABELS_BYTES_MAX);
  }
  checkSize("payload", task.payload, v1.NEW_TASK_PAYLOAD_BYTES_MAX);
  const details = labels.join("") + task.traceparent + task.tracestate;
  checkSize("labels, traceparent and tracestate together", details, DETAILS_BYTES_MAX);
}

/** Throws if the store would reject this update of settings for a 0. */
export function checkSettings(update: object): void {
  for (const [field, value] of Object.entries(update)) {
    check(value !== 0, v1.OPTION_NAMES[field] ?? field, "must not be 0; null restores the default");
  }
}

function checkText(field: string, text: string, bytesMax: number): void {
  checkSize(field, text, bytesMax, "INVALID_FIELD");
  check(!/[\p{Cc}\p{Cs}]/u.test(text), field, "must not contain control characters or lone surrogates");
}

function checkSize(field: string, data: string | Uint8Array, max: number, reason = "TOO_LARGE"): void {
  const bytes = Buffer.byteLength(data);
  check(bytes <= max, field, `must be at most ${max} bytes, got ${bytes}`, reason);
}

/** 0 selects the default. */
function checkRange(field: string, value: number, min: number, max: number): void {
  check(value === 0 || (value >= min && value <= max), field, `must be ${min} to ${max}, got ${value}`);
}

function check(isValid: boolean, field: string, bound: string, reason = "INVALID_FIELD"): void {
  if (!isValid) throw new StoreError(reason, `${field} ${bound}`, { field, bound });
}
