// Rehearses every button of the web UI that changes something: a double click, a lost response, and a change of the
// data while its dialog is open. If SAMPLE has a seed, it chooses a quarter of the buttons.

const assert = require("node:assert/strict");
const { hash } = require("node:crypto");
const fs = require("node:fs/promises");
const os = require("node:os");
const path = require("node:path");
const { after, before, beforeEach, test } = require("node:test");
const { STORE, get, launchBrowser, patch, post, put, remove, startStore } = require("./support.js");
const { createTasks, declineOrder, settle } = require("./tasks.js");

const HOUR_MS = 3_600_000;
const UNKNOWN = "may or may not have happened";

let directory, stopStore, browser, page;
const pageErrors = [];

before(async () => {
  directory = await fs.mkdtemp(path.join(os.tmpdir(), "taskstore-ui-"));
  stopStore = await startStore(path.join(directory, "data"));
  browser = await launchBrowser();
});

beforeEach(async () => {
  await page?.close();
  page = await browser.newPage();
  page.on("pageerror", (error) => pageErrors.push(String(error)));
});

after(async () => {
  await browser?.close();
  await stopStore?.();
  await fs.rm(directory, { recursive: true, force: true });
  assert.deepEqual(pageErrors, []);
});

const dialog = () => page.getByRole("dialog");
const confirmButton = () => dialog().getByRole("button").last();
const shown = (text) => page.getByText(text).first().waitFor();
const type = (label, text) => dialog().getByLabel(label, { exact: true }).fill(text);
const isWrite = (request) => request.method() !== "GET" && !/:(count|failures|get)\?/.test(request.url());
const askedAgain = (label) =>
  dialog().filter({ hasText: "This has changed since you were asked." }).filter({ hasText: label }).waitFor();

// Each scenario has a namespace `ns` of its own, with the queue `q`, the group `g` and the schedule `s`.
const queue = (ns) => `${ns}/queues/q`;
const group = async (ns) => (await get(`${queue(ns)}/groups?group=g`)).groups[0];
const schedule = (ns) => get(`${ns}/schedules/s`);
const hourly = { queue: "q", every_ms: HOUR_MS, task: { json: { a: 1 }, priority: 2, labels: ["x"] } };
const retry = (ns, id) => post(`${ns}/tasks/${id}:run`);
const states = async (ns) => (await get(`${queue(ns)}/tasks`)).tasks.map(({ state }) => state).join();
const hasStates = (expected) => async (ns) => assert.equal(await states(ns), expected);
const workflowStatus = async (ns) => (await get(`${ns}/workflows`)).workflows[0]?.status;
const hasStatus = (expected) => async (ns) => assert.equal(await workflowStatus(ns), expected);

async function addDeadLetter(ns, id) {
  await post(`${queue(ns)}/tasks`, { id, group: "g" });
  await settle(queue(ns), "fail", { discard: true });
}

// Each prepares a namespace, and returns its view.
const views = {
  async queue(ns) {
    await addDeadLetter(ns, "a");
    return `queues/${ns}/q/DISCARDED`;
  },
  async group(ns) {
    await post(`${queue(ns)}/tasks`, { group: "g" });
    return `queues/${ns}/q`;
  },
  async task(ns) {
    await addDeadLetter(ns, "a");
    return `tasks/${ns}/a`;
  },
  async workflow(ns) {
    await declineOrder(ns, "w");
    return `workflow/${ns}/w-notify`;
  },
  async schedule(ns) {
    await put(`${ns}/schedules/s`, hourly);
    return `schedules/${ns}`;
  },
};

const paused = (view, route, body) => async (ns) => {
  const url = await view(ns);
  await post(`${ns}/${route}:pause`, body);
  return url;
};

// A dead letter that arrives later is not among those counted.
const matching = (state) => ({
  view: views.queue,
  check: hasStates(state),
  change: (ns) => addDeadLetter(ns, "late"),
  async afterChange(ns) {
    await shown(/ed 1 task\.$/);
    await hasStates([state, "DISCARDED"].filter(Boolean).join())(ns);
  },
});

const selected = (state, change, label, changedState) => ({
  view: views.queue,
  select: true,
  check: hasStates(state),
  change,
  async afterChange(ns) {
    await askedAgain(label);
    await hasStates(changedState)(ns);
    await confirmButton().click();
    await shown(/ed 1 task\.$/);
    await hasStates(state)(ns);
  },
});

