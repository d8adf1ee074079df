// The workflow on a task's page: a graph of its steps, their counts, and actions on all of them.
//
// A workflow may have many thousands of steps, so the graph has only the last ones and those that have failed. The
// counts lead to the rest.

/** @import { Content, State, Task, Workflow } from "../types.js" */
import { get, post } from "../api.js";
import { button, muted, stateBadge, taskLink } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { errorSummary, number, plural } from "../format.js";
import { refresh } from "../live.js";
import { FAILED, STATES, UNFINISHED, sum } from "../states.js";
import { resource } from "../urls.js";

const PAGE_STEPS = 30;

/** @type {(step: Task, currentId: string) => Content} */
function stepBox(step, currentId) {
  return h(
    "div",
    { class: step.id === currentId ? "step current" : "step" },
    h("strong", {}, step.kind || step.queue),
    stateBadge(step.state),
    taskLink(step.namespace, step.id),
    step.state !== "COMPLETED" && step.error && muted(errorSummary(step.error)),
  );
}

/**
 * Draws a step below the steps that it waits for, failed ones first.
 * @type {(step: Task, steps: Task[], currentId: string) => Content}
 */
function stepTree(step, steps, currentId) {
  const children = steps.filter(({ parent }) => parent === step.id);
  children.sort((one, other) => Number(FAILED.includes(other.state)) - Number(FAILED.includes(one.state)));
  const hidden = step.children - children.filter(({ state }) => UNFINISHED.includes(state)).length;
  const before = [
    ...children.map((child) => stepTree(child, steps, currentId)),
    hidden > 0 && h("li", {}, muted(`${number(hidden)} more unfinished`)),
  ];
  return h("li", {}, (children.length > 0 || hidden > 0) && h("ul", {}, before), stepBox(step, currentId));
}

/** @param {string} namespace @param {string} id */
export function workflowSection(namespace, id) {
  const route = resource(namespace, "workflows", id);
  /** @type {Workflow | undefined} */
  let workflow;
  /** @type {Error | undefined} */
  let failure;
  /** @type {{ state: State, token: string } | undefined} */
  let selection;

  /** @type {(state?: State, token?: string) => void} */
  function select(state, token = "") {
    selection = state && { state, token };
    refresh();
  }

  /** @type {(task: Task) => Promise<Workflow>} */
  async function read(task) {
    const page_size = PAGE_STEPS;
    if (selection) return get(route, { page_size, states: selection.state, page_token: selection.token });
    /** @type {Workflow} */
    const first = await get(route, { page_size });
    if (!first.next_page_token) return first;
    /** @type {Workflow} */
    const failed = await get(route, { page_size, states: FAILED.join() });
    const byId = new Map([...first.steps, ...failed.steps, task].map((step) => [step.id, step]));
    return { ...first, steps: [...byId.values()] };
  }

  /** @type {(label: string, action: string, states: State[], style: string) => Content} */
  function actionButton(label, action, states, style) {
    const count = sum(workflow?.counts ?? [], ({ state, steps }) => (states.includes(state) ? steps : 0));
    const run = async () => {
      const left = new AbortController();
      addEventListener("hashchange", () => left.abort(), { once: true });
      const what = `${label} ${plural(count, "step")}`;
      if (!(await askToConfirm(what, style, h("p", {}, `${what} of this workflow?`), left.signal))) return;
      await post(resource(namespace, "tasks") + ":act", { action, workflow: id });
      refresh();
    };
    return count > 0 && button(`${label} workflow`, run);
  }

  /** @type {(workflow: Workflow) => Content} */
  function body({ counts, steps, next_page_token }) {
    const ids = new Set(steps.map((step) => step.id));
    const roots = steps.filter(({ parent }) => !ids.has(parent)).reverse();
    const total = sum(counts, (count) => count.steps);
    return [
      h(
        "div",
        { class: "workflow-controls" },
        button(`All ${number(total)}`, () => select(), !selection && "primary"),
        counts.map(({ state, steps }) =>
          button(`${STATES[state][0]} ${number(steps)}`, () => select(state), selection?.state === state && "primary"),
        ),
        actionButton("Retry", "RUN", ["DISCARDED", "CANCELLED"], "primary"),
        actionButton("Cancel", "CANCEL", UNFINISHED, "danger"),
      ),
      h(
        "ul",
        { class: "workflow" },
        (selection ? roots.reverse() : roots).map((root) => stepTree(root, steps, id)),
      ),
      next_page_token &&
        (selection
          ? button("Next steps", () => select(selection?.state, next_page_token))
          : h("p", {}, muted(`${number(steps.length)} of ${number(total)} steps. Choose a state to see the others.`))),
    ];
  }

  return {
    /** @param {Task} task */
    async load(task) {
      try {
        [workflow, failure] = [await read(task), undefined];
      } catch (error) {
        // The task itself stays visible, for example to a user who may not read the other queues.
        failure = task.parent || task.children || task.children_failed ? /** @type {Error} */ (error) : undefined;
      }
    },
    /** @type {() => Content} */
    render() {
      if (failure) return h("section", {}, h("h2", {}, "Workflow"), h("p", {}, muted(failure.message)));
      const isWorkflow = workflow && sum(workflow.counts, (count) => count.steps) > 1;
      return workflow && isWorkflow && h("section", {}, h("h2", {}, "Workflow"), body(workflow));
    },
  };
}
