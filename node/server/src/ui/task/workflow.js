// Says on a task's page which workflow the task is a step of.

/** @import { Content, Task, Workflow } from "../types.js" */
import { muted, workflowLink } from "../components.js";
import { h } from "../dom.js";
import { stepCount } from "../states.js";
import { readSummary } from "../workflow/read.js";
import { statusBadge } from "../workflow/status.js";

/**
 * Resolves to undefined for a task on its own. An error is returned so that the task stays visible, for example to a
 * user who may not read the other queues.
 * @type {(task: Task, signal: AbortSignal) => Promise<Workflow | Error | undefined>}
 */
export async function workflowOf(task, signal) {
  try {
    const workflow = await readSummary(task, signal);
    return task.step || stepCount(workflow.counts) > 1 ? workflow : undefined;
  } catch (error) {
    return task.step || task.parent || task.children || task.children_failed ? /** @type {Error} */ (error) : undefined;
  }
}

/** @type {(task: Task, workflow: Workflow | Error) => Content} */
export function workflowNote(task, workflow) {
  const attributes = { id: "step-of", class: "card", "data-key": "step-of" };
  if (workflow instanceof Error) return h("p", attributes, "A step of a workflow. ", muted(workflow.message));
  return h(
    "p",
    attributes,
    workflow.id === task.id ? "The last step of workflow " : "A step of workflow ",
    workflowLink(task.namespace, workflow.id),
    statusBadge(workflow),
  );
}
