// Tests the web UI in a real browser: `cargo verify ui`. If SCREENSHOTS names a directory, the tests save a
// screenshot of every view there.

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs/promises");
const { createServer } = require("node:http");
const os = require("node:os");
const path = require("node:path");
const { after, before, beforeEach, test } = require("node:test");
const axe = require("axe-core");
const { seedIncident, work } = require("./incident.js");
const { ADDRESS, STORE, get, launchBrowser, post, put, startStore } = require("./support.js");
const { ORDER, base64, createTasks, createWorkflow, declineOrder, settle } = require("./tasks.js");

const MARKUP = `<img src=x onerror="document.title='injected'"><script>document.title='injected'</script>`;
// Worker names are limited to 64 bytes.
const SHORT_MARKUP = `<img src=x onerror="document.title='injected'">`;
const PHONE = { width: 360, height: 740 };
const DESKTOP = { width: 1280, height: 900 };
const HOUR_MS = 3_600_000;

let directory, stopStore, browser, context, page;
const externalRequests = [];
const consoleErrors = [];

async function seed() {
  const mail = "shop/queues/mail";
  await put(mail, {
    max_length: 150,
    max_concurrency: 8,
    rate_limit: 600,
    rate_period_ms: 90_000,
    backoff_initial_ms: 500,
  });
  await createTasks(mail, 130, (index) => ({ id: `mail-${String(index).padStart(3, "0")}`, kind: "welcome" }));
  await settle(mail, "complete", { result: base64("sent") });
  await settle(mail, "fail", { error: "The mailbox is full.", discard: true });
  await post(`${mail}/tasks:claim`, { max_tasks: 2, lease_ms: HOUR_MS, worker: "mailer-1" });
  await post(`${mail}/tasks:claim`, { lease_ms: HOUR_MS, worker: SHORT_MARKUP });
  const payload = JSON.stringify({ total: 12.5, note: MARKUP, big: "BIG" }).replace('"BIG"', "12345678901234567890");
  await post("shop/queues/orders/tasks", {
    id: "bad",
    kind: MARKUP,
    content_type: "application/json",
    payload: base64(payload),
  });
  await settle("shop/queues/orders", "fail", { error: `first ${MARKUP}`, retry_after_ms: 0 });
  await settle("shop/queues/orders", "fail", { error: MARKUP, retry_after_ms: HOUR_MS });
  await post("bank/queues/transfers/tasks", { id: "later", not_before_ms: Date.now() + 24 * HOUR_MS });
  await post("bank/queues/transfers/tasks", { id: "binary", payload: base64([0, 255, 254]) });
  await put("shop/schedules/yearly", { queue: "reports", cron: "30 2 29 2 *", time_zone: "Europe/Berlin", task: {} });
  await put("shop/schedules/sync", { queue: "orders", every_ms: 1.5 * HOUR_MS, paused: true, task: { kind: MARKUP } });
  await put("shop/records/settings/theme", { dark: true, note: MARKUP });
  await put(`shop/records/${encodeURIComponent(`odd/${MARKUP}`)}`, Buffer.from([0, 255, 254]));
  await post("shop/records/locks/nightly:acquire", { holder: MARKUP, lease_ms: HOUR_MS });
}

before(async () => {
  directory = await fs.mkdtemp(path.join(os.tmpdir(), "taskstore-ui-"));
  stopStore = await startStore(path.join(directory, "data"));
  await seed();
  browser = await launchBrowser();
});

beforeEach(async () => {
  await context?.close();
  context = await browser.newContext({ viewport: DESKTOP, locale: "en-GB", timezoneId: "UTC" });
  page = await context.newPage();
  page.on("request", (request) => {
    const { protocol, hostname } = new URL(request.url());
    if (!["data:", "blob:"].includes(protocol) && hostname !== ADDRESS) externalRequests.push(request.url());
  });
  // The console also logs each error response, and some tests expect those.
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      consoleErrors.push(message.text());
  });
  page.on("pageerror", (error) => consoleErrors.push(String(error)));
});

after(async () => {
  await browser?.close();
  await stopStore?.();
  await fs.rm(directory, { recursive: true, force: true });
  assert.deepEqual(externalRequests, [], "the web UI contacted another host");
  assert.deepEqual(consoleErrors, [], "the browser logged errors");
});

const open = (hash = "") => page.goto(`${STORE}/ui/${hash}`);
const visible = (locator) => locator.waitFor();
const heading = (name) => page.getByRole("heading", { level: 1, name, exact: true });
const row = (name) => page.getByRole("row", { name });
const link = (name) => page.getByRole("link", { name, exact: true });
const button = (name) => page.getByRole("button", { name, exact: true, disabled: false });
const errorBanner = (hasText) => page.getByRole("alert").filter({ hasText });
const detail = (term) => page.locator(`dt:text-is("${term}") + dd`);
const notice = (hasText) => page.getByRole("status").filter({ hasText });
const failureCause = (hasText) => page.locator("#failures li").filter({ hasText });
const field = (label) => page.getByLabel(label, { exact: true });
const groupRow = (name) => page.locator("#groups tr").filter({ has: link(name) });
const focused = (locator) => visible(locator.and(page.locator(":focus")));
const stateOf = async (namespace, id) => (await get(`${namespace}/tasks/${id}`)).state;

// Returns the graph as text, such as "a > [b | c] > d".
const drawnWorkflow = () =>
  page.locator(".workflow").evaluate((graph) => {
    const title = (card) => card.querySelector("strong").textContent;
    const stage = ({ firstChild: box }) => (box.matches("fieldset") ? `[${branches(box)}]` : title(box));
    const branches = (box) =>
      [...box.querySelectorAll(":scope > ol")].map((list) => [...list.children].map(stage).join(" > ")).join(" | ");
    return branches(graph);
  });

const card = (title) => page.locator(".step").filter({ has: page.locator("strong").getByText(title, { exact: true }) });
const statusIs = (status) => visible(page.locator(".heading .badge").getByText(status, { exact: true }));

const listShows = (...ids) =>
  page.waitForFunction(
    (expected) => [...document.querySelectorAll("#tasks tbody a")].map((a) => a.textContent).join() === expected,
    ids.join(),
  );

// Reloads as when the user returns to the tab, which saves the wait for the next poll.
const pollNow = () => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

// Returns the cell of an overview row in the column with this header.
async function queueCell(queue, column) {
  await visible(row(queue));
  const headers = await page.locator("#queues thead th").allTextContents();
  assert.ok(headers.includes(column), `there is no column ${column}`);
  return row(queue).locator("th, td").nth(headers.indexOf(column));
}

const queueValue = async (queue, column) => (await queueCell(queue, column)).textContent();

async function assertNoInjection() {
  assert.equal(await page.locator("body img, body script").count(), 0);
  assert.notEqual(await page.title(), "injected");
}

// Checks that the page is accessible and fits, in light and dark, on a phone and a desktop.
async function checkAppearance(name) {
  await page.evaluate(axe.source);
  for (const [device, viewport] of Object.entries({ phone: PHONE, desktop: DESKTOP })) {
    await page.setViewportSize(viewport);
    for (const colorScheme of ["dark", "light"]) {
      await page.emulateMedia({ colorScheme });
      const variant = `${name}-${device}-${colorScheme}`;
      await screenshot(variant);
      // Colours do not depend on the device, and axe is slow.
      if ((device === "phone") !== (colorScheme === "dark")) continue;
      const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
      const found = violations.map(({ help, nodes }) => `${help}: ${nodes.map((node) => node.html).join(" ")}`);
      assert.deepEqual(found, [], variant);
      const overflowing = await page.evaluate(() =>
        [...document.querySelectorAll("html, .table, dialog")].some((box) => box.scrollWidth > box.clientWidth),
      );
      assert.ok(!overflowing, `${variant} scrolls sideways`);
    }
  }
}

