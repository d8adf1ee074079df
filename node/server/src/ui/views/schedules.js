// The schedules of a namespace.

/** @import { Column, Content, Created, Route, Schedule, View, Write } from "../types.js" */
import { badge, link, muted, queueLink, timestamp } from "../components.js";
import { h } from "../dom.js";
import { duration } from "../format.js";
import { goTo } from "../live.js";
import { notify } from "../messages.js";
import { editSchedule } from "../schedule/editor.js";
import { may, mayAnywhere } from "../session.js";
import { resource, viewUrl } from "../urls.js";
import { writeButton } from "../writes.js";
import { namespacedView } from "./namespaced.js";

/** @type {(schedule: Schedule) => Content} */
function scheduleTiming({ cron, time_zone, every_ms }) {
  return cron ? [h("code", {}, cron), " ", muted(time_zone || "UTC")] : `Every ${duration(every_ms)}`;
}

/** @type {(schedule: Schedule) => Content} */
function lastRun({ namespace, last_id, last_ms }) {
  return last_ms ? link(timestamp(last_ms), "tasks", namespace, last_id) : muted("Never");
}

/** @type {(schedule: Schedule, signal: AbortSignal) => Content} */
function scheduleButtons({ namespace, queue, name, paused }, signal) {
  if (!may("Manage", { namespace, queue })) return undefined;
  const route = resource(namespace, "schedules", name);
  /** @param {Write} write */
  async function run(write) {
    /** @type {Created & { sentId: string }} */
    const { id, sentId } = await write(`${route}:run`, {}, { createsTask: true });
    if (id === sentId) goTo(viewUrl("tasks", namespace, id));
    else notify(`No task was created, because the task ${id} has the same unique key.`);
  }
  const mayCreate = may("Create", { namespace, queue });
  return h(
    "div",
    { class: "controls" },
    mayCreate && writeButton("run-schedule", "Run now", run),
    writeButton("pause-schedule", "Pause", (write) => write(`${route}:pause`), { applies: !paused }),
    writeButton("resume-schedule", "Resume", (write) => write(`${route}:resume`), { applies: paused }),
    mayCreate && writeButton("edit-schedule", "Edit", (write) => editSchedule(namespace, write, signal, name)),
  );
}

/** @type {(schedule: Schedule) => Content} */
const nextRun = ({ next_ms }) => next_ms && [h("span", { class: "narrow muted" }, "Next "), timestamp(next_ms, true)];

/** @type {(signal: AbortSignal) => Column<Schedule>[]} */
const scheduleColumns = (signal) => [
  ["Name", "", ({ name, paused }) => [name, paused && badge("Paused", "neutral")]],
  ["Schedule", "text", scheduleTiming],
  ["Queue", "stacked text", queueLink],
  ["Kind", "wider text", ({ task }) => task.kind],
  ["Last scheduled run", "wider text", lastRun],
  ["Next run", "stacked text", nextRun],
  ["Actions", "stacked", (schedule) => scheduleButtons(schedule, signal)],
];

/** @type {(route: Route) => View} */
export function schedulesView(route) {
  const { signal } = route;
  /** @type {(namespace: string) => Content} */
  const createButton = (namespace) =>
    mayAnywhere("Manage", "queues") &&
    mayAnywhere("Create", "queues") &&
    h(
      "div",
      { class: "controls edit" },
      writeButton("create-schedule", "Create schedule", (write) => editSchedule(namespace, write, signal)),
    );
  return namespacedView(route, {
    kind: "schedules",
    isLive: true,
    renderList: (list, namespace) => [
      list.render(scheduleColumns(signal), ({ name }) => name, `No schedules in namespace ${namespace}.`),
      createButton(namespace),
    ],
  });
}
