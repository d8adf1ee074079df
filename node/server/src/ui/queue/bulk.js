// Bulk actions. Each counts its tasks and asks before it changes them.

/** @import { Cause, Content, Count, Filter, Question, QueueId, State, Task, Write } from "../types.js" */
import { ApiError, getPage, getTask, ifTaskFound, post } from "../api.js";
import { details, footnote, timestampWithAge } from "../components.js";
import { confirmUnchanged } from "../dialog.js";
import { h } from "../dom.js";
import { causeName, number, plural, preview, queueName } from "../format.js";
import { labelOf } from "../labels.js";
import { notify } from "../messages.js";
import { may } from "../session.js";
import { ALL_STATES, FAILED, STATES, UNFINISHED, countOf } from "../states.js";
import { actOnIds } from "../task/act.js";
import { resource } from "../urls.js";
import { isStopped, isUnfinishedStep } from "../workflow/steps.js";
import { writeButton } from "../writes.js";
import { FILTER_FIELDS, apiFilter, fieldText } from "./filter.js";

/** @typedef {{ label: string, done: string, action: "RUN" | "CANCEL" | "DELETE", states: State[] }} BulkAction */

/** @typedef {{ tasks: number, needed: number, more: boolean }} Progress */
/** @typedef {{ tasks: Task[], revision: string }} Selection The tasks, as they were at that revision or later. */

/**
 * @typedef {object} Matching
 * @property {Record<string, number>} counts The tasks by state.
 * @property {string} suffix
 * @property {Cause} [cause] The filter's failure cause.
 * @property {boolean} [hasSteps] Whether some of the tasks are known to be unfinished steps of workflows.
 * @property {AbortSignal} signal
 */

/** @type {BulkAction[]} */
const BULK_ACTIONS = [
  { label: "Retry", done: "Retried", action: "RUN", states: [...FAILED, "CANCELLED"] },
  { label: "Run", done: "Queued", action: "RUN", states: ["PENDING", "SCHEDULED"] },
  { label: "Cancel", done: "Cancelled", action: "CANCEL", states: [...UNFINISHED, "DISCARDED"] },
  { label: "Delete", done: "Deleted", action: "DELETE", states: ALL_STATES },
];
const KINDS = /** @type {const} */ ({ RUN: "run", CANCEL: "cancel", DELETE: "delete" });

const hasChanged = () => new ApiError(412, { reason: "REVISION_MISMATCH" });

/**
 * @param {BulkAction} bulk
 * @param {{ tasks: number, unfinished: number, needed?: number }} count
 * @param {Content} scope
 * @param {() => Promise<void>} act
 * @returns {Question}
 */
function question({ label, action }, { tasks, unfinished, needed = 0 }, scope, act) {
  const loss = unfinished > 0 && `This includes ${plural(unfinished, "unfinished task")}. `;
  const need = needed > 0 && `Workflows still need ${number(needed)} of these tasks, and may never finish. `;
  const finished = tasks - unfinished;
  const warning =
    action === "DELETE"
      ? h("p", { class: "danger" }, loss, need, "Deleting cannot be undone.")
      : action === "CANCEL" &&
        finished > 0 &&
        h("p", {}, `This includes ${plural(finished, "dead-lettered or stopped task")}.`);
  const style = action === "RUN" ? "primary" : "destructive";
  return { label: `${label} ${plural(tasks, "task")}`, style, content: [scope, warning], act };
}

/** @type {(bulk: BulkAction) => Content} */
const stepWarning = ({ action }) =>
  action === "CANCEL" &&
  h("p", { class: "danger" }, "This includes steps of workflows. The steps before them are cancelled too.");

/** @type {(bulk: BulkAction, spared: number) => string} */
function sparedNote({ action }, spared) {
  if (spared === 0) return "";
  if (action === "RUN") return ` Skipped ${plural(spared, "expired or final task")}.`;
  return ` Kept ${plural(spared, "step")} that a workflow still needs.`;
}

/** @type {(needed: number) => string} */
const neededNote = (needed) =>
  needed > 0 ? ` This included ${plural(needed, "step")} that a workflow still needed.` : "";

/**
 * The states that an action selects. Empty means all. Only failed tasks are retried, unless another state is chosen.
 * @type {(bulk: BulkAction, filter: Filter) => State[]}
 */
function targetStates({ action }, { state, error, fingerprint }) {
  if (state) return [state];
  return action === "RUN" || error || fingerprint ? FAILED : [];
}

/** @type {(bulk: BulkAction, count: Count, send: () => Promise<Progress>) => Promise<void>} */
async function actOnCounted(bulk, count, send) {
  let [changed, needed, calls, more] = [0, 0, 0, true];
  try {
    for (; more; calls++) {
      notify(`${bulk.done} ${number(changed)} of ${plural(count.tasks, "task")}…`);
      const progress = await send();
      [changed, needed, more] = [changed + progress.tasks, needed + progress.needed, progress.more];
    }
  } finally {
    const left = count.tasks - changed;
    // A call that a failover has cut short does not count its last batch.
    const why =
      calls > 1 ? "had changed meanwhile, or went unconfirmed" : "had changed meanwhile, and stayed as they were";
    const rest = more ? " More may still match." : left > 0 ? ` Another ${number(left)} ${why}.` : "";
    const notes = `${neededNote(needed)}${sparedNote(bulk, count.spared)}${rest}`;
    notify(changed > 0 ? `${bulk.done} ${plural(changed, "task")}.${notes}` : "");
  }
  if (changed === 0) throw hasChanged();
}

/**
 * @type {(bulk: BulkAction, id: QueueId, filter: Filter, options: Matching, write: Write) => Promise<Question | void>}
 */