async function screenshot(name) {
  if (!process.env.SCREENSHOTS) return;
  const fullPage = (await page.locator("dialog, #messages p:not(:empty)").count()) === 0;
  await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${name}.png`), fullPage });
}

test("the keyboard leads from the overview to a task and back", async () => {
  await page.goto(STORE);
  assert.equal(new URL(page.url()).pathname, "/ui/");
  assert.equal(await queueValue("shop/mail", "Available"), "125");
  await visible(row("bank/transfers No worker 1"));
  await link("shop/mail").press("Enter");
  await visible(heading("shop/mail"));
  assert.equal(await page.evaluate(() => document.activeElement.id), "title");
  await link("Dead-lettered 1").press("Enter");
  // The unfiltered list has this row too.
  await page.waitForFunction(() => document.querySelectorAll("#tasks tbody tr").length === 1);
  await visible(row("mail-001 Dead-lettered"));
  await row("mail-001").getByRole("link").press("Enter");
  await visible(heading("mail-001"));
  await visible(page.getByLabel("Last error").filter({ hasText: "The mailbox is full." }));
  await visible(page.getByText("In the dead-letter state"));
  await page.goBack();
  await visible(row("mail-001 Dead-lettered"));
});

test("the overview shows dead-lettered and retrying tasks, also on a phone", async () => {
  await page.setViewportSize(PHONE);
  await open();
  await visible(row("shop/mail"));
  const { y, height } = await row("shop/mail").boundingBox();
  assert.ok(y + height < PHONE.height, "the queues are on the first screen");
  assert.equal(await detail("Dead-lettered").textContent(), "1");
  assert.equal(await detail("Retrying").textContent(), "1");
  assert.equal(await queueValue("shop/mail", "Retrying"), "0");
  await visible((await queueCell("shop/orders", "Retrying")).getByRole("link", { name: "1" }));
  await (await queueCell("shop/mail", "Dead-lettered")).getByRole("link", { name: "1" }).click();
  await visible(row("mail-001 Dead-lettered").getByText("The mailbox is full."));
});

test("a burst into a new queue counts toward its rate", async () => {
  await createTasks("rates/queues/before-open", 40);
  await open();
  assert.equal(await queueValue("rates/before-open", "Created/min"), "40");
  await createTasks("rates/queues/while-open", 30);
  await pollNow();
  assert.equal(await queueValue("rates/while-open", "Created/min"), "30");
  await open("#/queues/rates/before-open");
  await visible(page.getByRole("img", { name: "Created: 0 to 40, now 40" }));
});

test("rates and charts follow the store's history", async () => {
  const sample = (ago_ms, created_total, available = 0) => ({
    ago_ms,
    created_total,
    available,
    retryable: 0,
    completed_total: 0,
    failed_total: 0,
  });
  const queue = (name, ...recent) => {
    const { ago_ms, ...stats } = recent.pop();
    return { namespace: "history", queue: name, recent, stats: { ...stats, oldest_available_ms: 0 } };
  };
  const queues = [
    queue("steady", sample(200_000, 1_000, 900), sample(0, 1_400, 100)),
    queue("recreated", sample(200_000, 500), sample(30_000, 500), sample(0, 7)),
    queue("short", sample(15_000, 500), sample(0, 510)),
    queue("unknown", sample(0, 500)),
  ];
  // Ten minutes of real history would take ten minutes, and a fixed clock makes every poll see the same one.
  await page.clock.setFixedTime(Date.now());
  await page.route("**/v1/queues?*", (route) => route.fulfill({ json: { queues, next_page_token: "" } }));
  await open();
  const rates = [];
  for (const { queue } of queues) rates.push(await queueValue(`history/${queue}`, "Created/min"));
  assert.deepEqual(rates, ["120", "7", "40", "–"]);
  const backlog = page.getByRole("figure").filter({ hasText: "Backlog" });
  const labels = await backlog.locator("text").allTextContents();
  assert.deepEqual(labels, ["0", "500", "1K", "4 min ago", "2 min ago", "now"]);
  await visible(backlog.getByText("Available 100"));
  await backlog.getByRole("img").hover();
  await visible(backlog.getByText("Available 580"));
  await heading("Queues").hover();
  await visible(backlog.getByText("Available 100"));
});

test("a long task list starts with the newest, loads page by page and stays live", async () => {
  await createTasks("shop/queues/long", 130, (index) => ({ id: `long-${index}` }));
  await open("#/queues/shop/long/AVAILABLE");
  const rows = page.locator("#tasks tbody tr");
  await visible(rows.nth(49).getByText("long-80"));
  await button("Show more tasks").click();
  await visible(rows.nth(99));
  await button("Show more tasks").click();
  await visible(rows.nth(129));
  await button("Show more tasks").waitFor({ state: "hidden" });
  await work("shop", "long", 128, () => ["complete"]);
  await listShows("long-129", "long-128");
});

test("counts refresh without disturbing the filter", async () => {
  await open();
  await page.getByLabel("Filter").fill("shop/g");
  await visible(page.getByText("No queue starts with shop/g."));
  await createTasks("shop/queues/growing", 2);
  await pollNow();
  await visible(row("shop/growing No worker 2"));
  await createTasks("shop/queues/growing", 1);
  await visible(row("shop/growing No worker 3"));
  assert.equal(await page.locator("#queues tbody tr").count(), 1);
  await visible(row("shop/growing").getByRole("img", { name: "Available: 0 to 3, now 3" }));
  assert.equal(await page.evaluate(() => document.activeElement.value), "shop/g");
  await page.reload();
  assert.equal(await page.getByLabel("Filter").inputValue(), "shop/g");
});

test("a queue shows its settings and how much of its limits it uses", async () => {
  await open("#/queues/shop/mail");
  const expected = {
    "Max length": "128 of 150 (85%)",
    "Max bytes": "Unlimited",
    "Max concurrency": "8",
    "Rate limit": "600 per 1 min 30 s",
    "Backoff initial": "500 ms",
    "Max attempts": "Default (40)",
    Ordered: "Off",
  };
  for (const [term, value] of Object.entries(expected)) assert.equal(await detail(term).textContent(), value, term);
  await put("shop/queues/uploads", { max_bytes: 2_048 });
  await createTasks("shop/queues/uploads", 2, () => ({ payload: base64("x".repeat(1_024)) }));
  await link("Queues").first().click();
  await visible(row("shop/mail 85% full"));
  await visible(row("shop/uploads Full"));
  await link("shop/uploads").click();
  assert.equal(await detail("Max bytes").textContent(), "2 KiB of 2 KiB (100%)");
});

test("a queue's settings have the names of the CLI's flags", async () => {
  const help = execFileSync(process.env.TASKSTORE, ["queue", "set", "--help"], { encoding: "utf8" });
  const flags = help.match(/(?<=^ +--)[a-z-]+/gm);
  await open("#/queues/shop/mail");
  await visible(detail("Max length"));
  const labels = await page.locator("section[data-key=Settings] dt").allTextContents();
  assert.deepEqual(
    labels.filter((label) => !flags.includes(label.toLowerCase().replaceAll(" ", "-"))),
    [],
  );
});

test("rejected input is named by its label, not by the API's field", async () => {
  await open("#/queues/shop/orders");
  await button("Create task").click();
  await field("Content type").fill("x".repeat(129));
  await button("Create the task").click();
  await visible(errorBanner(/^Content type must be at most 128 bytes/));
  await button("Go back").click();
  await field("Payload contains").fill("x".repeat(257));
  await button("Apply").click();
  await visible(errorBanner(/^Payload contains must be at most 256 bytes/));
  await open("#/queues/shop/orders?fingerprint=x");
  await visible(errorBanner(/^Cause must be/));
});

test("workers are listed with their running tasks", async () => {
  await open();
  await link("Workers").click();
  await visible(row("mailer-1 shop/mail 2"));
  await visible(row(`${SHORT_MARKUP} shop/mail 1`));
  await assertNoInjection();
  await createTasks("media/queues/videos", 1, () => ({ id: "clip" }));
  const { tasks } = await post("media/queues/videos/tasks:claim", { lease_ms: HOUR_MS, worker: "encoder-7" });
  await post("media/tasks/clip:extend", {
    lease_token: tasks[0].lease_token,
    lease_ms: HOUR_MS,
    progress: "frame 120",
  });
  await row("clip encoder-7 media/videos frame 120").getByRole("link", { name: "clip" }).click();
  await visible(page.getByText("is running on encoder-7."));
});

test("schedules are listed by namespace and link to their last task", async () => {
  await open();
  await link("Schedules").click();
  await visible(row(/yearly 30 2 29 2 \* Europe\/Berlin shop\/reports Never 29 Feb \d{4}, 01:30:00/));
  await visible(row(`sync Paused Every 1 h 30 min shop/orders ${MARKUP} Never`));
  await assertNoInjection();
  await put("jobs/schedules/tick", { queue: "ticks", every_ms: 1_000, task: {} });
  await page.getByLabel("Namespace", { exact: true }).fill("jobs");
  await button("Show").click();
  await row("tick Every 1 s").locator("a:has(time)").click();
  await visible(heading(/^tick-\d+$/));
  await page.goBack();
  await button("Pause").click();
  await visible(row("tick Paused"));
  await put("jobs/schedules/tick", { queue: "ticks", every_ms: HOUR_MS, task: { json: { a: 1 } } });
  await pollNow();
  await visible(row("tick Paused Every 1 h"));
  await button("Resume").click();
  await visible(row("tick Every 1 h"));
  await button("Run now").click();
  assert.equal(await field("Payload").textContent(), '{\n  "a": 1\n}');
});

test("records are browsed by prefix, page by page", async () => {
  const effects = Array.from({ length: 60 }, (_, index) => ({
    put: { key: `users/${100 + index}`, value: base64(`${index}`) },
  }));
  await post("crm/records:write", { effects: [...effects, { put: { key: "..", value: base64("dots") } }] });
  await open("#/records/crm");
  await link("..").click();
  assert.equal(await page.getByLabel("Value").textContent(), "dots");
  await link("Records in crm").click();
  await page.getByLabel("Key prefix").fill("users/");
  await page.getByLabel("Key prefix").press("Enter");
  await link("..").waitFor({ state: "hidden" });
  await button("Show more records").click();
  await visible(row("users/159 59 2 B"));
  assert.equal(await page.locator("#records tbody tr").count(), 60);
  await open("#/record/crm/missing");
  await visible(errorBanner("Record missing was not found."));
});

test("a record shows its value and lease, and offers no way to change them", async () => {
  await open("#/records/shop");
  await visible(row(`locks/nightly Empty 0 B ${MARKUP}`));
  await visible(row(`odd/${MARKUP} Binary 3 B`));
  await assertNoInjection();
  await link("settings/theme").click();
  assert.equal(await page.getByLabel("Value").textContent(), JSON.stringify({ dark: true, note: MARKUP }, null, 2));
  await assertNoInjection();
  assert.equal(await page.locator("#view button, #view input").count(), 0);
  await page.goBack();
  await link(`odd/${MARKUP}`).click();
  await visible(heading(`odd/${MARKUP}`));
  await visible(link("Download 3 bytes"));
  await assertNoInjection();
  await page.goBack();
  await link("locks/nightly").click();
  assert.equal(await detail("Lease holder").textContent(), MARKUP);
  assert.match(await detail("Fencing token").textContent(), /^[1-9]\d*$/);
});

test("user data in tasks stays text", async () => {
  await open("#/queues/shop/orders");
  await visible(page.getByRole("cell", { name: MARKUP }).first());
  await assertNoInjection();
  await failureCause(MARKUP).getByRole("link", { name: MARKUP }).click();
  assert.equal(await field("Example error").textContent(), MARKUP);
  await field("Error contains").fill(MARKUP);
  await button("Apply").click();
  await page.reload();
  await button("Delete these").click();
  assert.equal(await detail("Cause").textContent(), MARKUP);
  assert.equal(await detail("Error contains").textContent(), MARKUP);
  await assertNoInjection();
  await open("#/tasks/shop/bad");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const payload = await field("Payload").textContent();
  assert.ok(payload.includes(JSON.stringify(MARKUP)), payload);
  assert.ok(payload.includes('\n  "big": 12345678901234567890'), "no digit is rounded");
  assert.equal(await page.getByText("[object Object]").count(), 0);
  assert.equal(await page.getByLabel("Last error").textContent(), MARKUP);
  assert.equal(await page.getByLabel("Earlier error").textContent(), `first ${MARKUP}`);
  await assertNoInjection();
});

test("dead-lettered tasks can be retried, and waiting ones cancelled", async () => {
  const queue = "shop/queues/bills";
  await createTasks(queue, 3, (index) => ({ id: `bill/${index + 1}` }));
  for (let count = 0; count < 3; count++) await settle(queue, "fail", { discard: true });
  await open("#/queues/shop/bills/DISCARDED");
  await link("bill/1").click();
  await button("Retry").click();
  await visible(page.getByText("Waiting for a worker."));
  await button("Cancel").click();
  await visible(page.getByText("Cancelled", { exact: true }));
  await link("shop/bills").click();
  await link("Dead-lettered 2").click();
  await listShows("bill/3", "bill/2");
  await button("Delete all").click();
  await button("Go back").click();
  await button("Retry all").click();
  await button("Retry 2 tasks").click();
  await visible(notice("Retried 2 tasks."));
  await visible(link("Available 2"));
  await visible(page.getByText("No tasks."));
});

test("a workflow with 10,000 children is drawn, leads to its failed step, and is retried and cancelled", async () => {
  const create = (queue, task) => ({ create: { queue, task } });
  const effects = [
    create("mail", { id: "notify", kind: "notify", needs_success: true }),
    create("reports", { id: "merge", kind: MARKUP, parent: "notify", needs_success: true }),
    create("parts", { id: "first", parent: "merge" }),
  ];
  await post("flows/records:write", { effects });
  for (let batch = 0; batch < 10; batch++) {
    await createTasks("flows/queues/parts", 1_000, (index) => ({ id: `part-${batch}-${index}`, parent: "merge" }));
  }
  await createTasks("flows/queues/last", 1, () => ({ id: "broken", parent: "merge" }));
  await settle("flows/queues/last", "fail", { error: "ValueError: no such page", discard: true });

  await open("#/workflow/flows/notify");
  await statusIs("Failing");
  await visible(page.locator("#failing").getByText("ValueError: no such page"));
  assert.equal(await drawnWorkflow(), `parts > [10,000 × parts | last] > ${MARKUP} > notify`);
  await assertNoInjection();
  await checkAppearance("workflow-10000");
  await visible(button("Available 10,000"));
  await button("Show more steps").click();
  await visible(link("part-0-54"));
  assert.equal(await card("10,000 × parts").getByRole("link").count(), 55);
  await button("Retry workflow").click();
  await button("Retry 1 step").click();
  await statusIs("Running");
  await button("Cancel workflow").click();
  await button("Cancel 10,004 steps").click();
  await visible(button("Cancelled 10,000"));
  await button("Retry workflow").click();
  await visible(detail("Cancelled steps to revive").getByText("and 9,994 more"));
  await button("Go back").click();
  await button("Delete workflow").click();
  await button("Delete 10,004 steps").click();
  await visible(page.getByText("No workflows in namespace flows."));
  assert.deepEqual((await get("flows/queues/parts/tasks")).tasks, []);
});

test("one filter in the URL selects the list, the failure causes and the bulk action", async () => {
  const queue = "shop/queues/filtered";
  const fail = async (id, { error = "Gateway & 50% down?", ...task } = {}) => {
    await post(`${queue}/tasks`, { id, kind: "sms", group: "ada", labels: ["a=1", "b"], ...task });
    await settle(queue, "fail", { error, retry_after_ms: HOUR_MS });
    const failedMs = (await get(`shop/tasks/${id}`)).errors[0].failed_ms;
    // The next failure must get a later time.
    await page.waitForFunction((ms) => Date.now() > ms, failedMs);
    return new Date(failedMs).toISOString();
  };
  await fail("early");
  const since = await fail("wanted");
  await fail("other-label", { labels: ["b"] });
  await fail("other-error", { error: "Bad number" });
  await fail("other-kind", { kind: "push" });
  await fail("other-group", { group: "bob" });
  const before = await fail("late");
  await open("#/queues/shop/filtered");
  const typed = {
    "Error contains": "gateway & 50% down?",
    Kind: "sms",
    Labels: "a=1, b",
    Group: "ada",
    Since: since,
    Before: before,
  };
  for (const [label, text] of Object.entries(typed)) await field(label).fill(text);
  await button("Apply").click();
  await listShows("wanted");
  await page.reload();
  await listShows("wanted");
  assert.equal(await row("Failed").locator("time").getAttribute("datetime"), since);
  await visible(page.getByText("1 matching task,"));
  await visible(failureCause("1 × Gateway"));
  await checkAppearance("filter");
  await button("Delete matching").click();
  await visible(page.getByText("This includes 1 unfinished task."));
  await button("Delete 1 task").click();
  await visible(page.getByText("No tasks match."));
  await link("Clear filter").click();
  await visible(link("Retrying 6"));
  assert.equal(await field("Kind").inputValue(), "");
  await failureCause("Bad number").getByRole("button", { name: "Cancel these" }).click();
  await button("Cancel 1 task").click();
  await visible(row("other-error Cancelled"));
  await button("Retry all").click();
  await visible(button("Retry 5 tasks"));
});

test("typed times become absolute, and a bad one selects nothing", async () => {
  await page.clock.setFixedTime("2026-03-02T10:00:00Z");
  await open("#/queues/shop/orders");
  const times = { "30m": "03-02 09:30", "9:15": "03-02 09:15", "14:00": "03-01 14:00", "2026-02-03": "02-03 00:00" };
  for (const [text, expected] of Object.entries(times)) {
    await field("Since").fill(text);
    await field("Since").press("Enter");
    await visible(page.locator(`[name=since][value="2026-${expected}:00"]:focus`));
  }
  for (const text of ["soon", "2026-02-30", "1970-01-01"]) {
    await page.goto("about:blank");
    await open(`#/queues/shop/orders?before=${text}`);
    await visible(errorBanner("Before must be a time"));
    await visible(field("Before"));
    assert.equal(await button(/^Delete/).count(), 0);
  }
});

