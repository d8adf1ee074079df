// The schedules of a namespace.

/** @import { Column, Content, Route, Schedule, View } from "../types.js" */
import { get, post, put } from "../api.js";
import { badge, button, link, muted, queueLink, timestamp, toggleButton } from "../components.js";
import { h } from "../dom.js";
import { duration } from "../format.js";
import { goTo, refresh } from "../live.js";
import { resource, viewUrl } from "../urls.js";
import { namespacedView } from "./namespaced.js";

/** @type {(schedule: Schedule) => Content} */
function scheduleTiming({ cron, time_zone, every_ms }) {
  return cron ? [h("code", {}, cron), " ", muted(time_zone || "UTC")] : `Every ${duration(every_ms)}`;
}

/** @type {(schedule: Schedule) => Content} */
function lastRun({ namespace, last_id, last_ms }) {
  return last_ms ? link(timestamp(last_ms), "tasks", namespace, last_id) : muted("Never");
}

/** @type {(schedule: Schedule) => Content} */
function scheduleButtons({ namespace, name, paused }) {
  const route = resource(namespace, "schedules", name);
  async function run() {
    /** @type {{ id: string }} */
    const { id } = await post(`${route}:run`);
    goTo(viewUrl("tasks", namespace, id));
  }
  async function togglePause() {
    /** @type {Schedule} */
    const { queue, cron, time_zone, every_ms, task } = await get(route);
    // `json` repeats the payload, with its large numbers rounded.
    await put(route, { queue, cron, time_zone, every_ms, task: { ...task, json: undefined }, paused: !paused });
    refresh();
  }
  return h(
    "div",
    { class: "controls" },
    button("Run now", run),
    toggleButton(paused ? "Resume" : "Pause", togglePause),
  );
}

/** @type {Column<Schedule>[]} */
const SCHEDULE_COLUMNS = [
  ["Name", "", ({ name, paused }) => [name, paused && badge("Paused", "neutral")]],
  ["Schedule", "text", scheduleTiming],
  ["Queue", "wide text", queueLink],
  ["Kind", "wider text", ({ task }) => task.kind],
  ["Last run", "wide", lastRun],
  ["Next run", "wide", ({ next_ms }) => (next_ms ? timestamp(next_ms) : muted("–"))],
  ["Actions", "", scheduleButtons],
];

/** @type {(route: Route) => View} */
export function schedulesView(route) {
  return namespacedView(route, {
    kind: "schedules",
    isLive: true,
    renderList: (list, namespace) =>
      list.render(SCHEDULE_COLUMNS, ({ name }) => name, `No schedules in namespace ${namespace}.`),
  });
}
