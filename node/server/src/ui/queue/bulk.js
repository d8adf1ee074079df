// Bulk actions. Each counts its tasks and asks before it changes them.

/** @import { Cause, Content, Count, Filter, QueueId, State, Task } from "../types.js" */
import { post } from "../api.js";
import { button, details, footnote, timestampWithAge } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { number, plural, preview, queueName } from "../format.js";
import { refresh } from "../live.js";
import { notify } from "../messages.js";
import { ALL_STATES, FAILED, STATES, UNFINISHED, countOf } from "../states.js";
import { resource } from "../urls.js";
import { OTHERS_GO_ON, awaitsRedrive, isUnfinishedStep } from "../workflow/steps.js";
import { FILTER_FIELDS, FILTER_LABELS, apiFilter, fieldText } from "./filter.js";

/** @typedef {{ label: string, done: string, action: string, states: State[] }} BulkAction */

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
  { label: "Cancel", done: "Cancelled", action: "CANCEL", states: UNFINISHED },
  { label: "Delete", done: "Deleted", action: "DELETE", states: ALL_STATES },
];
const IDS_PER_CALL = 1_000;

/** @type {(bulk: BulkAction, count: Count, scope: Content, signal: AbortSignal) => Promise<boolean>} */
function confirmAction({ label, action }, { tasks, unfinished, needed = 0 }, scope, signal) {
  const loss = unfinished > 0 && `This includes ${plural(unfinished, "unfinished task")}. `;
  const need = needed > 0 && `Workflows still need ${number(needed)} of these tasks, and may never finish. `;
  const finished = tasks - unfinished;
  const warning =
    action === "DELETE"
      ? h("p", { class: "danger" }, loss, need, "Deleting cannot be undone.")
      : action === "CANCEL" &&
        finished > 0 &&
        h("p", {}, `This includes ${plural(finished, "dead-lettered or stopped step")}.`);
  const style = action === "RUN" ? "primary" : "destructive";
  return askToConfirm(`${label} ${plural(tasks, "task")}`, style, [scope, warning], signal);
}

/** @type {(bulk: BulkAction) => Content} */
const stepWarning = ({ action }) =>
  action !== "RUN" && h("p", { class: "danger" }, "This includes steps of workflows. ", OTHERS_GO_ON);

/** @type {(spared: number) => string} */
const sparedNote = (spared) => (spared > 0 ? ` Kept ${plural(spared, "step")} that a workflow still needs.` : "");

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

/** @type {(bulk: BulkAction, id: QueueId, filter: Filter, options: Matching) => Promise<void>} */
async function actOnMatching(bulk, id, filter, { cause, hasSteps, signal }) {
  const route = resource(id.namespace, "tasks");
  const states = targetStates(bulk, filter);
  const body = { action: bulk.action, filter: { ...apiFilter(filter), queue: id.queue, states } };
  notify("Counting tasks…");
  const count = await /** @type {Promise<Count>} */ (post(`${route}:count`, body)).finally(() => notify(""));
  if (count.before_ms) body.filter.before_ms = Math.min(count.before_ms, body.filter.before_ms || Infinity);
  if (count.tasks === 0) {
    // The count of a delete leaves out only what it spares.
    /** @type {Count} */
    const spared = bulk.action === "DELETE" ? await post(`${route}:count`, { filter: body.filter }) : count;
    return notify(`No tasks to ${bulk.label.toLowerCase()}.${sparedNote(spared.tasks)}`);
  }
  const shown = { ...filter, fingerprint: cause?.pattern || filter.fingerprint };
  const entries = [
    ["Queue", queueName(id)],
    [
      "State",
      states
        .filter((state) => bulk.states.includes(state))
        .map((state) => STATES[state][0])
        .join(" or "),
    ],
    ...FILTER_FIELDS.map((field) => [FILTER_LABELS[field], fieldText(shown, field)]),
    ["First failure", cause && timestampWithAge(cause.first_ms)],
    ["Last failure", cause && timestampWithAge(cause.last_ms)],
  ];
  const later = `Tasks that are created, fail or finish after this count are ${count.before_ms ? "left out" : "included"}.`;
  const scope = [details(entries, "scope"), footnote(later), hasSteps && stepWarning(bulk)];
  if (!(await confirmAction(bulk, count, scope, signal))) return;
  let [changed, spared, needed, more] = [0, 0, 0, true];
  try {
    // Retried tasks can fail and match again, so `more` alone might never end.
    while (more && changed < count.tasks) {
      notify(`${bulk.done} ${number(changed)} of ${plural(count.tasks, "task")}…`);
      /** @type {{ tasks: number, spared: number, needed: number, more: boolean }} */
      const response = await post(`${route}:act`, body);
      [changed, needed, more] = [changed + response.tasks, needed + response.needed, response.more];
      // Each call meets the same spared tasks again.
      spared = Math.max(spared, response.spared);
    }
  } finally {
    const outcome = `${bulk.done} ${plural(changed, "task")}.${neededNote(needed)}${sparedNote(spared)}`;
    notify(more && changed === 0 ? "" : `${outcome}${more ? " More may still match." : ""}`);
    refresh();
  }
}

