import { StoreError } from "../errors.js";
import { toFields } from "../protocol/codec.js";
import * as v1 from "../protocol/v1.js";
import { wholeQueue, type QueueRef } from "../queue.js";
import { path } from "../transport/transport.js";
import type { CallOptions, DeleteOptions } from "./base.js";
import { decodeListedQueue, decodeQueue, type ListedQueue, type QueueInfo, type QueueSettings } from "./settings.js";
import { TaskCalls } from "./tasks.js";

/** The calls on whole queues. They reject a typed queue that has a kind. */
export class QueueCalls extends TaskCalls {
  /** Returns a queue's settings and task counts. One that does not exist is reported as empty. */
  async queue(queue: QueueRef, { signal }: CallOptions = {}): Promise<QueueInfo> {
    return decodeQueue(await this.transport.send({ method: "GET", path: path`/queues/${wholeQueue(queue)}`, signal }));
  }

  /** Returns a queue's task counts by state, and its cumulative counters. */
  async stats(queue: QueueRef, { signal }: CallOptions = {}): Promise<v1.QueueStatsResponse> {
    const request = { path: path`/queues/${wholeQueue(queue)}/stats`, signal };
    return v1.decodeQueueStatsResponse(await this.transport.send({ method: "GET", ...request }));
  }

  /** Lists the queues with this name prefix, sorted by name. */
  async *queues(prefix = "", call: CallOptions = {}): AsyncGenerator<ListedQueue, void> {
    for await (const page of this.pages<{ queues: v1.ListedQueueJson[] }>("/queues", { prefix }, call)) {
      yield* page.queues.map(decodeListedQueue);
    }
  }

  /** Updates the given settings atomically, and keeps the others. `null` restores a default, and 0 is an error. */
  async setQueue(queue: QueueRef, { signal, ...settings }: Partial<QueueSettings> & CallOptions): Promise<QueueInfo> {
    const request = { path: path`/queues/${wholeQueue(queue)}`, body: toFields(settings, v1.QUEUE_SETTINGS_FIELDS) };
    return decodeQueue(await this.transport.send({ method: "PATCH", ...request, signal }));
  }

  /** Stops delivering a queue's tasks. Running tasks continue, and new ones are accepted. */
  async pause(queue: QueueRef, call: CallOptions = {}): Promise<QueueInfo> {
    return decodeQueue(await this.post(path`/queues/${wholeQueue(queue)}:pause`, {}, call));
  }

  /** Resumes a paused queue. */
  async resume(queue: QueueRef, call: CallOptions = {}): Promise<QueueInfo> {
    return decodeQueue(await this.post(path`/queues/${wholeQueue(queue)}:resume`, {}, call));
  }

  /**
   * Deletes a queue, its settings and its finished tasks. `withTasks` deletes unfinished tasks too.
   *
   * Throws `WRONG_STATE` if unfinished tasks remain without `withTasks`, or if the queue stops shrinking.
   */
  async deleteQueue(
    queue: QueueRef,
    { withTasks, force, signal }: { withTasks?: boolean } & DeleteOptions = {},
  ): Promise<void> {
    const name = wholeQueue(queue);
    const request = { path: path`/queues/${name}`, query: { with_tasks: withTasks, force }, signal };
    for (let previous = Infinity; ;) {
      const { stats, paused, settings } = decodeQueue(await this.transport.send({ method: "DELETE", ...request }));
      const unfinished = stats.pending + stats.scheduled + stats.available + stats.running + stats.retryable;
      const remaining = unfinished + stats.completed + stats.discarded + stats.cancelled;
      // The store clears the settings last, so they can outlive the last task.
      if (remaining === 0 && !paused && !Object.values(settings).some(Boolean)) return;
      if (remaining >= previous) {
        const leftover = remaining > 0 ? `${remaining} tasks` : "its settings";
        const detail = `queue ${name} was not deleted: ${leftover} remain; stop its producers and try again`;
        throw new StoreError("WRONG_STATE", detail, { queue: name });
      }
      previous = remaining;
    }
  }
}
