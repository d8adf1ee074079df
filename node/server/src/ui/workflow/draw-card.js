// Draws one card of a workflow: a step, many similar steps, or a gap.

/** @import { Card, Content, State, Task } from "../types.js" */
import { badge, button, muted, shortTaskLink, stateBadge } from "../components.js";
import { h } from "../dom.js";
import { elapsed, errorSummary, number } from "../format.js";
import { redraw } from "../live.js";
import { groupBy } from "./cards.js";
import { isStopped, shownState } from "./steps.js";

/** @typedef {{ label?: string, rows: number }} Selection What a card of similar steps lists, by the label of a state. */

const FIRST_ROWS = 5;
const MORE_ROWS = 50;
/** @type {State[]} */
const FAILURES_FIRST = [
  "DISCARDED",
  "RETRYABLE",
  "RUNNING",
  "CANCELLED",
  "AVAILABLE",
  "SCHEDULED",
  "PENDING",
  "COMPLETED",
];

/**
 * The duration of the latest attempt, if that is known.
 * @type {(step: Task) => Content}
 */
function runTime({ state, started_ms, finished_ms, errors }) {
  if (state === "RUNNING") return started_ms && muted(`for ${elapsed(Date.now() - started_ms)}`);
  const ended_ms = state === "COMPLETED" ? finished_ms : (errors.at(-1)?.failed_ms ?? 0);
  return started_ms && ended_ms >= started_ms && muted(`ran ${elapsed(ended_ms - started_ms)}`);
}

/** @type {(step: Task) => Content} */
const stateLine = (step) => h("span", { class: "state" }, stateBadge(step), " ", runTime(step));

/** @type {(step: Task) => Content} */
const errorLine = (step) =>
  step.state !== "COMPLETED" &&
  !isStopped(step) &&
  step.error &&
  h("span", { class: `error ${step.state === "DISCARDED" ? "danger" : "muted"}` }, errorSummary(step.error));

/** @type {(card: Card) => Content} */
function title({ steps, isAdded }) {
  /** @type {(field: "kind" | "queue") => string | false} */
  const shared = (field) => steps.every((step) => step[field] === steps[0][field]) && steps[0][field];
  return h(
    "div",
    {},
    h("strong", {}, steps.length > 1 && `${number(steps.length)} × `, shared("kind") || shared("queue") || "steps"),
    steps.every((step) => step.cleanup) && badge("Cleanup", "info"),
    isAdded && badge("Added later", "neutral"),
  );
}

/** @type {(card: Card, selection: Selection, select: (selection: Selection) => void) => Content} */
function similarSteps(card, selection, select) {
  const sorted = FAILURES_FIRST.flatMap((state) => card.steps.filter((step) => step.state === state));
  const byLabel = groupBy(sorted, (step) => shownState(step)[0]);
  const listed = byLabel.get(selection.label ?? "") ?? sorted;
  const counts = [...byLabel].map(([label, steps]) => {
    const isChosen = label === selection.label;
    const onclick = () => select({ label: isChosen ? undefined : label, rows: FIRST_ROWS });
    const [, tone] = shownState(steps[0]);
    const attributes = { class: tone, "data-key": label, "aria-pressed": String(isChosen), onclick };
    return h("button", attributes, label, " ", h("b", {}, number(steps.length)));
  });
  const rows = listed
    .slice(0, selection.rows)
    .map((step) =>
      h("li", { "data-key": step.id }, shortTaskLink(step.namespace, step.id), stateLine(step), errorLine(step)),
    );
  const showMore = () => select({ ...selection, rows: selection.rows + MORE_ROWS });
  return h(
    "div",
    { class: "step similar" },
    title(card),
    h("div", { class: "tabs" }, counts),
    h("ul", {}, rows),
    listed.length > rows.length && button("Show more steps", showMore),
  );
}

/**
 * `selections` keeps the user's choices between redraws, by the id of a card's first step.
 * @type {(card: Card, selections: Map<string, Selection>) => Content}
 */
export function drawCard(card, selections) {
  const [step] = card.steps;
  if (!step)
    return h("div", { class: "step gap" }, h("strong", {}, "Removed steps"), muted("Deleted, or past retention"));
  if (card.steps.length === 1)
    return h(
      "div",
      { class: "step" },
      title(card),
      stateLine(step),
      shortTaskLink(step.namespace, step.id),
      errorLine(step),
    );
  return similarSteps(card, selections.get(step.id) ?? { rows: FIRST_ROWS }, (selection) => {
    selections.set(step.id, selection);
    redraw();
  });
}