test("selecting tasks pauses the list, and an action reports those that it could not change", async () => {
  const queue = "shop/queues/picked";
  await createTasks(queue, 3, (index) => ({ id: `pick-${index}` }));
  await open("#/queues/shop/picked/AVAILABLE");
  await field("Select all shown").check();
  await field("Select pick-1").uncheck();
  await settle(queue, "complete", {});
  await pollNow();
  await visible(link("Completed 1"));
  await visible(page.getByText("2 selected. The list is paused."));
  await button("Cancel selected").click();
  await button("Cancel 2 tasks").click();
  await visible(errorBanner(/Cancelled 1 task\. 1 failed: .*pick-0/));
  await listShows("pick-1");
});

test("a slow scan delays nothing else, and is polled less often", async () => {
  await page.clock.install();
  const scans = [];
  await page.route("**/tasks:failures?*", (route) => scans.push(route));
  await open("#/queues/shop/orders");
  await listShows("bad");
  await page.clock.fastForward(6_000);
  await scans[0].continue();
  await visible(failureCause(MARKUP));
  await page.clock.fastForward(20_000);
  // A poll that was due would have been sent before this count.
  await button("Retry these").click();
  await visible(button("Retry 1 task"));
  assert.equal(scans.length, 1);
  await Promise.all([page.waitForRequest("**/tasks:failures?*"), page.clock.fastForward(40_000)]);
});

test("a repeated error is shown once, and earlier errors follow the payload", async () => {
  const queue = "shop/queues/repeats";
  await post(`${queue}/tasks`, { id: "again", payload: base64("input") });
  const long = "größe ".repeat(300);
  for (const error of ["größe", long, long, long]) await settle(queue, "fail", { error, retry_after_ms: 0 });
  await open("#/tasks/shop/again");
  await visible(field("Payload"));
  assert.deepEqual(await page.locator("#view pre").allTextContents(), [long, "input", "größe"]);
  await visible(page.getByText("3 times since"));
});

test("a queue can be paused and resumed, and its tasks explain the wait", async () => {
  const queue = "shop/queues/parcels";
  await createTasks(queue, 1, () => ({ id: "parcel/1", group: "ada", labels: ["fragile"], timeout_ms: 90_000 }));
  await open("#/queues/shop/parcels");
  await button("Pause").click();
  await visible(button("Resume"));
  await link("parcel/1").click();
  await visible(page.getByText("Waiting: the queue is paused."));
  assert.equal(await detail("Group").textContent(), "ada");
  assert.equal(await detail("Labels").textContent(), "fragile");
  assert.equal(await detail("Timeout").textContent(), "1 min 30 s");
  await link("TaskStore").click();
  await visible(row("shop/parcels Paused 1"));
  await link("shop/parcels").click();
  await button("Resume").click();
  await visible(button("Pause"));
  await link("TaskStore").click();
  await visible(row("shop/parcels No worker 1"));
});

