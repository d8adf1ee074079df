// Shows what the HTTP API answers. Every text of users becomes a text node, never markup.

const REFRESH_MS = 3_000;
// How far back the charts go: as far as anything is known, within these bounds.
const [CHART_MS_MIN, CHART_MS] = [60_000, 10 * 60_000];
// Rates are those of the last minute.
const RATE_MS = 60_000;
const QUEUES_STEP = 200;
// The most queues that one answer has.
const QUEUES_MAX = 1_000;
const TASKS_STEP = 50;
// Longer texts are cut, so that the browser stays quick. The download has the whole.
const TEXT_MAX = 50_000;

const STATES = ["PENDING", "SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE", "COMPLETED", "DISCARDED", "CANCELLED"];

// Each action on a task: its label, the verb in its address, and the states in which it changes something.
const ACTIONS = [
  ["Run again", "run", ["DISCARDED", "CANCELLED"]],
  ["Run now", "run", ["PENDING", "SCHEDULED", "RETRYABLE"]],
  ["Cancel", "cancel", ["PENDING", "SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE"]],
];

// The reasons for which an available task is not claimed.
const HINDRANCES = {
  PAUSE: "the queue is paused",
  QUEUE_LIMIT: "the queue runs as many tasks as its rules allow",
  GROUP_LIMIT: "its group runs as many tasks as the rules of the queue allow",
  RATE: "the queue has started as many tasks as its rules allow",
  TURN: "other tasks of the queue come first",
};

const at = (id) => document.getElementById(id);

// Makes an element. Children are elements or texts.
function make(tag, attributes = {}, ...children) {
  const svg = ["svg", "polyline"].includes(tag);
  const made = svg ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  Object.entries(attributes).forEach(([name, value]) => made.setAttribute(name, value));
  made.append(...children);
  return made;
}

// ---- The API ----

const path = (...parts) => parts.map(encodeURIComponent).join("/");

// The key under which the token is kept until the tab is closed.
const TOKEN = "taskstore-token";

// Asks for a token, which a store with rules needs. The token never travels where others could read it.
function askForToken() {
  at("token").hidden = !isSecureContext;
  return isSecureContext ? "" : " Open this page over HTTPS to give one.";
}

// Gets an answer, or throws an error that says what the store said.
async function ask(what, parameters = {}, change) {
  const url = new URL(`../v1/${what}`, document.baseURI);
  Object.entries(parameters).forEach(([name, value]) => value && url.searchParams.set(name, value));
  const options = change ? { method: "POST", body: JSON.stringify(change) } : {};
  const token = sessionStorage.getItem(TOKEN);
  if (token && isSecureContext) options.headers = { Authorization: `Bearer ${token}` };
  let response;
  try {
    response = await fetch(url, { cache: "no-store", ...options });
  } catch {
    throw new Error("The store cannot be reached.");
  }
  const answer = await response.json().catch(() => ({}));
  if (response.ok) return answer;
  const hint = response.status === 401 ? askForToken() : "";
  const error = new Error((answer.detail ?? `The store answered with status ${response.status}.`) + hint);
  error.reason = answer.reason;
  throw error;
}

// ---- Words and numbers ----

const number = (value) => value.toLocaleString("en");

function age(ms) {
  const units = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1_000]];
  const [unit, size] = units.find(([, size]) => ms >= size) ?? ["s", 1_000];
  return `${number(Math.floor(ms / size))} ${unit}`;
}

function time(ms) {
  const date = new Date(ms);
  const shown = date.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
  return make("time", { datetime: date.toISOString() }, shown);
}

const word = (state) => state[0].toUpperCase() + state.slice(1).toLowerCase();

// ---- The last minutes of each queue ----

// Samples by queue, oldest first. The first ones are those that the store has kept.
const samples = new Map();
// The time of the oldest sample.
let known = Date.now();

function note(namespace, queue, stats, recent = []) {
  const name = `${namespace}/${queue}`;
  const now = Date.now();
  const sample = ({ ago_ms = 0, available, created_total, completed_total, failed_total }) => ({
    at: now - ago_ms,
    available,
    created_total,
    completed_total,
    failed_total,
  });
  const before = (samples.get(name) ?? recent.map(sample)).filter(({ at }) => now - at <= CHART_MS);
  const kept = [...before, sample(stats)];
  samples.set(name, kept);
  known = Math.min(known, kept[0].at);
  return kept;
}

