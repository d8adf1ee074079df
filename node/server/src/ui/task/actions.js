// The buttons on a task's page.

/** @import { Content, Task, Workflow } from "../types.js" */
import { actOnTask } from "../api.js";
import { button } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { goTo, refresh } from "../live.js";
import { notify } from "../messages.js";
import { UNFINISHED } from "../states.js";
import { queueUrl } from "../urls.js";
import { retryWorkflow } from "../workflow/actions.js";
import { OTHERS_GO_ON, awaitsRedrive, isBlocked, isStopped, otherUnfinished } from "../workflow/steps.js";
import { createTask } from "./editor.js";

/**
 * `workflow` is undefined for a task on its own, and an error if its workflow could not be read.
 * @type {(task: Task, workflow: Workflow | Error | undefined, signal: AbortSignal) => Content}
 */
export function taskButtons(task, workflow, signal) {
  const canRetry = ["DISCARDED", "CANCELLED"].includes(task.state);
  const canRunNow = ["PENDING", "SCHEDULED", "RETRYABLE"].includes(task.state);
  const mayGoOn = workflow instanceof Error || (workflow && otherUnfinished(task, workflow) > 0);

  /** @type {(label: string, ...warning: Content[]) => Promise<boolean>} */
  const confirm = (label, ...warning) =>
    askToConfirm(label, "destructive", h("p", { class: "danger" }, warning), signal);

  /** @type {(action: "RUN" | "CANCEL") => Promise<void>} */
  async function send(action) {
    const { workflow_continues } = await actOnTask(task, action);
    if (workflow_continues) notify("Cancelled this step only. Other steps of its workflow go on.");
    refresh();
  }

  async function cancel() {
    const warnings = [
      isStopped(task) && "This also cancels the dead-lettered steps that stopped it, so a redrive will not run them. ",
      mayGoOn && OTHERS_GO_ON,
    ];
    if (!warnings.some(Boolean) || (await confirm("Cancel the step", warnings))) await send("CANCEL");
  }

  async function rerun() {
    const warning = [
      "This task is a step of a workflow, but its copy is not. The copy runs even if earlier steps have failed, ",
      "cannot read their results, and does not resume the workflow.",
      canRetry && " To resume it, go back and retry.",
    ];
    if (!task.step || (await confirm("Copy outside the workflow", warning))) await createTask(task, signal, task);
  }

  async function deleteTask() {
    const effects = [
      task.step && task.parent && " Later steps that need this one will not run.",
      mayGoOn && ` ${OTHERS_GO_ON}`,
    ];
    if (!(await confirm("Delete the task", "Deleting cannot be undone.", effects))) return;
    await actOnTask(task, "DELETE");
    goTo(queueUrl(task));
  }

  return [
    isBlocked(task)
      ? canRetry && button("Retry workflow", () => retryWorkflow(task, signal), "primary")
      : (canRetry || canRunNow) && button(canRetry ? "Retry" : "Run now", () => send("RUN"), "primary"),
    (UNFINISHED.includes(task.state) || awaitsRedrive(task)) &&
      button(workflow ? "Cancel this step only" : "Cancel", cancel),
    button("Rerun", rerun),
    button("Delete", deleteTask),
  ];
}