test("a child links to its parent", async () => {
  const tasks = [
    { id: "report", always: true },
    { id: "part-1", parent: "report" },
    { id: "part-2", parent: "report" },
  ];
  await post("shop/queues/reports/tasks:batch", { tasks });
  await settle("shop/queues/reports", "fail", { discard: true });
  await open("#/tasks/shop/part-2");
  await detail("Parent").getByRole("link").click();
  await visible(heading("report"));
  await visible(page.getByText("Waiting for earlier steps to finish."));
  await visible(page.getByText("1 unfinished, 1 failed"));
  await settle("shop/queues/reports", "complete", {});
  await visible(page.getByText("Waiting for a worker."));
});

test("a binary payload can be downloaded", async () => {
  await open("#/tasks/bank/binary");
  const download = page.waitForEvent("download");
  await link("Download 3 bytes").click();
  const file = await fs.readFile(await (await download).path());
  assert.deepEqual([...file], [0, 255, 254]);
});

test("a task is found by its id in any namespace", async () => {
  await open();
  const search = page.getByRole("search").getByRole("textbox", { name: "Find a task" });
  await search.fill("later");
  await search.press("Enter");
  await visible(heading("later"));
  await visible(page.getByText("Delayed until"));
  await search.fill("shop/bad");
  await search.press("Enter");
  await visible(heading("bad"));
  await search.fill("nothing");
  await search.press("Enter");
  await visible(errorBanner("Task nothing was not found."));
});

test("an unreachable store is reported until it is back", async () => {
  await open();
  await visible(row("127.0.0.1 Leader"));
  await stopStore();
  await visible(errorBanner("Cannot reach the store."));
  stopStore = await startStore(path.join(directory, "data"));
  await page.waitForFunction(() => document.querySelector("[role=alert]").textContent === "");
  await visible(row("shop/mail"));
  await page.reload();
  assert.match(await queueValue("shop/mail", "Created/min"), /^[–0]$/, "the log replay is not a burst of tasks");
});

// Starts a store in which each token's name has these rules, and returns its URL. A token is its name, padded.
const tokenOf = (name) => name.padEnd(32, "-");
async function storeWithRules(t, port, grants) {
  const dir = await fs.mkdtemp(path.join(directory, "secured-"));
  await fs.mkdir(path.join(dir, "tokens"));
  const all = { admin: [{ may: ["Create", "Work", "Read", "Write", "Manage"], namespaces: ["*"] }], ...grants };
  for (const name of Object.keys(all)) await fs.writeFile(path.join(dir, "tokens", name), tokenOf(name));
  const rules = Object.entries(all).flatMap(([token, own]) => own.map((rule) => ({ to: [{ token }], ...rule })));
  const accessFile = path.join(dir, "access.yaml");
  await fs.writeFile(accessFile, JSON.stringify({ tokensSecretName: "tokens", rules }));
  t.after(await startStore(path.join(dir, "data"), { port, flags: ["--access", accessFile] }));
  const url = `http://${ADDRESS}:${port}`;
  for (const [method, route, body] of [
    ["POST", "queues/secret/tasks", { id: "order/4711", json: 1 }],
    ["PUT", "schedules/daily", { queue: "secret", every_ms: 24 * HOUR_MS, task: {} }],
  ]) {
    const options = { method, body: JSON.stringify(body), headers: { Authorization: `Bearer ${tokenOf("admin")}` } };
    assert.ok((await fetch(`${url}/v1/namespaces/default/${route}`, options)).ok);
  }
  return url;
}

test("a store with access rules asks for a token until it gets a valid one, and again after signing out", async (t) => {
  const url = await storeWithRules(t, 7410, { unnamed: [] });
  const input = field("Access token");
  async function paste(text) {
    await input.fill(text);
    await input.press("Enter");
  }
  const signOut = () => page.getByRole("button", { name: "Sign out" }).click();
  await page.goto(`${url}/ui/`);
  await visible(page.locator("#token:focus"));
  assert.equal(await page.locator("#error").textContent(), "");
  await checkAppearance("sign-in");
  for (const [text, message] of [
    ["x".repeat(32), "The store does not accept this token."],
    [`é${tokenOf("admin")}`, "A token is one line of ASCII characters."],
  ]) {
    await paste(text);
    await visible(page.locator("#sign-in").getByText(message));
    await visible(page.locator("#token:focus"));
  }

  await paste(tokenOf("unnamed"));
  await visible(errorBanner("token unnamed lacks"));
  await signOut();
  await paste(` “${tokenOf("admin")}” `);
  await visible(row("default/secret"));
  await page.reload();
  await visible(row("default/secret"));
  const other = await context.newPage();
  await other.goto(`${url}/ui/`);
  await visible(other.getByLabel("Access token"));
  await other.close();
  await signOut();
  await visible(input);

  await page.goto(`${url}/ui/#token=${tokenOf("admin")}`);
  await visible(row("default/secret"));
  assert.ok(!page.url().includes(tokenOf("admin")));
});

test("the sign-in form shows the command that prints the default token", async () => {
  const command = "kubectl get secret demo-credentials --namespace shop -o go-template='{{.data.token}}'";
  const json = {
    reason: "TOKEN_MISSING",
    detail: `send \`Authorization: Bearer TOKEN\`; print it with \`${command}\``,
  };
  await page.route(/\/(v1\/|ui\/session\?)/, (route) => route.fulfill({ status: 401, json }));
  await page.goto(`${STORE}/ui/`);
  await visible(page.getByText(command, { exact: true }));
  await checkAppearance("sign-in-command");
});

test("each caller is offered only what it may do, and told if it sees only a part", async (t) => {
  const url = await storeWithRules(t, 7420, {
    monitor: [{ may: ["Monitor"], namespaces: ["*"] }],
    "on-call": [{ may: ["Read", "Manage"], queues: ["sec*"] }],
    sender: [
      { may: ["Create", "Read"], namespaces: ["*"] },
      { may: ["Manage"], queues: ["other"] },
    ],
  });
  const writes = /^(Create task|Pause|Run now|Rerun|(Cancel|Delete)( all)?)$/;
  async function offered(view, text) {
    await page.goto(`${url}/ui/#/${view}`);
    await visible(page.locator("#view").getByText(text).first());
    return page.getByRole("button", { name: writes, disabled: false }).allTextContents();
  }
  for (const [name, queue, task, schedule] of [
    ["monitor", [], []],
    ["sender", ["Create task"], ["Rerun"], []],
    ["on-call", ["Pause", "Cancel all", "Delete all"], ["Cancel", "Delete"], ["Pause"]],
  ]) {
    await page.goto(`${url}/ui/#token=${tokenOf(name)}`);
    await visible(page.getByRole("banner").getByText(`token ${name}`));
    await visible(row("default/secret"));
    assert.deepEqual(await offered("queues/default/secret", "order/4711"), queue, name);
    assert.deepEqual(await offered("tasks/default/order%2F4711", "Payload size"), task, name);
    assert.equal(await page.getByRole("link", { name: "Schedules" }).isVisible(), Boolean(schedule), name);
    if (schedule) assert.deepEqual(await offered("schedules/default", "daily"), schedule, name);
    assert.equal(await page.getByText("Your permissions may hide").isVisible(), name === "on-call", name);
  }

  await page.getByRole("button", { name: "Pause" }).click();
  await visible(button("Resume"));
  await offered("workflows/default", "Your permissions may hide some workflows.");
  await field("Find a task").fill("order/4711");
  await field("Find a task").press("Enter");
  await visible(page.getByRole("heading", { name: "order/4711" }));
});

test("every view is accessible and fits, in light and dark, on a phone and a desktop", async () => {
  const views = {
    queues: ["", row("shop/mail")],
    queue: ["#/queues/shop/mail", row("mail-129")],
    task: ["#/tasks/shop/bad", page.getByLabel("Payload")],
    workers: ["#/workers", row("mail-002")],
    schedules: ["#/schedules/shop", row("yearly")],
    records: ["#/records/shop", row("settings/theme")],
    record: ["#/record/shop/settings%2Ftheme", page.getByLabel("Value")],
  };
  for (const [name, [hash, content]] of Object.entries(views)) {
    await page.goto("about:blank");
    await open(hash);
    await visible(content);
    await checkAppearance(name);
  }
});

test("a task is created, found by its payload after it completes, run again and deleted", async () => {
  const queue = "shop/queues/letters";
  await put(queue, { keep_payloads: true });
  await createTasks(queue, 1, () => ({ id: "other", json: { to: "bob@example.com" }, priority: 9 }));
  await open("#/queues/shop/letters");
  await visible(page.getByText("No worker"));
  await button("Create task").click();
  await page.getByRole("dialog").getByLabel("Payload").fill("{");
  await button("Create the task").click();
  await visible(errorBanner("The payload is not valid JSON."));
  await checkAppearance("create");
  await page
    .getByRole("dialog")
    .getByLabel("Payload")
    .fill(JSON.stringify({ to: "José@example.com", note: MARKUP }));
  await button("Create the task").click();
  await visible(page.getByText("Waiting for a worker."));
  const id = await page.locator("#title").textContent();
  for (const [worker, verb] of [
    ["pod-1", "fail"],
    [SHORT_MARKUP, "complete"],
  ]) {
    const [{ lease_token }] = (await post(`${queue}/tasks:claim`, { worker })).tasks;
    await post(`shop/tasks/${id}:${verb}`, {
      lease_token,
      ...(verb === "fail" && { error: "busy", retry_after_ms: 0 }),
    });
  }
  await link("Workers").click();
  await visible(row("pod-1 Idle shop/letters 0"));
  await row("pod-1").getByRole("link").click();
  await field("Payload contains").fill("josé@");
  await button("Apply").click();
  await listShows(id);
  await visible(page.getByText("Searched 100% of the queue."));
  assert.equal(await page.getByText("No worker").count(), 0);
  await assertNoInjection();
  await row("José@example.com").getByRole("link").click();
  await visible(row(/\d (ms|s) pod-1 busy/));
  await visible(row(`${SHORT_MARKUP} Completed`));
  await assertNoInjection();
  await checkAppearance("attempts");
  await button("Rerun").click();
  const editor = page.getByRole("dialog").getByLabel("Payload");
  await editor.fill((await editor.inputValue()).replace("José", "Josefa"));
  await button("Create a copy").click();
  await visible(page.locator("pre").filter({ hasText: "Josefa@example.com" }));
  await button("Delete").click();
  await button("Delete the task").click();
  await listShows(id, "other");
});

