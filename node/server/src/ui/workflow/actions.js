// Retries, cancels or deletes a whole workflow, after saying what that changes.

/** @import { Task, Workflow, WorkflowId } from "../types.js" */
import { post } from "../api.js";
import { details, muted } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { number, plural } from "../format.js";
import { goTo, refresh } from "../live.js";
import { notify } from "../messages.js";
import { UNFINISHED, stepCount } from "../states.js";
import { resource, viewUrl } from "../urls.js";
import { readSteps, readSummary } from "./read.js";
import { reportsStatus } from "./status.js";
import { awaitsRedrive, isStopped } from "./steps.js";

const STEPS_NAMED_MAX = 10;

/**
 * Reads all dead-lettered and cancelled steps, because the counts do not say which of them are only stopped.
 * @type {(id: WorkflowId, signal: AbortSignal) => Promise<Workflow>}
 */
const readUnsuccessful = (id, signal) => readSteps(id, ["DISCARDED", "CANCELLED"], signal);

/**
 * Whether cancelling the workflow changes this finished step. From feature level 10 on, it takes every dead letter.
 * @type {(step: Task, workflow: Workflow) => boolean}
 */
export const isCancellable = (step, workflow) =>
  awaitsRedrive(step) || (step.state === "DISCARDED" && reportsStatus(workflow));

/** @type {(id: WorkflowId, action: string) => Promise<{ tasks: number }>} */
const send = ({ namespace, id }, action) => post(`${resource(namespace, "tasks")}:act`, { action, workflow: id });

/** @type {(id: WorkflowId, action: string, done: string) => Promise<void>} */
async function act(id, action, done) {
  const { tasks } = await send(id, action);
  notify(`${done} ${plural(tasks, "step")}.`);
  refresh();
}

/** @param {Task[]} steps */
function stepList(steps) {
  const items = steps
    .slice(0, STEPS_NAMED_MAX)
    .map(({ kind, queue, id }) => h("li", {}, kind || queue, " ", muted(id)));
  const rest = steps.length - items.length;
  return items.length > 0 && h("ul", {}, items, rest > 0 && h("li", {}, `and ${number(rest)} more`));
}

/** @type {(id: WorkflowId, signal: AbortSignal) => Promise<void>} */
export async function retryWorkflow(id, signal) {
  const steps = (await readUnsuccessful(id, signal)).steps.reverse();
  const cancelled = steps.filter((step) => step.state === "CANCELLED" && !isStopped(step));
  const entries = [
    ["Cancelled steps to revive", stepList(cancelled)],
    ["Dead-lettered steps to retry", stepList(steps.filter(({ state }) => state === "DISCARDED"))],
    ["Stopped steps to resume", stepList(steps.filter(isStopped))],
  ];
  const content = [
    cancelled.length > 0 && h("p", { class: "danger" }, `This revives ${plural(cancelled.length, "cancelled step")}.`),
    details(entries, "scope"),
  ];
  if (await askToConfirm(`Retry ${plural(steps.length, "step")}`, "primary", content, signal))
    await act(id, "RUN", "Retried");
}

/** @type {(id: WorkflowId, signal: AbortSignal) => Promise<void>} */
export async function cancelWorkflow(id, signal) {
  const workflow = await readUnsuccessful(id, signal);
  const unfinished = stepCount(workflow.counts, UNFINISHED);
  const running = stepCount(workflow.counts, ["RUNNING"]);
  const failed = workflow.steps.filter((step) => isCancellable(step, workflow)).length;
  const content = [
    unfinished > 0 && h("p", {}, `This cancels ${plural(unfinished, "unfinished step")}, including any cleanup steps.`),
    running > 0 && h("p", {}, "What a running or completed step has already done is not undone."),
    failed > 0 && h("p", {}, `A redrive will no longer run ${plural(failed, "dead-lettered or stopped step")}.`),
  ];
  if (await askToConfirm(`Cancel ${plural(unfinished + failed, "step")}`, "destructive", content, signal))
    await act(id, "CANCEL", "Cancelled");
}

/** @type {(id: WorkflowId, signal: AbortSignal) => Promise<void>} */
export async function deleteWorkflow(id, signal) {
  const { counts } = await readSummary(id, signal);
  const unfinished = stepCount(counts, UNFINISHED);
  const loss = unfinished > 0 && `This includes ${plural(unfinished, "unfinished step")}. `;
  const warning = h("p", { class: "danger" }, loss, "Deleting cannot be undone.");
  if (!(await askToConfirm(`Delete ${plural(stepCount(counts), "step")}`, "destructive", warning, signal))) return;
  await send(id, "DELETE");
  goTo(viewUrl("workflows", id.namespace));
}