const asksAgain = (label, check) => async (ns) => {
  await askedAgain(label);
  await check(ns);
};

// `check` holds once the action has happened exactly once. Those with a dialog have a `change` by somebody else, and
// by default `check` also holds after confirming it. A `form` stays open if its response is lost.
const SCENARIOS = {
  "pause-queue": { view: views.queue, check: async (ns) => assert.ok((await get(queue(ns))).paused) },
  "resume-queue": {
    view: paused(views.queue, "queues/q"),
    check: async (ns) => assert.ok(!(await get(queue(ns))).paused),
  },
  "edit-queue": {
    view: views.queue,
    form: () => type("Max concurrency", "7"),
    check: async (ns) => assert.equal((await get(queue(ns))).settings.max_concurrency, 7),
    change: (ns) => patch(queue(ns), { max_attempts: 3 }),
    async afterChange(ns) {
      await dialog().waitFor({ state: "detached" });
      const { max_concurrency, max_attempts } = (await get(queue(ns))).settings;
      assert.deepEqual([max_concurrency, max_attempts], [7, 3]);
    },
  },
  "pause-group": {
    view: views.group,
    form() {},
    check: async (ns) => assert.ok((await group(ns)).paused),
    change: (ns) => post(`${queue(ns)}/groups:pause`, { group: "g" }),
  },
  "resume-group": {
    view: paused(views.group, "queues/q/groups", { group: "g" }),
    form() {},
    check: async (ns) => assert.ok(!(await group(ns)).paused),
    change: (ns) => post(`${queue(ns)}/groups:resume`, { group: "g" }),
  },
  "edit-group": {
    view: views.group,
    form: () => type("Max concurrency", "7"),
    check: async (ns) => assert.equal((await group(ns)).settings.max_concurrency, 7),
    change: (ns) => post(`${queue(ns)}/groups:update`, { group: "g", settings: { rate_limit: 3 } }),
    async afterChange(ns) {
      await dialog().waitFor({ state: "detached" });
      const { max_concurrency, rate_limit } = (await group(ns)).settings;
      assert.deepEqual([max_concurrency, rate_limit], [7, 3]);
    },
  },
  "create-task": {
    view: views.queue,
    form() {},
    check: hasStates("DISCARDED,AVAILABLE"),
    change: (ns) => post(`${queue(ns)}:pause`),
  },
  "copy-task": {
    view: views.task,
    form() {},
    check: hasStates("DISCARDED,AVAILABLE"),
    change: (ns) => remove(`${ns}/tasks/a`),
    async afterChange(ns) {
      await shown("Waiting for a worker.");
      await hasStates("AVAILABLE")(ns);
    },
  },
  "run-task": { view: views.task, check: hasStates("AVAILABLE") },
  "cancel-task": {
    async view(ns) {
      await declineOrder(ns, "w");
      return `tasks/${ns}/w-ship`;
    },
    check: hasStatus("CANCELLED"),
    change: (ns) => retry(ns, "w-charge"),
    afterChange: asksAgain("The steps before it are cancelled too", hasStatus("RUNNING")),
  },
  "delete-task": {
    view: views.task,
    check: hasStates(""),
    change: (ns) => retry(ns, "a"),
    afterChange: asksAgain("The task is unfinished", hasStates("AVAILABLE")),
  },
  "run-matching": matching("AVAILABLE"),
  "cancel-matching": matching("CANCELLED"),
  "delete-matching": matching(""),
  "run-selected": selected("AVAILABLE", (ns) => post(`${ns}/tasks/a:cancel`), "Retry 1 task", "CANCELLED"),
  "cancel-selected": selected("CANCELLED", (ns) => retry(ns, "a"), "Cancel 1 task", "AVAILABLE"),
  "delete-selected": selected("", (ns) => retry(ns, "a"), "This includes 1 unfinished task.", "AVAILABLE"),
  "run-workflow": {
    view: views.workflow,
    check: hasStatus("RUNNING"),
    change: (ns) => post(`${ns}/tasks:act`, { action: "CANCEL", workflow: "w-notify" }),
    afterChange: asksAgain("This revives 4 cancelled steps.", hasStatus("CANCELLED")),
  },
  "cancel-workflow": {
    view: views.workflow,
    check: hasStatus("CANCELLED"),
    change: (ns) => retry(ns, "w-charge"),
    afterChange: asksAgain("This cancels 4 unfinished steps", hasStatus("RUNNING")),
  },
  "delete-workflow": {
    view: views.workflow,
    check: hasStatus(undefined),
    change: (ns) => retry(ns, "w-charge"),
    afterChange: asksAgain("This includes 4 unfinished steps.", hasStatus("RUNNING")),
  },
  "create-schedule": {
    view: async (ns) => `schedules/${ns}`,
    async form() {
      for (const [label, text] of Object.entries({ Name: "s", Queue: "q", Cron: "0 3 * * *" })) await type(label, text);
    },
    check: async (ns) => assert.equal((await schedule(ns)).cron, "0 3 * * *"),
    change: views.schedule,
    async afterChange(ns) {
      await shown("The schedule s exists already.");
      assert.equal((await schedule(ns)).every_ms, HOUR_MS);
    },
  },
  "edit-schedule": {
    view: views.schedule,
    form: () => type("Interval", "2h"),
    async check(ns) {
      const { every_ms, task } = await schedule(ns);
      assert.deepEqual([every_ms, atob(task.payload), task.priority, task.labels], [2 * HOUR_MS, '{"a":1}', 2, ["x"]]);
    },
    change: (ns) => put(`${ns}/schedules/s`, { ...hourly, queue: "other" }),
    async afterChange(ns) {
      await shown("Somebody has changed this schedule.");
      assert.equal((await schedule(ns)).queue, "other");
    },
  },
  "run-schedule": { view: views.schedule, check: hasStates("AVAILABLE"), repeats: true },
  "pause-schedule": { view: views.schedule, check: async (ns) => assert.ok((await schedule(ns)).paused) },
  "resume-schedule": {
    view: paused(views.schedule, "schedules/s"),
    check: async (ns) => assert.ok(!(await schedule(ns)).paused),
  },
};

