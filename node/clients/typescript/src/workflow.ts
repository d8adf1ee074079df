// Workflows: chains, fan-out and fan-in, written in the order in which they run.

import { StoreError } from "./errors.js";
import { newId } from "./protocol/codec.js";
import type { Destination, QueueRef } from "./queue.js";
import type { NewTask, TaskOptions } from "./task.js";

type Step = { create: QueueRef; id: string } & NewTask;

/** One or more steps of a workflow that has not been created yet. */
export interface Steps {
  /** For a transaction. A step comes before those that it waits for. */
  readonly effects: readonly Step[];
  /** Ids of the steps that were given none. */
  readonly generatedIds: readonly string[];
}

/**
 * Returns a step of a workflow. With `cleanup` or `always`, it runs even if the steps before it fail. The workflow then
 * stops after a `cleanup` step, and goes on after an `always` step.
 */
export function step<P, I = P>(queue: Destination<P, I>, payload: NoInfer<I>, options: TaskOptions = {}): Steps {
  const id = options.id || newId();
  return {
    effects: [{ ...options, create: queue, payload, id }],
    generatedIds: options.id ? [] : [id],
  };
}

/** Runs steps one after the other. The steps or chains in an array run in parallel, and an empty array is skipped. */
export function chain(...steps: (Steps | readonly Steps[])[]): Steps {
  const all = parallel(steps.flat());
  const ids = new Set<string>();
  for (const { id } of all.effects) {
    if (ids.has(id)) {
      throw new StoreError("INVALID_FIELD", `step ${id} is used twice; to fan out, put an array of steps after it`, {
        id,
      });
    }
    ids.add(id);
  }
  const stages = steps.map((one) => parallel([one].flat()).effects.map((effect) => ({ ...effect })));
  let earlier: Step[] | undefined;
  for (const later of stages.filter(({ length }) => length > 0)) {
    if (earlier) link(earlier, later);
    earlier = later;
  }
  return { ...all, effects: stages.reverse().flat() };
}

function parallel(parts: readonly Steps[]): Steps {
  return {
    effects: parts.flatMap((part) => part.effects),
    generatedIds: parts.flatMap((part) => part.generatedIds),
  };
}

/** Makes the first steps of `later` wait for `earlier`. One is the parent, and the others wait with it. */
function link(earlier: Step[], later: Step[]): void {
  const parents = new Set(later.map(({ parent }) => parent));
  let parent: string | undefined;
  for (const first of later.filter(({ id, waitsWith }) => !parents.has(id) && !waitsWith)) {
    if (!first.always && !first.cleanup) first.needsSuccess = true;
    if (parent) first.waitsWith = parent;
    parent ??= first.id;
  }
  for (const one of earlier) one.parent ||= parent;
}
