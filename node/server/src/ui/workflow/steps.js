// What can be done with a step of a workflow.

/** @import { Task, Workflow } from "../types.js" */
import { STATES, UNFINISHED, stepCount } from "../states.js";

/** The warning before single steps are cancelled or deleted. */
export const OTHERS_GO_ON =
  "Earlier, parallel and cleanup steps go on. To stop them too, go back and cancel the workflow.";

/**
 * Whether the store cancelled the step because an earlier one failed. Only the error tells that from a user's cancel.
 * @type {(task: Task) => boolean}
 */
export const isStopped = ({ state, error }) => state === "CANCELLED" && error.startsWith("the workflow stopped:");

/** @type {(task: Task) => [label: string, tone: string]} */
export const shownState = (task) =>
  isStopped(task) ? ["Stopped", "neutral"] : (STATES[task.state] ?? [task.state, "neutral"]);

/**
 * Whether running the step would skip an earlier one, which the store rejects.
 * @type {(task: Task) => boolean}
 */
export const isBlocked = (task) =>
  task.cleanup ? task.state === "PENDING" : task.needs_success && task.children + task.children_failed > 0;

/** @type {(task: Task) => boolean} */
export const isUnfinishedStep = ({ step, state }) => step && UNFINISHED.includes(state);

/** @type {(task: Task, workflow: Workflow) => number} */
export const otherUnfinished = (task, { counts }) =>
  stepCount(counts, UNFINISHED) - Number(UNFINISHED.includes(task.state));