test("the overview sorts its queues, and draws a day with run times", async () => {
  await createTasks("sorted/queues/a", 1);
  await createTasks("sorted/queues/b", 2);
  await open("#/?prefix=sorted/");
  await button("Available").click();
  await page.reload();
  await visible(page.locator("#queues tbody tr").first().getByText("sorted/b"));
  // A real day would take a day. The store's response gets older samples, with a deploy 12 hours ago.
  await page.route("**/v1/queues?*day=true*", async (route) => {
    const json = await (await route.fetch()).json();
    json.queues[0].recent = Array.from({ length: 288 }, (_, step) => ({
      ...json.queues[0].stats,
      ago_ms: (288 - step) * 300_000,
      runs_total: 10 * step,
      run_ms_total: 2_000 * step + 7_000 * Math.max(0, step - 144),
    }));
    await route.fulfill({ json });
  });
  await button("Show last 24 hours").click();
  const runTimes = page.getByRole("figure").filter({ hasText: "Run time" });
  await visible(runTimes.getByRole("img", { name: "Mean: 0 to 900" }));
  await visible(runTimes.getByText("12 h ago"));
  await checkAppearance("day");
});

test("a cause from last week stands out", async () => {
  await page.clock.setFixedTime(Date.now() + 7.5 * 24 * HOUR_MS);
  await open("#/queues/shop/mail");
  await visible(failureCause("The mailbox is full.").getByText("Last failed 7 d ago"));
});

test("an action takes only the tasks that its preview counted", async () => {
  const queue = "shop/queues/late";
  await createTasks(queue, 2, (index) => ({ id: `late-${index}` }));
  await settle(queue, "fail", { error: "down", discard: true });
  await open("#/queues/shop/late");
  await button("Retry these").click();
  await visible(button("Retry 1 task"));
  await settle(queue, "fail", { error: "down", discard: true });
  await button("Retry 1 task").click();
  await visible(notice("Retried 1 task."));
  assert.equal((await get("shop/tasks/late-1")).state, "DISCARDED");
});

// Returns the ids in the list of workflows, once it shows this status.
async function listedWith(status) {
  await link(status).click();
  await visible(link(status).and(page.locator("[aria-current]")));
  return page.locator("#workflows tbody th").allTextContents();
}

test("the list of workflows filters by status and leads to the stuck order, which fits on a phone", async () => {
  await declineOrder("web", "stuck", MARKUP);
  for (const name of ["new", "done", "slow", "dropped"]) await createWorkflow("web", name, ORDER);
  for (const [kind] of [...ORDER].reverse()) await settle(`web/queues/done-${kind}`, "complete");
  await settle("web/queues/slow-charge", "fail", { error: "The bank timed out.", retry_after_ms: HOUR_MS });
  await post("web/tasks:act", { action: "CANCEL", workflow: "dropped-notify" });
  await createWorkflow("web", "broken", [
    ["notify"],
    ["unlock", { parent: "notify", cleanup: true }],
    ["charge", { parent: "unlock" }],
  ]);
  await settle("web/queues/broken-charge", "fail", { discard: true });
  await settle("web/queues/broken-unlock", "complete");
  await createWorkflow("web", "handled", [
    ["report", { always: true }],
    ["part", { parent: "report" }],
  ]);
  await settle("web/queues/handled-part", "fail", { discard: true });
  await settle("web/queues/handled-report", "complete");
  await open();
  await link("Workflows").click();
  await link("web").click();
  await visible(row("done-notify Completed web/done-notify 4 completed"));
  await visible(row("slow-notify Failing").getByText("slow-charge failed: The bank timed out."));
  await checkAppearance("workflows");
  const expected = {
    Failing: ["slow-notify"],
    Running: ["new-notify"],
    Completed: ["handled-report", "done-notify"],
    Cancelled: ["dropped-notify"],
    Failed: ["broken-notify"],
    Stuck: ["stuck-notify"],
  };
  for (const [status, ids] of Object.entries(expected)) assert.deepEqual(await listedWith(status), ids, status);
  await visible(row("stuck-notify Stuck").getByText(`stuck-charge failed: ${MARKUP}`));
  await assertNoInjection();
  await page.setViewportSize(PHONE);
  await link("stuck-notify").click();
  assert.equal(await drawnWorkflow(), "charge > [ship | invoice] > notify");
  const top = async (locator) => (await locator.boundingBox()).y;
  assert.equal(await top(link("stuck-ship")), await top(link("stuck-invoice")));
  await statusIs("Stuck");
  assert.equal(await page.locator("#failing").textContent(), `Step charge stuck-charge failed${MARKUP}`);
  assert.equal(await page.locator("#sections [aria-current]").textContent(), "Workflows");
  await assertNoInjection();
  await checkAppearance("workflow");
});

test("a member of another version is not misread, and the page says what to do", async () => {
  await open("#/queues/shop/orders");
  await visible(heading("shop/orders"));
  // As a member responds that does not know the parameter.
  const problem = { reason: "INVALID_FIELD", field: "api_version", detail: "api_version is not a parameter" };
  await page.route("**/v1/**", (route) => {
    const isNamed = new URL(route.request().url()).searchParams.get("api_version") === "2";
    return isNamed ? route.fulfill({ status: 400, json: problem }) : route.continue();
  });
  await pollNow();
  await visible(errorBanner("Reload the page once the upgrade has finished."));
  await Promise.all([page.waitForResponse(/:pause/), button("Pause").click()]);
  assert.equal((await get("shop/queues/orders")).paused, false);
});

test("a running order is cancelled from its page, and nothing ships", async (t) => {
  // The shop's API holds the first call, so that the order is running for as long as the test needs.
  const calls = [];
  const api = createServer((request, response) => calls.push(request.url) > 1 && response.end()).listen(0, ADDRESS);
  await once(api, "listening");
  const charging = once(api, "request");
  const SHOP_API = `http://${ADDRESS}:${api.address().port}`;
  const env = { ...process.env, SHOP_API, TASKSTORE_ENDPOINTS: STORE, TASKSTORE_NAMESPACE: "sales" };
  const worker = spawn(process.execPath, [path.join(__dirname, "order-worker.js")], { env, stdio: "ignore" });
  const exited = once(worker, "exit");
  t.after(async () => {
    worker.kill("SIGKILL");
    await exited;
    api.close();
  });
  const order = (name) =>
    createWorkflow(
      "sales",
      name,
      ORDER.map(([kind, links]) => [kind, { ...links, queue: "orders", json: name }]),
    );
  await order("regretted");
  const [, charge] = await Promise.race([charging, exited.then(() => assert.fail("the worker exited"))]);

  await open("#/workflows/sales");
  await link("regretted-notify").click();
  await statusIs("Running");
  await visible(card("charge").getByText(/Running for \d+ m?s/));
  await button("Cancel workflow").click();
  await visible(button("Cancel 4 steps"));
  await checkAppearance("cancel-workflow");
  await button("Cancel 4 steps").click();
  await visible(card("charge").getByText("Cancelling"));
  charge.end();
  await statusIs("Cancelled");

  // The same worker ships a later order, and then has nothing left to do.
  await order("wanted");
  assert.equal((await get("sales/tasks/wanted-notify?wait_ms=30000")).state, "COMPLETED");
  assert.deepEqual((await get("sales/workflows/regretted-notify")).counts, [{ state: "CANCELLED", steps: 4 }]);
  const wanted = ["charge", "invoice", "notify", "ship"].map((kind) => `/${kind}/wanted`);
  assert.deepEqual(calls.sort(), ["/charge/regretted", ...wanted]);
});

test("a step's page cancels it with the steps before it, which wait for their workers", async () => {
  await createWorkflow("steps", "quiet", ORDER);
  const { tasks } = await post("steps/queues/quiet-charge/tasks:claim");
  await open("#/tasks/steps/quiet-ship");
  await button("Cancel").click();
  await visible(page.getByRole("dialog").getByText("The steps before it are cancelled too"));
  await button("Cancel the step").click();
  await statusIs("Cancelling");
  await checkAppearance("step");
  await post("steps/tasks/quiet-charge:release", { lease_token: tasks[0].lease_token });
  await page.locator("#step-of").getByRole("link").click();
  await statusIs("Cancelled");
  await link("quiet-charge").click();
  await visible(page.getByText("A step of workflow quiet-notify Cancelled"));
});

