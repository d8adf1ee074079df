import { StoreError, TaskFailedError } from "../errors.js";
import { toFilter } from "../protocol/codec.js";
import { decodeListedWorkflow } from "../protocol/v1.js";
import type { ListedWorkflow, ListedWorkflowJson, TaskJson, TaskState, WorkflowStatus } from "../protocol/v1.js";
import { isIn, nameOf, type QueueRef } from "../queue.js";
import { decodeTask, type Task } from "../task.js";
import { path } from "../transport/transport.js";
import type { Steps } from "../workflow.js";
import type { CallOptions } from "./base.js";
import { RecordCalls } from "./records.js";

/** The number of effects that a transaction can have. */
const STEPS_MAX = 1_000;

/** A workflow and its retained steps. */
export interface Workflow {
  /** Id of the last step. */
  id: string;
  /** `RUNNING` while any step is unfinished. Then `DISCARDED` or `CANCELLED` if any step is, or else `COMPLETED`. */
  state: TaskState;
  /** With their payloads and results. A step comes before those that it waits for. */
  steps: Task[];
  /** What the workflow is doing, such as `STUCK`. */
  status: WorkflowStatus;
  /** Id of a dead-lettered step, or else of a retrying one, or empty. */
  failingStep: string;
  /** The first 256 bytes of that step's error. */
  failingError: string;
}

/** A field that is present must not be empty or `undefined`. */
interface WorkflowFilter {
  states?: readonly TaskState[];
  statuses?: readonly WorkflowStatus[];
}

/** Flags a first step if no step has a flag, or the store would take the steps for plain dependencies. */
function marked(effects: Steps["effects"]): Steps["effects"] {
  const flags = effects.flatMap((one) => [one.needsSuccess, one.cleanup, one.waitsWith]);
  if (effects.length === 1 || flags.some(Boolean)) return effects;
  return effects.map((one, index) => (index === effects.length - 1 ? { ...one, needsSuccess: true } : one));
}

/** The calls that create, read and manage workflows. */
export class WorkflowCalls extends RecordCalls {
  /**
   * Creates a `chain` of up to 1,000 steps atomically, and returns the id of the last one. The workflow stops at a step
   * that is dead-lettered or cancelled, until that step is retried.
   *
   * If a step's id exists, nothing is created. That throws `DUPLICATE`, unless `existOk` is set, which needs an explicit
   * id on the last step.
   */
  async createWorkflow(
    { effects, generatedIds }: Steps,
    { existOk, ...call }: { existOk?: boolean } & CallOptions = {},
  ): Promise<string> {
    const [last, ...others] = effects.filter((effect) => !effect.parent);
    if (!last || others.length > 0) throw new TypeError("a workflow must end with a single step");
    if (effects.length > STEPS_MAX) {
      throw new StoreError("TOO_LARGE", `a workflow can have at most ${STEPS_MAX} steps, got ${effects.length}`);
    }
    if (existOk && generatedIds.includes(last.id)) throw new TypeError("existOk needs an explicit id on the last step");
    try {
      await this.write(marked(effects), call);
    } catch (error) {
      const isDuplicate = error instanceof StoreError && error.reason === "DUPLICATE";
      // Any other id is that of a task which holds a step's unique key.
      if (!existOk || !isDuplicate || !effects.map<unknown>(({ id }) => id).includes(error.facts.id)) throw error;
    }
    return last.id;
  }

  /** Lists the workflows, newest first. */
  async *workflows({ signal, ...filter }: WorkflowFilter & CallOptions = {}): AsyncGenerator<ListedWorkflow, void> {
    const query = toFilter(filter, { states: "states", statuses: "statuses" });
    for await (const page of this.pages<{ workflows: ListedWorkflowJson[] }>("/workflows", query, { signal })) {
      yield* page.workflows.map(decodeListedWorkflow);
    }
  }

  /**
   * Returns the results of the steps of this queue and kind that a task directly waits for, in order. Throws
   * `TaskFailedError` if one of them did not complete.
   */
  async childResults<R>(queue: QueueRef<unknown, R>, id: string, call: CallOptions = {}): Promise<R[]> {
    const own = (await this.children(id, call)).filter((child) => isIn(queue, child));
    const failed = own.find(({ state }) => state !== "COMPLETED");
    if (failed) throw new TaskFailedError(failed);
    return own.map(({ result }) => result as R);
  }

  /** Like `childResults`, for exactly one step. */
  async childResult<R>(queue: QueueRef<unknown, R>, id: string, call: CallOptions = {}): Promise<R> {
    const results = await this.childResults(queue, id, call);
    if (results.length === 1) return results[0] as R;
    throw new RangeError(`task ${id} waits for ${results.length} steps of queue ${nameOf(queue)}, expected 1`);
  }

  /** Returns the steps that a task directly waits for, in their order and with their results. */
  async children<Result = unknown>(id: string, call: CallOptions = {}): Promise<Task<unknown, Result>[]> {
    return (await this.#read(id, true, call)).steps as Task<unknown, Result>[];
  }

  /** Returns the workflow that a task belongs to. */
  workflow(id: string, call: CallOptions = {}): Promise<Workflow> {
    return this.#read(id, false, call);
  }

  /** Cancels all steps of the workflow that a task belongs to, and returns the number of steps changed. */
  cancelWorkflow(id: string, call: CallOptions = {}): Promise<number> {
    return this.actOnWorkflow("CANCEL", id, call);
  }

  /** Retries, cancels or deletes the workflow that a task belongs to, and returns the number of steps changed. */
  async actOnWorkflow(action: "RUN" | "CANCEL" | "DELETE", id: string, call: CallOptions = {}): Promise<number> {
    return (await this.post<{ tasks: number }>("/tasks:act", { action, workflow: id }, call)).tasks;
  }

  async #read(id: string, children: boolean, call: CallOptions): Promise<Workflow> {
    type Page = ListedWorkflowJson & { steps: TaskJson[] };
    const pages = await Array.fromAsync(this.pages<Page>(path`/workflows/${id}`, { children, view: "FULL" }, call));
    const { id: last, state, status, failingStep, failingError } = decodeListedWorkflow(pages.at(-1) ?? {});
    const steps = pages.flatMap((page) => page.steps.map(decodeTask));
    return { id: last, state, status, failingStep, failingError, steps };
  }
}