// How much a counter rises in a minute, by two samples.
function rate(counter, from, to) {
  const ms = to.at - from.at;
  return ms > 0 ? ((to[counter] - from[counter]) * 60_000) / ms : 0;
}

// The rate of the last minute as text, once there are two samples.
function rateNow(counter, kept) {
  const last = kept.at(-1);
  const first = kept.find((sample) => last.at - sample.at <= RATE_MS);
  if (first === last) return "";
  const value = rate(counter, first, last);
  return value > 0 && value < 10 ? value.toFixed(1) : number(Math.round(value));
}

// Returns points of time and rate. Each rate is that of the last few samples, because single ones jump.
function rates(counter, kept) {
  return kept.slice(1).map((to, index) => [to.at, rate(counter, kept[Math.max(0, index - 3)], to)]);
}

// Draws lines over the last minutes, all to one scale that begins at 0.
function draw(svg, label, lines) {
  const [width, height, edge] = [100, 20, 1];
  const highest = Math.max(1, ...lines.flatMap(([, points]) => points.map(([, value]) => value)));
  const now = Date.now();
  const span = Math.min(CHART_MS, Math.max(CHART_MS_MIN, now - known));
  const x = (ms) => Math.max(0, width - ((now - ms) / span) * width).toFixed(2);
  const y = (value) => (height - edge - (value / highest) * (height - 2 * edge)).toFixed(2);
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", label);
  const drawn = lines.map(([name, points]) =>
    make("polyline", { class: name, points: points.map(([ms, value]) => `${x(ms)},${y(value)}`).join(" ") }),
  );
  svg.replaceChildren(...drawn);
}

function drawDepth(svg, kept) {
  const depths = kept.map((sample) => sample.available);
  const label = `Available tasks: ${number(Math.min(...depths))} to ${number(Math.max(...depths))}, now ${number(depths.at(-1))}`;
  draw(svg, label, [["available", kept.map((sample) => [sample.at, sample.available])]]);
}

// ---- Tables ----

// Puts rows into a table. A row that was there before keeps its element, and with it focus and selection.
function fill(table, rows) {
  const body = table.tBodies[0];
  const before = new Map([...body.rows].map((row) => [row.dataset.key, row]));
  const now = rows.map(({ key, cells }) => {
    const row = before.get(key) ?? make("tr", { "data-key": key });
    cells.forEach(({ text = "", is = "", link, chart, note = "" }, index) => {
      let place = row.cells[index];
      if (!place) {
        place = index === 0 ? make("th", { scope: "row" }) : make("td");
        if (link) place.append(make("a", { href: link }), make("span", { class: "note" }));
        if (chart) place.append(make("svg"));
        row.append(place);
      }
      place.className = is;
      if (chart) return chart(place.firstChild);
      if (link) place.lastChild.textContent = note && ` ${note}`;
      const target = link ? place.firstChild : place;
      if (text instanceof Node) target.replaceChildren(text);
      else if (target.textContent !== text) target.textContent = text;
    });
    return row;
  });
  const isSame = now.length === body.rows.length && now.every((row, index) => row === body.rows[index]);
  if (!isSame) body.replaceChildren(...now);
  table.hidden = rows.length === 0;
}

// ---- All queues ----

let queuesShown = QUEUES_STEP;
// The list whose last minutes the store has told.
let recentOf;

async function showQueues() {
  // While the store has no leader, its members still answer.
  const outcomes = await Promise.allSettled([refreshQueues(), refreshMembers()]);
  const refused = outcomes.find((outcome) => outcome.status === "rejected");
  if (refused) throw refused.reason;
}

async function refreshQueues() {
  const typed = at("filter-name").value.trim();
  const [prefix, namespace] = typed.split("/").reverse();
  const list = `${typed} ${queuesShown}`;
  const page = await ask("queues", { namespace, prefix, page_size: queuesShown, recent: list !== recentOf });
  recentOf = list;
  const rows = page.queues.map(({ namespace, queue, stats, recent, paused }) => {
    const kept = note(namespace, queue, stats, recent);
    const failed = rateNow("failed_total", kept);
    return {
      key: `${namespace}/${queue}`,
      cells: [
        { text: `${namespace}/${queue}`, link: `#/queues/${path(namespace, queue)}`, note: paused ? "paused" : "" },
        { text: number(stats.available), is: "number" },
        { text: number(stats.running), is: "number wide" },
        { text: stats.available ? age(stats.oldest_available_ms) : "", is: "number" },
        { text: rateNow("created_total", kept), is: "number wide" },
        { text: rateNow("completed_total", kept), is: "number wide" },
        { text: failed, is: ["", "0"].includes(failed) ? "number wide" : "number wide bad" },
        { chart: (svg) => drawDepth(svg, kept), is: "wide" },
      ],
    };
  });
  fill(at("queue-list"), rows);
  const isCut = page.next_page_token !== "" && queuesShown >= QUEUES_MAX;
  const none = typed ? `No queue begins with ${typed}.` : "There is no queue yet. The first task of a queue makes it.";
  const cut = `Only the first ${number(QUEUES_MAX)} queues are shown. Type the beginning of a name to see others.`;
  at("queues-note").textContent = rows.length === 0 ? none : isCut ? cut : "";
  at("queues-more").hidden = !page.next_page_token || isCut;
}

