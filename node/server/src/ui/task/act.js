// Retries, cancels or deletes tasks by their ids.

/** @import { Task, Write } from "../types.js" */
import { ApiError } from "../api.js";
import { resource } from "../urls.js";

/** @typedef {{ done?: { workflow_continues: boolean }, error?: { reason: string, message: string } }} Result */

const IDS_PER_CALL = 1_000;

/** @type {(tasks: Task[]) => string} */
const highestToken = (tasks) =>
  String(tasks.map(({ lease_token }) => BigInt(lease_token)).reduce((a, b) => (a > b ? a : b), 0n));

/**
 * With `revision`, a task that has changed since is left alone. All tasks are in one namespace.
 * @type {(write: Write, action: string, tasks: Task[], revision?: string) => Promise<Result[]>}
 */
export async function actOnIds(write, action, tasks, revision) {
  const seen = revision && { max_revision: revision, max_lease_token: highestToken(tasks) };
  const results = [];
  for (let start = 0; start < tasks.length; start += IDS_PER_CALL) {
    const ids = tasks.slice(start, start + IDS_PER_CALL).map(({ id }) => id);
    /** @type {{ results: Result[] }} */
    const response = await write(`${resource(tasks[0].namespace, "tasks")}:act`, { action, ids, ...seen });
    results.push(...response.results);
  }
  return results;
}

/**
 * Returns whether other steps of the task's workflow go on.
 * @type {(write: Write, action: string, task: Task, revision?: string) => Promise<boolean>}
 */
export async function actOnTask(write, action, task, revision) {
  const [{ done, error }] = await actOnIds(write, action, [task], revision);
  if (error) throw new ApiError(409, { reason: error.reason, detail: error.message });
  return done?.workflow_continues ?? false;
}