// Returns the button that starts the scenario.
async function begin(kind, ns) {
  const { view, select } = SCENARIOS[kind];
  await page.goto(`${STORE}/ui/#/${await view(ns)}`);
  if (select) await page.getByLabel("Select all shown").check();
  return page.locator(`[data-write=${kind}]`).last();
}

// Clicks through to the write. `press` clicks a button.
async function act(kind, ns, press, beforeConfirming = () => {}) {
  const { change, form } = SCENARIOS[kind];
  await press(await begin(kind, ns));
  if (!change) return;
  await dialog().waitFor();
  await form?.();
  await beforeConfirming();
  await press(confirmButton());
}

const written = () => page.waitForResponse((response) => isWrite(response.request()));
const click = (button) => button.click();

test("every button that writes has a scenario, and nothing else can write", async () => {
  await page.goto(`${STORE}/ui/`);
  const kinds = await page.evaluate(async () => (await import("./writes.js")).WRITES);
  assert.deepEqual(Object.keys(SCENARIOS), kinds);
  const sources = path.join(__dirname, "../../node/server/src/ui");
  const senders = [];
  for await (const file of fs.glob("**/*.js", { cwd: sources }))
    if (/\b(fetch|request)\(/.test(await fs.readFile(path.join(sources, file), "utf8"))) senders.push(file);
  assert.deepEqual(senders.sort(), ["api.js", "writes.js"]);
});

const { SAMPLE } = process.env;
const isSampled = (_, index) => !SAMPLE || index % 4 === hash("sha256", SAMPLE, "buffer")[0] % 4;

for (const [kind, { check, change, afterChange, form, repeats }] of Object.entries(SCENARIOS).filter(isSampled)) {
  test(`${kind}: a double click acts once`, async () => {
    const [ns, writes] = [`${kind}-twice`, []];
    page.on("request", (request) => isWrite(request) && writes.push(request.url()));
    // A fast store responds between the clicks.
    const press = (button) => button.dblclick({ delay: 40 });
    await Promise.all([written(), act(kind, ns, press, () => assert.deepEqual(writes, []))]);
    await dialog().waitFor({ state: "detached" });
    await check(ns);
    assert.equal(writes.length, 1, writes.join());
  });

  test(`${kind}: a lost response is reported, and trying again does not act twice`, async () => {
    const ns = `${kind}-lost`;
    let isLost = false;
    await page.route("**/v1/**", async (route) => {
      if (isLost || !isWrite(route.request())) return route.continue();
      isLost = true;
      await route.fetch();
      await route.abort();
    });
    await act(kind, ns, click);
    await shown(UNKNOWN);
    await check(ns);
    if (!form && !repeats) return;
    const [response] = await Promise.all([
      written(),
      click(form ? confirmButton() : page.locator(`[data-write=${kind}]`)),
    ]);
    assert.ok(response.ok());
    await check(ns);
  });

  if (change)
    test(`${kind}: a change while the dialog is open is not overwritten`, async () => {
      const ns = `${kind}-changed`;
      await act(kind, ns, click, () => change(ns));
      if (afterChange) return afterChange(ns);
      await dialog().waitFor({ state: "detached" });
      await check(ns);
    });
}

test("a second tap finds the same button, which then does nothing", async () => {
  for (const kind of ["pause-queue", "resume-queue", "run-task", "pause-schedule", "resume-schedule"]) {
    const ns = `${kind}-tapped`;
    await page.setViewportSize({ width: 360, height: 740 });
    await page.goto("about:blank");
    const button = await begin(kind, ns);
    await button.scrollIntoViewIfNeeded();
    const before = await button.boundingBox();
    const text = await page.locator("#view").textContent();
    await Promise.all([written(), click(button)]);
    await page.waitForFunction((old) => document.querySelector("#view").textContent !== old, text);
    const point = [before.x + before.width / 2, before.y + before.height / 2];
    const under = await page.evaluate(([x, y]) => document.elementFromPoint(x, y).dataset.write, point);
    assert.ok([kind, undefined].includes(under), `${under} has replaced ${kind}`);
    await page.mouse.click(...point);
    await SCENARIOS[kind].check(ns);
  }
});

test("a delete takes neither tasks that become due, nor others that a worker starts, but a renewed one", async () => {
  const ns = "busy";
  await createTasks(queue(ns), 3, (index) => ({ id: `t${index}` }));
  await createTasks(queue(ns), 40, () => ({ delay_ms: HOUR_MS }));
  const claim = async () => (await post(`${queue(ns)}/tasks:claim`, { lease_ms: HOUR_MS })).tasks[0];
  const { lease_token } = await claim();
  const deleteAll = async (state, label, change) => {
    await page.goto(`${STORE}/ui/#/queues/${ns}/q/${state}`);
    await page.locator(`[aria-current][href$=${state}]`).waitFor();
    await page.getByRole("button", { name: "Delete all" }).click();
    await shown(label);
    await change();
    await click(confirmButton());
    await shown("Deleted 1 task.");
  };
  await deleteAll("RUNNING", "Delete 1 task", async () => {
    await claim();
    await post(`${ns}/tasks/t0:extend`, { lease_token, progress: "half" });
  });
  await deleteAll("AVAILABLE", "Delete 1 task", () =>
    post(`${ns}/tasks:act`, { action: "RUN", filter: { queue: "q", states: ["SCHEDULED"] } }),
  );
  const { running, available } = await get(`${queue(ns)}/stats`);
  assert.deepEqual([running, available], [1, 40]);
  assert.equal((await get(`${ns}/tasks/t1`)).state, "RUNNING");
});

test("a write that hangs cannot be abandoned, and ends as unknown", async () => {
  await page.clock.install();
  await page.route("**/tasks?*", (route) => isWrite(route.request()) || route.continue());
  await Promise.all([page.waitForRequest(isWrite), act("create-task", "hanging", click)]);
  await dialog().getByRole("button", { name: "Go back", disabled: true }).click({ force: true });
  await page.keyboard.press("Escape");
  await page.clock.fastForward(15_000);
  await dialog().getByText(UNKNOWN).waitFor();
});

test("running a schedule says when its unique key has matched another task", async () => {
  await put("unique/schedules/s", { ...hourly, task: { unique_key: "k" } });
  const { id } = await post("unique/schedules/s:run");
  await page.goto(`${STORE}/ui/#/schedules/unique`);
  await page.getByRole("button", { name: "Run now" }).click();
  await shown(`No task was created, because the task ${id} has the same unique key.`);
});
