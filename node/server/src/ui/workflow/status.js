// A workflow's status, and its steps by state.

/** @import { Content, State, StepCount, WorkflowSummary } from "../types.js" */
import { badge } from "../components.js";
import { number } from "../format.js";
import { STATES } from "../states.js";

/**
 * Those that need attention come first.
 * @type {Record<string, { label: string, tone: string, meaning: string }>}
 */
export const STATUSES = {
  STUCK: { label: "Stuck", tone: "danger", meaning: "Nothing runs until a dead-lettered step is retried." },
  FAILING: { label: "Failing", tone: "warning", meaning: "Unfinished, with a step that is retrying or dead-lettered." },
  RUNNING: { label: "Running", tone: "info", meaning: "Unfinished, and no step is failing." },
  COMPLETED: { label: "Completed", tone: "success", meaning: "It reached its end." },
  CANCELLED: { label: "Cancelled", tone: "neutral", meaning: "A step was cancelled, and nothing runs any more." },
  FAILED: { label: "Failed", tone: "danger", meaning: "It cannot resume." },
};

/** @type {(workflow: WorkflowSummary) => Content} */
export function statusBadge({ status }) {
  const { label, tone } = STATUSES[status];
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