// The beginning of a member's DNS name. Addresses stay whole.
const shortName = (name) => (/^[\d.:]+$/.test(name) ? name : name.split(".")[0]);

async function refreshMembers() {
  const { members } = await ask("members");
  const state = (member) => {
    if (!member.answers) return "Does not answer";
    if (member.disk_high_water) return "Disk nearly full";
    if (!member.ready) return "Not ready";
    if (!member.votes) return "Catches up";
    return member.leads ? "Leads" : "Follows";
  };
  const rows = members.map((member) => ({
    key: String(member.id),
    cells: [
      { text: shortName(member.name) },
      { text: state(member), is: member.answers && member.ready && !member.disk_high_water ? "" : "bad" },
      { text: member.answers ? number(member.applied_index) : "", is: "number" },
      { text: member.version, is: "wide" },
    ],
  }));
  fill(at("member-list"), rows);
  const backup = Math.max(...members.map((member) => member.backup_ms));
  const words = backup ? ["The newest state in a bucket is of ", time(backup), "."] : ["No member has written a backup since it started."];
  at("backup").replaceChildren(...words);
}

// ---- A queue ----

let tasksShown = {};

// Returns a queue. Below feature level 3 the store knows only how many tasks it has.
async function askQueue(place) {
  try {
    return await ask(place);
  } catch (error) {
    if (error.reason !== "FEATURE_NOT_ACTIVE") throw error;
    return { stats: await ask(`${place}/stats`) };
  }
}

async function showQueue(namespace, queue, state) {
  const name = `${namespace}/${queue}`;
  at("queue-title").textContent = name;
  const place = `namespaces/${path(namespace)}/queues`;
  const { stats, paused } = await askQueue(`${place}/${path(queue)}`);
  let recent;
  if (!samples.has(name)) {
    const page = await ask(place, { prefix: queue, page_size: 1, recent: true });
    recent = page.queues.find((listed) => listed.queue === queue)?.recent;
  }
  const kept = note(namespace, queue, stats, recent);
  at("queue-available").textContent = number(stats.available);
  drawDepth(at("queue-depth"), kept);
  const counters = ["created", "completed", "failed"];
  const now = counters.map((name) => rateNow(`${name}_total`, kept) || "…");
  counters.forEach((name, index) => (at(`queue-${name}`).textContent = now[index]));
  const label = `A minute: ${counters.map((name, index) => `${name} ${now[index]}`).join(", ")}`;
  draw(at("queue-rates"), label, counters.map((name) => [name, rates(`${name}_total`, kept)]));
  const oldest = stats.available
    ? `The oldest available task has waited for ${age(stats.oldest_available_ms)}.`
    : "No task waits for a worker.";
  at("queue-oldest").textContent = paused ? `The queue is paused. ${oldest}` : oldest;
  at("pause").hidden = paused !== false;
  at("resume").hidden = paused !== true;
  const link = (name, count, href, isCurrent) =>
    make("a", { href, ...(isCurrent && { "aria-current": "page" }) }, `${name} ${number(count)}`);
  const here = `#/queues/${path(namespace, queue)}`;
  const all = STATES.reduce((sum, name) => sum + stats[name.toLowerCase()], 0);
  const links = [link("All", all, here, !state)];
  STATES.forEach((name) => links.push(link(word(name), stats[name.toLowerCase()], `${here}/${name}`, name === state)));
  replaceLinks(at("queue-states"), links);
  const key = `${name}/${state}`;
  at("run-all").hidden = !["DISCARDED", "CANCELLED"].includes(state) || stats[state.toLowerCase()] === 0;
  if (tasksShown.key !== key) fill(at("task-list"), []);
  // A long list stays as it is while people read it, and the store is not searched again and again.
  const isShort = tasksShown.requests === 1 && !tasksShown.next;
  if (tasksShown.key !== key || isShort) {
    tasksShown = { key, rows: [], next: "", requests: 0 };
    await moreTasks(namespace, queue, state);
  }
}

