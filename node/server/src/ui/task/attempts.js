// When a task's last attempts started, how long they ran, and on which worker.

/** @import { Column, Content, Task } from "../types.js" */
import { muted, section, table, timestamp } from "../components.js";
import { age, duration, errorSummary } from "../format.js";

/** @typedef {{ started_ms: number, ended_ms: number, worker: string, outcome: string }} Attempt */

/** @type {Column<Attempt>[]} */
const COLUMNS = [
  ["Started", "", ({ started_ms }) => timestamp(started_ms)],
  [
    "Run time",
    "",
    ({ started_ms, ended_ms }) =>
      ended_ms ? duration(Math.max(0, ended_ms - started_ms)) : age(Date.now() - started_ms),
  ],
  ["Worker", "text", ({ worker }) => worker || muted("Unnamed")],
  ["Outcome", "wide text", ({ outcome }) => outcome],
];

/** @type {(task: Task) => Content} */
export function attemptsSection({ errors, state, started_ms, finished_ms, worker, last_worker }) {
  const all = errors.map((error) => ({
    started_ms: error.started_ms,
    ended_ms: error.failed_ms,
    worker: error.worker,
    outcome: errorSummary(error.message) || "Failed",
  }));
  if (state === "RUNNING") all.push({ started_ms, ended_ms: 0, worker, outcome: "Running" });
  if (state === "COMPLETED") all.push({ started_ms, ended_ms: finished_ms, worker: last_worker, outcome: "Completed" });
  const known = all.filter((attempt) => attempt.started_ms).reverse();
  return (
    known.length > 0 &&
    section(
      "Attempts",
      table("attempts", COLUMNS, known, (it) => String(it.started_ms)),
    )
  );
}
