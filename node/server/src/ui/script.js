// The web UI's entry point. It routes the URL to a view, and handles the forms around it.

/** @import { Route, View } from "./types.js" */
import { handleAccountForms, loadSession, signInFromLink } from "./account.js";
import { byId, formValues } from "./dom.js";
import { goTo, refresh, show } from "./live.js";
import { action, clearMessages } from "./messages.js";
import { findTask, matchesView } from "./views/find.js";
import { overviewView } from "./views/overview.js";
import { queueView } from "./views/queue.js";
import { recordView, recordsView } from "./views/records.js";
import { schedulesView } from "./views/schedules.js";
import { taskView } from "./views/task.js";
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
  ["find", [matchesView, 1, "#/"]],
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

let current = new AbortController();

function navigate() {
  current.abort();
  current = new AbortController();
  const { signal } = current;
  clearMessages();
  signInFromLink();
  const [pathname] = location.hash.split("?");
  const query = new URLSearchParams(location.hash.slice(pathname.length));
  const { createView, href, segments } = matchRoute(pathname);
  for (const item of byId("sections").children) item.ariaCurrent = item.getAttribute("href") === href ? "page" : null;
  void show(createView({ segments, query, signal }), loadSession, signal);
}

byId("skip").onclick = action(() => byId("main").focus());
byId("find").onsubmit = action(async (event) => goTo(await findTask(formValues(event).task.trim())));
// Every action starts by removing the messages of the last.
byId("dismiss").onclick = action(() => byId("main").focus({ preventScroll: true }));
handleAccountForms(navigate);
// If Enter is held down, it must not confirm the dialog that it opened, or undo a pause.
addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.repeat && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
});
addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", refresh);
navigate();
