// A queue's largest groups and why each waits, followed by those that are paused or have their own limits.

/** @import { Column, Content, Filter, Group, GroupPage, Query, QueueId } from "../types.js" */
import { get } from "../api.js";
import { badge, footnote, muted, section, timestamp } from "../components.js";
import { h } from "../dom.js";
import { number, plural, rateLimit } from "../format.js";
import { PagedList } from "../paged-list.js";
import { queueUrl, resource } from "../urls.js";
import { groupButtons } from "./group-actions.js";

// Of each list, so that the tasks below stay in reach.
const GROUPS_SHOWN = 5;

/** @type {Record<string, [label: string, tone: string]>} */
const WAIT_REASONS = {
  WORKER: ["Waiting for a worker", "neutral"],
  TURN: ["Behind other tasks", "neutral"],
  PAUSE: ["Queue paused", "neutral"],
  QUEUE_LIMIT: ["Queue concurrency limit", "warning"],
  GROUP_LIMIT: ["Group concurrency limit", "warning"],
  RATE: ["Rate limit", "warning"],
};

/** @type {(id: QueueId, query: Query, signal: AbortSignal) => Promise<GroupPage>} */
export const listGroups = ({ namespace, queue }, query, signal) =>
  get(resource(namespace, "queues", queue, "groups"), query, signal);

/** @type {(group: Group) => Content} */
function status({ paused, paused_until_ms, waits_for, waits_until_ms }) {
  if (paused)
    return [badge("Paused", "warning"), muted(" until ", paused_until_ms ? timestamp(paused_until_ms) : "resumed")];
  const reason = WAIT_REASONS[waits_for];
  return reason && [badge(...reason), waits_until_ms && muted(" until ", timestamp(waits_until_ms))];
}

/** @type {(group: Group) => Content} */
function ownLimits({ settings }) {
  const concurrency = settings?.max_concurrency && `Max concurrency ${number(settings.max_concurrency)}`;
  const rate = settings?.rate_limit && `Rate limit ${rateLimit(settings.rate_limit, settings.rate_period_ms)}`;
  return [concurrency, rate].filter(Boolean).join(" · ");
}

/** @type {(group: Group) => boolean} */
const isUnused = (group) => !group.unfinished && !group.paused && !ownLimits(group);

/**
 * A filter by group selects that group alone, even if it has no tasks.
 * @param {QueueId} id
 * @param {Filter} filter
 * @param {AbortSignal} signal
 */
export function groupList(id, filter, signal) {
  /** @type {GroupPage} */
  let largest;

  /** @param {Query} paging */
  async function fetchPage(paging) {
    const isFirst = !paging.page_token;
    if (isFirst) largest = await listGroups(id, { group: filter.group, page_size: GROUPS_SHOWN }, signal);
    if (filter.group) return { items: largest.groups, next: "" };
    const page = await listGroups(
      id,
      { overridden: true, ...(isFirst ? { page_size: GROUPS_SHOWN } : paging) },
      signal,
    );
    const others = page.groups.filter(({ group }) => !largest.groups.some((large) => large.group === group));
    return { items: isFirst ? [...largest.groups, ...others] : others, next: page.next_page_token };
  }
  const list = new PagedList("groups", fetchPage, () => true);

  /** @type {Column<Group>[]} */
  const columns = [
    ["Group", "", ({ group }) => h("a", { href: queueUrl(id, { ...filter, group }) }, group)],
    ["Unfinished", "number", ({ unfinished }) => number(unfinished)],
    ["Available", "number wider", ({ available }) => number(available)],
    ["Running", "number wide", ({ running }) => number(running)],
    ["Why it waits", "stacked text", status],
    ["Own limits", "stacked text", ownLimits],
    ["Actions", "stacked", (group) => groupButtons(id, group, signal)],
  ];

  const render = () =>
    list.items?.[0] &&
    section(
      "Groups",
      list.render(columns, ({ group }) => group, ""),
      filter.group &&
        isUnused(list.items[0]) &&
        footnote("This group has no unfinished tasks, no pause and no limits. Check its name."),
      !filter.group &&
        largest.active_groups > GROUPS_SHOWN &&
        footnote(
          `The ${GROUPS_SHOWN} largest of ${plural(largest.active_groups, "group")}, and those that are paused or `,
          "have their own limits. Filter by group to find another.",
        ),
    );

  return { load: () => list.load(), render };
}
