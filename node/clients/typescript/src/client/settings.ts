// Queue settings and group limits. The store reports an unset one as 0, but an update resets it with `null`.

import * as v1 from "../protocol/v1.js";

type Nullable<T> = { [Key in keyof T]: T[Key] extends number ? number | null : T[Key] };

/** `null` is the default, which is unlimited unless stated otherwise. */
export type QueueSettings = Nullable<v1.QueueSettings>;

/** The limits of one group. With `null`, the queue's limit per group applies. */
export type GroupSettings = Nullable<v1.GroupSettings>;

export interface QueueInfo extends Omit<v1.Queue, "settings"> {
  settings: QueueSettings;
}

export interface ListedQueue
  extends Omit<v1.ListedQueue, "maxLength" | "maxBytes">, Pick<QueueSettings, "maxLength" | "maxBytes"> {}

export interface Group extends Omit<v1.Group, "settings"> {
  /** The group's own limits. */
  settings: GroupSettings;
}

export function decodeQueue(json: v1.QueueJson): QueueInfo {
  const queue = v1.decodeQueue(json);
  return { ...queue, settings: withNulls(queue.settings) };
}

export function decodeListedQueue(json: v1.ListedQueueJson): ListedQueue {
  const { maxLength, maxBytes, ...queue } = v1.decodeListedQueue(json);
  return { ...queue, ...withNulls({ maxLength, maxBytes }) };
}

export function decodeGroup(json: v1.GroupJson): Group {
  const group = v1.decodeGroup(json);
  return { ...group, settings: withNulls(group.settings) };
}

function withNulls<T extends object>(settings: T): Nullable<T> {
  const entries = Object.entries(settings).map(([name, value]: [string, unknown]) => [
    name,
    value === 0 ? null : value,
  ]);
  return Object.fromEntries(entries) as Nullable<T>;
}
