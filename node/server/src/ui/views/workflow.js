// One workflow: its status, the step that fails, actions on all its steps, and their graph.

/** @import { Card, Content, Route, Task, View, Workflow, WorkflowId } from "../types.js" */
/** @import { Selection } from "../workflow/draw-card.js" */
import {
  breadcrumb,
  button,
  details,
  footnote,
  heading,
  link,
  section,
  taskLink,
  timestampWithAge,
} from "../components.js";
import { h } from "../dom.js";
import { errorSummary, number } from "../format.js";
import { UNFINISHED, stepCount, sum } from "../states.js";
import { cancelWorkflow, deleteWorkflow, isCancellable, retryWorkflow } from "../workflow/actions.js";
import { drawCard } from "../workflow/draw-card.js";
import { cardsOf } from "../workflow/cards.js";
import { workflowGraph } from "../workflow/graph.js";
import { readDrawnSteps, readSummary } from "../workflow/read.js";
import { STATUSES, reportsStatus, statusBadge, statusOf, stepsByState } from "../workflow/status.js";

/** @type {(namespace: string, workflow: Workflow, steps: Task[]) => Content} */
function failingStep(namespace, workflow, steps) {
  const step = reportsStatus(workflow)
    ? steps.find(({ id }) => id === workflow.failing_step)
    : (steps.find(({ state }) => state === "DISCARDED") ?? steps.find(({ state }) => state === "RETRYABLE"));
  const id = workflow.failing_step || step?.id;
  const error = workflow.failing_error || errorSummary(step?.error ?? "");
  return (
    id &&
    h(
      "div",
      { id: "failing", class: "card", "data-key": "failing" },
      h("p", {}, "Step ", step && [h("strong", {}, step.kind || step.queue), " "], taskLink(namespace, id), " failed"),
      error && h("p", { class: "danger" }, error),
    )
  );
}

/** @type {(id: WorkflowId, workflow: Workflow, steps: Task[], signal: AbortSignal) => Content} */
function workflowButtons(id, workflow, steps, signal) {
  const canRetry = stepCount(workflow.counts, ["DISCARDED", "CANCELLED"]) > 0 && statusOf(workflow) !== "FAILED";
  const canCancel = stepCount(workflow.counts, UNFINISHED) > 0 || steps.some((step) => isCancellable(step, workflow));
  const isFailing = ["STUCK", "FAILING"].includes(statusOf(workflow));
  return [
    canRetry && button("Retry workflow", () => retryWorkflow(id, signal), isFailing && "primary"),
    canCancel && button("Cancel workflow", () => cancelWorkflow(id, signal)),
    button("Delete workflow", () => deleteWorkflow(id, signal)),
  ];
}

/** @type {(route: Route) => View} */
export function workflowView({ segments: [namespace, id], signal }) {
  /** @type {Workflow | undefined} */
  let summary;
  /** @type {Workflow | undefined} */
  let drawn;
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
    h("p", { class: "lead" }, STATUSES[statusOf(workflow)].meaning),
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
    const current = await readDrawnSteps({ namespace, id }, drawn, signal);
    if (current !== drawn) [drawn, cards] = [current, cardsOf(current)];
  }

  return {
    title: `Workflow ${id}`,
    async load() {
      summary = await readSummary({ namespace, id }, signal);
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
    ],
  };
}
