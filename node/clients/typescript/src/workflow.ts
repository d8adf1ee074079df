// Workflows: chains and fan-in, written in the order in which they run.

import { newId } from "./protocol/codec.js";
import type { Destination, QueueRef } from "./queue.js";
import type { NewTask, TaskOptions } from "./task.js";

/** One or more steps of a workflow that has not been created yet. */
export interface Steps {
  /** For a transaction. A step comes before those that it waits for. */
  readonly effects: readonly ({ create: QueueRef; id: string } & NewTask)[];
  /** Ids of the steps that run even if the steps before them fail. */
  readonly always: readonly string[];
}

/** Returns a step of a workflow. With `always`, it runs even if the steps before it fail. */
export function step<P, I = P>(
  queue: Destination<P, I>,
  payload: NoInfer<I>,
  { always, ...options }: TaskOptions & { always?: boolean } = {},
): Steps {
  const id = options.id || newId();
  return { effects: [{ ...options, create: queue, payload, id }], always: always ? [id] : [] };
}

/** Runs steps one after the other. The first may be an array of steps or chains, which run in parallel. */
export function chain(...steps: (Steps | readonly Steps[])[]): Steps {
  const [first = parallel([]), ...later] = steps.map((one) => parallel([one].flat()));
  return later.reduce(then, first);
}

function parallel(parts: readonly Steps[]): Steps {
  return { effects: parts.flatMap((part) => part.effects), always: parts.flatMap((part) => part.always) };
}

function then(earlier: Steps, later: Steps): Steps {
  const parents = new Set(later.effects.map((effect) => effect.parent));
  const [first, ...others] = later.effects.filter(({ id }) => !parents.has(id));
  if (!first || others.length > 0) {
    throw new TypeError("parallel steps must come first in a chain: only one step can wait for a step");
  }
  const needsSuccess = earlier.effects.length > 0 && !later.always.includes(first.id);
  const effects = [
    ...later.effects.map((effect) => (effect === first && needsSuccess ? { ...effect, needsSuccess } : effect)),
    ...earlier.effects.map((effect) => (effect.parent ? effect : { ...effect, parent: first.id })),
  ];
  return { effects, always: [...earlier.always, ...later.always] };
}