async function describeMatching(bulk, id, filter, { cause, hasSteps }, write) {
  const route = resource(id.namespace, "tasks");
  const states = targetStates(bulk, filter);
  // The dialog confirms the scope.
  const selection = { ...apiFilter(filter), queue: id.queue, all: true, ...(states.length > 0 && { states }) };
  const body = { action: bulk.action, filter: selection };
  notify("Counting tasks…");
  const count = await /** @type {Promise<Count>} */ (post(`${route}:count`, body)).finally(() => notify(""));
  if (count.tasks === 0) return notify(`No tasks to ${bulk.label.toLowerCase()}.${sparedNote(bulk, count.spared)}`);
  const shown = { ...filter, fingerprint: cause ? causeName(cause) : filter.fingerprint };
  const entries = [
    ["Queue", queueName(id)],
    [
      "State",
      states
        .filter((state) => bulk.states.includes(state))
        .map((state) => STATES[state][0])
        .join(" or "),
    ],
    ...FILTER_FIELDS.map((field) => [labelOf(field), fieldText(shown, field)]),
    ["First failure", cause && timestampWithAge(cause.first_ms)],
    ["Last failure", cause && timestampWithAge(cause.last_ms)],
  ];
  const later = footnote("Tasks that arrive or change after this count are left out.");
  const seen = { max_revision: count.revision, max_lease_token: count.max_lease_token };
  const act = () => actOnCounted(bulk, count, () => write(`${route}:act`, { ...body, ...seen }));
  return question(bulk, count, [details(entries, "scope"), later, hasSteps && stepWarning(bulk)], act);
}

/**
 * Buttons for all tasks that match a filter.
 * @type {(id: QueueId, filter: Filter, options: Matching) => Content}
 */
export function matchingButtons(id, filter, options) {
  if (!may("Manage", id)) return undefined;
  return BULK_ACTIONS.map((bulk) => {
    const targets = targetStates(bulk, filter);
    const states = bulk.states.filter((state) => targets.length === 0 || targets.includes(state));
    /** @param {Write} write */
    const run = (write) => confirmUnchanged(options.signal, () => describeMatching(bulk, id, filter, options, write));
    const label = `${bulk.label} ${options.suffix}`;
    return countOf(options.counts, ...states) > 0 && writeButton(`${KINDS[bulk.action]}-matching`, label, run);
  });
}

/** @type {(bulk: BulkAction, tasks: Task[]) => Task[]} */
const applicable = ({ states, action }, tasks) =>
  tasks.filter((task) => states.includes(task.state) || (action === "CANCEL" && isStopped(task)));

/** @type {(id: QueueId, tasks: Task[]) => Promise<Selection>} */
async function readAgain({ namespace, queue }, tasks) {
  const { revision = "0" } = await getPage(resource(namespace, "queues", queue), "tasks", { page_size: 1 });
  const current = await Promise.all(tasks.map((task) => ifTaskFound(getTask(task))));
  return { tasks: current.filter((task) => task !== undefined), revision };
}

/**
 * Acts on the tasks that are as the list showed them, and asks again about the others.
 * @type {(bulk: BulkAction, id: QueueId, selection: Selection, write: Write, signal: AbortSignal,
 *   onDone: () => void) => Promise<void>}
 */
async function actOnSelected(bulk, id, selection, write, signal, onDone) {
  let [done, goesOn] = [0, false];
  /** @type {string[]} */
  const errors = [];

  /** @type {(tasks: Task[]) => Promise<void>} */
  async function act(tasks) {
    const results = await actOnIds(write, bulk.action, tasks, selection.revision);
    onDone();
    const changed = tasks.filter((_, index) => results[index].error?.reason === "REVISION_MISMATCH");
    errors.push(
      ...results.flatMap(({ error }) => (error && error.reason !== "REVISION_MISMATCH" ? error.message : [])),
    );
    done += results.filter((result) => result.done).length;
    goesOn ||= results.some((result) => result.done?.workflow_continues);
    notify(`${bulk.done} ${plural(done, "task")}.${goesOn ? " Other steps of their workflows go on." : ""}`);
    if (changed.length === 0) return;
    selection = await readAgain(id, changed);
    throw hasChanged();
  }

  function describe() {
    const tasks = applicable(bulk, selection.tasks);
    if (tasks.length === 0) return undefined;
    const count = { tasks: tasks.length, unfinished: tasks.filter(({ state }) => UNFINISHED.includes(state)).length };
    const entries = [
      ["Queue", queueName(id)],
      ["Tasks", preview(tasks.map((task) => task.id).join(", "))],
    ];
    const warning = tasks.some(isUnfinishedStep) && stepWarning(bulk);
    return question(bulk, count, [details(entries, "scope"), warning], () => act(tasks));
  }

  await confirmUnchanged(signal, () => Promise.resolve(describe()));
  if (errors.length === 0) return;
  notify("");
  throw new Error(`${bulk.done} ${plural(done, "task")}. ${number(errors.length)} failed: ${errors[0]}`);
}

/** @type {(id: QueueId, selection: Selection, signal: AbortSignal, onDone: () => void) => Content} */
export function selectionButtons(id, selection, signal, onDone) {
  if (!may("Manage", id)) return undefined;
  return BULK_ACTIONS.map(
    (bulk) =>
      applicable(bulk, selection.tasks).length > 0 &&
      writeButton(`${KINDS[bulk.action]}-selected`, `${bulk.label} selected`, (write) =>
        actOnSelected(bulk, id, selection, write, signal, onDone),
      ),
  );
}
