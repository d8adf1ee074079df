// Workers: those that claim tasks, and those that run some.

/** @import { Column, Content, ListedWorker, Page, Query, QueueId, Route, Task, View } from "../types.js" */
import { API_PAGE_MAX, get, getPage, hasReason } from "../api.js";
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

/** @type {(signal: AbortSignal) => Promise<ListedWorker[]>} */
async function listClaiming(signal) {
  try {
    /** @type {{ workers: ListedWorker[] }} */
    const { workers } = await get("workers", {}, signal);
    return workers;
  } catch (error) {
    if (hasReason(error, "FEATURE_NOT_ACTIVE")) return [];
    throw error;
  }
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

/** @type {<T>(fetchPage: (paging: Query) => Promise<Page<T>>, enough?: number) => Promise<T[]>} */
async function listAll(fetchPage, enough = Infinity) {
  const items = [];
  let next = "";
  do {
    const page = await fetchPage({ page_size: API_PAGE_MAX, page_token: next });
    items.push(...page.items);
    next = page.next;
  } while (next && items.length < enough);
  return items;
}

/** @type {(route: Route) => View} */
export function workersView({ signal }) {
  /** @type {Task[]} */
  let tasks = [];
  /** @type {Worker[] | undefined} */
  let workers;

  return {
    title: "Workers",
    async load() {
      const running = [];
      for (const { namespace, queue, stats } of await listAll((paging) => getPage("", "queues", paging, signal))) {
        if (stats.running === 0) continue;
        const route = resource(namespace, "queues", queue);
        // Stop early, rather than scan the rest of a long backlog for running tasks.
        const query = { states: "RUNNING", page_size: Math.min(stats.running, API_PAGE_MAX) };
        running.push(
          await listAll((paging) => getPage(route, "tasks", { ...paging, ...query }, signal), stats.running),
        );
      }
      tasks = running.flat().sort((a, b) => a.worker.localeCompare(b.worker));
      workers = byWorker(await listClaiming(signal), tasks);
    },
    render: () => [
      heading("Workers"),
      h("p", { class: "lead" }, "Workers that run a task, or have recently asked for one."),
      table("workers", WORKER_COLUMNS, workers, ({ name }) => name, "No workers."),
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
