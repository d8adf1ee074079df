// All queues, and the store's members.

/** @import { Column, Content, Handler, Route, View } from "../types.js" */
/** @import { Counter, ListedQueue, Member, Query, Sample, State, Stats } from "../types.js" */
import { API_PAGE_MAX, distinctQueues, get, getPage, listAll, listNamespaces, listQueues } from "../api.js";
import { chartPanel } from "../chart-panel.js";
import { sparkline } from "../charts.js";
import {
  badge,
  button,
  details,
  footnote,
  heading,
  muted,
  partialNote,
  queueLink,
  section,
  table,
  textField,
  timestamp,
} from "../components.js";
import { h } from "../dom.js";
import { age, number, plural, queueName } from "../format.js";
import { needsHistory, ratePerMinute, recordSample } from "../history.js";
import { redraw, refresh } from "../live.js";
import { heldGroups } from "../queue/held-groups.js";
import { queueBadges } from "../queue/settings.js";
import { seesOnlySome } from "../session.js";
import { FAILED, STATES, countOf, sum } from "../states.js";
import { queryString, queueUrl, viewUrl } from "../urls.js";

/** @typedef {ListedQueue & { history: Sample[] }} Row */

const QUEUES_STEP = 200;

/** @type {(state: State, count: number) => string | false} */
const alarmTone = (state, count) => count > 0 && FAILED.includes(state) && STATES[state][1];

/**
 * The states that show at a glance whether queues are healthy.
 * @type {(allStats: Stats[]) => Content}
 */
function summary(allStats) {
  const tiles = /** @type {State[]} */ (["AVAILABLE", "RUNNING", ...FAILED]).map((state) => {
    const count = sum(allStats, (stats) => countOf(stats, state));
    return [STATES[state][0], h("span", { class: alarmTone(state, count) }, number(count))];
  });
  return details(tiles, "tiles");
}

/** @type {(state: State, style: string) => Column<Row>} */
function countColumn(state, style) {
  /** @type {(row: Row) => Content} */
  const cellOf = ({ namespace, queue, stats }) => {
    const count = countOf(stats, state);
    if (count === 0) return muted("0");
    const href = queueUrl({ namespace, queue }, { state });
    return h("a", { href, class: `count ${alarmTone(state, count) || ""}` }, number(count));
  };
  return [STATES[state][0], style, cellOf];
}

/** @type {(label: string, counter: Counter) => Column<Row>} */
function rateColumn(label, counter) {
  /** @type {(row: Row) => Content} */
  const cellOf = ({ history }) => {
    const rate = ratePerMinute(history, counter);
    return rate && rate > 0 ? number(Math.max(1, Math.round(rate))) : muted(rate === 0 ? "0" : "–");
  };
  return [label, "number wider", cellOf];
}

/**
 * The store leaves out the tasks of groups that are paused, rate-limited or blocked.
 * @type {(row: Row) => Content}
 */
const oldest = ({ stats }) =>
  stats.oldest_available_ms ? age(stats.oldest_available_ms) : muted(stats.available ? "Blocked" : "–");

/** @type {(groupBadges: (row: Row) => Content) => Column<Row>[]} */
const queueColumns = (groupBadges) => [
  ["Queue", "", (row) => [queueLink(row), queueBadges(row.paused, row.stats, row, row.no_worker), groupBadges(row)]],
  countColumn("AVAILABLE", "number"),
  countColumn("RUNNING", "number wide"),
  countColumn("RETRYABLE", "number"),
  countColumn("DISCARDED", "number"),
  ["Oldest", "number wide", oldest],
  rateColumn("Created/min", "created_total"),
  rateColumn("Completed/min", "completed_total"),
  rateColumn("Failed/min", "failed_total"),
  ["Backlog", "wide", ({ history }) => sparkline(history)],
];

/**
 * By column. The greatest goes first, and ties stay in the order of their names.
 * @type {Map<string, (row: Row) => number>}
 */
const SORT_KEYS = new Map([
  ["Queue", () => 0],
  ["Available", (/** @type {Row} */ { stats }) => stats.available],
  ["Running", ({ stats }) => stats.running],
  ["Retrying", ({ stats }) => stats.retryable],
  ["Dead-lettered", ({ stats }) => stats.discarded],
  ["Oldest", ({ stats }) => stats.oldest_available_ms],
  ["Created/min", ({ history }) => ratePerMinute(history, "created_total") ?? 0],
  ["Completed/min", ({ history }) => ratePerMinute(history, "completed_total") ?? 0],
  ["Failed/min", ({ history }) => ratePerMinute(history, "failed_total") ?? 0],
]);

/** @type {(member: Member) => Content} */
function memberStatus(member) {
  if (!member.answers) return badge("Unreachable", "danger");
  if (member.disk_high_water) return badge("Disk nearly full", "danger");
  if (!member.ready) return badge("Not ready", "danger");
  if (!member.votes) return badge("Learner", "info");
  return member.leads ? badge("Leader", "success") : badge("Follower", "neutral");
}

/** @type {Column<Member>[]} */
const MEMBER_COLUMNS = [
  // The first label of a DNS name, or a whole IP address.
  ["Member", "", ({ name }) => (/^[\d.:]+$/.test(name) ? name : name.split(".")[0])],
  ["Status", "", memberStatus],
  ["Version", "wide", ({ version }) => version],
  ["Applied index", "number", (member) => member.answers && number(member.applied_index)],
];

