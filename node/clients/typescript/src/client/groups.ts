import { lifetime, rejectUnknown, toFields, toFilter } from "../protocol/codec.js";
import * as v1 from "../protocol/v1.js";
import { wholeQueue, type QueueRef } from "../queue.js";
import { path } from "../transport/transport.js";
import type { CallOptions } from "./base.js";
import { QueueCalls } from "./queues.js";
import { decodeGroup, type Group, type GroupSettings } from "./settings.js";

/** The calls on one group of a queue, such as a tenant. */
export class GroupCalls extends QueueCalls {
  /**
   * Lists a queue's 100 largest groups, or only `group`. With `overridden`, lists all that have their own limits or are
   * paused, sorted by name.
   */
  async *groups(
    queue: QueueRef,
    { overridden, signal, ...filter }: { group?: string; overridden?: boolean } & CallOptions = {},
  ): AsyncGenerator<Group, void> {
    const query = { ...toFilter(filter, { group: "group" }), overridden };
    for await (const page of this.pages<{ groups: v1.GroupJson[] }>(pathOf(queue), query, { signal })) {
      yield* page.groups.map(decodeGroup);
    }
  }

  /** Updates the given limits atomically, and keeps the others. `null` restores the queue's, and 0 is an error. */
  async setGroup(
    queue: QueueRef,
    group: string,
    { signal, ...settings }: Partial<GroupSettings> & CallOptions,
  ): Promise<Group> {
    const body = { group, settings: toFields(settings, v1.GROUP_SETTINGS_FIELDS) };
    return decodeGroup(await this.post(`${pathOf(queue)}:update`, body, { signal }));
  }

  /** Stops delivering a group's tasks for `durationMs`, or until it is resumed. */
  async pauseGroup(
    queue: QueueRef,
    group: string,
    { durationMs, signal, ...rest }: { durationMs?: number } & CallOptions = {},
  ): Promise<Group> {
    rejectUnknown(rest);
    const body = { group, duration_ms: lifetime("durationMs", durationMs) };
    return decodeGroup(await this.post(`${pathOf(queue)}:pause`, body, { signal }));
  }

  /** Resumes a paused group. */
  async resumeGroup(queue: QueueRef, group: string, call: CallOptions = {}): Promise<Group> {
    return decodeGroup(await this.post(`${pathOf(queue)}:resume`, { group }, call));
  }
}

function pathOf(queue: QueueRef): string {
  return path`/queues/${wholeQueue(queue)}/groups`;
}
