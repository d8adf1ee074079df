// Finds a task by its id, which is unique only within a namespace.

/** @import { Column, Route, Task, View } from "../types.js" */
import { getTask, hasReason, listNamespaces } from "../api.js";
import { heading, link, queueLink, stateBadge, table } from "../components.js";
import { path, viewUrl } from "../urls.js";

/**
 * An id may contain slashes, so it is tried both as "namespace/id" and in every namespace.
 * @type {(typed: string) => Promise<Task[]>}
 */
async function matches(typed) {
  const candidates = (await listNamespaces()).map((namespace) => ({ namespace, id: typed }));
  const [first, ...rest] = typed.split("/");
  if (rest.length > 0) candidates.unshift({ namespace: first, id: rest.join("/") });
  /** @type {(error: unknown) => Task[]} */
  function skip(error) {
    if (hasReason(error, "TASK_NOT_FOUND", "INVALID_FIELD", "NOT_ALLOWED")) return [];
    throw error;
  }
  return (await Promise.all(candidates.map((one) => getTask(one).catch(skip)))).flat();
}

/**
 * Returns the URL of the task, or of a list if several match.
 * @type {(typed: string) => Promise<string>}
 */
export async function findTask(typed) {
  const [task, ...others] = await matches(typed);
  if (!task) throw new Error(`Task ${typed} was not found.`);
  return others.length > 0 ? viewUrl("find", typed) : viewUrl("tasks", task.namespace, task.id);
}

/** @type {Column<Task>[]} */
const COLUMNS = [
  ["Task", "", ({ namespace, id }) => link(`${namespace}/${id}`, "tasks", namespace, id)],
  ["Queue", "text", queueLink],
  ["State", "", stateBadge],
];

/** @type {(route: Route) => View} */
export function matchesView({ segments: [typed] }) {
  /** @type {Task[] | undefined} */
  let tasks;
  const title = `Tasks with the id ${typed}`;
  return {
    title,
    async load() {
      tasks = await matches(typed);
    },
    render: () => [heading(title), table("matches", COLUMNS, tasks, (it) => path(it.namespace, it.id), "No tasks.")],
  };
}