// Replaces links in place, so that the one with the focus keeps it.
function replaceLinks(place, links) {
  const before = [...place.children];
  const isSame = before.length === links.length && links.every((link, index) => link.isEqualNode(before[index]));
  if (isSame) return;
  const focused = before.indexOf(document.activeElement);
  place.replaceChildren(...links);
  place.children[focused]?.focus();
}

async function moreTasks(namespace, queue, state) {
  const shown = tasksShown;
  let found = 0;
  // A page may be empty although more tasks follow.
  do {
    const parameters = { states: state, page_size: TASKS_STEP, page_token: shown.next };
    const page = await ask(`namespaces/${path(namespace)}/queues/${path(queue)}/tasks`, parameters);
    shown.next = page.next_page_token;
    shown.requests += 1;
    shown.rows.push(...page.tasks.map(taskRow));
    found += page.tasks.length;
  } while (found === 0 && shown.next && shown === tasksShown);
  if (shown !== tasksShown) return;
  fill(at("task-list"), shown.rows);
  at("tasks-none").hidden = shown.rows.length > 0;
  at("tasks-more").hidden = !shown.next;
}

function taskRow(task) {
  return {
    key: task.id,
    cells: [
      { text: task.id, link: `#/tasks/${path(task.namespace, task.id)}` },
      { text: word(task.state), is: task.state === "DISCARDED" ? "bad" : "" },
      { text: task.kind, is: "wide free" },
      { text: `${task.attempts} of ${task.attempts_max}`, is: "number wide" },
      { text: time(task.created_ms), is: "wide" },
      { text: task.error.slice(0, 120), is: "wide free" },
    ],
  };
}

// ---- A task ----

let taskShown = {};

// Fields of a task that the page shows in its own words, or not at all.
const WORDED = `namespace queue id kind payload content_type priority not_before_ms lease_ms attempts_max state attempts
  abandonments created_ms finished_ms lease_token result error payload_bytes revision group parent children children_failed
  waits_for waits_until_ms errors worker`.split(/\s+/);
// The schemas of the OpenAPI document.
let schemas;

// Returns the other fields of a task, as far as they are set, with names and values for people.
async function others(task) {
  schemas ??= (await ask("openapi.json")).components.schemas;
  const described = { ...schemas.Task.properties, ...schemas.NewTask.properties };
  const names = Object.keys(described).filter((name) => !WORDED.includes(name) && task[name]?.toString());
  const value = (name) => {
    if (Array.isArray(task[name])) return task[name].join(" ");
    if (typeof task[name] !== "number") return String(task[name]);
    if (described[name].description?.startsWith("Unix time in milliseconds")) return time(task[name]);
    return name.includes("_ms") ? age(task[name]) : number(task[name]);
  };
  const title = (name) => word(name.replace("_ms", "").replaceAll("_", " "));
  return names.filter((name) => task[name] !== 0 && task[name] !== false).map((name) => [title(name), value(name)]);
}

async function showTask(namespace, id) {
  at("task-title").textContent = id;
  const place = `namespaces/${path(namespace)}/tasks/${path(id)}`;
  const brief = await ask(place);
  // Why a task waits can change while the task itself does not.
  const key = JSON.stringify(brief);
  if (taskShown.key === key) return;
  const task = await ask(place, { view: "FULL" });
  taskShown = { key };
  at("task-queue").textContent = `${task.namespace}/${task.queue}`;
  at("task-queue").href = `#/queues/${path(task.namespace, task.queue)}`;
  at("task-state").replaceChildren(...why(task));
  const possible = ACTIONS.filter(([, , states]) => states.includes(task.state));
  const buttons = possible.map(([label, verb]) => {
    const button = make("button", { type: "button" }, label);
    on(button, "click", async () => {
      await ask(`${place}:${verb}`, {}, {});
      show(true);
    });
    return button;
  });
  at("task-actions").replaceChildren(...buttons);
  const isGone = task.payload === "" && task.payload_bytes > 0;
  const facts = {
    Kind: task.kind,
    Priority: `${task.priority}, where 0 comes first`,
    Attempts: `${task.attempts} of ${task.attempts_max}`,
    Lease: age(task.lease_ms),
    Group: task.group,
    Parent: task.parent && make("a", { href: `#/tasks/${path(namespace, task.parent)}` }, task.parent),
    Children: children(task),
    Payload: `${number(task.payload_bytes)} bytes ${task.content_type}${isGone ? " (no longer kept)" : ""}`,
  };
  const shown = [...Object.entries(facts).filter(([, value]) => value !== ""), ...(await others(task))];
  at("task-facts").replaceChildren(...shown.flatMap(([name, value]) => [make("dt", {}, name), make("dd", {}, value)]));
  at("task-history").replaceChildren(...history(task).map((words) => make("li", {}, ...words)));
  const texts = errors(task, id);
  texts.push(text("Payload", bytes(task.payload), id), text("Result", bytes(task.result), id));
  at("task-texts").replaceChildren(...texts.flat());
}

