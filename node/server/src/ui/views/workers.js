// Workers: those that claim tasks, and those that run some.

/** @import { Column, Content, ListedQueue, ListedWorker, QueueId, Route, Task, View } from "../types.js" */
import { API_PAGE_MAX, get, getPage, listAll } from "../api.js";
import { badge, footnote, heading, muted, queueLink, section, table, taskLink } from "../components.js";
import { h } from "../dom.js";
import { attempts, number, plural, preview, queueName } from "../format.js";
import { path, resource } from "../urls.js";

const RUNNING_ROWS_MAX = 200;

/** @type {(name: string) => Content} */
const workerName = (name) => name || muted("Unnamed");

/** @typedef {{ name: string, queues: Map<string, QueueId>, running: number }} Worker */

/** @type {Column<Worker>[]} */
const WORKER_COLUMNS = [
  ["Worker", "", ({ name, running }) => [workerName(name), running === 0 && badge("Idle", "neutral")]],
  ["Queues", "text", ({ queues }) => [...queues.values()].map((id, index) => [index > 0 && ", ", queueLink(id)])],
  ["Running", "number", ({ running }) => number(running)],
];

/** @type {(claiming: ListedWorker[], running: Task[]) => Worker[]} */
function byWorker(claiming, running) {
  /** @type {Map<string, Worker>} */
  const workers = new Map();
  for (const item of [...claiming, ...running]) {
    const worker = workers.get(item.worker) ?? { name: item.worker, queues: new Map(), running: 0 };
    workers.set(item.worker, worker);
    worker.queues.set(queueName(item), item);
    if ("id" in item) worker.running += 1;
  }
  return [...workers.values()].sort((a, b) => a.name.localeCompare(b.name));
}

/** @type {Column<Task>[]} */
const RUNNING_COLUMNS = [
  ["Task", "", (task) => taskLink(task.namespace, task.id)],
  ["Worker", "text", (task) => workerName(task.worker)],
  ["Queue", "wide text", queueLink],
  ["Kind", "wide text", (task) => task.kind],
  ["Progress", "wide text", (task) => preview(task.progress ?? "")],
  ["Attempt", "number wide", attempts],
];

/** @type {Column<ListedQueue>[]} */
const UNSERVED_COLUMNS = [
  ["Queue", "", queueLink],
  ["Available", "number", ({ stats }) => number(stats.available)],
];

/** @type {(route: Route) => View} */
export function workersView({ signal }) {
  /** @type {Task[]} */
  let tasks = [];
  /** @type {Worker[] | undefined} */
  let workers;
  /** @type {ListedQueue[]} */
  let unserved = [];

  return {
    title: "Workers",
    async load() {
      const running = [];
      const queues = await listAll((paging) => getPage("", "queues", paging, signal));
      unserved = queues.filter((queue) => queue.no_worker);
      for (const { namespace, queue, stats } of queues) {
        if (stats.running === 0) continue;
        const route = resource(namespace, "queues", queue);
        // Stop early, rather than scan the rest of a long backlog for running tasks.
        const query = { states: "RUNNING", page_size: Math.min(stats.running, API_PAGE_MAX) };
        running.push(
          await listAll((paging) => getPage(route, "tasks", { ...paging, ...query }, signal), stats.running),
        );
      }
      tasks = running.flat().sort((a, b) => a.worker.localeCompare(b.worker));
      /** @type {{ workers: ListedWorker[] }} */
      const claiming = await get("workers", {}, signal);
      workers = byWorker(claiming.workers, tasks);
    },
    render: () => [
      heading("Workers"),
      h("p", { class: "lead" }, "Workers that run a task, or have recently asked for one."),
      table("workers", WORKER_COLUMNS, workers, ({ name }) => name, "No workers."),
      unserved.length > 0 &&
        section("Queues without a worker", table("unserved", UNSERVED_COLUMNS, unserved, queueName)),
      tasks.length > 0 &&
        section(
          "Running tasks",
          table("running", RUNNING_COLUMNS, tasks.slice(0, RUNNING_ROWS_MAX), (task) => path(task.namespace, task.id)),
          tasks.length > RUNNING_ROWS_MAX &&
            footnote(`Showing ${RUNNING_ROWS_MAX} of ${plural(tasks.length, "task")}.`),
        ),
    ],
  };
}
