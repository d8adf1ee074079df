// A queue's failed tasks, by the cause of their error.

/** @import { Cause, Content, Filter, QueueId } from "../types.js" */
import { ifAllowed, post } from "../api.js";
import { badge, button, details, footnote, muted, section, taskLink, timestampWithAge } from "../components.js";
import { h } from "../dom.js";
import { MINUTE_MS, age, causeName, number, plural } from "../format.js";
import { polled, redraw } from "../live.js";
import { FAILED, STATES, countOf } from "../states.js";
import { queueUrl, resource } from "../urls.js";
import { matchingButtons } from "./bulk.js";
import { apiFilter } from "./filter.js";

const CAUSES_SHOWN = 5;
const OLD_MS = 24 * 60 * MINUTE_MS;

/**
 * Marks a cause that has failures from before today's incident.
 * @type {(cause: Cause) => Content}
 */
function period({ first_ms, last_ms }) {
  const [first, last] = [Date.now() - first_ms, Date.now() - last_ms];
  if (last > OLD_MS) return badge(`Last failed ${age(last)} ago`, "neutral");
  return first > OLD_MS && badge(`Failing for ${age(first)}`, "warning");
}

/**
 * @param {QueueId} id
 * @param {Filter} listFilter
 * @param {AbortSignal} signal
 */
export function failureCauses(id, listFilter, signal) {
  // An incident leaves tasks in both failed states, so a cause covers both, whichever the list shows.
  const filter = { ...listFilter, state: undefined };
  /** @type {Cause[]} */
  let causes = [];
  let [otherTasks, limit] = [0, CAUSES_SHOWN];
  let isAllowed = true;

  async function load() {
    // Each denial is a line in the audit log.
    if (!isAllowed) return;
    const body = { filter: { ...apiFilter(filter), queue: id.queue } };
    /** @type {{ groups: Cause[], other_tasks: number } | undefined} */
    const response = await ifAllowed(post(`${resource(id.namespace, "tasks")}:failures`, body, signal));
    isAllowed = response !== undefined;
    if (!response) return;
    // Causes keep their order under the pointer, or a click could hit another one.
    const order = document.querySelector("#failures:hover") ? causes.map((cause) => cause.fingerprint) : [];
    const rank = (/** @type {Cause} */ cause) => [...order, cause.fingerprint].indexOf(cause.fingerprint);
    causes = response.groups.sort((a, b) => rank(a) - rank(b));
    otherTasks = response.other_tasks;
  }

  /** @type {(cause: Cause) => Content} */
  function renderCause(cause) {
    const { fingerprint, retryable, discarded, first_ms, last_ms, example_id, example_error } = cause;
    const [own, counts] = [
      { ...filter, fingerprint },
      { retryable, discarded },
    ];
    const byState = FAILED.map((state) => {
      const [count, [label, tone]] = [countOf(counts, state), STATES[state]];
      const href = queueUrl(id, { ...own, state });
      return [label, count > 0 ? h("a", { href, class: `count ${tone}` }, number(count)) : muted("0")];
    });
    const facts = [
      ...byState,
      ["First failure", timestampWithAge(first_ms)],
      ["Last failure", timestampWithAge(last_ms)],
      ["Example", example_id && taskLink(id.namespace, example_id)],
    ];
    return h(
      "li",
      { "data-key": fingerprint },
      h(
        "h3",
        {},
        h("b", {}, `${number(retryable + discarded)} ×`),
        " ",
        h("a", { href: queueUrl(id, own) }, causeName(cause)),
        period(cause),
      ),
      details(facts, "facts"),
      h("div", { class: "controls" }, matchingButtons(id, own, { counts, suffix: "these", cause, signal })),
      filter.fingerprint && example_error && h("pre", { tabindex: "0", "aria-label": "Example error" }, example_error),
    );
  }

  function showAll() {
    limit = Infinity;
    redraw();
  }

  function render() {
    if (!isAllowed) return footnote("Payloads and errors are hidden without the Read permission.");
    if (causes.length === 0 && !filter.fingerprint) return undefined;
    const href = queueUrl(id, { ...listFilter, fingerprint: "" });
    return section(
      "Failures",
      causes.length > 0 && h("ul", { id: "failures", class: "card" }, causes.slice(0, limit).map(renderCause)),
      causes.length > limit && button(`Show all ${causes.length} causes`, showAll, "more"),
      otherTasks > 0 &&
        footnote(`Not shown: ${plural(otherTasks, "task")} with other errors. Use the filter to find them.`),
      filter.fingerprint && footnote("Filtered to one cause. ", h("a", { href }, "Show all failures")),
    );
  }

  const selected = () => causes.find((cause) => cause.fingerprint === filter.fingerprint);
  return { load: polled(filter.payload_contains, load), render, selected };
}
