// The web UI. Each view polls the HTTP API in `load` and builds its DOM in `render`; the router at the end of this file
// runs one view at a time. User data only ever becomes text nodes and attribute values, never markup.

const MINUTE_MS = 60_000;
const REFRESH_MS = 3_000;
// Charts use the shortest of these spans that fits their history.
const CHART_SPANS_MS = [1, 2, 4, 10].map((minutes) => minutes * MINUTE_MS);
const CHART_STEPS = 60;
// The store samples every 15 s. After a longer gap in polling, its history is better than ours.
const HISTORY_GAP_MS = 20_000;
const API_PAGE_MAX = 1_000;
const QUEUES_STEP = 200;
const ROWS_STEP = 50;
const RUNNING_ROWS_MAX = 200;
const NAMESPACE_LINKS_MAX = 20;
const PREVIEW_LENGTH = 120;
// Longer values are truncated to keep the browser responsive, and offered as a download.
const TEXT_MAX = 50_000;
// The same threshold as the alert on queue limits.
const USAGE_WARNING = 0.8;

// Label and colour of each task state.
const STATES = {
  PENDING: ["Pending", "neutral"],
  SCHEDULED: ["Scheduled", "neutral"],
  AVAILABLE: ["Available", "neutral"],
  RUNNING: ["Running", "info"],
  RETRYABLE: ["Retrying", "warning"],
  COMPLETED: ["Completed", "success"],
  DISCARDED: ["Dead-lettered", "danger"],
  CANCELLED: ["Cancelled", "neutral"],
};
const UNFINISHED = ["PENDING", "SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE"];
const RETRIABLE = ["DISCARDED", "CANCELLED"];

// ---- DOM ----

const byId = (id) => document.getElementById(id);

const SVG_TAGS = ["svg", "polyline", "polygon", "line", "rect", "text"];
const HANDLERS = ["onclick", "onsubmit", "oninput", "onpointermove", "onpointerleave"];

// Children may be nested arrays. Falsy children and attributes are skipped, so `condition && value` works for both.
function h(tag, attributes = {}, ...children) {
  const element = SVG_TAGS.includes(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (value) element.setAttribute(name, value);
  }
  element.append(...children.flat(Infinity).filter(Boolean));
  return element;
}

// Updates the children of `target` in place to match `source`, which preserves focus, selection and typed text.
function patch(target, source) {
  const key = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;
  const wanted = [...source.childNodes];
  const reusable = new Map(wanted.map((node) => [key(node), []]));
  for (const node of target.childNodes) reusable.get(key(node))?.push(node);
  const nodes = wanted.map((node) => {
    const old = reusable.get(key(node)).shift();
    if (old) patchNode(old, node);
    return old ?? node;
  });
  const kept = new Set(nodes);
  [...target.childNodes].filter((node) => !kept.has(node)).forEach((node) => node.remove());
  let next = target.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else target.insertBefore(node, next);
  }
}

function patchNode(old, node) {
  if (old instanceof Text) {
    if (old.data !== node.data) old.data = node.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of HANDLERS) old[name] = node[name];
  patch(old, node);
}

// ---- HTTP API ----

const TOKEN_KEY = "taskstore-token";

const path = (...parts) => parts.map(encodeURIComponent).join("/");
const resource = (...parts) => `namespaces/${path(...parts)}`;
const get = (route, query) => request(route, query);
const post = (route, body = {}) => request(route, {}, { method: "POST", body: JSON.stringify(body) });

async function request(route, query = {}, options = {}) {
  const url = new URL(`../v1/${route}`, document.baseURI);
  Object.entries(query).forEach(([name, value]) => value && url.searchParams.set(name, value));
  // Tokens are only accepted and sent over HTTPS or loopback.
  const token = isSecureContext && sessionStorage.getItem(TOKEN_KEY);
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(url, { cache: "no-store", headers, ...options }).catch(() => {
    throw new Error("Cannot reach the store.");
  });
  if (response.ok) return response.json();
  const problem = await response.json().catch(() => ({}));
  let message = problem.detail ?? `The store returned HTTP ${response.status}.`;
  if (response.status === 401) {
    byId("sign-in").hidden = !isSecureContext;
    if (!isSecureContext) message += " Open the web UI over HTTPS to sign in.";
  }
  throw Object.assign(new Error(message), { reason: problem.reason });
}

// Stores have no list of namespaces, so this returns those that have a queue.
async function listNamespaces() {
  const { queues } = await get("queues", { page_size: API_PAGE_MAX });
  return [...new Set(queues.map((queue) => queue.namespace))];
}

// A list that grows page by page. With `live` it also refreshes, but only while it takes a single request: a longer
// list would shift under the reader, and make the store scan it on every poll.
function pagedList(route, field, query, { live }) {
  const navigation = currentNavigation;
  let [next, requests, wantsMore] = ["", 0, false];
  const list = {
    async load() {
      const restart = !list.items || (live && requests === 1 && !next);
      if (!restart && !wantsMore) return;
      let [page, count] = [{ next_page_token: restart ? "" : next }, restart ? 0 : requests];
      // A filtered page can be empty even though more items follow.
      do {
        page = await get(route, { ...query, page_size: ROWS_STEP, page_token: page.next_page_token });
        count += 1;
      } while (page[field].length === 0 && page.next_page_token && navigation === currentNavigation);
      list.items = restart ? page[field] : [...list.items, ...page[field]];
      [next, requests, wantsMore] = [page.next_page_token, count, false];
    },
    render(columns, keyOf, empty) {
      const showMore = () => {
        wantsMore = true;
        refresh();
      };
      return [table(field, columns, list.items, keyOf, empty), next && button(`Show more ${field}`, showMore, "more")];
    },
  };
  return list;
}

// ---- Formatting ----

