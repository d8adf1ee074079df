// Keeps recent samples of each queue, and derives rates from them.

/** @import { Counter, Metric, QueueId, QueueSample, Sample, Stats } from "./types.js" */
import { MINUTE_MS, queueName } from "./format.js";

// The longest chart, and the minute that its first rate covers.
const HISTORY_MS = 11 * MINUTE_MS;
// The store samples every 15 s. After a longer gap in polling, its history is better than ours.
const HISTORY_GAP_MS = 20_000;

/** @type {Counter[]} */
export const COUNTERS = ["created_total", "completed_total", "failed_total"];

/**
 * Samples by queue name, oldest first. They start with the store's own samples, and each poll adds one.
 * @type {Map<string, Sample[]>}
 */
const histories = new Map();

/** @type {(queue: QueueId) => boolean} */
export function needsHistory(queue) {
  const last = histories.get(queueName(queue))?.at(-1);
  return !last || Date.now() - last.time > HISTORY_GAP_MS;
}

/** @type {(history: Sample[], reported: QueueSample[]) => Sample[]} */
function extend(history, reported) {
  const now = Date.now();
  for (const raw of reported) {
    const previous = history.at(-1);
    const sample = { ...raw, time: now - raw.ago_ms, raw };
    // A queue's counters restart when it is removed and created again. Ours keep rising.
    const hasRestarted = previous && raw.created_total < previous.raw.created_total;
    for (const counter of COUNTERS) {
      const base = previous ? previous[counter] - (hasRestarted ? 0 : previous.raw[counter]) : 0;
      sample[counter] = base + raw[counter];
    }
    // These also restart when the member installs a snapshot.
    for (const counter of /** @type {const} */ (["runs_total", "run_ms_total"])) {
      sample[counter] = previous ? previous[counter] + Math.max(0, raw[counter] - previous.raw[counter]) : 0;
    }
    history.push(sample);
  }
  return history;
}

/** @typedef {QueueId & { stats: Stats, recent?: QueueSample[] }} Sampled */

/**
 * Only the store's own samples have run times.
 * @type {(queue: Sampled) => QueueSample}
 */
const currentSample = ({ stats }) => ({ ...stats, ago_ms: 0, runs_total: 0, run_ms_total: 0 });

/** @type {(queue: Sampled) => Sample[]} */
export function recordSample(queue) {
  const name = queueName(queue);
  const history = needsHistory(queue) ? extend([], queue.recent ?? []) : (histories.get(name) ?? []);
  const kept = extend(history, [currentSample(queue)]).filter(({ time }) => Date.now() - time <= HISTORY_MS);
  histories.set(name, kept);
  return kept;
}

/** @type {(queue: Sampled) => Sample[]} */
export const wholeHistory = (queue) => extend([], [...(queue.recent ?? []), currentSample(queue)]);

/**
 * Interpolates linearly between the two samples around `time`.
 * @type {(history: Sample[], field: Metric, time: number) => number}
 */
export function valueAt(history, field, time) {
  let [low, high] = [0, history.length - 1];
  if (time >= history[high].time) return history[high][field];
  if (time <= history[low].time) return history[low][field];
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (history[middle].time <= time) low = middle;
    else high = middle;
  }
  const [from, to] = [history[low], history[high]];
  return from[field] + ((to[field] - from[field]) * (time - from.time)) / (to.time - from.time);
}

/**
 * The counter's increase in the minute before `time`. Undefined if the history is too short to tell.
 * @type {(history: Sample[], counter: Counter, time?: number) => number | undefined}
 */
export function ratePerMinute(history, counter, time = history[history.length - 1].time) {
  const increase = valueAt(history, counter, time) - valueAt(history, counter, time - MINUTE_MS);
  const covered = time - history[0].time;
  // A history that starts at zero is complete: nothing happened before it.
  if (covered >= MINUTE_MS || history[0].created_total === 0) return increase;
  return increase > 0 ? (increase * MINUTE_MS) / covered : undefined;
}
