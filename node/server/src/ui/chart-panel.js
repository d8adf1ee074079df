// The charts of a view, for the last minutes or the last day.

/** @import { Content, ListedQueue, Query, Sample } from "./types.js" */
import { listQueues } from "./api.js";
import { dayCharts, recentCharts } from "./charts.js";
import { footnote, toggleButton } from "./components.js";
import { h } from "./dom.js";
import { MINUTE_MS } from "./format.js";
import { wholeHistory } from "./history.js";
import { redraw, refresh } from "./live.js";

// Carries over between views.
let showsDay = false;

export function chartPanel() {
  /** @type {{ key: string, time: number, histories: Sample[][] } | undefined} */
  let day;

  /** @type {(queries: Query[], isShown?: (queue: ListedQueue) => boolean) => Promise<void>} */
  async function load(queries, isShown = () => true) {
    const key = JSON.stringify(queries);
    // A day of many queues takes megabytes.
    if (!showsDay || (day?.key === key && Date.now() - day.time < MINUTE_MS)) return;
    const { items } = await listQueues(queries, { day: true });
    day = { key, time: Date.now(), histories: items.filter(isShown).map(wholeHistory) };
  }

  function toggle() {
    [showsDay, day] = [!showsDay, undefined];
    redraw();
    refresh();
  }

  /** @type {(recent: Sample[][]) => Content} */
  const render = (recent) =>
    h(
      "div",
      { id: "charts", "data-key": "charts" },
      h("div", { class: "charts" }, day?.histories.length ? dayCharts(day.histories) : recentCharts(recent)),
      h(
        "div",
        { class: "toolbar" },
        footnote(showsDay && "The history begins when the current leader's process started."),
        toggleButton(showsDay ? "Show last 10 minutes" : "Show last 24 hours", toggle),
      ),
    );

  return { load, render };
}
