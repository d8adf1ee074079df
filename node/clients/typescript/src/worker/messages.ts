// What a worker's two halves exchange.
//
// The engine runs handlers on the application's event loop. The thread makes all of the worker's requests, so a
// handler that blocks the event loop delays no renewal.
//
//   engine: claim ──────────▶ wait for a slot ─▶ handler runs ─▶ settle
//   thread:   └─▶ claim ─▶ renew after each third of the lease ───┴─▶ settle in batches
//                            ├─ no slot within a second, or its queue or group is paused ─▶ release
//                            └─ timeout or lost lease ─▶ abort the handler's signal

import type { LogFields, Logger } from "../logger.js";
import type { Settle } from "../outcome.js";
import type { Settings } from "../transport/settings.js";

export interface ThreadData {
  readonly settings: Settings;
  readonly incarnation: Uint32Array;
  readonly name: string;
  readonly leaseMs: number;
  readonly maxBlockedMs: number;
}

/** Numbers the tasks that a worker has claimed. An id would be ambiguous, since a task can be claimed again. */
export type Ticket = number;

/** From the engine to the thread. */
export type Command =
  | { type: "claim"; queues: string[]; maxTasks: number }
  | { type: "progress"; ticket: Ticket; progress: string }
  | { type: "settle"; outcomes: [Ticket, Settle][] }
  | { type: "heartbeat" }
  | { type: "stop"; graceMs: number }
  | { type: "finish" };

/** From the thread to the engine. */
export type Report =
  | { type: "claimed"; response: string; first: Ticket; handover: Uint8Array }
  | { type: "lost" | "timeout"; ticket: Ticket; detail: string }
  | { type: "pauseSettled"; ticket: Ticket }
  | { type: "log"; level: keyof Logger; message: string; fields?: LogFields }
  | { type: "failed"; reason: string; detail: string; facts: Readonly<Record<string, unknown>> }
  | { type: "finished" };

/** Returns shared memory with a flag for each task of a claim. */
export function newHandover(tasks: number): Uint8Array {
  return new Uint8Array(new SharedArrayBuffer(tasks));
}

/** Succeeds once per task: for the engine, which starts it, or for the thread, which gives it up. */
export function take(handover: Uint8Array, index: number): boolean {
  return Atomics.exchange(handover, index, 1) === 0;
}

export function isTaken(handover: Uint8Array, index: number): boolean {
  return Atomics.load(handover, index) !== 0;
}
