// Retries, cancels or deletes a whole workflow, after saying what that changes.

/** @import { Content, Task, Workflow, WorkflowId, Write } from "../types.js" */
import { details, footnote, muted } from "../components.js";
import { confirmUnchanged } from "../dialog.js";
import { h } from "../dom.js";
import { number, plural } from "../format.js";
import { goTo } from "../live.js";
import { notify } from "../messages.js";
import { UNFINISHED, stepCount } from "../states.js";
import { resource, viewUrl } from "../urls.js";
import { readSteps, readSummary } from "./read.js";
import { SKIPS_CLEANUP, isLive, isStopped } from "./steps.js";

const STEPS_NAMED_MAX = 10;

/**
 * Reads all dead-lettered and cancelled steps, because the counts do not say which of them are only stopped.
 * @type {(id: WorkflowId, signal: AbortSignal) => Promise<Workflow>}
 */
const readUnsuccessful = (id, signal) => readSteps(id, ["DISCARDED", "CANCELLED"], signal);

/**
 * Whether a redrive would run this finished task. It can then be cancelled.
 * @type {(task: Task) => boolean}
 */
export const isCancellable = (task) =>
  !task.step_final && (task.state === "DISCARDED" || (task.step && isStopped(task)));

/** @type {(write: Write, id: WorkflowId, action: string, revision?: string, force?: boolean) => Promise<number>} */
async function send(write, { namespace, id }, action, max_revision, force) {
  /** @type {{ tasks: number }} */
  const { tasks } = await write(`${resource(namespace, "tasks")}:act`, { action, workflow: id, max_revision, force });
  return tasks;
}

/**
 * A running workflow changes all the time, so a cancel or a delete takes it as it then is, and the dialog says so.
 * @type {(workflow: Workflow) => { revision?: string, note?: Content }}
 */
const guard = ({ counts, revision }) =>
  stepCount(counts, UNFINISHED) > 0
    ? { note: footnote("The workflow is still running. This includes steps that start or are added meanwhile.") }
    : { revision };

/** @param {Task[]} steps */
function stepList(steps) {
  const items = steps
    .slice(0, STEPS_NAMED_MAX)
    .map(({ kind, queue, id }) => h("li", {}, kind || queue, " ", muted(id)));
  const rest = steps.length - items.length;
  return items.length > 0 && h("ul", {}, items, rest > 0 && h("li", {}, `and ${number(rest)} more`));
}

/** @typedef {(id: WorkflowId, write: Write, signal: AbortSignal) => Promise<void>} WorkflowAction */

/** @type {WorkflowAction} */
export const retryWorkflow = (id, write, signal) =>
  confirmUnchanged(signal, async () => {
    const workflow = await readUnsuccessful(id, signal);
    const steps = workflow.steps.filter((step) => !step.step_final).reverse();
    if (steps.length === 0) return notify("No steps to retry.");
    const cancelled = steps.filter((step) => step.state === "CANCELLED" && !isStopped(step));
    const entries = [
      ["Cancelled steps to revive", stepList(cancelled)],
      ["Dead-lettered steps to retry", stepList(steps.filter(({ state }) => state === "DISCARDED"))],
      ["Stopped steps to resume", stepList(steps.filter(isStopped))],
    ];
    const content = [
      cancelled.length > 0 &&
        h("p", { class: "danger" }, `This revives ${plural(cancelled.length, "cancelled step")}.`),
      details(entries, "scope"),
    ];
    const act = async () => notify(`Retried ${plural(await send(write, id, "RUN", workflow.revision), "step")}.`);
    return { label: `Retry ${plural(steps.length, "step")}`, style: "primary", content, act };
  });

/** @type {WorkflowAction} */
export const cancelWorkflow = (id, write, signal) =>
  confirmUnchanged(signal, async () => {
    const workflow = await readUnsuccessful(id, signal);
    const unfinished = stepCount(workflow.counts, UNFINISHED);
    const running = stepCount(workflow.counts, ["RUNNING"]);
    const failed = workflow.steps.filter(isCancellable).length;
    if (unfinished + failed === 0) return notify("No steps to cancel.");
    const { revision, note } = guard(workflow);
    const content = [
      unfinished > 0 &&
        h("p", {}, `This cancels ${plural(unfinished, "unfinished step")}. Cleanup steps among them still run.`),
      running > 0 && h("p", {}, "Running steps are told to stop, and the cleanup waits for them."),
      failed > 0 && h("p", {}, `A redrive will no longer run ${plural(failed, "dead-lettered or stopped step")}.`),
      note,
    ];
    const act = async () => notify(`Cancelled ${plural(await send(write, id, "CANCEL", revision), "step")}.`);
    return { label: `Cancel ${plural(unfinished + failed, "step")}`, style: "destructive", content, act };
  });

/** @type {WorkflowAction} */
export const deleteWorkflow = (id, write, signal) =>
  confirmUnchanged(signal, async () => {
    const workflow = await readSummary(id, signal);
    const unfinished = stepCount(workflow.counts, UNFINISHED);
    const loss = unfinished > 0 && `This includes ${plural(unfinished, "unfinished step")}. `;
    const { revision, note } = guard(workflow);
    const content = [
      h("p", { class: "danger" }, loss, "Deleting cannot be undone. ", isLive(workflow) && SKIPS_CLEANUP),
      note,
    ];
    async function act() {
      await send(write, id, "DELETE", revision, isLive(workflow));
      goTo(viewUrl("workflows", id.namespace));
    }
    return { label: `Delete ${plural(stepCount(workflow.counts), "step")}`, style: "destructive", content, act };
  });
