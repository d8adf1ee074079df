// What a `TestStore` holds, and how it responds to requests.

import { isDeepStrictEqual } from "node:util";
import { StoreError } from "./errors.js";
import type { Settle } from "./outcome.js";
import type { Body } from "./protocol/codec.js";
import { rejection } from "./protocol/rejection.js";
import { decodeNewTask, type CreateResponseJson, type NewTaskJson, type TaskJson } from "./protocol/v1.js";
import { withStartTime } from "./task.js";

export interface Request {
  method: string;
  path: string;
  query?: object;
  body?: Body;
  waitMs?: number;
}

interface WriteJson extends Body {
  conditions: object[];
  effects: { create?: { queue: string; task: NewTaskJson }; settle?: { complete?: { id: string; result: string } } }[];
}

export function needsStore(): never {
  throw new Error("a TestStore only records new tasks; this call needs a real store, such as `taskstore dev`");
}

const FAILING_ERROR_BYTES_MAX = 256;

const isFinished = ({ state }: TaskJson) => state !== "AVAILABLE";

const duplicate = (id = "") => new StoreError("DUPLICATE", `task ${id} already exists`, { id });

/** Whether a create repeats that of a recorded task, by the fields that the store compares. */
function isRepeat(known: TaskJson, queue: string, json: NewTaskJson): boolean {
  const [first, task] = [decodeNewTask(known), decodeNewTask(json)];
  const fields = ["kind", "contentType", "priority", "leaseMs", "payload"] as const;
  return (
    known.queue === queue &&
    fields.every((field) => isDeepStrictEqual(first[field], task[field])) &&
    (!task.maxAttempts || task.maxAttempts === first.maxAttempts) &&
    (task.delayMs > 0 || task.notBeforeMs === first.notBeforeMs)
  );
}

/** The tasks and queue settings that a test has created, in the JSON form of the API. */
export class Recording {
  readonly tasks: TaskJson[] = [];
  readonly #byId = new Map<string | undefined, TaskJson>();
  /** By queue, or by queue and group. */
  readonly #settings = new Map<string, Body>();

  create(queue: string, task: NewTaskJson): CreateResponseJson {
    const known = this.#byId.get(task.id);
    if (known && !isRepeat(known, queue, task)) throw duplicate(task.id);
    if (known) return { id: task.id, revision: known.revision, existed: true };
    const revision = String(this.tasks.length + 1);
    const recorded: TaskJson = { ...withStartTime(task), queue, state: "AVAILABLE", revision };
    this.tasks.push(recorded);
    this.#byId.set(task.id, recorded);
    return { id: task.id, revision };
  }

