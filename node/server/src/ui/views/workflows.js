// The workflows of a namespace by status, newest first.

/** @import { Column, Content, ListedWorkflow, Page, Query, Route, View } from "../types.js" */
import { hasReason } from "../api.js";
import { queueLink, tabs, taskLink, timestampWithAge, workflowLink } from "../components.js";
import { errorSummary } from "../format.js";
import { viewUrl } from "../urls.js";
import { STATUSES, reportsStatus, statusBadge, statusOf, stepsByState } from "../workflow/status.js";
import { namespacedView } from "./namespaced.js";

/** @type {(namespace: string, workflow: ListedWorkflow) => Content} */
function failingStep(namespace, workflow) {
  const [id, error] = reportsStatus(workflow)
    ? [workflow.failing_step, workflow.failing_error]
    : [workflow.failed_step, workflow.error];
  return id && [taskLink(namespace, id), " failed", error && `: ${errorSummary(error)}`];
}

/** @type {(namespace: string) => Column<ListedWorkflow>[]} */
const workflowColumns = (namespace) => [
  ["Workflow", "", ({ id }) => workflowLink(namespace, id)],
  ["Status", "", statusBadge],
  ["Last step's queue", "wider text", ({ queue }) => queueLink({ namespace, queue })],
  ["Steps", "stacked text", ({ counts }) => stepsByState(counts)],
  ["Created", "stacked", ({ created_ms }) => timestampWithAge(created_ms)],
  ["Failing step", "stacked text below", (workflow) => failingStep(namespace, workflow)],
];

/**
 * A store below feature level 10 filters only by state. During an upgrade, an older member rejects the field itself.
 * @type {(status: string, read: (query?: Query) => Promise<Page<ListedWorkflow>>) => Promise<Page<ListedWorkflow>>}
 */
async function readWithStatus(status, read) {
  try {
    return await read({ statuses: status });
  } catch (error) {
    if (!status || !hasReason(error, "FEATURE_NOT_ACTIVE", "INVALID_FIELD")) throw error;
    const page = await read({ states: STATUSES[status].state });
    return { ...page, items: page.items.filter((workflow) => statusOf(workflow) === status) };
  }
}

/** @type {(route: Route) => View} */
export function workflowsView(route) {
  const [, segment] = route.segments;
  // Links that were shared from earlier versions name a state.
  const status = segment === "DISCARDED" ? "STUCK" : Object.hasOwn(STATUSES, segment) ? segment : "";
  return namespacedView(route, {
    kind: "workflows",
    isLive: true,
    readPage: (read) => readWithStatus(status, read),
    renderList(list, namespace) {
      const links = ["", ...Object.keys(STATUSES)].map((one) => ({
        content: one ? STATUSES[one].label : "All",
        href: viewUrl("workflows", namespace, one),
        isCurrent: one === status,
      }));
      const empty = `No ${status && `${STATUSES[status].label.toLowerCase()} `}workflows in namespace ${namespace}.`;
      return [tabs("Workflow statuses", links), list.render(workflowColumns(namespace), ({ id }) => id, empty)];
    },
  });
}
