import type { TaskJson, TaskState } from "../protocol/v1.js";
import { decodeTask, type Task } from "../task.js";
import { path } from "../transport/transport.js";
import type { Steps } from "../workflow.js";
import type { CallOptions } from "./base.js";
import { RecordCalls } from "./records.js";

/** A workflow and its retained steps. */
export interface Workflow {
  /** Id of the last step. */
  id: string;
  /** `RUNNING` while any step is unfinished. Then `DISCARDED` or `CANCELLED` if any step is, or else `COMPLETED`. */
  state: TaskState;
  /** With their payloads and results. A step comes before those that it waits for. */
  steps: Task[];
}

/** The calls that create, read and manage workflows. */
export class WorkflowCalls extends RecordCalls {
  /**
   * Creates a `chain` of up to 1,000 steps atomically, and returns the id of the last one. The workflow stops at a step
   * that is dead-lettered or cancelled, until that step is retried.
   */
  async createWorkflow({ effects }: Steps, call: CallOptions = {}): Promise<string> {
    const [last, ...others] = effects.filter((effect) => !effect.parent);
    if (!last || others.length > 0) throw new TypeError("a workflow must end with a single step");
    await this.write(effects, call);
    return last.id;
  }

  /** Returns the steps that a task directly waits for, in their order and with their results. */
  async children<Result = unknown>(id: string, call: CallOptions = {}): Promise<Task<unknown, Result>[]> {
    return (await this.#read(id, true, call)).steps as Task<unknown, Result>[];
  }

  /** Returns the workflow that a task belongs to. */
  workflow(id: string, call: CallOptions = {}): Promise<Workflow> {
    return this.#read(id, false, call);
  }

  /** Retries, cancels or deletes the workflow that a task belongs to, and returns the number of steps changed. */
  async actOnWorkflow(action: "RUN" | "CANCEL" | "DELETE", id: string, call: CallOptions = {}): Promise<number> {
    return (await this.post<{ tasks: number }>("/tasks:act", { action, workflow: id }, call)).tasks;
  }

  async #read(id: string, children: boolean, call: CallOptions): Promise<Workflow> {
    type Page = Omit<Workflow, "steps"> & { steps: TaskJson[] };
    const workflow: Workflow = { id, state: "RUNNING", steps: [] };
    for await (const page of this.pages<Page>(path`/workflows/${id}`, { children, view: "FULL" }, call)) {
      [workflow.id, workflow.state] = [page.id, page.state];
      workflow.steps.push(...page.steps.map(decodeTask));
    }
    return workflow;
  }
}