  /** Runs a request, or throws if it needs a store. */
  respond({ method, path, query, body = {}, waitMs }: Request): unknown {
    const [, collection, id = "", rest] = path.split("/").map(decodeURIComponent);
    if (collection === "records:write") return this.#write(body as WriteJson);
    if (method === "GET" && collection === "tasks") {
      // Nothing would end the wait.
      if (waitMs && !isFinished(this.#find(id))) throw new Error(`task ${id} has not run; call runAll first`);
      return this.#find(id);
    }
    if (method === "GET" && collection === "workflows") return this.#workflow(this.#find(id), query);
    if (collection === "queues" && rest === "groups:update") {
      return { group: body.group, settings: this.#update(`${id}/${body.group as string}`, body.settings as Body) };
    }
    if (collection === "queues" && !rest && (method === "GET" || method === "PATCH")) {
      return { queue: id, settings: this.#update(id, body) };
    }
    return needsStore();
  }

  /** Yields each unfinished task once its children have finished. It must be settled before the next. */
  *runnable(): Generator<TaskJson> {
    const isReady = (task: TaskJson) => !isFinished(task) && this.#children(task).every(isFinished);
    for (let task; (task = this.tasks.find(isReady));) {
      const failed = this.#failures(task);
      const [cause] = failed;
      task.children_failed = failed.length;
      if (cause && !task.always && !task.cleanup) {
        const failed_step = cause.failed_step ?? cause.id;
        const error = `the workflow stopped: step ${failed_step} did not complete`;
        Object.assign(task, { state: "CANCELLED", cause: "FAILED_STEP", failed_step, error });
      } else {
        yield task;
      }
    }
  }

  /** Finishes a task, unless its handler already has. */
  settle(task: TaskJson, { action, fields }: Omit<Settle, "size">): void {
    if (isFinished(task)) return;
    if (action === "complete") Object.assign(task, { state: "COMPLETED", result: fields.result });
    else Object.assign(task, { state: "DISCARDED", error: fields.error ?? "released" });
  }

  /** Applies a JSON merge patch. Resetting a rate limit also resets its period. */
  #update(key: string, patch: Body): Body {
    const [field, bound] = [
      Object.keys(patch).find((it) => patch[it] === 0),
      "must not be 0; null restores the default",
    ];
    if (field) throw rejection("INVALID_FIELD", `${field} ${bound}`, { field, bound });
    const settings = this.#settings.getOrInsert(key, {});
    if (patch.rate_limit === null) settings.rate_period_ms = null;
    if (patch.group_rate_limit === null) settings.group_rate_period_ms = null;
    return Object.assign(settings, patch);
  }

  #write({ conditions, effects }: WriteJson): object {
    if (conditions.some((it) => "record" in it) || !effects.every((it) => it.create ?? it.settle?.complete)) {
      throw new Error("a transaction without a store can only create and complete tasks");
    }
    const creates = effects.flatMap(({ create }) => create ?? []);
    const taken = creates.find(({ task }) => this.#byId.has(task.id));
    if (taken) throw duplicate(taken.task.id);
    for (const { queue, task } of creates) this.create(queue, task);
    for (const fields of effects.flatMap(({ settle }) => settle?.complete ?? [])) {
      this.settle(this.#find(fields.id), { action: "complete", fields });
    }
    return { done: true, revision: String(this.tasks.length), added: [], found: [] };
  }

  #find(id: string): TaskJson {
    const task = this.#byId.get(id);
    if (!task) throw new StoreError("TASK_NOT_FOUND", `task ${id} not found`);
    return task;
  }

  #children({ id, waits_with }: TaskJson): TaskJson[] {
    return this.tasks.filter(({ parent }) => parent === (waits_with || id));
  }

  /** Returns the children that did not complete, and the failures that cleanup steps pass on. */
  #failures(task: TaskJson): TaskJson[] {
    return this.#children(task).flatMap((child) => {
      if (child.state !== "COMPLETED") return [child];
      return child.cleanup ? this.#failures(child).slice(0, 1) : [];
    });
  }

  /** Returns a workflow's status, and its failing step. */
  #status(last: TaskJson, steps: Set<TaskJson>): [string, TaskJson?] {
    const [ordered, finalParents] = [this.tasks.filter((one) => steps.has(one)), new Set<string | undefined>()];
    for (const { id, parent, state, waits_with } of ordered) {
      if (state === "COMPLETED" || state === "DISCARDED" || finalParents.has(parent))
        finalParents.add(waits_with || id);
    }
    const dead = ordered.filter(({ state }) => state === "DISCARDED");
    const retriable = dead.find(({ parent }) => !finalParents.has(parent));
    const failing = retriable ?? dead[0];
    if (!isFinished(last)) return [failing ? "FAILING" : "RUNNING", failing];
    if (retriable) return ["STUCK", failing];
    const hasSucceeded = last.state === "COMPLETED" && !(last.cleanup && last.children_failed);
    return hasSucceeded && !dead.some(({ cleanup }) => cleanup) ? ["COMPLETED"] : ["FAILED", failing];
  }

  #workflow(task: TaskJson, { children }: { children?: boolean } = {}): object {
    let last = task;
    while (last.parent) last = this.#find(last.parent);
    const steps = [last];
    for (const one of steps) if (!one.waits_with) steps.push(...this.#children(one));
    const ended = ["DISCARDED", "CANCELLED"].find((state) => steps.some((one) => one.state === state)) ?? "COMPLETED";
    const state = steps.every(isFinished) ? ended : "RUNNING";
    const [status, dead] = this.#status(last, new Set(steps));
    const error = dead?.error ?? "";
    return {
      id: last.id,
      state,
      status,
      failing_step: dead?.id,
      failing_error: error.slice(0, new TextEncoder().encodeInto(error, new Uint8Array(FAILING_ERROR_BYTES_MAX)).read),
      steps: children ? this.#children(task) : steps,
      next_page_token: "",
    };
  }
}
