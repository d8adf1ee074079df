// One workflow: its status, the step that fails, actions on all its steps, and their graph.

/** @import { Card, Content, Route, Task, View, Workflow, WorkflowId } from "../types.js" */
/** @import { Selection } from "../workflow/draw-card.js" */
import { ifTaskFound } from "../api.js";
import {
  breadcrumb,
  details,
  footnote,
  heading,
  link,
  notFound,
  section,
  taskLink,
  timestampWithAge,
} from "../components.js";
import { h } from "../dom.js";
import { errorSummary, number } from "../format.js";
import { may } from "../session.js";
import { UNFINISHED, stepCount, sum } from "../states.js";
import { cancelWorkflow, deleteWorkflow, isCancellable, retryWorkflow } from "../workflow/actions.js";
import { drawCard } from "../workflow/draw-card.js";
import { cardsOf } from "../workflow/cards.js";
import { workflowGraph } from "../workflow/graph.js";
import { readDrawnSteps, readSummary } from "../workflow/read.js";
import { STATUSES, statusBadge, stepsByState } from "../workflow/status.js";
import { writeButton } from "../writes.js";

/** @type {(namespace: string, workflow: Workflow, steps: Task[]) => Content} */
function failingStep(namespace, { failing_step: id, failing_error: error }, steps) {
  const step = steps.find((one) => one.id === id);
  return (
    id &&
    h(
      "div",
      { id: "failing", class: "card", "data-key": "failing" },
      h("p", {}, "Step ", step && [h("strong", {}, step.kind || step.queue), " "], taskLink(namespace, id), " failed"),
      error && h("p", { class: "danger" }, errorSummary(error)),
    )
  );
}

/** @type {(id: WorkflowId, workflow: Workflow, steps: Task[], signal: AbortSignal) => Content} */
function workflowButtons(id, workflow, steps, signal) {
  if (!steps.every((step) => may("Manage", step))) return undefined;
  const isOpen = workflow.status !== "COMPLETED";
  const canRetry = isOpen && stepCount(workflow.counts, ["DISCARDED", "CANCELLED"]) > 0 && workflow.status !== "FAILED";
  const canCancel = isOpen && (stepCount(workflow.counts, UNFINISHED) > 0 || steps.some(isCancellable));
  const style = ["STUCK", "FAILING"].includes(workflow.status) && "primary";
  return [
    writeButton("run-workflow", "Retry workflow", (write) => retryWorkflow(id, write, signal), {
      applies: canRetry,
      style,
    }),
    writeButton("cancel-workflow", "Cancel workflow", (write) => cancelWorkflow(id, write, signal), {
      applies: canCancel,
    }),
    writeButton("delete-workflow", "Delete workflow", (write) => deleteWorkflow(id, write, signal)),
  ];
}

/** @type {(route: Route) => View} */
export function workflowView({ segments: [namespace, id], signal }) {
  /** @type {Workflow | undefined} */
  let summary;
  /** @type {Workflow | undefined} */
  let drawn;
  let exists = true;
  /** @type {Card[]} */
  let cards = [];
  /** @type {Map<string, Selection>} */
  const selections = new Map();

  /** @type {(workflow: Workflow) => Content} */
  function graph({ counts }) {
    const [shown, total] = [sum(cards, ({ steps }) => steps.length), stepCount(counts)];
    const isCut = drawn?.next_page_token || shown < (drawn?.steps.length ?? 0);
    return [
      workflowGraph(cards, (card) => drawCard(card, selections)),
      isCut && footnote(`${number(shown)} of ${number(total)} steps are drawn and counted in the cards.`),
    ];
  }

  /** @type {(workflow: Workflow) => Content} */
  const body = (workflow) => [
    h("p", { class: "lead" }, STATUSES[workflow.status].meaning),
    failingStep(namespace, workflow, drawn?.steps ?? []),
    details(
      [
        ["Steps", stepsByState(workflow.counts)],
        ["Created", timestampWithAge(workflow.steps[0].created_ms)],
      ],
      "details halves",
    ),
    section("Steps", drawn ? graph(drawn) : h("p", { class: "card empty loading" }, "Loading steps…")),
  ];

  async function loadSteps() {
    const current = await ifTaskFound(readDrawnSteps({ namespace, id }, drawn, signal));
    if (current !== drawn) [drawn, cards] = [current, current ? cardsOf(current) : []];
  }

  return {
    title: `Workflow ${id}`,
    async load() {
      summary = await ifTaskFound(readSummary({ namespace, id }, signal));
      exists = summary !== undefined;
    },
    scans: [loadSteps],
    render: () => [
      breadcrumb(link("Workflows", "workflows", namespace), ` / ${namespace}`),
      heading(
        summary?.id ?? id,
        summary && statusBadge(summary),
        summary && workflowButtons({ namespace, id }, summary, drawn?.steps ?? [], signal),
      ),
      summary && body(summary),
      !exists && notFound(`The namespace ${namespace} has no such workflow. It may have been deleted.`),
    ],
  };
}
