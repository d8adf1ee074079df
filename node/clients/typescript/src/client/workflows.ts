import { StoreError, TaskFailedError } from "../errors.js";
import { toFilter } from "../protocol/codec.js";
import { decodeListedWorkflow } from "../protocol/v1.js";
import type { ListedWorkflow, ListedWorkflowJson, TaskJson, TaskState, WorkflowStatus } from "../protocol/v1.js";
import { defaultsOf, isIn, nameOf, type QueueRef } from "../queue.js";
import { decodeTask, withDefaults, type Task } from "../task.js";
import { path } from "../transport/transport.js";
import type { Steps } from "../workflow.js";
import type { CallOptions, DeleteOptions } from "./base.js";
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
  /** A step must be in this group. */
  group?: string;
  /** A step must have all of them. */
  labels?: readonly string[];
}

interface WorkflowOptions extends CallOptions {
  /** The group of every step that has none. */
  group?: string;
  /** Every step gets these beside its own. */
  labels?: readonly string[];
  /** Succeed if the last step's id exists. That id must be explicit. */
  existOk?: boolean;
}

/** The calls that create, read and manage workflows. */
export class WorkflowCalls extends RecordCalls {
  /**
   * Creates a `chain` of up to 1,000 steps atomically, and returns the id of the last one. The workflow stops at a step
   * that is dead-lettered or cancelled, until that step is retried.
   *
   * If a step's id exists, nothing is created. That throws `DUPLICATE`, but see `existOk`.
   */
  async createWorkflow(
    { effects, generatedIds }: Steps,
    { existOk, group, labels = [], ...call }: WorkflowOptions = {},
  ): Promise<string> {
    const [last, ...others] = effects.filter((effect) => !effect.parent);
    if (!last || others.length > 0) throw new TypeError("a workflow must end with a single step");
    if (effects.length > STEPS_MAX) {
      throw new StoreError("TOO_LARGE", `a workflow can have at most ${STEPS_MAX} steps, got ${effects.length}`);
    }
    if (existOk && generatedIds.includes(last.id)) throw new TypeError("existOk needs an explicit id on the last step");
    const owned = effects.map((step) => {
      const own = withDefaults(defaultsOf(step.create), step);
      const all = [...new Set([...(own.labels ?? []), ...labels])];
      return { ...step, group: own.group || group, labels: all.length > 0 ? all : undefined };
    });
    try {
      await this.write(owned, call);
    } catch (error) {
      const isDuplicate = error instanceof StoreError && error.reason === "DUPLICATE";
      if (!existOk || !isDuplicate || error.facts.id !== last.id) throw error;
    }
    return last.id;
  }

  /** Lists the workflows, newest first. */
  async *workflows({ signal, ...filter }: WorkflowFilter & CallOptions = {}): AsyncGenerator<ListedWorkflow, void> {
    const query = toFilter(filter, { states: "states", statuses: "statuses", group: "group", labels: "labels" });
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

  /** Stops the workflow that a task belongs to, and runs its cleanup steps. Returns the number of steps cancelled. */
  cancelWorkflow(id: string, call: CallOptions = {}): Promise<number> {
    return this.actOnWorkflow("CANCEL", id, call);
  }

  /** Retries, cancels or deletes the workflow that a task belongs to, and returns the number of steps changed. */
  async actOnWorkflow(
    action: "RUN" | "CANCEL" | "DELETE",
    id: string,
    { force, ...call }: DeleteOptions = {},
  ): Promise<number> {
    return (await this.post<{ tasks: number }>("/tasks:act", { action, workflow: id, force }, call)).tasks;
  }

  async #read(id: string, children: boolean, call: CallOptions): Promise<Workflow> {
    type Page = ListedWorkflowJson & { steps: TaskJson[] };
    const pages = await Array.fromAsync(this.pages<Page>(path`/workflows/${id}`, { children, view: "FULL" }, call));
    const { id: last, state, status, failingStep, failingError } = decodeListedWorkflow(pages.at(-1) ?? {});
    const steps = pages.flatMap((page) => page.steps.map(decodeTask));
    return { id: last, state, status, failingStep, failingError, steps };
  }
}
