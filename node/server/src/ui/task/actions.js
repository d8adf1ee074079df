// The buttons on a task's page.

/** @import { Content, Question, Task, Workflow, Write } from "../types.js" */
import { getTask } from "../api.js";
import { askToConfirm, confirmUnchanged } from "../dialog.js";
import { h } from "../dom.js";
import { goTo } from "../live.js";
import { notify } from "../messages.js";
import { may } from "../session.js";
import { UNFINISHED } from "../states.js";
import { queueUrl } from "../urls.js";
import { deleteWorkflow, isCancellable, retryWorkflow } from "../workflow/actions.js";
import { TAKES_EARLIER_STEPS, isLive, isStopped, shownState } from "../workflow/steps.js";
import { writeButton } from "../writes.js";
import { actOnTask } from "./act.js";
import { createTask } from "./editor.js";

/** @typedef {Workflow | Error | undefined} Membership An error if the task's workflow could not be read. */

/** @type {(...text: Content[]) => Content} */
const warning = (...text) => h("p", { class: "danger" }, text);

/** @type {(task: Task) => boolean} */
const isUnfinished = ({ state }) => UNFINISHED.includes(state);

/** @type {(write: Write, task: Task) => Promise<Question | void>} */
async function describeCancel(write, task) {
  async function act() {
    // An unfinished task may change at any moment, and is to be cancelled all the same.
    const goesOn = await actOnTask(write, "CANCEL", task, isUnfinished(task) ? undefined : task.revision);
    if (goesOn) notify("Cancelled this step only. Other steps of its workflow go on.");
  }
  if (!task.step) return act();
  return { label: "Cancel the step", style: "destructive", content: warning(TAKES_EARLIER_STEPS), act };
}

/** @type {(write: Write, task: Task) => Question} */
function describeDelete(write, task) {
  const content = warning(
    isUnfinished(task) && `The task is unfinished: ${shownState(task)[0].toLowerCase()}. `,
    "Deleting cannot be undone.",
    task.step && " Its workflow can then no longer be retried.",
  );
  async function act() {
    await actOnTask(write, "DELETE", task, task.revision);
    goTo(queueUrl(task));
  }
  return { label: "Delete the task", style: "destructive", content, act };
}

/** @type {(task: Task, workflow: Membership, signal: AbortSignal) => Content} */
export function taskButtons(task, workflow, signal) {
  const canRetry = ["DISCARDED", "CANCELLED"].includes(task.state) && !task.step_final;
  const canRunNow = ["SCHEDULED", "RETRYABLE"].includes(task.state);
  const deletesAll = workflow && !(workflow instanceof Error) && (isLive(workflow) || workflow.id === task.id);

  /** @type {(describe: typeof describeCancel | typeof describeDelete) => (write: Write) => Promise<void>} */
  const confirmed = (describe) => (write) => confirmUnchanged(signal, async () => describe(write, await getTask(task)));

  /** @param {Write} write */
  async function rerun(write) {
    const content = warning(
      "This task is a step of a workflow, but its copy is not. The copy runs even if earlier steps have failed, ",
      "cannot read their results, and does not resume the workflow.",
      canRetry && " To resume it, go back and retry.",
    );
    if (!task.step || (await askToConfirm("Copy outside the workflow", "destructive", content, signal)))
      await createTask(task, write, signal, task);
  }

  const runButton =
    canRetry && isStopped(task)
      ? writeButton("run-workflow", "Retry workflow", (write) => retryWorkflow(task, write, signal), {
          style: "primary",
        })
      : writeButton(
          "run-task",
          isUnfinished(task) ? "Run now" : "Retry",
          (write) => actOnTask(write, "RUN", task, task.revision),
          { applies: canRetry || canRunNow, style: "primary" },
        );
  const mayManage = may("Manage", task);
  return [
    mayManage && runButton,
    mayManage &&
      writeButton("cancel-task", "Cancel", confirmed(describeCancel), {
        applies: (isUnfinished(task) && !task.cancelling) || isCancellable(task),
      }),
    // A copy needs the payload.
    may("Create", task) && may("Read", task) && writeButton("copy-task", "Rerun", rerun),
    mayManage &&
      (deletesAll
        ? writeButton("delete-workflow", "Delete workflow", (write) => deleteWorkflow(task, write, signal))
        : writeButton("delete-task", "Delete", confirmed(describeDelete))),
  ];
}
