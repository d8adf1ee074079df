// Says what a task's state means, and why it waits.

/** @import { Content, Group, State, Task } from "../types.js" */
import { timestamp } from "../components.js";
import { h } from "../dom.js";
import { attempts } from "../format.js";
import { queueUrl } from "../urls.js";
import { isStopped } from "../workflow/steps.js";

/** @type {Record<string, string>} */
const WAIT_REASONS = {
  PAUSE: "Waiting: the queue is paused.",
  QUEUE_LIMIT: "Waiting: the queue is at its concurrency limit.",
  GROUP_LIMIT: "Waiting: its group is at its concurrency limit.",
  RATE: "Waiting: the queue or its group is at its rate limit.",
  TURN: "Waiting behind other tasks in the queue.",
};

/** @type {(task: Task, group?: Group) => Content} */
export function explainState(task, group) {
  const pause = group?.paused && [
    " Its group ",
    h("a", { href: queueUrl(task, { group: task.group }) }, task.group),
    " is paused until ",
    group.paused_until_ms ? timestamp(group.paused_until_ms) : "it is resumed",
    ".",
  ];
  const kind = task.kind ? `the kind ${task.kind}` : "tasks without a kind";
  const unhandled = task.unhandled_ms > 0 && ` Waiting for a worker that handles ${kind}.`;
  const limit = task.namespace_full
    ? "Waiting: the namespace is full, and has no space for another lease."
    : WAIT_REASONS[task.waits_for];
  /** @type {Partial<Record<State, () => Content>>} */
  const explanations = {
    PENDING: () => [task.step ? "Waiting for earlier steps to finish." : "Waiting for its children to finish.", pause],
    SCHEDULED: () => ["Delayed until ", timestamp(task.not_before_ms), ".", pause],
    AVAILABLE: () => [pause || limit || (!unhandled && "Waiting for a worker."), unhandled],
    RUNNING: () => `Attempt ${attempts(task)} is running${task.worker ? ` on ${task.worker}` : ""}.`,
    RETRYABLE: () => [
      task.waits_for === "ISOLATION" && "Its worker keeps crashing, so it waits for one that runs no other such task. ",
      unhandled || "The last attempt failed, was snoozed or lost its lease.",
      task.waits_until_ms && [" The next attempt is due ", timestamp(task.waits_until_ms), "."],
      pause,
    ],
    COMPLETED: () => "Finished successfully.",
    DISCARDED: () => "In the dead-letter state (DISCARDED). It runs again only if you retry it.",
    CANCELLED: () =>
      isStopped(task)
        ? "Stopped: an earlier step did not complete. Retry that step, or the workflow."
        : "It runs again only if you retry it.",
  };
  if (task.cancelling) return "Cancelled. It ends once its worker and the steps before it have stopped.";
  if (task.step_final) return "It cannot be retried, because a later step has started or its workflow has closed.";
  return explanations[task.state]?.();
}