test("deleting a running workflow from a step, or cancelling steps from their queue, first says what else goes", async () => {
  await createWorkflow("steps", "partial", ORDER);
  const warns = async (label, warning) => {
    await button(label).click();
    await visible(page.getByRole("dialog").getByText(warning));
    await screenshot(`other-steps-${label.replace(" ", "-")}`);
    await button("Go back").click();
  };
  await open("#/tasks/steps/partial-ship");
  await warns("Delete workflow", "Its cleanup steps will not run.");
  await link("steps/partial-ship").click();
  await warns("Cancel all", "The steps before them are cancelled too.");
  await field("Select all shown").check();
  await warns("Cancel selected", "The steps before them are cancelled too.");
});

test("a stopped step is called stopped in its workflow, in its queue and on its page", async () => {
  const parts = Array.from({ length: 11 }, (_, index) => [
    `part${index}`,
    { kind: "part", queue: "parts", parent: "merge", waits_with: index ? "part0" : undefined },
  ]);
  await createWorkflow("stops", "map", [["merge"], ...parts, ["fetch", { parent: "part0" }]]);
  await settle("stops/queues/map-fetch", "fail", { discard: true });
  await post("stops/tasks/map-part3:cancel");
  await open("#/workflow/stops/map-merge");
  await visible(button("Cancelled 1"));
  await button("Stopped 10").click();
  await link("map-part0").click();
  await statusIs("Stopped");
  await link("stops/parts").click();
  await visible(row("map-part0 Stopped"));
  await visible(row("map-part3 Cancelled"));
});

test("a pending step cannot be run ahead of its turn, and a final step cannot be retried", async () => {
  await createWorkflow("steps", "early", [
    ["refund", { cleanup: true }],
    ["book", { parent: "refund" }],
  ]);
  await open("#/tasks/steps/early-refund");
  await visible(heading("early-refund"));
  assert.equal(await button("Run now").count(), 0);
  await settle("steps/queues/early-book", "fail", { discard: true });
  await settle("steps/queues/early-refund", "complete");
  await open("#/tasks/steps/early-book");
  await visible(page.getByText("It cannot be retried, because a later step has started"));
  assert.equal(await button("Retry").count(), 0);
});

test("a fan-out of 60 is one card after the step that added it, and lists its failed part first", async () => {
  await createWorkflow("books", "atlas", [["merge"], ["split", { parent: "merge" }]]);
  const [{ lease_token }] = (await post("books/queues/atlas-split/tasks:claim")).tasks;
  // Steps count as added later only from the next millisecond on, which opening the page ensures.
  await open("#/workflow/books/atlas-merge");
  assert.equal(await drawnWorkflow(), "split > merge");
  await createTasks("books/queues/pages", 60, (index) => ({ id: `page-${index}`, parent: "atlas-merge" }));
  await post("books/tasks/atlas-split:complete", { lease_token });
  const failure = ["fail", { error: "ValueError: the page is blank", discard: true }];
  await work("books", "pages", 50, (index) => (index === 41 ? failure : ["complete"]));
  await pollNow();
  await visible(button("Completed 49"));
  assert.equal(await drawnWorkflow(), "split > 60 × pages > merge");
  assert.equal(await page.getByText("Added later").count(), 1);
  await visible(card("split").getByText(/Completed ran \d+ m?s/));
  const pages = card("60 × pages");
  await visible(pages.getByText("Added later"));
  const counts = await pages.locator("[aria-pressed]").allTextContents();
  assert.deepEqual(counts, ["Dead-lettered 1", "Available 10", "Completed 49"]);
  assert.match(
    await pages.getByRole("listitem").first().textContent(),
    /^page-41 Dead-lettered ran .*the page is blank$/,
  );
  await visible(page.locator("#failing").getByText("the page is blank"));
  await checkAppearance("fan-out");
  await button("Completed 49").click();
  await button("Show more steps").click();
  assert.equal(await pages.getByRole("link").count(), 49);
});

test("ten similar branches have their own cards, and eleven become one chain", async () => {
  const tenTimes = Array(10).fill("resize > upload").join(" | ");
  const drawings = { 10: `fetch > [${tenTimes}] > publish`, 11: "fetch > 11 × resize > 11 × upload > publish" };
  for (const [count, expected] of Object.entries(drawings)) {
    const branches = Array.from({ length: Number(count) }, (_, index) => [
      [`upload${index}`, { kind: "upload", queue: "images", parent: "publish" }],
      [
        `resize${index}`,
        { kind: "resize", queue: "images", parent: `upload${index}`, waits_with: index ? "resize0" : undefined },
      ],
    ]);
    await createWorkflow("albums", count, [["publish"], ...branches.flat(), ["fetch", { parent: "resize0" }]]);
    await open(`#/workflow/albums/${count}-publish`);
    await visible(heading(`${count}-publish`));
    assert.equal(await drawnWorkflow(), expected);
  }
});

test("a step that was removed between two others leaves a labelled gap", async () => {
  const chain = [
    ["notify"],
    ["ship", { parent: "notify" }],
    ["pack", { parent: "ship" }],
    ["charge", { parent: "pack" }],
  ];
  const drawings = { charge: "pack > ship > notify", pack: "charge > Removed steps > ship > notify" };
  for (const [kind, expected] of Object.entries(drawings)) {
    await createWorkflow("gaps", kind, chain);
    await post(`gaps/tasks/${kind}-notify:cancel`);
    await post("gaps/tasks:act", { action: "DELETE", ids: [`${kind}-${kind}`] });
    await open(`#/workflow/gaps/${kind}-notify`);
    await visible(heading(`${kind}-notify`));
    assert.equal(await drawnWorkflow(), expected);
  }
  await checkAppearance("gap");
});

test("fan-outs are drawn in sequence, nested and beside other steps, and a cleanup step is marked", async () => {
  // Each word is a step, its parent and the step that it waits with.
  const shapes = {
    "a > [b | c] > [d | e] > z": "z dz ezd bd cdb ab",
    "[a > [b | c] | x] > z": "z bz czb ab xz",
    "[a | b] > [[c | d] > e | f] > z": "z ez ce dec fzc ac bc",
    "a > [b > [c | d] > e | f] > z": "z ez ce dec bc fzb ab",
  };
  for (const [index, [expected, words]] of Object.entries(shapes).entries()) {
    const steps = words.split(" ").map(([kind, parent, waits_with]) => [kind, { parent, waits_with }]);
    await createWorkflow("shapes", index, steps);
    await open(`#/workflow/shapes/${index}-z`);
    await visible(heading(`${index}-z`));
    assert.equal(await drawnWorkflow(), expected);
  }
  if (process.env.SCREENSHOTS) await checkAppearance("nested");
  const steps = [["ship"], ["unlock", { parent: "ship", cleanup: true }], ["charge", { parent: "unlock" }]];
  await createWorkflow("shapes", "locked", steps);
  await settle("shapes/queues/locked-charge", "fail", { discard: true });
  await settle("shapes/queues/locked-unlock", "complete");
  await open("#/workflow/shapes/locked-ship");
  assert.equal(await page.locator(".step", { hasText: "Cleanup" }).locator("strong").textContent(), "unlock");
  assert.equal(await drawnWorkflow(), "charge > unlock > ship");
  await screenshot("cleanup");
});

test("a stopped step offers a retry that names the cancelled steps, and warns before a copy", async () => {
  await createWorkflow("steps", "gift", ORDER);
  await settle("steps/queues/gift-charge", "complete");
  await post("steps/tasks/gift-invoice:cancel");
  await settle("steps/queues/gift-ship", "fail", { discard: true });
  await open("#/tasks/steps/gift-notify");
  await button("Rerun").click();
  await visible(page.getByText("This task is a step of a workflow, but its copy is not."));
  await screenshot("copy-step");
  await button("Go back").click();
  await button("Rerun").click();
  await button("Copy outside the workflow").click();
  await visible(button("Create a copy"));
  await button("Go back").click();
  await button("Retry workflow").click();
  assert.equal(await detail("Cancelled steps to revive").textContent(), "invoice gift-invoice");
  assert.equal(await detail("Dead-lettered steps to retry").textContent(), "ship gift-ship");
  await checkAppearance("retry-workflow");
  await button("Retry 3 steps").click();
  await visible(notice("Retried 3 steps."));
  await visible(page.getByText("Waiting for earlier steps to finish."));
});

test("a stopped workflow, a stopped step and a dead-lettered step can be cancelled", async () => {
  const ways = {
    workflow: ["workflow", "notify", "Cancel workflow", "Cancel 4 steps"],
    stopped: ["tasks", "ship", "Cancel", "Cancel the step"],
    dead: ["tasks", "charge", "Cancel", "Cancel the step"],
  };
  for (const [name, [view, kind, ...labels]] of Object.entries(ways)) {
    await declineOrder("steps", name);
    await open(`#/${view}/steps/${name}-${kind}`);
    await visible(heading(`${name}-${kind}`));
    for (const label of labels) await button(label).click();
    if (name === "workflow") await visible(notice("Cancelled 4 steps."));
    await statusIs("Cancelled");
    assert.equal(await stateOf("steps", `${name}-charge`), "CANCELLED", name);
  }
  await declineOrder("steps", "listed");
  await open("#/queues/steps/listed-charge");
  await field("Select all shown").check();
  await button("Cancel selected").click();
  await button("Cancel 1 task").click();
  await visible(row("listed-charge Cancelled"));
});

test("a bulk delete says how many needed results it spared", async () => {
  await createWorkflow("steps", "paid", ORDER);
  await createTasks("steps/queues/paid-charge", 2);
  await work("steps", "paid-charge", 3, () => ["complete"]);
  await open("#/queues/steps/paid-charge/COMPLETED");
  await button("Delete all").click();
  await button("Delete 2 tasks").click();
  await visible(notice("Deleted 2 tasks. Kept 1 step that a workflow still needs."));
  await listShows("paid-charge");
  await button("Delete all").click();
  await visible(notice("No tasks to delete. Kept 1 step that a workflow still needs."));
});

