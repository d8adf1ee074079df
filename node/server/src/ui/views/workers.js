// Workers do not register with the store, so this view derives them from the running tasks.

/** @import { Column, Content, Page, Query, Route, Task, View } from "../types.js" */
import { API_PAGE_MAX, getPage } from "../api.js";
import { footnote, heading, muted, queueLink, section, table, taskLink } from "../components.js";
import { h } from "../dom.js";
import { attempts, number, plural, preview, queueName } from "../format.js";
import { path, resource } from "../urls.js";

const RUNNING_ROWS_MAX = 200;

/** @type {(name: string) => Content} */
const workerName = (name) => name || muted("Unnamed");

/** @type {(worker: [string, Task[]]) => Content} */
function workerQueues([, tasks]) {
  const byQueue = new Map(tasks.map((task) => [queueName(task), task]));
  return [...byQueue.values()].map((task, index) => [index > 0 && ", ", queueLink(task)]);
}

/** @type {Column<[string, Task[]]>[]} */
const WORKER_COLUMNS = [
  ["Worker", "", ([name]) => workerName(name)],
  ["Queues", "text", workerQueues],
  ["Running", "number", ([, tasks]) => number(tasks.length)],
];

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
  /** @type {Map<string, Task[]> | undefined} */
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
      workers = new Map(tasks.map((task) => [task.worker, []]));
      for (const task of tasks) workers.get(task.worker)?.push(task);
    },
    render: () => [
      heading("Workers"),
      h("p", { class: "lead" }, "Workers that hold a lease on a task. Idle workers are not listed."),
      table("workers", WORKER_COLUMNS, workers && [...workers], ([name]) => name, "No tasks are running."),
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
