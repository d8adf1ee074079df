// Finds the queues whose groups are paused or rate-limited, for the overview.

/** @import { Content, Group, ListedQueue, QueueId } from "../types.js" */
import { badge } from "../components.js";
import { number, queueName } from "../format.js";
import { listGroups } from "./groups.js";

// Each queue takes a scan of its groups.
const QUEUES_MAX = 20;
const GROUPS_MAX = 100;

/**
 * The largest groups, and those with a pause or their own limits.
 * @type {(id: QueueId, signal: AbortSignal) => Promise<{ groups: Group[], isPartial: boolean }>}
 */
async function readGroups(id, signal) {
  const { groups, active_groups } = await listGroups(id, { page_size: GROUPS_MAX }, signal);
  if (active_groups <= GROUPS_MAX) return { groups, isPartial: false };
  const overridden = await listGroups(id, { overridden: true, page_size: GROUPS_MAX }, signal);
  const others = overridden.groups.filter((one) => one.unfinished && !groups.some(({ group }) => group === one.group));
  return { groups: [...groups, ...others], isPartial: true };
}

/** @type {(queue: ListedQueue) => number} */
const backlog = ({ stats }) => stats.available + stats.retryable;

/** @param {AbortSignal} signal */
export function heldGroups(signal) {
  /** @type {Map<string, { paused: number, limited: number, isPartial: boolean }>} */
  let byQueue = new Map();

  /** @param {ListedQueue[]} queues */
  async function load(queues) {
    const longest = queues.filter(backlog).sort((a, b) => backlog(b) - backlog(a));
    /** @type {typeof byQueue} */
    const found = new Map();
    for (const queue of longest.slice(0, QUEUES_MAX)) {
      const { groups, isPartial } = await readGroups(queue, signal);
      const paused = groups.filter(({ paused }) => paused).length;
      const limited = groups.filter(({ waits_for }) => waits_for === "RATE").length;
      found.set(queueName(queue), { paused, limited, isPartial });
    }
    byQueue = found;
  }

  /** @type {(id: QueueId) => Content} */
  function badges(id) {
    const { paused = 0, limited = 0, isPartial } = byQueue.get(queueName(id)) ?? {};
    /** @type {(count: number, state: string) => Content} */
    const counted = (count, state) =>
      count > 0 &&
      badge(`${number(count)}${isPartial ? "+ groups" : count > 1 ? " groups" : " group"} ${state}`, "warning");
    return [counted(paused, "paused"), counted(limited, "rate-limited")];
  }

  return { load, badges };
}