test("an erasure by filter fails if it leaves a step of a running workflow", async () => {
  await createWorkflow("steps", "erased", ORDER);
  await createTasks("steps/queues/erased-charge", 2, () => ({ kind: "charge" }));
  await work("steps", "erased-charge", 3, () => ["complete"]);
  // A filter by kind without a state is an erasure.
  await open("#/queues/steps/erased-charge?kind=charge");
  await button("Delete matching").click();
  await button("Delete 2 tasks").click();
  await visible(page.getByText("deleted 2 tasks, but not 1 steps of running or stuck workflows"));
});

test("a queue lists its largest groups and why each waits, and then the overridden ones", async () => {
  const queue = "tenants/queues/hooks";
  await put(queue, { max_group_concurrency: 1 });
  await post(`${queue}/groups:set`, {
    group: "acme",
    settings: { max_concurrency: 5, rate_limit: 1, rate_period_ms: HOUR_MS },
  });
  await createTasks(queue, 50, (index) => ({ group: index < 30 ? "acme" : MARKUP }));
  await post(`${queue}/tasks:claim`, { max_tasks: 9, lease_ms: HOUR_MS });
  for (const size of [1, 2, 3, 4]) await createTasks(queue, size, () => ({ group: `small-${size}` }));
  await createTasks(queue, 9);
  const idle = [1, 2, 3, 4, 5].map((number) => `idle-${number}`);
  for (const group of idle) await post(`${queue}/groups:pause`, { group });
  await open("#/queues/tenants/hooks");
  await visible(row(/^acme 30 29 1 Rate limit until .* Max concurrency 5 · Rate limit 1 per 1 h/));
  await visible(row(`${MARKUP} 20 19 1 Group concurrency limit`));
  await visible(page.getByText("The 5 largest of 6 groups"));
  await button("Show more groups").click();
  await visible(row("idle-5 0 0 0 Paused until resumed"));
  const names = await page.locator("#groups tbody th").allTextContents();
  assert.deepEqual(names, ["acme", MARKUP, "small-4", "small-3", "small-2", ...idle]);
  await assertNoInjection();
  await checkAppearance("groups");
  await field("Group").fill("small-1");
  await button("Apply").click();
  await visible(groupRow("small-1"));
});

test("a group is paused, resumed and given its own limits, and its tasks explain the wait", async () => {
  const queue = "tenants/queues/calls";
  const group = "acme/eu & co";
  const stored = async () => (await get(`${queue}/groups?group=${encodeURIComponent(group)}`)).groups[0];
  await post(`${queue}/tasks`, { id: "call", group });
  await open("#/queues/tenants/calls");
  await button("Pause group").click();
  await button("Pause the group").click();
  await visible(button("Resume group"));
  await link("call").click();
  await visible(page.getByText(`Its group ${group} is paused until it is resumed.`));
  assert.equal(await page.getByText("the queue is paused").count(), 0);
  await link(group).click();
  await button("Resume group").click();
  await button("Resume the group").click();
  await button("Pause group").click();
  await field("Duration").fill("10");
  await button("Pause the group").click();
  await visible(errorBanner("Duration must be above 0 and have a unit"));
  await field("Duration").fill("1h 30m");
  await button("Pause the group").click();
  await visible(groupRow(group).getByText(/until \d/));
  assert.equal(Math.round(((await stored()).paused_until_ms - Date.now()) / 60_000), 90);

  const setLimits = async (typed) => {
    for (const [label, text] of Object.entries(typed)) await field(label).fill(text);
    await button("Set the limits").click();
  };
  await button("Set limits").click();
  await setLimits({ "Max concurrency": "0" });
  await visible(errorBanner("Max concurrency must be a whole number above 0."));
  await setLimits({ "Max concurrency": "3", "Rate limit": "1200", "Rate period": "2d" });
  await visible(errorBanner(/^Rate period must be .* 1 d, got 2 d/));
  await checkAppearance("group-limits");
  await setLimits({ "Rate period": "90s" });
  await visible(row("Max concurrency 3 · Rate limit 1,200 per 1 min 30 s"));
  await button("Set limits").click();
  await setLimits({ "Max concurrency": "" });
  await row("Max concurrency 3").waitFor({ state: "detached" });
  assert.deepEqual((await stored()).settings, { max_concurrency: 0, rate_limit: 1_200, rate_period_ms: 90_000 });
});

test("on a queue's page, only a tenant is called a group", async () => {
  await createTasks("words/queues/hooks", 6, () => ({ group: "acme" }));
  const errors = ["timeout", "no such host", "status 404", "status 503", "KeyError: 'url'", "the disk is full"];
  await work("words", "hooks", 6, (index) => ["fail", { error: errors[index], retry_after_ms: HOUR_MS }]);
  await open("#/queues/words/hooks");
  const failures = page.locator("section[data-key=Failures]");
  await visible(failureCause("×").first());
  assert.doesNotMatch(await failures.textContent(), /group/i);
  await button("Show all 6 causes").click();
  await link("timeout").click();
  await visible(failures.getByText("Filtered to one cause."));
  await button("Delete these").click();
  assert.doesNotMatch(await page.getByRole("dialog").textContent(), /group/i);
});

test("the overview shows paused and rate-limited groups, and no age if they have all available tasks", async () => {
  const [hooks, crowd] = ["held/queues/hooks", "held/queues/crowd"];
  await put(hooks, { group_rate_limit: 1, group_rate_period_ms: HOUR_MS });
  await createTasks(hooks, 372, (index) => ({ group: ["acme", "globex", "initech"][index % 3] }));
  await post(`${hooks}/groups:pause`, { group: "acme" });
  await work("held", "hooks", 2, () => ["complete"]);
  // The paused group is not among the 100 largest.
  await createTasks(crowd, 201, (index) => ({ group: `tenant-${Math.floor(index / 2)}` }));
  await post(`${crowd}/groups:pause`, { group: "tenant-100" });
  await open("#/?prefix=held/");
  await visible(row("held/hooks 1 group paused 2 groups rate-limited 370"));
  await visible(row("held/crowd No worker 1+ groups paused 201"));
  assert.equal(await queueValue("held/hooks", "Oldest"), "Blocked");
  await checkAppearance("held-groups");
  await post(`${crowd}/groups:resume`, { group: "tenant-100" });
  await pollNow();
  await visible(row("held/crowd No worker 201"));
  await link("held/hooks").click();
  await visible(page.getByText("All available tasks are in groups that are paused, rate-limited or blocked."));
});

test("a dialog focuses its first field, Enter there confirms, and the focus returns to the button", async () => {
  await createTasks("keys/queues/calls", 1, () => ({ group: "acme" }));
  await open("#/queues/keys/calls");
  await button("Pause group").focus();
  await page.keyboard.down("Enter");
  await focused(field("Duration"));
  // A key that is held down repeats.
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await page.keyboard.type("9999d\n");
  await visible(errorBanner("Duration must be 0 to 3,650 d"));
  await button("Pause the group").press("Enter");
  await focused(button("Pause the group"));
  await field("Duration").fill("10m");
  await page.keyboard.press("Enter");
  await visible(groupRow("acme").getByText(/until \d/));
  await page.keyboard.press("Tab");
  await focused(button("Resume group"));
  await page.keyboard.press("Enter");
  await focused(button("Go back"));
  await page.keyboard.press("Escape");
  await focused(button("Resume group"));
});

test("the focus stays on a button that toggles or is disabled, and moves to a heading if it is gone", async () => {
  await createTasks("keys/queues/mail", 1);
  await open("#/queues/keys/mail");
  await button("Show last 24 hours").press("Enter");
  await focused(button("Show last 10 minutes"));
  await button("Pause").press("Enter");
  await visible(button("Resume"));
  await focused(page.getByRole("button", { name: "Pause", disabled: true }));
  await button("Cancel all").press("Enter");
  await button("Cancel 1 task").press("Enter");
  await focused(page.getByRole("heading", { name: "Tasks", exact: true }));
});

test("a task says that it waits for a worker that handles its kind", async () => {
  await post("shop/queues/renamed/tasks", { id: "old-kind", kind: "greet" });
  await settle("shop/queues/renamed", "release", { unhandled: true, delay_ms: HOUR_MS });
  await open("#/tasks/shop/old-kind");
  await visible(page.getByText("Waiting for a worker that handles the kind greet."));
  await screenshot("unhandled");
  await button("Run now").click();
  await visible(page.getByText("Waiting for a worker that handles the kind greet.", { exact: true }));
});

test("a task with a long payload and a long error takes two lines of the list", async () => {
  const json = { to: "customer-1041@example.com", template: "welcome", locale: "en-GB", tenant: "acme" };
  const error =
    "ConnectionError: HTTPSConnectionPool(host='mail.example.com', port=443): Max retries exceeded with url: /v1";
  await createTasks("shop/queues/dense", 8, () => ({ json, kind: "send-welcome", group: "acme" }));
  await work("shop", "dense", 8, () => ["fail", { error, discard: true }]);
  await open("#/queues/shop/dense");
  const first = page.locator("#tasks tbody tr").first();
  assert.ok((await first.boundingBox()).height < 70);
  assert.ok((await first.locator("td:has(code)").boundingBox()).width > 300);
  await checkAppearance("errors");
});

