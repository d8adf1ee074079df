// Decides what follows a failed attempt.
//
// Every request is idempotent: a create by its task id, a claim by its claim id, a settle by its lease token. The ids
// are set before the first attempt, so a request with an unknown outcome can be retried on any member.

import { StoreError, hasReason, isVersionMismatch } from "../errors.js";
import { rejection } from "../protocol/rejection.js";
import type { NoResponse } from "./connections.js";
import type { Response } from "./http1.js";

const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 500;
/** An overloaded member still receives the requests that it rejects, so their backoff grows with their size. */
const BACKOFF_SCALE_BYTES = 128 << 10;
const BACKOFF_SCALE_MAX = 8;
/** The member cannot serve requests now, but another may. */
const UNAVAILABLE = ["NO_LEADER", "NOT_READY", "WRONG_INCARNATION"];
/** Errors that also hold for an earlier attempt, because they follow from the request or from the store's state. */
const CONCLUSIVE = [
  "DUPLICATE",
  "INVALID_FIELD",
  "LEASE_LOST",
  "PAYLOAD_GONE",
  "SCHEDULE_NOT_FOUND",
  "STEP_FINAL",
  "TASK_CANCELLED",
  "TASK_DISCARDED",
  "TASK_NOT_FOUND",
  "TOO_LARGE",
  "WRONG_STATE",
];

export interface FailedAttempt {
  readonly error: StoreError;
  /** `tls` fails over too, but is final once every endpoint has failed that way. */
  readonly next: "final" | "retry" | "fail over" | "tls";
  readonly mayHaveApplied: boolean;
  readonly retryAfterMs?: number;
}

export function classify(url: string, received: Response | NoResponse): FailedAttempt {
  if ("failure" in received) {
    const error = new StoreError("UNREACHABLE", `${url}: ${received.text}`);
    return {
      error,
      next: received.failure === "tls" ? "tls" : "fail over",
      mayHaveApplied: received.failure === "lost",
    };
  }
  const error = parseProblem(received.text);
  if (!error) {
    // The response is from a proxy, not from a member.
    const mayHaveApplied = received.status >= 500 || received.status < 300;
    const reason = received.status === 413 ? "TOO_LARGE" : "UNREACHABLE";
    const error = new StoreError(reason, `${url} returned ${received.status}: ${received.text.slice(0, 200)}`);
    return { error, next: mayHaveApplied ? "fail over" : "final", mayHaveApplied };
  }
  const retryAfterMs = 1_000 * (Number(received.headers.get("retry-after")) || 0);
  const mayHaveApplied = error.reason === "OUTCOME_UNKNOWN";
  const retries = mayHaveApplied || (error.reason === "QUOTA" && retryAfterMs > 0);
  const next = UNAVAILABLE.includes(error.reason) ? "fail over" : retries ? "retry" : "final";
  return { error, next, mayHaveApplied, retryAfterMs };
}

function parseProblem(text: string): StoreError | undefined {
  try {
    const { reason, detail, ...rest } = JSON.parse(text) as Record<string, unknown>;
    if (typeof reason !== "string" || typeof detail !== "string") return undefined;
    const facts = Object.entries(rest).filter(([name]) => !["type", "title", "status"].includes(name));
    return rejection(reason, detail, Object.fromEntries(facts));
  } catch {
    return undefined;
  }
}

/** Whether an error leaves open what became of an earlier attempt. */
export function isInconclusive(error: unknown): boolean {
  return !hasReason(error, ...CONCLUSIVE) || isVersionMismatch(error);
}

/** Returns the error to throw when an earlier attempt may have taken effect. */
export function afterDoubt(error: unknown): StoreError {
  return isInconclusive(error) ? outcomeUnknown(error) : (error as StoreError);
}

export function outcomeUnknown(cause: unknown): StoreError {
  const [last, facts] = cause instanceof StoreError ? [cause.message, cause.facts] : [String(cause), {}];
  const detail = `an earlier attempt may have taken effect; last error: ${last}`;
  return new StoreError("OUTCOME_UNKNOWN", detail, facts, { cause });
}

/** Exponential backoff with jitter for one request. */
export class Backoff {
  readonly #others: number;
  #untried: number;
  #delayMs = BACKOFF_MS_MIN;

  constructor(endpoints: number) {
    // One address may be a load balancer, so allow at least one immediate retry.
    this.#others = this.#untried = Math.max(endpoints - 1, 1);
  }

  /** Returns the next delay, given a random number from 0 to 1. Failing over to an untried member needs none. */
  after({ error, next, retryAfterMs = 0 }: FailedAttempt, requestBytes: number, random: number): number {
    if (next !== "retry" && this.#untried-- > 0) return 0;
    this.#untried = this.#others;
    const scale = error.reason === "QUOTA" ? Math.floor(requestBytes / BACKOFF_SCALE_BYTES) : 1;
    const jittered = this.#delayMs * Math.min(Math.max(scale, 1), BACKOFF_SCALE_MAX) * (0.5 + random);
    this.#delayMs = Math.min(2 * this.#delayMs, BACKOFF_MS_MAX);
    return Math.max(Math.min(retryAfterMs, BACKOFF_MS_MAX), jittered);
  }
}
