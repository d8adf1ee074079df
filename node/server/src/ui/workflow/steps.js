// What can be done with a step of a workflow.

/** @import { Task, Workflow } from "../types.js" */
import { STATES, UNFINISHED } from "../states.js";

/** The warning before single steps are cancelled. */
export const TAKES_EARLIER_STEPS = "The steps before it are cancelled too, and the later ones stop. Cleanup steps run.";

/** The warning before a running or stuck workflow is deleted. */
export const SKIPS_CLEANUP = "Its cleanup steps will not run. To let them, go back and cancel the workflow.";

/**
 * Whether the store cancelled the step because an earlier one failed.
 * @type {(task: Task) => boolean}
 */
export const isStopped = ({ cause }) => cause === "FAILED_STEP";

/** @type {(task: Task) => [label: string, tone: string]} */
export function shownState(task) {
  if (task.cancelling) return ["Cancelling", "neutral"];
  return isStopped(task) ? ["Stopped", "neutral"] : (STATES[task.state] ?? [task.state, "neutral"]);
}

/** @type {(task: Task) => boolean} */
export const isUnfinishedStep = ({ step, state }) => step && UNFINISHED.includes(state);

/**
 * Whether deleting a step needs `force`.
 * @type {(workflow: Workflow) => boolean}
 */
export const isLive = ({ status }) => ["RUNNING", "FAILING", "STUCK"].includes(status);
