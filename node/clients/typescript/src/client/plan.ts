import { batches, batchesOfGroups } from "../protocol/batches.js";
import type { EncodedTask } from "../task.js";

/** How to split new tasks into requests. */
export interface CreatePlan {
  readonly requests: EncodedTask[][];
  /** Tasks to delay until after the last request, so that their parents wait for all children. */
  readonly held: EncodedTask[];
}

const hasStart = (task: EncodedTask) => Boolean(task.body.not_before_ms || task.body.delay_ms);

/**
 * A parent accepts children from later requests only while it has an unfinished child. So each parent is sent with
 * its first child, which is held back if more children follow in later requests.
 */
export function planCreate(tasks: readonly EncodedTask[]): CreatePlan {
  const inOrder = batches(tasks);
  const children = Map.groupBy(
    tasks.filter((task) => task.body.parent),
    (task) => task.body.parent,
  );
  if (inOrder.length <= 1 || children.size === 0) return { requests: inOrder, held: [] };

  // A task with its own start time cannot be held back, so prefer another child.
  const firstOf = (siblings: EncodedTask[] = []) => siblings.find((child) => !hasStart(child)) ?? siblings[0];
  const chainOf = new Map<EncodedTask | undefined, EncodedTask[]>();
  const chains = tasks.map((task) => {
    const chain: EncodedTask[] = [];
    for (let next: EncodedTask | undefined = task; next && !chainOf.has(next); next = firstOf(children.get(next.id))) {
      chain.push(next);
      chainOf.set(next, chain);
    }
    return chain;
  });
  const requests = batchesOfGroups(chains);
  const requestOf = new Map(requests.flatMap((request) => request.map((task) => [task, request] as const)));
  const held = new Set<EncodedTask>();
  for (const siblings of children.values()) {
    const last = chainOf.get(firstOf(siblings))?.at(-1);
    const spansRequests = new Set(siblings.map((child) => requestOf.get(child))).size > 1;
    if (last && spansRequests && !hasStart(last)) held.add(last);
  }
  return { requests, held: [...held] };
}