const number = (value) => value.toLocaleString("en");
const compact = (value) => value.toLocaleString("en", { notation: "compact" });
const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
const sum = (items, valueOf) => items.reduce((total, item) => total + valueOf(item), 0);
const fieldLabel = (name) => name[0].toUpperCase() + name.slice(1).replace("_ms", "").replaceAll("_", " ");
const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
const preview = (text) => (text.length > PREVIEW_LENGTH ? `${text.slice(0, PREVIEW_LENGTH)}…` : text);

const TIME_UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1_000], ["ms", 1]];

// Exact, for settings: "1 min 30 s".
function duration(ms) {
  const parts = TIME_UNITS.map(([unit, size], index) => {
    const count = Math.floor((ms % (TIME_UNITS[index - 1]?.[1] ?? Infinity)) / size);
    return count && `${number(count)} ${unit}`;
  });
  return parts.filter(Boolean).join(" ") || "0 s";
}

// Rounded down to one unit, for elapsed time: "1 min".
function age(ms) {
  const [, size] = TIME_UNITS.find(([, size]) => Math.max(ms, 1_000) >= size);
  return duration(Math.max(0, ms - (ms % size)));
}

function byteSize(bytes) {
  const exponent = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const value = (bytes / 1024 ** exponent).toLocaleString("en", { maximumFractionDigits: 1 });
  return `${value} ${["B", "KiB", "MiB", "GiB", "TiB"][exponent]}`;
}

function timestamp(ms) {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return `${number(ms)} ms after 1970`;
  const text = date.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
  return h("time", { datetime: date.toISOString() }, text);
}

