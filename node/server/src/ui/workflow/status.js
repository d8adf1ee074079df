// A workflow's status, and its steps by state.

/** @import { Content, State, StepCount, WorkflowSummary } from "../types.js" */
import { badge } from "../components.js";
import { number } from "../format.js";
import { FAILED, STATES, stepCount } from "../states.js";

/**
 * Those that need attention come first. `state` is the nearest filter that a store below feature level 10 has.
 * @type {Record<string, { label: string, tone: string, state: State, meaning: string }>}
 */
export const STATUSES = {
  STUCK: {
    label: "Stuck",
    tone: "danger",
    state: "DISCARDED",
    meaning: "Nothing runs until a dead-lettered step is retried.",
  },
  FAILING: {
    label: "Failing",
    tone: "warning",
    state: "RUNNING",
    meaning: "Unfinished, with a step that is retrying or dead-lettered.",
  },
  RUNNING: { label: "Running", tone: "info", state: "RUNNING", meaning: "Unfinished, and no step is failing." },
  COMPLETED: { label: "Completed", tone: "success", state: "COMPLETED", meaning: "It reached its end." },
  CANCELLED: {
    label: "Cancelled",
    tone: "neutral",
    state: "CANCELLED",
    meaning: "A step was cancelled, and nothing runs any more.",
  },
  FAILED: { label: "Failed", tone: "danger", state: "CANCELLED", meaning: "It cannot resume." },
};

/** @type {(workflow: WorkflowSummary) => boolean} */
export const reportsStatus = ({ status }) => Object.hasOwn(STATUSES, status);

/**
 * Below feature level 10 this is an estimate: a failure that an `always` step has handled also counts as stuck.
 * @type {(workflow: WorkflowSummary) => string}
 */
export function statusOf(workflow) {
  const { status, state, counts } = workflow;
  if (reportsStatus(workflow)) return status;
  if (state === "RUNNING" && stepCount(counts, FAILED) > 0) return "FAILING";
  return state === "DISCARDED" ? "STUCK" : state;
}

/** @type {(workflow: WorkflowSummary) => Content} */
export function statusBadge(workflow) {
  const { label, tone } = STATUSES[statusOf(workflow)];
  return badge(label, tone);
}

/**
 * The store counts stopped steps as cancelled.
 * @type {(state: State) => string}
 */
const countLabel = (state) => (state === "CANCELLED" ? "cancelled or stopped" : STATES[state][0].toLowerCase());

/** @type {(counts: StepCount[]) => string} */
export const stepsByState = (counts) =>
  counts.map(({ state, steps }) => `${number(steps)} ${countLabel(state)}`).join(", ");
