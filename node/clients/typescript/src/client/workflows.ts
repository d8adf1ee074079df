import { StoreError, TaskFailedError, hasReason } from "../errors.js";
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
  /** What the workflow is doing, such as `STUCK`. Like the next two, it requires feature level 10. */
  status?: WorkflowStatus;
  /** Id of a dead-lettered step, or else of a retrying one, or empty. */
  failingStep?: string;
  /** The first 256 bytes of that step's error. */
  failingError?: string;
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
    if (existOk && generatedIds?.includes(last.id))
      throw new TypeError("existOk needs an explicit id on the last step");
    await (existOk ? this.writeStepsOnce(effects, call) : this.writeSteps(effects, call));
    return last.id;
  }

  /** @internal */
  protected async writeSteps(effects: Steps["effects"], call: CallOptions): Promise<void> {
    const flagged = marked(effects);
    try {
      await this.write(flagged, call);
    } catch (error) {
      // Stores below feature level 8 reject the flag.
      const mayBeFlag = hasReason(error, "FEATURE_NOT_ACTIVE") || hasReason(error, "INVALID_FIELD");
      if (flagged === effects || !mayBeFlag) throw error;
      await this.write(effects, call);
    }
  }

  /** @internal */
  protected async writeStepsOnce(effects: Steps["effects"], call: CallOptions): Promise<void> {
    try {
      await this.writeSteps(effects, call);
    } catch (error) {
      const isDuplicate = error instanceof StoreError && error.reason === "DUPLICATE";
      // Any other id is that of a task which holds a step's unique key.
      if (!isDuplicate || !effects.map<unknown>(({ id }) => id).includes(error.facts.id)) throw error;
    }
  }

  /** Lists the workflows, newest first. `statuses`, such as `STUCK`, requires feature level 10. */
  async *workflows(
    options: { states?: readonly TaskState[]; statuses?: readonly WorkflowStatus[] } & CallOptions = {},
  ): AsyncGenerator<ListedWorkflow, void> {
    const query = { states: options.states?.join(), statuses: options.statuses?.join() || undefined };
    for await (const page of this.pages<{ workflows: ListedWorkflowJson[] }>("/workflows", query, options)) {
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
    type Page = Pick<Workflow, "id" | "state"> & ListedWorkflowJson & { steps: TaskJson[] };
    const workflow: Workflow = { id, state: "RUNNING", steps: [] };
    for await (const page of this.pages<Page>(path`/workflows/${id}`, { children, view: "FULL" }, call)) {
      [workflow.id, workflow.state] = [page.id, page.state];
      const { status, failingStep, failingError } = decodeListedWorkflow(page);
      Object.assign(workflow, { status, failingStep, failingError });
      workflow.steps.push(...page.steps.map(decodeTask));
    }
    return workflow;
  }
}