// Returns undefined if the bytes are not UTF-8.
function decodeText(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

// Indents JSON and returns other text unchanged. It works on tokens, because JSON.stringify would round large numbers.
function indentJson(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  const tokens = text.match(/"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  let [out, depth] = ["", 0];
  const newline = () => "\n" + "  ".repeat(depth);
  tokens.forEach((token, index) => {
    if ("]}".includes(token)) {
      depth -= 1;
      out += "[{".includes(tokens[index - 1]) ? token : newline() + token;
      return;
    }
    if (index > 0 && "[{,".includes(tokens[index - 1])) out += newline();
    out += token === ":" ? ": " : token;
    if ("[{".includes(token)) depth += 1;
  });
  return out;
}

// ---- Components ----

const link = (text, ...route) => h("a", { href: `#/${path(...route)}` }, text);
const queueName = ({ namespace, queue }) => `${namespace}/${queue}`;
const queueLink = (item) => link(queueName(item), "queues", item.namespace, item.queue);
const taskLink = (namespace, id) => link(id, "tasks", namespace, id);
const muted = (...text) => h("span", { class: "muted" }, text);
const badge = (text, tone) => [" ", h("span", { class: `badge ${tone}` }, text)];
const stateBadge = (state) => badge(...(STATES[state] ?? [state, "neutral"]));
const countOf = (stats, ...states) => sum(states, (state) => stats[state.toLowerCase()] ?? 0);
const section = (title, ...content) => h("section", { "data-key": title }, h("h2", {}, title), content);
const breadcrumb = (...content) => h("p", { class: "breadcrumb" }, content);
const footnote = (...text) => h("p", { class: "footnote" }, text);

function button(label, run, style) {
  return h("button", { type: "button", class: style, "data-key": label, onclick: action(run) }, label);
}

function heading(title, badges, ...controls) {
  const titles = h("div", {}, h("h1", { id: "title", tabindex: "-1" }, title), badges);
  return h("div", { class: "heading" }, titles, h("div", { class: "controls" }, controls));
}

function textField(label, attributes) {
  const input = h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return h("label", {}, label, " ", input);
}

// Each item is [content, route, isCurrent].
function tabs(label, items) {
  const links = items.map(([content, route, isCurrent]) =>
    h("a", { href: `#/${path(...route)}`, "aria-current": isCurrent && "page" }, content),
  );
  return h("nav", { class: "tabs", "aria-label": label }, links);
}

// Each column is [label, class, cellOf]. Class `wide` hides it on small screens. `rows` is undefined until loaded.
function table(name, columns, rows, keyOf, empty) {
  if (!rows) return undefined;
  if (rows.length === 0) return h("p", { class: "card empty" }, empty);
  const head = columns.map(([label, style]) => h("th", { scope: "col", class: style }, label));
  const body = rows.map((row) => {
    const cells = columns.map(([, style, cellOf], index) =>
      h(index === 0 ? "th" : "td", { scope: index === 0 && "row", class: style }, cellOf(row)),
    );
    return h("tr", { "data-key": keyOf(row) }, cells);
  });
  const element = h("table", { id: name }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
  return h("div", { class: "card table", "data-key": name }, element);
}

// Skips entries without a value.
function details(entries, style = "details") {
  const present = entries.filter(([, value]) => value);
  const items = present.map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", {}, value)));
  return h("dl", { class: style }, items);
}

// Shows bytes as text if possible, with a download link if they are binary or truncated.
function valueSection(title, bytes, fileName, note) {
  if (bytes.length === 0) return undefined;
  const decoded = decodeText(bytes);
  const text = decoded && indentJson(decoded);
  const download = ({ currentTarget }) => {
    const url = URL.createObjectURL(new Blob([bytes]));
    currentTarget.href = url;
    setTimeout(() => URL.revokeObjectURL(url), REFRESH_MS);
  };
  const attributes = { href: "#", download: `${fileName}.${title.toLowerCase()}`, onclick: download };
  return h(
    "section",
    {},
    h("h2", {}, title, note && [" ", muted(note)]),
    text && h("pre", { class: "card", tabindex: "0", "aria-label": title }, text.slice(0, TEXT_MAX)),
    (!text || text.length > TEXT_MAX) && h("p", {}, h("a", attributes, `Download ${plural(bytes.length, "byte")}`)),
  );
}

// ---- Queue history and rates ----

const COUNTERS = ["created_total", "completed_total", "failed_total"];

// Samples by queue name, oldest first. They start with the store's own samples, and each poll adds one.
const histories = new Map();

function needsHistory(queue) {
  const last = histories.get(queueName(queue))?.at(-1);
  return !last || Date.now() - last.time > HISTORY_GAP_MS;
}

function recordSample(queue) {
  const now = Date.now();
  const name = queueName(queue);
  const history = needsHistory(queue) ? [] : histories.get(name);
  const reported = history.length > 0 ? [queue.stats] : [...(queue.recent ?? []), queue.stats];
  for (const raw of reported) {
    const previous = history.at(-1);
    const sample = { time: now - (raw.ago_ms ?? 0), available: raw.available, raw };
    // A queue's counters restart when it is removed and created again. Ours keep rising.
    const hasRestarted = previous && raw.created_total < previous.raw.created_total;
    for (const counter of COUNTERS) {
      const base = previous ? previous[counter] - (hasRestarted ? 0 : previous.raw[counter]) : 0;
      sample[counter] = base + raw[counter];
    }
    history.push(sample);
  }
  const kept = history.filter(({ time }) => now - time <= CHART_SPANS_MS.at(-1) + MINUTE_MS);
  histories.set(name, kept);
  return kept;
}

// Interpolates linearly between the two samples around `time`.
function valueAt(history, field, time) {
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

// The counter's increase in the minute before `time`. Undefined if the history is too short to tell.
function ratePerMinute(history, counter, time = history.at(-1).time) {
  const increase = valueAt(history, counter, time) - valueAt(history, counter, time - MINUTE_MS);
  const covered = time - history[0].time;
  // A history that starts at zero is complete: nothing happened before it.
  if (covered >= MINUTE_MS || history[0].created_total === 0) return increase;
  return increase > 0 ? (increase * MINUTE_MS) / covered : undefined;
}

const rateText = (rate) => (rate === undefined ? "–" : number(rate > 0 ? Math.max(1, Math.round(rate)) : 0));

// ---- Charts ----

// Evenly spaced times that end at the newest sample, with their x positions in percent.
function timeAxis(queueHistories) {
  const end = Math.max(...queueHistories.map((history) => history.at(-1).time));
  const start = Math.min(...queueHistories.map((history) => history[0].time));
  const span = CHART_SPANS_MS.find((span) => span >= end - start) ?? CHART_SPANS_MS.at(-1);
  const step = span / CHART_STEPS;
  const points = Array.from({ length: CHART_STEPS + 1 }, (_, index) => ({
    time: end - span + index * step,
    x: (100 * index) / CHART_STEPS,
  }));
  return { span, points: points.filter(({ time }) => time > start - step) };
}

// Whole, round ticks from 0 to at least `max`.
function valueTicks(max) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(max / 4, 1)));
  const step = magnitude * [1, 2, 5, 10].find((factor) => factor * magnitude * 4 >= max);
  return Array.from({ length: Math.max(1, Math.ceil(max / step)) + 1 }, (_, index) => index * step);
}

// Stretches to fill its parent. A single series also gets a shaded area.
function plot(points, series, top) {
  const shapes = series.map(({ style, values }) => {
    const line = values.map((value, index) => `${points[index].x.toFixed(1)},${(100 - (100 * value) / top).toFixed(1)}`);
    const area = [`${points[0].x},100`, ...line, "100,100"];
    return [
      series.length === 1 && h("polygon", { class: style, points: area.join(" ") }),
      h("polyline", { class: style, points: line.join(" ") }),
    ];
  });
  return h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" }, shapes);
}

function describeSeries({ label, values }) {
  const [min, max, now] = [Math.min(...values), Math.max(...values), values.at(-1)].map(Math.round).map(number);
  return `${label}: ${min} to ${max}, now ${now}`;
}

// The pointer's x position in percent, by chart title. It outlives a refresh.
const cursors = new Map();

function chart(title, { span, points }, series) {
  const ticks = valueTicks(Math.max(...series.flatMap(({ values }) => values)));
  const top = ticks.at(-1);
  const cursor = cursors.get(title);
  const distances = points.map(({ x }) => Math.abs(x - (cursor ?? 100)));
  const selected = distances.indexOf(Math.min(...distances));
  const grid = ticks.map((tick) => {
    const y = `${100 - (100 * tick) / top}%`;
    return [h("line", { x2: "100%", y1: y, y2: y }), h("text", { class: "y", x: "-8", y }, compact(tick))];
  });
  const labels = [["start", `${duration(span)} ago`], ["middle", `${duration(span / 2)} ago`], ["end", "now"]];
  const times = labels.map(([anchor, text], index) =>
    h("text", { x: `${50 * index}%`, y: "100%", dy: "18", "text-anchor": anchor }, text),
  );
  const x = `${points[selected].x}%`;
  const moveCursor = ({ type, clientX, currentTarget }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    cursors.set(title, type === "pointerleave" ? undefined : (100 * (clientX - left)) / width);
    patch(currentTarget.closest("figure"), chart(title, { span, points }, series));
  };
  const attributes = { role: "img", "aria-label": series.map(describeSeries).join("; ") };
  const graph = h(
    "svg",
    { ...attributes, class: "graph", onpointermove: moveCursor, onpointerleave: moveCursor },
    grid,
    times,
    plot(points, series, top),
    cursor !== undefined && h("line", { class: "cursor", x1: x, x2: x, y2: "100%" }),
  );
  const legend = series.map(({ label, style, values }) => [
    " ",
    h("span", { class: `legend ${style}` }, `${label} `, h("b", {}, number(Math.round(values[selected])))),
  ]);
  const when = cursor !== undefined && muted(" ", new Date(points[selected].time).toLocaleTimeString());
  return h("figure", { class: "card" }, h("figcaption", {}, h("strong", {}, title, when), legend), graph);
}

function backlogSeries(queueHistories, points) {
  const values = points.map(({ time }) => sum(queueHistories, (history) => valueAt(history, "available", time)));
  return { label: "Available", style: "available", values };
}

// Backlog and throughput, summed over the given queues.
function charts(queueHistories) {
  const axis = timeAxis(queueHistories);
  const rates = COUNTERS.map((counter) => {
    const name = counter.replace("_total", "");
    const total = ({ time }) => sum(queueHistories, (history) => ratePerMinute(history, counter, time) ?? 0);
    return { label: fieldLabel(name), style: name, values: axis.points.map(total) };
  });
  const backlog = chart("Backlog", axis, [backlogSeries(queueHistories, axis.points)]);
  return h("div", { class: "charts", "data-key": "charts" }, backlog, chart("Tasks per minute", axis, rates));
}

function sparkline(history) {
  const { points } = timeAxis([history]);
  const series = backlogSeries([history], points);
  const attributes = { class: "sparkline", role: "img", "aria-label": describeSeries(series) };
  return h("svg", attributes, plot(points, [series], Math.max(1, ...series.values)));
}

// ---- Overview ----

// The states that show at a glance whether queues are healthy.
function summary(allStats) {
  const tiles = ["AVAILABLE", "RUNNING", "RETRYABLE", "DISCARDED"].map((state) => {
    const count = sum(allStats, (stats) => countOf(stats, state));
    return [STATES[state][0], h("span", { class: alarmTone(state, count) }, number(count))];
  });
  return details(tiles, "tiles");
}

const alarmTone = (state, count) => count > 0 && ["RETRYABLE", "DISCARDED"].includes(state) && STATES[state][1];
const usageTone = (share) => (share >= 1 ? "danger" : share >= USAGE_WARNING ? "warning" : "info");
const percent = (share) => `${Math.floor(share * 100 + 1e-9)}%`;

function queueBadges(paused, stats, { max_length, max_bytes } = {}) {
  const length = max_length ? countOf(stats, ...UNFINISHED) / max_length : 0;
  const share = Math.max(length, max_bytes ? stats.unfinished_bytes / max_bytes : 0);
  const usage = share >= USAGE_WARNING && badge(share >= 1 ? "Full" : `${percent(share)} full`, usageTone(share));
  return [paused && badge("Paused", "neutral"), usage];
}

function countColumn(state, style) {
  const cellOf = ({ namespace, queue, stats }) => {
    const count = countOf(stats, state);
    if (count === 0) return muted("0");
    const href = `#/${path("queues", namespace, queue, state)}`;
    return h("a", { href, class: `count ${alarmTone(state, count) || ""}` }, number(count));
  };
  return [STATES[state][0], style, cellOf];
}

function rateColumn(label, counter) {
  const cellOf = ({ history }) => {
    const rate = ratePerMinute(history, counter);
    return rate ? rateText(rate) : muted(rateText(rate));
  };
  return [label, "number wider", cellOf];
}

const QUEUE_COLUMNS = [
  ["Queue", "", (queue) => [queueLink(queue), queueBadges(queue.paused, queue.stats, queue)]],
  countColumn("AVAILABLE", "number"),
  countColumn("RUNNING", "number wide"),
  countColumn("RETRYABLE", "number"),
  countColumn("DISCARDED", "number"),
  ["Oldest", "number wide", ({ stats }) => (stats.available ? age(stats.oldest_available_ms) : muted("–"))],
  rateColumn("Created/min", "created_total"),
  rateColumn("Completed/min", "completed_total"),
  rateColumn("Failed/min", "failed_total"),
  ["Backlog", "wide", ({ history }) => sparkline(history)],
];

function memberStatus(member) {
  if (!member.answers) return badge("Unreachable", "danger");
  if (member.disk_high_water) return badge("Disk nearly full", "danger");
  if (!member.ready) return badge("Not ready", "danger");
  if (!member.votes) return badge("Learner", "info");
  return member.leads ? badge("Leader", "success") : badge("Follower", "neutral");
}

const MEMBER_COLUMNS = [
  // The first label of a DNS name, or a whole IP address.
  ["Member", "", ({ name }) => (/^[\d.:]+$/.test(name) ? name : name.split(".")[0])],
  ["Status", "", memberStatus],
  ["Version", "wide", ({ version }) => version],
  ["Applied index", "number", (member) => member.answers && number(member.applied_index)],
];

function overviewView() {
  let [filter, pageSize] = ["", QUEUES_STEP];
  let queues, hasMore, emptyText, members;

  async function loadQueues() {
    const typed = filter;
    const [prefix, namespace] = typed.split("/").reverse();
    const list = (recent) => get("queues", { namespace, prefix, page_size: pageSize, recent });
    let page = await list(!queues);
    if (queues && page.queues.some(needsHistory)) page = await list(true);
    queues = page.queues.map((queue) => ({ ...queue, history: recordSample(queue) }));
    hasMore = page.next_page_token !== "";
    emptyText = typed ? `No queue starts with ${typed}.` : "No queues yet. A queue is created on first use.";
  }

  const setFilter = ({ target }) => {
    filter = target.value.trim();
    refresh();
  };
  const showMore = () => {
    pageSize += QUEUES_STEP;
    refresh();
  };

  function renderMembers() {
    const backup = Math.max(...members.map((member) => member.backup_ms));
    const note = backup ? ["Backed up to ", timestamp(backup), "."] : "No backup since the members started.";
    return section("Members", table("members", MEMBER_COLUMNS, members, ({ id }) => String(id)), footnote(note));
  }

  return {
    title: "Queues",
    async load() {
      // Members respond even without a leader, which is when they matter most.
      const loadMembers = async () => ({ members } = await get("members"));
      const results = await Promise.allSettled([loadQueues(), loadMembers()]);
      const failure = results.find(({ status }) => status === "rejected");
      if (failure) throw failure.reason;
    },
    render: () => [
      heading("Queues", [], textField("Filter", { placeholder: "prefix or namespace/prefix", oninput: setFilter })),
      queues?.length && [summary(queues.map(({ stats }) => stats)), charts(queues.map(({ history }) => history))],
      table("queues", QUEUE_COLUMNS, queues, queueName, emptyText),
      hasMore && footnote(`Totals cover the ${plural(queues.length, "queue")} shown. Use the filter to find others.`),
      hasMore && pageSize < API_PAGE_MAX && button("Show more queues", showMore, "more"),
      members && renderMembers(),
    ],
  };
}

// ---- Queue ----

function usage(used, limit, format) {
  if (!limit) return muted("Unlimited");
  const share = used / limit;
  const bar = h("rect", { width: percent(Math.min(share, 1)), height: "100%" });
  const meter = h("svg", { class: `meter ${usageTone(share)}`, "aria-hidden": "true" }, bar);
  return [`${format(used)} of ${format(limit)} (${percent(share)})`, meter];
}

// A setting of 0 means the default.
function queueSettings({ rules, stats }) {
  const { max_length, max_bytes, running_max, group_running_max, starts_max, starts_per_ms, ordered, ...rest } = rules;
  const { attempts_max, crashes_max, retry_ms_first, retry_ms_max, keep_ms, keep_tasks, ...unknown } = rest;
  const setting = (value, format, fallback) => (value ? format(value) : muted(fallback));
  const rateLimit = (count) => `${number(count)} per ${duration(starts_per_ms || 1_000)}`;
  return details([
    ["Max length", usage(countOf(stats, ...UNFINISHED), max_length, number)],
    ["Max bytes", usage(stats.unfinished_bytes, max_bytes, byteSize)],
    ["Concurrency limit", setting(running_max, number, "Unlimited")],
    ["Group concurrency", setting(group_running_max, number, "Unlimited")],
    ["Rate limit", setting(starts_max, rateLimit, "Unlimited")],
    ["FIFO groups", setting(ordered, () => "On", "Off")],
    ["Max attempts", setting(attempts_max, number, "Default (40)")],
    ["Max lease expirations", setting(crashes_max, number, "Default")],
    ["Initial backoff", setting(retry_ms_first, duration, "Default (1 s)")],
    ["Max backoff", setting(retry_ms_max, duration, "Default (1 h)")],
    ["Retention", setting(keep_ms, duration, "Default (1 d)")],
    ["Retention count", setting(keep_tasks, number, "Default")],
    ...Object.entries(unknown).map(([name, value]) => [fieldLabel(name), value && String(value)]),
  ]);
}

const attempts = (task) => `${task.attempts} of ${task.attempts_max}`;

const TASK_COLUMNS = [
  ["Task", "", (task) => taskLink(task.namespace, task.id)],
  ["State", "", (task) => stateBadge(task.state)],
  ["Kind", "wide text", (task) => task.kind],
  ["Attempts", "number wide", attempts],
  ["Created", "wide", (task) => timestamp(task.created_ms)],
  ["Last error", "wide text", (task) => preview(task.error)],
];

function queueView(namespace, name, state) {
  const id = { namespace, queue: name };
  const route = resource(namespace, "queues", name);
  const tasks = pagedList(`${route}/tasks`, "tasks", { states: state }, { live: true });
  let queue, history;

  // Below feature level 3 a store has no queue settings.
  const getQueue = () =>
    get(route).catch(async (error) => {
      if (error.reason !== "FEATURE_NOT_ACTIVE") throw error;
      return { stats: await get(`${route}/stats`) };
    });

  async function getRecent() {
    const page = await get(resource(namespace, "queues"), { prefix: name, page_size: 1, recent: true });
    return page.queues.find((listed) => listed.queue === name)?.recent;
  }

  async function togglePause() {
    await post(`${route}:${queue.paused ? "resume" : "pause"}`);
    navigate({ focus: true });
  }

  async function retryAll() {
    const count = countOf(await get(`${route}/stats`), state);
    if (!confirm(`Retry ${plural(count, "task")} in ${name}?`)) return;
    const body = { action: "RUN", filter: { queue: name, states: [state] } };
    let [retried, response] = [0, { more: true }];
    while (response.more) {
      response = await post(`${resource(namespace, "tasks")}:act`, body);
      retried += response.tasks;
    }
    navigate({ focus: true });
    byId("notice").textContent = `Retried ${plural(retried, "task")}.`;
  }

  function renderTasks({ stats }) {
    const here = ["queues", namespace, name];
    const label = (text, ...states) => [`${text} `, h("b", {}, number(countOf(stats, ...states)))];
    const items = Object.entries(STATES).map(([one, [text]]) => [label(text, one), [...here, one], one === state]);
    const canRetry = RETRIABLE.includes(state) && countOf(stats, state) > 0;
    const filters = tabs("Task states", [[label("All", ...Object.keys(STATES)), here, !state], ...items]);
    return section(
      "Tasks",
      h("div", { class: "toolbar" }, filters, canRetry && button("Retry all", retryAll, "primary")),
      tasks.render(TASK_COLUMNS, (task) => task.id, "No tasks."),
      stats.available && footnote(`The oldest available task has waited ${age(stats.oldest_available_ms)}.`),
    );
  }

  return {
    title: queueName(id),
    // A link to one state is about its tasks, which are below the fold on a small screen.
    reveal: state && ".toolbar",
    async load() {
      const recent = needsHistory(id) ? await getRecent() : undefined;
      queue = await getQueue();
      history = recordSample({ ...id, stats: queue.stats, recent });
      await tasks.load();
    },
    render: () => [
      breadcrumb(link("Queues")),
      heading(
        queueName(id),
        queue && queueBadges(queue.paused, queue.stats, queue.rules),
        queue?.rules && button(queue.paused ? "Resume" : "Pause", togglePause),
      ),
      queue && [charts([history]), queue.rules && section("Settings", queueSettings(queue)), renderTasks(queue)],
    ],
  };
}

// ---- Task ----

// Label, API verb, and the states in which the action applies.
const TASK_ACTIONS = [
  ["Retry", "run", RETRIABLE],
  ["Run now", "run", ["PENDING", "SCHEDULED", "RETRYABLE"]],
  ["Cancel", "cancel", UNFINISHED],
];

const WAIT_REASONS = {
  PAUSE: "Waiting: the queue is paused.",
  QUEUE_LIMIT: "Waiting: the queue is at its concurrency limit.",
  GROUP_LIMIT: "Waiting: its group is at its concurrency limit.",
  RATE: "Waiting: the queue is at its rate limit.",
  TURN: "Waiting behind other tasks in the queue.",
};

function explainState(task) {
  const explanations = {
    PENDING: () => "Waiting for its children to finish.",
    SCHEDULED: () => ["Delayed until ", timestamp(task.not_before_ms), "."],
    AVAILABLE: () => WAIT_REASONS[task.waits_for] ?? "Waiting for a worker.",
    RUNNING: () => `Attempt ${attempts(task)} is running${task.worker ? ` on ${task.worker}` : ""}.`,
    RETRYABLE: () => [
      "The last attempt failed or its lease expired.",
      task.waits_until_ms && [" The next one is due ", timestamp(task.waits_until_ms), "."],
    ],
    COMPLETED: () => "Finished successfully.",
    DISCARDED: () => "In the dead-letter state (DISCARDED). It runs again only if you retry it.",
    CANCELLED: () => "It runs again only if you retry it.",
  };
  return explanations[task.state]?.();
}

// Task fields that the view presents itself or omits. Any other field in the OpenAPI document is listed generically.
const PRESENTED_FIELDS = `namespace queue id kind payload content_type priority not_before_ms lease_ms attempts_max state
  attempts abandonments created_ms finished_ms lease_token result error payload_bytes revision group parent children
  children_failed waits_for waits_until_ms errors worker run_ms_max start_by_ms`.split(/\s+/);

let taskSchema;

async function loadTaskSchema() {
  const { Task, NewTask } = (await get("openapi.json")).components.schemas;
  return { ...Task.properties, ...NewTask.properties };
}

function otherFields(task) {
  const format = (name, value) => {
    if (Array.isArray(value)) return value.join(" ");
    if (typeof value !== "number") return String(value);
    if (taskSchema[name].description?.startsWith("Unix time in milliseconds")) return timestamp(value);
    return name.includes("_ms") ? duration(value) : number(value);
  };
  // The JSON fields repeat the payload and the result.
  const isOther = (name) => !PRESENTED_FIELDS.includes(name) && !name.endsWith("json");
  const names = Object.keys(taskSchema).filter((name) => task[name] && isOther(name));
  return names.map((name) => [fieldLabel(name), format(name, task[name])]);
}

function taskDetails(task) {
  const children = [[task.children, "unfinished"], [task.children_failed, "failed"]].filter(([count]) => count);
  const isDropped = task.payload === "" && task.payload_bytes > 0;
  return details([
    ["Kind", task.kind],
    ["Priority", [`${task.priority} `, muted("(0 is highest)")]],
    ["Attempts", attempts(task)],
    ["Lease expirations", task.abandonments && number(task.abandonments)],
    ["Lease duration", duration(task.lease_ms)],
    ["Timeout", task.run_ms_max && duration(task.run_ms_max)],
    ["Group", task.group],
    ["Parent", task.parent && taskLink(task.namespace, task.parent)],
    ["Children", children.map(([count, label]) => `${number(count)} ${label}`).join(", ")],
    ["Payload size", [byteSize(task.payload_bytes), isDropped && muted(" (no longer stored)")]],
    ["Content type", task.content_type],
    ["Created", timestamp(task.created_ms)],
    ["Not before", task.not_before_ms && timestamp(task.not_before_ms)],
    ["Expires", task.start_by_ms && timestamp(task.start_by_ms)],
    ["Finished", task.finished_ms && timestamp(task.finished_ms)],
    ...otherFields(task),
  ]);
}

// Newest first. Older stores keep only the last error, without its time.
function errorSections(task) {
  const errors = task.errors?.length > 0 ? [...task.errors].reverse() : [{ message: task.error }];
  return errors.map(({ failed_ms, message }, index) => {
    const title = index === 0 ? "Last error" : "Earlier error";
    return valueSection(title, new TextEncoder().encode(message), task.id, failed_ms && timestamp(failed_ms));
  });
}

function taskView(namespace, id) {
  const route = resource(namespace, "tasks", id);
  let task, version, values;

  function actionButton([label, verb, states]) {
    const run = async () => {
      await post(`${route}:${verb}`);
      navigate({ focus: true });
    };
    return states.includes(task.state) && button(label, run, verb === "run" && "primary");
  }

  return {
    title: id,
    async load() {
      // Poll without the payload. The revision is not enough to compare: a task's wait reason can change without it.
      const current = JSON.stringify(await get(route));
      if (current === version) return;
      taskSchema ??= await loadTaskSchema();
      task = await get(route, { view: "FULL" });
      values = [["Payload", fromBase64(task.payload)], ["Result", fromBase64(task.result)]];
      version = current;
    },
    render: () => [
      breadcrumb(link("Queues"), task && [" / ", queueLink(task)]),
      heading(id, task && stateBadge(task.state), task && TASK_ACTIONS.map(actionButton)),
      task && [
        h("p", { class: "lead" }, explainState(task)),
        taskDetails(task),
        errorSections(task),
        values.map(([title, bytes]) => valueSection(title, bytes, id)),
      ],
    ],
  };
}

// Task ids are unique per namespace and may contain slashes, so try "namespace/id" first and then every namespace.
async function findTask(typed) {
  const candidates = (await listNamespaces()).map((namespace) => [namespace, typed]);
  const [first, ...rest] = typed.split("/");
  if (rest.length > 0) candidates.unshift([first, rest.join("/")]);
  for (const [namespace, id] of candidates) {
    const task = await get(resource(namespace, "tasks", id)).catch((error) => {
      if (!["TASK_NOT_FOUND", "INVALID_FIELD"].includes(error.reason)) throw error;
    });
    if (task) return task;
  }
  throw new Error(`Task ${typed} was not found.`);
}

// ---- Workers ----

const workerName = (name) => name || muted("Unnamed");

function workerQueues([, tasks]) {
  const byQueue = new Map(tasks.map((task) => [queueName(task), task]));
  return [...byQueue.values()].map((task, index) => [index > 0 && ", ", queueLink(task)]);
}

const WORKER_COLUMNS = [
  ["Worker", "", ([name]) => workerName(name)],
  ["Queues", "text", workerQueues],
  ["Running", "number", ([, tasks]) => number(tasks.length)],
];

const RUNNING_COLUMNS = [
  ["Task", "", (task) => taskLink(task.namespace, task.id)],
  ["Worker", "text", (task) => workerName(task.worker)],
  ["Queue", "wide text", queueLink],
  ["Kind", "wide text", (task) => task.kind],
  ["Progress", "wide text", (task) => preview(task.progress ?? "")],
  ["Attempt", "number wide", attempts],
];

// Workers do not register with the store, so they are derived from the running tasks.
function workersView() {
  const navigation = currentNavigation;
  let tasks, workers;

  async function listAll(route, field, query, isEnough = () => false) {
    const items = [];
    let page = {};
    do {
      page = await get(route, { ...query, page_size: API_PAGE_MAX, page_token: page.next_page_token });
      items.push(...page[field]);
    } while (page.next_page_token && !isEnough(items) && navigation === currentNavigation);
    return items;
  }

  return {
    title: "Workers",
    async load() {
      const running = [];
      for (const { namespace, queue, stats } of await listAll("queues", "queues")) {
        if (stats.running === 0 || navigation !== currentNavigation) continue;
        // Stop early, rather than scan the rest of a long backlog for running tasks.
        const isEnough = (found) => found.length >= stats.running;
        const route = resource(namespace, "queues", queue, "tasks");
        running.push(await listAll(route, "tasks", { states: "RUNNING" }, isEnough));
      }
      tasks = running.flat().sort((a, b) => a.worker.localeCompare(b.worker));
      const byWorker = new Map(tasks.map((task) => [task.worker, []]));
      tasks.forEach((task) => byWorker.get(task.worker).push(task));
      workers = [...byWorker];
    },
    render: () => [
      heading("Workers"),
      h("p", { class: "lead" }, "Workers that hold a lease on a task. Idle workers are not listed."),
      table("workers", WORKER_COLUMNS, workers, ([name]) => name, "No tasks are running."),
      tasks?.length &&
        section(
          "Running tasks",
          table("running", RUNNING_COLUMNS, tasks.slice(0, RUNNING_ROWS_MAX), (task) => path(task.namespace, task.id)),
          tasks.length > RUNNING_ROWS_MAX && footnote(`Showing ${RUNNING_ROWS_MAX} of ${plural(tasks.length, "task")}.`),
        ),
    ],
  };
}

// ---- Schedules and records ----

// Carries the choice over between the schedule and record views.
let lastNamespace;

// A list within one namespace. `fields` are further inputs, whose values follow the namespace in the URL.
function namespacedView({ title, kind, namespace, fields = [], createList, columns, keyOf, empty }) {
  let namespaces, list;

  const submit = action(({ target }) => {
    const hash = `#/${path(kind, ...new FormData(target).values())}`;
    if (hash === location.hash) navigate({ focus: true });
    else location.hash = hash;
  });

  function render() {
    const namespaceField = ["Namespace", { name: "namespace", value: namespace, required: "required" }];
    const inputs = [namespaceField, ...fields].map((field) => textField(...field));
    const links = namespaces?.slice(0, NAMESPACE_LINKS_MAX).map((one) => [one, [kind, one], one === namespace]);
    return [
      heading(title, [], h("form", { onsubmit: submit }, inputs, h("button", {}, "Show"))),
      links?.length && h("div", { class: "toolbar", "data-key": "namespaces" }, tabs("Namespaces", links)),
      list?.render(columns(namespace), keyOf, empty(namespace)),
    ];
  }

  return {
    title,
    async load() {
      // Only a convenience: the caller may be allowed to read records but no queues.
      namespaces ??= await listNamespaces().catch(() => undefined);
      namespace ||= lastNamespace ?? namespaces?.[0] ?? "default";
      lastNamespace = namespace;
      list ??= createList(namespace);
      await list.load();
    },
    render,
  };
}

function scheduleTiming({ cron, time_zone, every_ms }) {
  return cron ? [h("code", {}, cron), " ", muted(time_zone || "UTC")] : `Every ${duration(every_ms)}`;
}

function lastRun({ namespace, last_id, last_ms }) {
  return last_ms ? link(timestamp(last_ms), "tasks", namespace, last_id) : muted("Never");
}

const SCHEDULE_COLUMNS = [
  ["Name", "", ({ name, paused }) => [name, paused && badge("Paused", "neutral")]],
  ["Schedule", "text", scheduleTiming],
  ["Queue", "wide text", queueLink],
  ["Kind", "wider text", ({ task }) => task.kind],
  ["Last run", "wide", lastRun],
  ["Next run", "", ({ next_ms }) => (next_ms ? timestamp(next_ms) : muted("–"))],
];

function schedulesView(namespace) {
  return namespacedView({
    title: "Schedules",
    kind: "schedules",
    namespace,
    createList: (namespace) => pagedList(resource(namespace, "schedules"), "schedules", {}, { live: true }),
    columns: () => SCHEDULE_COLUMNS,
    keyOf: ({ name }) => name,
    empty: (namespace) => `No schedules in namespace ${namespace}.`,
  });
}

const leaseHolder = (record) => record.lease_token !== "0" && (record.holder || muted("Unnamed"));
const recordExpiry = (record) => (record.expires_ms ? timestamp(record.expires_ms) : muted("Never"));

function recordPreview(record) {
  const text = decodeText(fromBase64(record.value));
  return text ? h("code", {}, preview(text)) : muted(text === "" ? "Empty" : "Binary");
}

function recordsView(namespace, prefix = "") {
  return namespacedView({
    title: "Records",
    kind: "records",
    namespace,
    fields: [["Key prefix", { name: "prefix", value: prefix }]],
    // A page carries whole values, which is too much to poll.
    createList: (namespace) => pagedList(resource(namespace, "records"), "records", { prefix }, { live: false }),
    columns: (namespace) => [
      ["Key", "", ({ key }) => link(key, "record", namespace, key)],
      ["Value", "wide text", recordPreview],
      ["Size", "number", ({ value }) => byteSize(atob(value).length)],
      ["Lease holder", "wide text", leaseHolder],
      ["Expires", "wide", recordExpiry],
    ],
    keyOf: ({ key }) => key,
    empty: (namespace) => (prefix ? `No key starts with ${prefix}.` : `No records in namespace ${namespace}.`),
  });
}

function recordView(namespace, key) {
  let record;

  function renderRecord() {
    const bytes = fromBase64(record.value);
    const holder = leaseHolder(record);
    const entries = [
      ["Size", byteSize(bytes.length)],
      ["Revision", record.revision],
      ["Expires", recordExpiry(record)],
      ["Lease holder", holder],
      ["Lease remaining", holder && age(record.lease_ms)],
      ["Fencing token", holder && record.lease_token],
    ];
    return [details(entries), valueSection("Value", bytes, key)];
  }

  return {
    title: key,
    async load() {
      // The key goes in the body, because browsers normalize keys such as ".." out of a path.
      [record] = (await post(`${resource(namespace, "records")}:get`, { keys: [key] })).records;
      if (!record) throw new Error(`Record ${key} was not found.`);
    },
    render: () => [breadcrumb(link(`Records in ${namespace}`, "records", namespace)), heading(key), record && renderRecord()],
  };
}

// ---- Router ----

// By the first segment of the URL fragment: the view, its required segments, and its link in the header.
const ROUTES = new Map([
  ["queues", [queueView, 2, "#/"]],
  ["tasks", [taskView, 2, "#/"]],
  ["workers", [workersView, 0, "#/workers"]],
  ["schedules", [schedulesView, 0, "#/schedules"]],
  ["records", [recordsView, 0, "#/records"]],
  ["record", [recordView, 2, "#/records"]],
]);

function currentRoute() {
  const [, kind, ...segments] = location.hash.split("/");
  const [createView, required, href] = ROUTES.get(kind) ?? [];
  try {
    if (segments.length >= required) return { createView, href, parameters: segments.map(decodeURIComponent) };
  } catch {
    // A malformed URL shows the overview.
  }
  return { createView: overviewView, href: "#/", parameters: [] };
}

// Identifies the current navigation. Work for an earlier one stops when it sees another value.
let currentNavigation;
// Reloads the current view without waiting for the next poll.
let refresh = () => {};
// A failed action stays visible until the next action or navigation, even if polling succeeds.
let [actionError, loadError] = ["", ""];

function showErrors() {
  const message = actionError || loadError;
  if (byId("error").textContent !== message) byId("error").textContent = message;
}

function clearMessages() {
  actionError = "";
  byId("notice").textContent = "";
  showErrors();
}

// Wraps an event handler so that its error is shown.
function action(run) {
  return async (event) => {
    event.preventDefault();
    clearMessages();
    try {
      await run(event);
    } catch (error) {
      actionError = error.message;
      showErrors();
    }
  };
}

function mount(view, href, focus) {
  byId("view").replaceChildren(...h("div", {}, view.render()).childNodes);
  document.title = `${view.title} · TaskStore`;
  for (const item of byId("sections").children) item.ariaCurrent = item.getAttribute("href") === href ? "page" : null;
  const isSamePage = byId("view").dataset.title === view.title;
  if (focus) byId("title").focus({ preventScroll: isSamePage });
  if (view.reveal && !isSamePage) byId("view").querySelector(view.reveal)?.scrollIntoView({ block: "nearest" });
  byId("view").dataset.title = view.title;
}

// Shows the view for the URL, and polls it until the next navigation.
async function navigate({ focus }) {
  const navigation = (currentNavigation = {});
  const { createView, href, parameters } = currentRoute();
  const view = createView(...parameters);
  clearMessages();
  cursors.clear();
  for (let isMounted = false; navigation === currentNavigation; isMounted = true) {
    const requested = new Promise((resolve) => (refresh = resolve));
    const started = Date.now();
    let error = "";
    if (!isMounted || !document.hidden) {
      error = await view.load().then(() => "", ({ message }) => message);
      if (navigation !== currentNavigation) return;
      if (isMounted) patch(byId("view"), h("div", {}, view.render()));
      else mount(view, href, focus);
      loadError = error;
      showErrors();
    }
    // Poll an expensive view less often, so that an open tab never keeps the store busy.
    const delay = error ? REFRESH_MS : Math.min(MINUTE_MS, Math.max(REFRESH_MS, 4 * (Date.now() - started)));
    await Promise.race([requested, new Promise((resolve) => setTimeout(resolve, delay))]);
  }
}

byId("skip").onclick = action(() => byId("main").focus());
byId("find").onsubmit = action(async () => {
  const task = await findTask(byId("find-id").value.trim());
  location.hash = `#/${path("tasks", task.namespace, task.id)}`;
});
byId("sign-in").onsubmit = action(() => {
  sessionStorage.setItem(TOKEN_KEY, byId("token").value.trim());
  byId("sign-in").reset();
  byId("sign-in").hidden = true;
  lastNamespace = undefined;
  navigate({ focus: true });
});
addEventListener("hashchange", () => navigate({ focus: true }));
document.addEventListener("visibilitychange", () => refresh());
navigate({ focus: false });
