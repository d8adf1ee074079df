// The workflows of a namespace by status, newest first.

/** @import { Column, Content, ListedWorkflow, Route, View } from "../types.js" */
import { queueLink, tabs, taskLink, timestampWithAge, workflowLink } from "../components.js";
import { errorSummary } from "../format.js";
import { viewUrl } from "../urls.js";
import { STATUSES, statusBadge, stepsByState } from "../workflow/status.js";
import { namespacedView } from "./namespaced.js";

/** @type {(namespace: string, workflow: ListedWorkflow) => Content} */
const failingStep = (namespace, { failing_step, failing_error }) =>
  failing_step && [taskLink(namespace, failing_step), " failed", failing_error && `: ${errorSummary(failing_error)}`];

/** @type {(namespace: string) => Column<ListedWorkflow>[]} */
const workflowColumns = (namespace) => [
  ["Workflow", "", ({ id }) => workflowLink(namespace, id)],
  ["Status", "", statusBadge],
  ["Last step's queue", "wider text", ({ queue }) => queueLink({ namespace, queue })],
  ["Steps", "stacked text", ({ counts }) => stepsByState(counts)],
  ["Created", "stacked", ({ created_ms }) => timestampWithAge(created_ms)],
  ["Failing step", "stacked text below", (workflow) => failingStep(namespace, workflow)],
];

/** @type {(route: Route) => View} */
export function workflowsView(route) {
  const [, segment] = route.segments;
  const status = Object.hasOwn(STATUSES, segment) ? segment : "";
  return namespacedView(route, {
    kind: "workflows",
    isLive: true,
    query: { statuses: status },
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