test("after a bad deploy, three bugs in three languages are three causes, and no old task is retried", async () => {
  const { bounced, broken } = await seedIncident("prod");
  await open();
  const retrying = (await queueCell("prod/mail", "Retrying")).getByRole("link");
  await screenshot("incident-1-overview");

  await retrying.click();
  await visible(failureCause("status code 400"));
  const expected = [
    /^1,700 × requests\.exceptions\.ConnectionError: .*\[Errno 111\] Connection refused/,
    /^1,400 × render the mail of \*: .*can't evaluate field Locale/,
    /^900 × AxiosError: Request failed with status code 401/,
    /^300 × AxiosError: Request failed with status code 400/,
  ];
  const causes = await page.locator("#failures h3").allTextContents();
  assert.equal(causes.length, expected.length, causes.join("\n"));
  expected.forEach((pattern, index) => assert.match(causes[index], pattern));
  assert.deepEqual(await page.locator("h2").allTextContents(), ["Failures", "Tasks", "Settings"]);
  if (process.env.SCREENSHOTS) await checkAppearance("incident-2-failures");

  for (const count of ["1,700", "1,400", "900"]) {
    await failureCause(`${count} ×`).getByRole("button", { name: "Retry these" }).click();
    await visible(button(`Retry ${count} tasks`));
    if (count === "1,700") await checkAppearance("incident-3-confirm");
    await button(`Retry ${count} tasks`).click();
    await visible(notice(`Retried ${count} tasks.`));
    await failureCause(`${count} ×`).waitFor({ state: "detached" });
  }
  await visible(link("Available 4,000"));
  await screenshot("incident-4-retried");

  const redelivered = await work("prod", "mail", 4_000, () => ["complete"]);
  assert.deepEqual(redelivered.sort(), broken.sort());
  const { tasks } = await get("prod/queues/mail/tasks?states=DISCARDED&page_size=1000");
  assert.deepEqual(
    tasks.map(({ id }) => id),
    bounced,
  );
  await pollNow();
  await visible(link("Completed 34,000"));
});

test("the totals cover more queues than are listed, and the filter takes a namespace", async () => {
  const create = (_, index) => ({ create: { queue: `q${1_000 + index}`, task: { id: `t${index}` } } });
  for (const start of [0, 100])
    await post("eu/records:write", { effects: Array.from({ length: 100 }, (_, index) => create(_, start + index)) });
  await createTasks("eu/queues/zz", 2);
  await work("eu", "zz", 2, () => ["fail", { discard: true }]);
  await open("#/?prefix=eu");
  await visible(page.getByText("The table and the charts cover 200 of 201 queues."));
  assert.equal(await detail("Dead-lettered").textContent(), "2");
  assert.equal(await detail("Available").textContent(), "200");
});

test("a store that hangs marks the page as stale, and a failed action's error goes when it is back", async () => {
  await page.clock.install();
  await open("#/queues/shop/orders");
  await listShows("bad");
  await page.route("**/v1/**", () => {});
  await Promise.all([page.waitForRequest("**/tasks:count?*"), button("Delete all").click()]);
  await Promise.all([page.waitForRequest("**/v1/queues?*"), pollNow()]);
  await page.clock.fastForward(5_000);
  await visible(errorBanner(/The store is not responding\. The page shows data from \d/));
  await checkAppearance("stale");
  await page.clock.fastForward(10_000);
  await notice("Counting tasks").waitFor({ state: "detached" });
  await visible(button("Dismiss"));
  await page.unroute("**/v1/**");
  await page.clock.fastForward(60_000);
  await pollNow();
  await page.locator("#error:not(:empty), .stale").first().waitFor({ state: "detached" });
});

test("a deleted task or workflow, and a mistyped queue or group, say so", async () => {
  await declineOrder("gone", "w");
  await post("gone/tasks/w-notify:cancel");
  for (const [view, what, target] of [
    ["tasks/gone/w-charge", "task", { ids: ["w-charge"] }],
    ["workflow/gone/w-notify", "workflow", { workflow: "w-notify" }],
  ]) {
    await open(`#/${view}`);
    await visible(heading(view.split("/")[2]));
    await post("gone/tasks:act", { action: "DELETE", ...target });
    await pollNow();
    await visible(page.getByText(`The namespace gone has no such ${what}.`));
    assert.equal(await page.locator("#view button, #view .badge").count(), 0);
  }
  await open("#/queues/shop/mial");
  await visible(page.getByText("This queue has no tasks and no settings."));
  await open("#/queues/shop/mail?group=nobody");
  await visible(page.getByText("This group has no unfinished tasks"));
});

test("attempts are numbered, and one that was cancelled is listed", async () => {
  const queue = "tries/queues/q";
  await post(`${queue}/tasks`, { id: "t", labels: ["a=1", "b"] });
  for (let attempt = 1; attempt <= 8; attempt++)
    await settle(queue, "fail", { error: `error ${attempt}`, retry_after_ms: 0 });
  await open("#/tasks/tries/t");
  await visible(page.getByText("Earlier attempts are not kept."));
  await post(`${queue}/tasks:claim`, { worker: "pod-9" });
  await post("tries/tasks/t:cancel");
  await page.setViewportSize(PHONE);
  await visible(row("pod-9 Cancelled or released while it ran"));
  await visible(row(/^8 .* error 8$/));
  assert.deepEqual(await page.locator("#attempts tbody th").allTextContents(), ["–", "8", "7", "6", "5", "4"]);
  assert.equal(await detail("Labels").textContent(), "a=1, b");
});

test("the previews of large payloads outlast a refresh", async () => {
  await createTasks("large/queues/q", 60, (index) => ({ id: `t${index}`, json: `task ${index} ${"x".repeat(4_096)}` }));
  await open("#/queues/large/q");
  await visible(row("t59").getByText("task 59"));
  await post("large/tasks/t59:cancel");
  await pollNow();
  await visible(row("t59 Cancelled").getByText("task 59"));
});

test("a queue's settings are edited and reset", async () => {
  await put("edit/queues/q", { max_attempts: 3, max_bytes: 2_048, retention_ms: HOUR_MS });
  await open("#/queues/edit/q");
  await button("Edit settings").click();
  assert.equal(await field("Max bytes").inputValue(), "2 KiB");
  await field("Rate limit").fill("99999999999");
  await button("Save the settings").click();
  await visible(errorBanner("Rate limit is too large."));
  await checkAppearance("edit-settings");
  const typed = { "Rate limit": "1,200", "Rate period": "1m", "Max bytes": "3 MiB", "Max attempts": "" };
  for (const [label, text] of Object.entries(typed)) await field(label).fill(text);
  await field("Keep payloads").check();
  await button("Save the settings").click();
  await visible(page.getByText("1,200 per 1 min"));
  const { max_attempts, max_bytes, retention_ms, keep_payloads } = (await get("edit/queues/q")).settings;
  assert.deepEqual([max_attempts, max_bytes, retention_ms, keep_payloads], [0, 3 << 20, HOUR_MS, true]);
});

test("a schedule is created and edited, keeps its pause, and shows its next run on a phone", async () => {
  await page.setViewportSize(PHONE);
  await open("#/schedules/edit");
  await button("Create schedule").click();
  const typed = { Name: "nightly", Queue: "q", Cron: "at night", "Time zone": "Asia/Tokyo" };
  for (const [label, text] of Object.entries(typed)) await field(label).fill(text);
  await button("Create the schedule").click();
  await visible(errorBanner(/^Cron /));
  await checkAppearance("edit-schedule");
  await page.setViewportSize(PHONE);
  await field("Cron").fill("0 9 * * *");
  await button("Create the schedule").click();
  await visible(row(/nightly 0 9 \* \* \* Asia\/Tokyo edit\/q Next .* 00:00:00 UTC/));
  await button("Pause").click();
  await button("Edit").click();
  await field("Cron").fill("");
  await field("Interval").fill("90m");
  await button("Save the schedule").click();
  await visible(row("nightly Paused Every 1 h 30 min"));
});

test("Find lists all tasks that have the id, and a namespace with only records has a tab", async () => {
  for (const namespace of ["north", "south"]) await post(`${namespace}/queues/q/tasks`, { id: "twin" });
  await put("only-records/records/users/1", 1);
  await open();
  await field("Find a task").fill("twin");
  await button("Find").click();
  await visible(link("north/twin"));
  await checkAppearance("matches");
  await link("south/twin").click();
  await visible(link("south/q"));
  await open("#/records/bank/users%2F");
  await link("only-records").click();
  await visible(link("users/1"));
  assert.equal(await field("Key prefix").inputValue(), "users/");
  await put("only-records/records/users/2", 2);
  await button("Reload").click();
  await visible(link("users/2"));
});

test("queues without a worker are listed with the workers, and a queue names its own", async () => {
  await createTasks("staff/queues/lonely", 3);
  await createTasks("staff/queues/served", 1);
  await post("staff/queues/served/tasks:claim", { worker: "pod-3" });
  await open("#/workers");
  await visible(page.locator("#unserved").getByRole("row", { name: "staff/lonely 3" }));
  await open("#/queues/staff/served");
  await visible(page.getByText("Recently claimed by pod-3"));
});

test("500 parts of different kinds are one card, and a traceback is summed up", async () => {
  await createWorkflow("wide", "w", [["merge"], ["first", { parent: "merge", queue: "parts" }]]);
  await createTasks("wide/queues/parts", 500, (index) => ({ kind: `part-${index}`, parent: "w-merge" }));
  const error = 'Traceback (most recent call last):\n  File "a.py", line 1\n    run()\nKeyError: 7';
  await settle("wide/queues/parts", "fail", { error, discard: true });
  await open("#/workflow/wide/w-merge");
  assert.match(await drawnWorkflow(), /50[01] × parts > merge$/);
  await visible(page.locator("#failing").getByText("KeyError: 7", { exact: true }));
  await button("Retry workflow").click();
  await button("Retry 1 step").click();
  await button("Dismiss").click();
  assert.equal(await page.locator("#messages").innerText(), "");
});