// Says how the tasks stand that name this one as their parent.
function children(task) {
  const parts = [[task.children, "not finished"], [task.children_failed, "failed"]];
  return parts.filter(([count]) => count).map(([count, word]) => `${number(count)} ${word}`).join(", ");
}

// Says what a task waits for, or how it ended.
function why(task) {
  const hindrance = HINDRANCES[task.waits_for];
  const words = {
    PENDING: ["Pending: it waits until its children are finished."],
    SCHEDULED: ["Scheduled: no worker gets it before ", time(task.not_before_ms), "."],
    AVAILABLE: [`Available: it waits${hindrance ? `, because ${hindrance}` : " for a worker"}.`],
    RUNNING: [`Running: ${task.worker ? `worker ${task.worker}` : "a worker"} has it for attempt ${task.attempts} of ${task.attempts_max}.`],
    RETRYABLE: ["Retryable: it has failed or lost its worker, and waits for its next attempt."],
    COMPLETED: ["Completed."],
    DISCARDED: ["Discarded: it has failed, and is not tried again."],
    CANCELLED: ["Cancelled: it does not run."],
  };
  return words[task.state] ?? [word(task.state)];
}

function history(task) {
  // The attempt that runs or has succeeded counts, too.
  const failures = task.attempts - (["RUNNING", "COMPLETED"].includes(task.state) ? 1 : 0);
  const times = (count, one, many) => (count === 1 ? one : `${number(count)} ${many}`);
  const lines = [["Created ", time(task.created_ms)]];
  if (task.not_before_ms) lines.push(["Due ", time(task.not_before_ms)]);
  if (failures) lines.push([times(failures, "An attempt failed", "attempts failed")]);
  if (task.abandonments) lines.push([times(task.abandonments, "A lease ran out", "leases ran out")]);
  if (task.finished_ms) lines.push([`${word(task.state)} `, time(task.finished_ms)]);
  return lines;
}

// Shows the errors of a task with their times, the last one first.
function errors(task, id) {
  // Some stores know the last one alone, without its time.
  const known = task.errors?.length > 0 ? [...task.errors].reverse() : [{ message: task.error }];
  return known.map(({ failed_ms, message }, index) => {
    const parts = text(index === 0 ? "Last error" : "Earlier error", new TextEncoder().encode(message), id);
    if (failed_ms) parts[0]?.append(", ", time(failed_ms));
    return parts;
  });
}

const bytes = (base64) => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));

// Shows bytes as text if they are text, with a link to all of them.
function text(title, content, id) {
  if (content.length === 0) return [];
  const heading = make("h2", {}, title);
  let read;
  try {
    read = pretty(new TextDecoder("utf-8", { fatal: true }).decode(content));
  } catch {
    read = undefined;
  }
  const isWhole = read !== undefined && read.length <= TEXT_MAX;
  const parts = [heading];
  if (read !== undefined) parts.push(make("pre", { tabindex: "0", "aria-label": title }, read.slice(0, TEXT_MAX)));
  if (isWhole) return parts;
  const link = make("a", { download: `${id}.${title.toLowerCase()}`, href: "#" }, `Download ${number(content.length)} bytes`);
  link.addEventListener("click", () => {
    link.href = URL.createObjectURL(new Blob([content]));
    setTimeout(() => URL.revokeObjectURL(link.href), REFRESH_MS);
  });
  return [...parts, make("p", {}, link)];
}

