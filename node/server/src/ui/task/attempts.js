// When a task's last attempts started, how long they ran, and on which worker.

/** @import { Column, Content, Task } from "../types.js" */
import { footnote, muted, section, table, timestamp } from "../components.js";
import { age, duration, errorSummary, number } from "../format.js";

/** @typedef {{ count?: number, started_ms: number, time: Content, worker: string, outcome: string }} Attempt */

/** @type {Column<Attempt>[]} */
const COLUMNS = [
  ["Attempt", "", ({ count = 0 }) => (count > 0 ? number(count) : muted("–"))],
  ["Started", "", ({ started_ms }) => timestamp(started_ms)],
  ["Run time", "", ({ time }) => time],
  ["Worker", "stacked text", ({ worker }) => worker || muted("Unnamed")],
  ["Outcome", "stacked text", ({ outcome }) => outcome],
];

/** @type {(started_ms: number, ended_ms: number) => string} */
const runTime = (started_ms, ended_ms) => duration(Math.max(0, ended_ms - started_ms));

/**
 * The latest attempt, unless it has left an error.
 * @type {(task: Task) => Attempt | undefined}
 */
function latest({ state, attempts: count, started_ms, finished_ms, worker, last_worker, errors }) {
  if (state === "RUNNING") return { count, started_ms, time: age(Date.now() - started_ms), worker, outcome: "Running" };
  const ended = { started_ms, worker: last_worker };
  if (state === "COMPLETED") return { ...ended, count, time: runTime(started_ms, finished_ms), outcome: "Completed" };
  if (errors.some((error) => error.failed_ms >= started_ms) || (errors.length === 0 && count > 0)) return undefined;
  return { ...ended, time: muted("–"), outcome: "Cancelled or released while it ran" };
}

/** @type {(task: Task) => Content} */
export function attemptsSection(task) {
  const last = latest(task);
  // A manual retry starts the count again, so the numbers run out before the errors that preceded it.
  let count = task.attempts - (last?.count ? 1 : 0);
  const failed = task.errors.toReversed().map(({ started_ms, failed_ms, worker, message, cause }) => ({
    // That uses up no attempt.
    count: cause === "LEASE_EXPIRED" ? 0 : count--,
    started_ms,
    time: runTime(started_ms, failed_ms),
    worker,
    outcome: errorSummary(message) || "Failed",
  }));
  const known = [...(last ? [last] : []), ...failed].filter((attempt) => attempt.started_ms);
  return (
    known.length > 0 &&
    section(
      "Attempts",
      table("attempts", COLUMNS, known, (it) => String(it.started_ms)),
      count > 0 && footnote("Earlier attempts are not kept."),
    )
  );
}
