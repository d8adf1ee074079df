// A queue's tasks that match the filter, newest first.

/** @import { Cause, Column, Content, Count, Filter, Query, QueueId, Stats, Task } from "../types.js" */
import { getPage, ifAllowed, post, withoutBytes } from "../api.js";
import {
  button,
  footnote,
  muted,
  reloadNote,
  section,
  shortTaskLink,
  stateBadge,
  tabs,
  timestamp,
} from "../components.js";
import { h } from "../dom.js";
import { MINUTE_MS, age, attempts, decodeText, errorSummary, fromBase64, number, plural, preview } from "../format.js";
import { polled, redraw, refresh } from "../live.js";
import { PagedList } from "../paged-list.js";
import { ALL_STATES, STATES, countOf, sum } from "../states.js";
import { queueUrl, resource } from "../urls.js";
import { isUnfinishedStep } from "../workflow/steps.js";
import { matchingButtons, selectionButtons } from "./bulk.js";
import { apiFilter, hasFields } from "./filter.js";

// Above this, a page is too large to poll with its payloads, which are then read once a minute.
const PAGE_PAYLOAD_BYTES_MAX = 256 * 1_024;

/**
 * The time that Since and Before compare with.
 * @type {(task: Task) => Content}
 */
function lastEvent({ state, finished_ms, errors, created_ms }) {
  const failedMs = errors.at(-1)?.failed_ms;
  const hasFailed = finished_ms ? state === "DISCARDED" : failedMs;
  const label = hasFailed ? "Failed" : finished_ms ? "Finished" : "Created";
  return [muted(label), " ", timestamp(finished_ms || failedMs || created_ms)];
}

/** @type {(previews: Map<string, string>) => Column<Task>[]} */
const taskColumns = (previews) => [
  ["State", "", (task) => stateBadge(task)],
  ["Kind", "wide text", (task) => task.kind],
  ["Group", "wider text", (task) => task.group],
  ["Payload", "wide payload", (task) => h("code", {}, previews.get(task.id))],
  ["Attempts", "number wider", attempts],
  ["Time", "stacked", lastEvent],
  ["Last error", "stacked text below", (task) => errorSummary(task.error)],
];

/**
 * @param {QueueId} id
 * @param {Filter} filter
 * @param {AbortSignal} signal
 */
export function taskList(id, filter, signal) {
  const route = resource(id.namespace, "queues", id.queue);
  /** @type {Set<string>} */
  const selected = new Set();
  /** @type {Map<string, string>} */
  let previews = new Map();
  let [withPayloads, payloadsDueMs] = [true, 0];

  /** @param {Query} paging */
  async function fetchPage(paging) {
    const query = { ...apiFilter(filter), newest_first: true, ...paging };
    const isFirst = !paging.page_token;
    if (isFirst) withPayloads = Date.now() >= payloadsDueMs;
    const page = withPayloads && (await ifAllowed(getPage(route, "tasks", { ...query, view: "FULL" }, signal)));
    if (!page) {
      if (withPayloads) [withPayloads, payloadsDueMs] = [false, Infinity];
      const basic = await getPage(route, "tasks", query, signal);
      return { ...basic, items: basic.items.map(withoutBytes) };
    }
    if (isFirst) previews = new Map(list.items?.map(({ id }) => [id, previews.get(id) ?? ""]));
    for (const task of page.items) previews.set(task.id, preview(decodeText(fromBase64(task.payload)) ?? ""));
    if (sum(page.items, (task) => task.payload.length + task.result.length) > PAGE_PAYLOAD_BYTES_MAX)
      payloadsDueMs = Date.now() + MINUTE_MS;
    return page;
  }
  /** @type {PagedList<Task>} */
  const list = new PagedList("tasks", fetchPage, () => selected.size === 0);
  /** @type {Count | undefined} */
  let matching;

  // Without other fields, the queue's counts by state are enough, and they need no scan.
  async function count() {
    if (!hasFields(filter) || filter.payload_contains) return;
    matching = await post(
      `${resource(id.namespace, "tasks")}:count`,
      { filter: { ...apiFilter(filter), queue: id.queue } },
      signal,
    );
  }

  function clearSelection() {
    selected.clear();
    redraw();
    refresh();
  }

  /** @type {(label: string, tasks: Task[], content: Content) => Content} */
  function withCheckbox(label, tasks, content) {
    const isChecked = tasks.every((task) => selected.has(task.id));
    const oninput = () => {
      for (const task of tasks) selected[isChecked ? "delete" : "add"](task.id);
      redraw();
    };
    const box = h("input", { type: "checkbox", "aria-label": label, checked: isChecked && "checked", oninput });
    return h("span", { class: "selectable" }, box, content);
  }

  /** @type {(stats: Stats) => Content} */
  function stateTabs(stats) {
    const all = filter.error || filter.fingerprint ? "All failed" : "All";
    const items = [undefined, ...ALL_STATES].map((state) => {
      const total = !hasFields(filter) && [" ", h("b", {}, number(countOf(stats, ...(state ? [state] : ALL_STATES))))];
      const content = [state ? STATES[state][0] : all, total];
      return { content, href: queueUrl(id, { ...filter, state }), isCurrent: state === filter.state };
    });
    return tabs("Task states", items);
  }

  /** @type {(tasks: Task[], stats: Stats, cause?: Cause) => Content} */
  function toolbar(tasks, stats, cause) {
    let text, buttons;
    if (selected.size > 0) {
      const chosen = tasks.filter((task) => selected.has(task.id));
      text = `${number(chosen.length)} selected. The list is paused.`;
      buttons = [
        selectionButtons(id, { tasks: chosen, revision: list.revision }, signal, clearSelection),
        button("Clear selection", clearSelection),
      ];
    } else {
      text = matching ? `${plural(matching.tasks, "matching task")}, newest first` : "Newest first";
      buttons = matchingButtons(id, filter, {
        counts: stats,
        suffix: hasFields(filter) ? "matching" : "all",
        cause,
        hasSteps: tasks.some(isUnfinishedStep),
        signal,
      });
    }
    return h("div", { class: "toolbar" }, muted(text), h("div", { class: "controls" }, buttons));
  }

  /** @type {(stats: Stats, cause?: Cause) => Content} */
  function render(stats, cause) {
    const tasks = list.items ?? [];
    /** @type {Column<Task>} */
    const first = [
      withCheckbox("Select all shown", tasks, "Task"),
      "",
      (task) => withCheckbox(`Select ${task.id}`, [task], shortTaskLink(task.namespace, task.id)),
    ];
    return section(
      "Tasks",
      stateTabs(stats),
      !list.items && h("p", { class: "card empty loading" }, "Searching…"),
      filter.payload_contains && [footnote(`Searched ${list.percent ?? 0}% of the queue.`), reloadNote()],
      tasks.length > 0 && toolbar(tasks, stats, cause),
      list.render(
        [first, ...taskColumns(previews)],
        (task) => task.id,
        hasFields(filter) ? "No tasks match." : "No tasks.",
      ),
      stats.available > 0 &&
        footnote(
          stats.oldest_available_ms
            ? `The oldest task that can be claimed has waited ${age(stats.oldest_available_ms)}.`
            : "All available tasks are in groups that are paused, rate-limited or blocked.",
        ),
    );
  }

  return { load: polled(filter.payload_contains, () => list.load()), count, render };
}