/**
 * Buttons for all tasks that match a filter.
 * @type {(id: QueueId, filter: Filter, options: Matching) => Content}
 */
export function matchingButtons(id, filter, options) {
  return BULK_ACTIONS.map((bulk) => {
    const targets = targetStates(bulk, filter);
    const states = bulk.states.filter((state) => targets.length === 0 || targets.includes(state));
    return (
      countOf(options.counts, ...states) > 0 &&
      button(`${bulk.label} ${options.suffix}`, () => actOnMatching(bulk, id, filter, options))
    );
  });
}

/** @type {(bulk: BulkAction, id: QueueId, tasks: Task[], signal: AbortSignal, onDone: () => void) => Promise<void>} */
async function actOnSelected(bulk, id, tasks, signal, onDone) {
  const ids = tasks.map((task) => task.id);
  const count = { tasks: ids.length, unfinished: tasks.filter(({ state }) => UNFINISHED.includes(state)).length };
  const scope = details(
    [
      ["Queue", queueName(id)],
      ["Tasks", preview(ids.join(", "))],
    ],
    "scope",
  );
  const warning = tasks.some(isUnfinishedStep) && stepWarning(bulk);
  if (!(await confirmAction(bulk, count, [scope, warning], signal))) return;
  const errors = [];
  let goesOn = false;
  for (let start = 0; start < ids.length; start += IDS_PER_CALL) {
    const body = { action: bulk.action, ids: ids.slice(start, start + IDS_PER_CALL) };
    /** @type {{ results: { done?: { workflow_continues: boolean }, error?: { message: string } }[] }} */
    const { results } = await post(`${resource(id.namespace, "tasks")}:act`, body);
    errors.push(...results.flatMap(({ error }) => error?.message ?? []));
    goesOn ||= results.some(({ done }) => done?.workflow_continues);
  }
  onDone();
  const note = goesOn ? " Other steps of their workflows go on." : "";
  const outcome = `${bulk.done} ${plural(ids.length - errors.length, "task")}.${note}`;
  if (errors.length > 0) throw new Error(`${outcome} ${number(errors.length)} failed: ${errors[0]}`);
  notify(outcome);
}

/** @type {(id: QueueId, selected: Task[], signal: AbortSignal, onDone: () => void) => Content} */
export function selectionButtons(id, selected, signal, onDone) {
  return BULK_ACTIONS.map((bulk) => {
    const tasks = selected.filter(
      (task) => bulk.states.includes(task.state) || (bulk.action === "CANCEL" && awaitsRedrive(task)),
    );
    return tasks.length > 0 && button(`${bulk.label} selected`, () => actOnSelected(bulk, id, tasks, signal, onDone));
  });
}
