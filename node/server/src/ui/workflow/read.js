// Reads the steps of a workflow, page by page.

/** @import { State, Workflow, WorkflowId } from "../types.js" */
import { API_PAGE_MAX, get } from "../api.js";
import { FAILED } from "../states.js";
import { resource } from "../urls.js";

// The store visits the whole workflow for each page, so reading all of the largest would be quadratic.
const DRAWN_PAGES_MAX = 20;

/**
 * The status and counts, with only the last step.
 * @type {(id: WorkflowId, signal: AbortSignal) => Promise<Workflow>}
 */
export const readSummary = ({ namespace, id }, signal) =>
  get(`${resource(namespace, "workflows")}:get`, { id, page_size: 1 }, signal);

/**
 * The counts are those of the first page. The result has a page token if `pagesMax` has left steps out.
 * @type {(id: WorkflowId, states: State[], signal: AbortSignal, pagesMax?: number) => Promise<Workflow>}
 */
export async function readSteps({ namespace, id }, states, signal, pagesMax = Infinity) {
  /** @type {(page_token: string) => Promise<Workflow>} */
  const read = (page_token) =>
    get(`${resource(namespace, "workflows")}:get`, { id, states, page_size: API_PAGE_MAX, page_token }, signal);
  const workflow = await read("");
  for (let pages = 1; workflow.next_page_token && pages < pagesMax; pages++) {
    const { steps, next_page_token } = await read(workflow.next_page_token);
    workflow.steps.push(...steps);
    workflow.next_page_token = next_page_token;
  }
  return workflow;
}

/**
 * The steps to draw: all, or the first ones and a page of failures. A large workflow is read again only once its
 * counts differ from those of `previous`.
 * @type {(id: WorkflowId, previous: Workflow | undefined, signal: AbortSignal) => Promise<Workflow>}
 */
export async function readDrawnSteps(id, previous, signal) {
  if (previous && previous.steps.length > API_PAGE_MAX) {
    const { counts } = await readSummary(id, signal);
    if (JSON.stringify(counts) === JSON.stringify(previous.counts)) return previous;
  }
  const workflow = await readSteps(id, [], signal, DRAWN_PAGES_MAX);
  if (workflow.next_page_token) {
    const known = new Set(workflow.steps.map((step) => step.id));
    const { steps } = await readSteps(id, FAILED, signal, 1);
    workflow.steps.push(...steps.filter((step) => !known.has(step.id)));
  }
  return workflow;
}