// Indents JSON, and returns any other text as it is. Numbers stay as they were written: JavaScript would round some.
function pretty(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  const tokens = text.match(/"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  let [out, depth] = ["", 0];
  const line = () => "\n" + "  ".repeat(depth);
  tokens.forEach((token, index) => {
    const isEmpty = "]}".includes(token) && "[{".includes(tokens[index - 1]);
    if ("]}".includes(token)) {
      depth -= 1;
      out += isEmpty ? token : line() + token;
      return;
    }
    if (index > 0 && "[{,".includes(tokens[index - 1])) out += line();
    out += token === ":" ? ": " : token;
    if ("[{".includes(token)) depth += 1;
  });
  return out;
}

// ---- Addresses and events ----

// The names in the address: #/queues/NAMESPACE/QUEUE/STATE or #/tasks/NAMESPACE/ID.
const names = () => location.hash.split("/").slice(2).map(decodeURIComponent);

// Returns the section for the address, with the function that fills it.
function route() {
  const [, kind] = location.hash.split("/");
  if (kind === "queues" && names().length >= 2) return ["queue", () => showQueue(...names())];
  if (kind === "tasks" && names().length === 2) return ["task", () => showTask(...names())];
  return ["queues", showQueues];
}

let turn = 0;

// Shows the section for the address, and refreshes it until another one is shown.
async function show(isNew) {
  const mine = ++turn;
  const [name, refresh] = route();
  const sections = [...at("main").querySelectorAll("section")];
  tasksShown = {};
  taskShown = {};
  while (mine === turn) {
    if (!document.hidden) {
      const problem = await refresh().then(() => "", (error) => error.message);
      if (mine !== turn) return;
      sections.forEach((section) => (section.hidden = section.id !== name));
      if (at("problem").textContent !== problem) at("problem").textContent = problem;
      const title = at(`${name}-title`);
      document.title = `${title.textContent} · TaskStore`;
      if (isNew) title.focus();
      isNew = false;
    }
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  }
}

// Returns the namespace and the id of a task. Every namespace that has a queue is asked. An id may have a slash, too.
async function find(typed) {
  const id = typed.trim();
  const { queues } = await ask("queues", { page_size: QUEUES_MAX });
  const places = [...new Set(queues.map((queue) => queue.namespace))].map((namespace) => [namespace, id]);
  const [namespace, ...rest] = id.split("/");
  if (rest.length > 0) places.unshift([namespace, rest.join("/")]);
  for (const [namespace, id] of places) {
    const found = await ask(`namespaces/${path(namespace)}/tasks/${path(id)}`).catch((error) => {
      if (!["TASK_NOT_FOUND", "INVALID_FIELD"].includes(error.reason)) throw error;
    });
    if (found) return [namespace, id];
  }
  throw new Error(`There is no task ${id}.`);
}

// Runs what a click or a key asks for, and says why if it fails.
const on = (element, event, act) =>
  element.addEventListener(event, async (happened) => {
    happened.preventDefault();
    at("done").textContent = "";
    await act().catch((error) => (at("problem").textContent = error.message));
  });

on(at("skip"), "click", async () => at("main").focus());
on(at("find"), "submit", async () => {
  const found = await find(at("find-id").value);
  location.hash = `#/tasks/${path(...found)}`;
});
on(at("token"), "submit", async () => {
  sessionStorage.setItem(TOKEN, at("token-text").value.trim());
  at("token").reset();
  at("token").hidden = true;
  show(true);
});
on(at("filter"), "submit", async () => show(false));
on(at("filter-name"), "input", async () => show(false));
on(at("queues-more"), "click", async () => {
  queuesShown += QUEUES_STEP;
  show(false);
});
on(at("tasks-more"), "click", () => moreTasks(...names()));
for (const verb of ["pause", "resume"]) {
  on(at(verb), "click", async () => {
    const [namespace, queue] = names();
    await ask(`namespaces/${path(namespace)}/queues/${path(queue)}:${verb}`, {}, {});
    show(true);
  });
}
on(at("run-all"), "click", async () => {
  const [namespace, queue, state] = names();
  const stats = await ask(`namespaces/${path(namespace)}/queues/${path(queue)}/stats`);
  const count = stats[state.toLowerCase()];
  if (!confirm(`Run ${count === 1 ? "1 task" : `${number(count)} tasks`} of ${queue} again?`)) return;
  const request = { action: "RUN", filter: { queue, states: [state] } };
  let [tasks, answer] = [0, { more: true }];
  while (answer.more) {
    answer = await ask(`namespaces/${path(namespace)}/tasks:act`, {}, request);
    tasks += answer.tasks;
  }
  show(true);
  at("done").textContent = `${number(tasks)} tasks run again.`;
});
addEventListener("hashchange", () => show(true));
show(false);
