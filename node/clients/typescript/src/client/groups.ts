import { integer, toFields } from "../protocol/codec.js";
import { inGivenNames } from "../protocol/names.js";
import * as v1 from "../protocol/v1.js";
import { nameOf, type QueueRef } from "../queue.js";
import { path } from "../transport/transport.js";
import type { CallOptions } from "./base.js";
import { QueueCalls } from "./queues.js";

/** The calls on one group of a queue, such as a tenant. They require feature level 9. */
export class GroupCalls extends QueueCalls {
  /**
   * Lists a queue's 100 largest groups, or only `group`. With `overridden`, lists all that have their own limits or are
   * paused, sorted by name.
   */
  async *groups(
    queue: QueueRef,
    { group, overridden, signal }: { group?: string; overridden?: boolean } & CallOptions = {},
  ): AsyncGenerator<v1.Group, void> {
    for await (const page of this.pages<{ groups: v1.GroupJson[] }>(pathOf(queue), { group, overridden }, { signal })) {
      yield* page.groups.map(v1.decodeGroup);
    }
  }

  /** Replaces a group's limits. For one that is not given, the queue's limit per group applies. */
  async setGroup(
    queue: QueueRef,
    group: string,
    { signal, ...limits }: Partial<v1.GroupLimits> & CallOptions,
  ): Promise<v1.Group> {
    const body = { group, limits: toFields(limits, v1.GROUP_LIMITS_FIELDS) };
    const sent = this.post<v1.GroupJson>(`${pathOf(queue)}:set`, body, { signal });
    return v1.decodeGroup(await sent.catch(inGivenNames([limits], v1.GROUP_LIMITS_EARLIER_NAMES)));
  }

  /** Stops delivering a group's tasks for `durationMs`, or until it is resumed. */
  async pauseGroup(
    queue: QueueRef,
    group: string,
    { durationMs, signal }: { durationMs?: number } & CallOptions = {},
  ): Promise<v1.Group> {
    // The store would take a computed 0 to mean forever.
    const body = { group, duration_ms: durationMs === undefined ? 0 : integer("durationMs", Math.max(durationMs, 1)) };
    return v1.decodeGroup(await this.post(`${pathOf(queue)}:pause`, body, { signal }));
  }

  /** Resumes a paused group. */
  async resumeGroup(queue: QueueRef, group: string, call: CallOptions = {}): Promise<v1.Group> {
    return v1.decodeGroup(await this.post(`${pathOf(queue)}:resume`, { group }, call));
  }
}

function pathOf(queue: QueueRef): string {
  return path`/queues/${nameOf(queue)}/groups`;
}