/** @type {(route: Route) => View} */
export function overviewView({ query, signal }) {
  let [filter, pageSize] = [query.get("prefix") ?? "", QUEUES_STEP];
  let [hasMore, emptyText] = [false, ""];
  /** @type {Row[] | undefined} */
  let queues;
  /** @type {Member[] | undefined} */
  let members;
  /**
   * Of all queues that match, also those beyond the rows.
   * @type {Stats[]}
   */
  let allStats = [];
  /** @type {string[] | undefined} */
  let namespaces;
  let order = query.get("sort") ?? "Queue";
  const charts = chartPanel();
  const groups = heldGroups(signal);
  let queuesLoaded = Promise.resolve();

  const updateUrl = () =>
    history.replaceState(null, "", viewUrl() + queryString({ prefix: filter, sort: order !== "Queue" && order }));

  /** @type {(column: Column<Row>) => Column<Row>} */
  function sortable([label, style, cellOf]) {
    if (typeof label !== "string" || !SORT_KEYS.has(label)) return [label, style, cellOf];
    const onclick = () => {
      order = label;
      updateUrl();
      redraw();
    };
    return [h("button", { class: "sort", "aria-pressed": String(order === label), onclick }, label), style, cellOf];
  }

  /** @type {(queues: Row[]) => Row[]} */
  function sorted(queues) {
    const keyOf = SORT_KEYS.get(order) ?? (() => 0);
    return [...queues].sort((a, b) => keyOf(b) - keyOf(a));
  }

  /**
   * A text without a slash is the start of a queue's name, or a namespace.
   * @type {(typed: string) => Promise<Query[]>}
   */
  async function scopesOf(typed) {
    const [prefix, namespace] = typed.split("/").reverse();
    if (!typed || namespace !== undefined) return [{ namespace, prefix }];
    namespaces ??= await listNamespaces();
    return namespaces.includes(typed) ? [{ namespace: typed }, { prefix }] : [{ prefix }];
  }

  /** @type {(scopes: Query[]) => Promise<ListedQueue[]>} */
  async function listAllQueues(scopes) {
    const lists = scopes.map((scope) => listAll((paging) => getPage("", "queues", { ...scope, ...paging }, signal)));
    return distinctQueues((await Promise.all(lists)).flat());
  }

  async function loadQueues() {
    const typed = filter;
    const scopes = (await scopesOf(typed)).map((scope) => ({ ...scope, page_size: pageSize }));
    let page = await listQueues(scopes, { recent: !queues });
    if (queues && page.items.some(needsHistory)) page = await listQueues(scopes, { recent: true });
    allStats = (page.hasMore ? await listAllQueues(scopes) : page.items).map(({ stats }) => stats);
    queues = page.items.map((queue) => ({ ...queue, history: recordSample(queue) }));
    hasMore = page.hasMore;
    emptyText = typed ? `No queue starts with ${typed}.` : "No queues yet. A queue is created on first use.";
    await charts.load(scopes);
  }

  /** @type {Handler} */
  const setFilter = ({ target }) => {
    filter = /** @type {HTMLInputElement} */ (target).value.trim();
    updateUrl();
    refresh();
  };
  const showMore = () => {
    pageSize += QUEUES_STEP;
    refresh();
  };

  async function loadMembers() {
    /** @type {{ members: Member[] }} */
    const response = await get("members");
    members = response.members;
  }

  /** @type {(members: Member[]) => Content} */
  function renderMembers(members) {
    const backup = Math.max(...members.map((member) => member.backup_ms));
    const note = backup ? ["Backed up to ", timestamp(backup), "."] : "No backup since the members started.";
    return section(
      "Members",
      table("members", MEMBER_COLUMNS, members, ({ id }) => String(id)),
      footnote(note),
    );
  }

  return {
    title: "Queues",
    async load() {
      // Members respond even without a leader, which is when they matter most.
      queuesLoaded = loadQueues();
      const results = await Promise.allSettled([queuesLoaded, loadMembers()]);
      const failure = results.find((result) => result.status === "rejected");
      if (failure) throw failure.reason;
    },
    // `load` reports an outage. A scan's error would outlast it, because scans back off.
    scans: [() => queuesLoaded.then(() => groups.load(queues ?? [])).catch(() => {})],
    render: () => [
      heading(
        "Queues",
        [],
        textField("Filter", { value: filter, placeholder: "Queue or namespace", oninput: setFilter }),
      ),
      queues?.[0] && [summary(allStats), charts.render(queues.map(({ history }) => history))],
      table("queues", queueColumns(groups.badges).map(sortable), queues && sorted(queues), queueName, emptyText),
      queues &&
        hasMore &&
        footnote(
          `The table and the charts cover ${number(queues.length)} of ${plural(allStats.length, "queue")}. `,
          "Use the filter to find others.",
        ),
      queues && seesOnlySome("queues") && partialNote("queues"),
      hasMore && pageSize < API_PAGE_MAX && button("Show more queues", showMore, "more"),
      members && renderMembers(members),
    ],
  };
}
