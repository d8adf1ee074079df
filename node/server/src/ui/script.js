// The web UI's entry point. It routes the URL to a view, and handles the forms around it.

/** @import { Route, View } from "./types.js" */
import { getSession, setToken } from "./api.js";
import { byId, formValues } from "./dom.js";
import { goTo, refresh, show } from "./live.js";
import { action, clearMessages } from "./messages.js";
import { viewUrl } from "./urls.js";
import { overviewView } from "./views/overview.js";
import { queueView } from "./views/queue.js";
import { recordView, recordsView } from "./views/records.js";
import { schedulesView } from "./views/schedules.js";
import { findTask, taskView } from "./views/task.js";
import { workersView } from "./views/workers.js";
import { workflowView } from "./views/workflow.js";
import { workflowsView } from "./views/workflows.js";

/**
 * By the first segment of the URL fragment: the view, its required segments, and its link in the header.
 * @type {Map<string, [(route: Route) => View, number, string]>}
 */
const ROUTES = new Map([
  ["queues", [queueView, 2, "#/"]],
  ["tasks", [taskView, 2, "#/"]],
  ["workflows", [workflowsView, 0, "#/workflows"]],
  ["workflow", [workflowView, 2, "#/workflows"]],
  ["workers", [workersView, 0, "#/workers"]],
  ["schedules", [schedulesView, 0, "#/schedules"]],
  ["records", [recordsView, 0, "#/records"]],
  ["record", [recordView, 2, "#/records"]],
]);

/** @type {(pathname: string) => { createView: (route: Route) => View, href: string, segments: string[] }} */
function matchRoute(pathname) {
  const [, kind, ...segments] = pathname.split("/");
  const [createView, required, href] = ROUTES.get(kind) ?? [overviewView, 0, "#/"];
  try {
    if (segments.length >= required) return { createView, href, segments: segments.map(decodeURIComponent) };
  } catch {
    // A malformed URL shows the overview.
  }
  return matchRoute("");
}

async function showUser() {
  // The view reports the same error.
  const { name } = await getSession().catch(() => ({ name: null }));
  Object.assign(byId("user"), { textContent: name, title: `Signed in as ${name}`, hidden: !name });
}

let current = new AbortController();

function navigate() {
  current.abort();
  current = new AbortController();
  const { signal } = current;
  const [pathname] = location.hash.split("?");
  const query = new URLSearchParams(location.hash.slice(pathname.length));
  const { createView, href, segments } = matchRoute(pathname);
  for (const item of byId("sections").children) item.ariaCurrent = item.getAttribute("href") === href ? "page" : null;
  clearMessages();
  void showUser();
  void show(createView({ segments, query, signal }), signal);
}

byId("skip").onclick = action(() => byId("main").focus());
byId("find").onsubmit = action(async (event) => {
  const task = await findTask(formValues(event).task.trim());
  goTo(viewUrl("tasks", task.namespace, task.id));
});
byId("sign-in").onsubmit = action(() => {
  const input = /** @type {HTMLInputElement} */ (byId("token"));
  setToken(input.value.trim());
  input.value = "";
  navigate();
});
// If Enter is held down, it must not confirm the dialog that it opened, or undo a pause.
addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.repeat && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
});
addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", refresh);
navigate();
