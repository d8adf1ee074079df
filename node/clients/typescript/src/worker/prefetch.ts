import { CLAIM_TASKS_MAX } from "../protocol/v1.js";

/** Prefetch the tasks expected to start within this time, or within two round trips if that is longer. */
const HORIZON_MS = 50;
/** One full claim can run while the next is in flight. */
const PREFETCH_MAX = 2 * CLAIM_TASKS_MAX;

/** Decides how many tasks to claim beyond the free slots. With short tasks, this keeps slots busy and claims few. */
export class Prefetch {
  #size = 0;
  #ended = 0;
  #since = 0;

  /** Returns how many tasks to claim, or 0 to wait for more to finish. */
  capacity(freeSlots: number, waiting: number): number {
    const capacity = freeSlots + this.#size - waiting;
    return capacity > this.#size / 2 ? Math.min(capacity, CLAIM_TASKS_MAX) : 0;
  }

  /** Counts a finished task. */
  ended(): void {
    this.#ended++;
  }

  /** Sizes the prefetch by the recent throughput. A claim that drained the queue turns prefetching off. */
  claimed(isFull: boolean, sentAt: number, now: number): void {
    const expected = (this.#ended * Math.max(HORIZON_MS, 2 * (now - sentAt))) / Math.max(now - this.#since, 1);
    this.#size = isFull ? Math.min(Math.floor(expected), PREFETCH_MAX) : 0;
    this.#ended = 0;
    this.#since = now;
  }

  /** Stops prefetching, because tasks have become slower. */
  reset(): void {
    this.#size = this.#ended = 0;
  }
}
