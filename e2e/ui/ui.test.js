// Uses the page of a store as people do, in a real browser. `cargo verify page` runs this with TASKSTORE, the program,
// CHROMIUM, the browser, and NODE_PATH, the folder with playwright-core and axe-core. With SCREENSHOTS, a folder, the
// pictures that the last test takes are kept there.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs/promises");
const os = require("node:os");
const path = require("node:path");
const { after, before, beforeEach, test } = require("node:test");
const { setTimeout: pause } = require("node:timers/promises");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const byte = () => 1 + Math.floor(Math.random() * 250);
// An address of this machine alone, so that other stores keep their ports.
const ADDRESS = `127.${byte()}.${byte()}.${byte()}`;
const STORE = `http://${ADDRESS}:7400`;
const MARKUP = `<img src=x onerror="document.title='broken in'"><script>document.title='broken in'</script>`;
const PHONE = { width: 360, height: 740 };
const DESKTOP = { width: 1280, height: 900 };

let folder, store, browser, context, page;
const outside = [];
const complaints = [];

async function startStore() {
  store = spawn(process.env.TASKSTORE, ["dev", "--listen-ip", ADDRESS, "--data-dir", path.join(folder, "data")], {
    stdio: "ignore",
  });
  while (!(await fetch(`http://${ADDRESS}:7403/ready`).catch(() => ({}))).ok) {
    assert.equal(store.exitCode, null, "the store has ended");
    await pause(20);
  }
}

async function stopStore() {
  store.kill();
  await once(store, "exit");
}

async function post(place, body) {
  const answer = await fetch(`${STORE}/v1/namespaces/${place}`, { method: "POST", body: JSON.stringify(body) });
  assert.ok(answer.ok, await answer.clone().text());
  return answer.json();
}

// Claims one task and settles it.
async function settle(queue, verb, body) {
  const { tasks } = await post(`${queue}/tasks:claim`, {});
  const namespace = queue.split("/")[0];
  const { lease_token, task } = tasks[0];
  await post(`${namespace}/tasks/${encodeURIComponent(task.id)}:${verb}`, { lease_token, ...body });
}

async function fill() {
  const mail = "shop/queues/mail";
  const created = Array.from({ length: 130 }, (_, n) => ({ id: `mail-${String(n).padStart(3, "0")}`, kind: "welcome" }));
  await post(`${mail}/tasks:batch`, { tasks: created });
  await settle(mail, "complete", { result: Buffer.from("sent").toString("base64") });
  await settle(mail, "fail", { error: "The mailbox is full.", discard: true });
  await post(`${mail}/tasks:claim`, { tasks_max: 3, lease_ms: 600_000 });
  const order = { total: 12.5, note: MARKUP, big: "BIG" };
  const payload = JSON.stringify(order).replace('"BIG"', "12345678901234567890");
  const bad = { id: "bad", kind: MARKUP, content_type: "application/json", payload: Buffer.from(payload).toString("base64") };
  await post("shop/queues/orders/tasks", bad);
  await settle("shop/queues/orders", "fail", { error: `first ${MARKUP}`, retry_after_ms: 0 });
  await settle("shop/queues/orders", "fail", { error: MARKUP, retry_after_ms: 3_600_000 });
  await post("bank/queues/transfers/tasks", { id: "later", not_before_ms: Date.now() + 86_400_000 });
  await post("bank/queues/transfers/tasks", { id: "binary", payload: Buffer.from([0, 255, 254]).toString("base64") });
}

before(async () => {
  folder = await fs.mkdtemp(path.join(os.tmpdir(), "taskstore-page-"));
  await startStore();
  await fill();
  browser = await chromium.launch({
    executablePath: process.env.CHROMIUM,
    // Chromium does not start as root with its sandbox.
    chromiumSandbox: process.getuid() !== 0,
    args: [
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-quic",
      "--disable-sync",
      "--no-first-run",
      `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${ADDRESS}`,
    ],
  });
});

beforeEach(async () => {
  await context?.close();
  context = await browser.newContext({ viewport: DESKTOP, locale: "en-GB", timezoneId: "UTC" });
  page = await context.newPage();
  page.on("request", (request) => {
    const { protocol, hostname } = new URL(request.url());
    if (!["data:", "blob:"].includes(protocol) && hostname !== ADDRESS) outside.push(request.url());
  });
  // A refusal of the store is also a message of the console; the tests below expect some.
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) complaints.push(message.text());
  });
  page.on("pageerror", (error) => complaints.push(String(error)));
});

after(async () => {
  await browser?.close();
  if (store?.exitCode === null) await stopStore();
  await fs.rm(folder, { recursive: true, force: true });
  assert.deepEqual(outside, [], "the page asked another host");
  assert.deepEqual(complaints, [], "the browser complained");
});

const heading = (name) => page.getByRole("heading", { level: 1, name, exact: true });
const row = (name) => page.getByRole("row", { name });
const shown = (locator) => locator.waitFor();

test("from the queues to a task and back by keyboard", async () => {
  await page.goto(STORE);
  assert.equal(new URL(page.url()).pathname, "/ui/");
  await shown(row("shop/mail 125"));
  await shown(row("bank/transfers 1"));
  await page.getByRole("link", { name: "shop/mail" }).focus();
  await page.keyboard.press("Enter");
  await shown(heading("shop/mail"));
  assert.equal(await page.evaluate(() => document.activeElement.id), "queue-title");
  await page.getByRole("link", { name: "Discarded 1" }).focus();
  await page.keyboard.press("Enter");
  // The list of all tasks has this row, too.
  await page.waitForFunction(() => document.querySelectorAll("#task-list tbody tr").length === 1);
  await shown(row("mail-001 Discarded"));
  await page.getByRole("link", { name: "mail-001" }).press("Enter");
  await shown(heading("mail-001"));
  await shown(page.getByLabel("Last error").filter({ hasText: "The mailbox is full." }));
  await shown(page.getByText("Discarded: it has failed"));
  await page.goBack();
  await shown(row("mail-001 Discarded"));
});

test("a long queue is shown in steps", async () => {
  await page.goto(`${STORE}/ui/#/queues/shop/mail`);
  const rows = page.locator("#task-list tbody tr");
  await shown(rows.nth(49));
  await page.getByRole("button", { name: "Show more tasks" }).click();
  await shown(rows.nth(99));
  await page.getByRole("button", { name: "Show more tasks" }).click();
  await shown(rows.nth(129));
  await page.getByRole("button", { name: "Show more tasks" }).waitFor({ state: "hidden" });
});

test("numbers follow the store", async () => {
  await page.goto(`${STORE}/ui/`);
  await page.getByLabel("Name begins with").fill("shop/g");
  await shown(page.getByText("No queue begins with shop/g."));
  await post("shop/queues/growing/tasks:batch", { tasks: [{}, {}] });
  await shown(row("shop/growing 2"));
  await post("shop/queues/growing/tasks", {});
  await shown(row("shop/growing 3"));
  assert.equal(await page.locator("#queue-list tbody tr").count(), 1);
  await shown(page.getByRole("img", { name: "Available tasks: 2 to 3, now 3" }));
});

test("what users wrote stays text", async () => {
  await page.goto(`${STORE}/ui/#/queues/shop/orders`);
  await shown(page.getByRole("cell", { name: MARKUP }).first());
  await page.goto(`${STORE}/ui/#/tasks/shop/bad`);
  await shown(page.getByRole("heading", { name: "Payload" }));
  const payload = await page.getByLabel("Payload").textContent();
  assert.ok(payload.includes(JSON.stringify(MARKUP)), payload);
  assert.ok(payload.includes('\n  "big": 12345678901234567890'), "no digit is rounded");
  assert.equal(await page.getByLabel("Last error").textContent(), MARKUP);
  assert.equal(await page.getByLabel("Earlier error").textContent(), `first ${MARKUP}`);
  assert.equal(await page.locator("main img, main script").count(), 0);
  assert.ok(!(await page.title()).includes("broken in"));
});

test("failed tasks run again, and waiting ones can be cancelled", async () => {
  const queue = "shop/queues/bills";
  await post(`${queue}/tasks:batch`, { tasks: [{ id: "bill/1" }, { id: "bill/2" }, { id: "bill/3" }] });
  for (let n = 0; n < 3; n++) await settle(queue, "fail", { discard: true });
  await page.goto(`${STORE}/ui/#/queues/shop/bills/DISCARDED`);
  await page.getByRole("link", { name: "bill/1" }).click();
  await page.getByRole("button", { name: "Run again" }).click();
  await shown(page.getByText("Available: it waits for a worker."));
  await page.getByRole("button", { name: "Cancel" }).click();
  await shown(page.getByText("Cancelled: it does not run."));
  await page.getByRole("link", { name: "shop/bills" }).click();
  await page.getByRole("link", { name: "Discarded 2" }).click();
  const runAll = async () => {
    const asked = page.waitForEvent("dialog");
    // The click may end only after the answer.
    page.getByRole("button", { name: "Run all again" }).click();
    return asked;
  };
  const first = await runAll();
  assert.equal(first.message(), "Run 2 tasks of bills again?");
  await first.dismiss();
  await (await runAll()).accept();
  await shown(page.getByRole("status").filter({ hasText: "2 tasks run again." }));
  await shown(page.getByRole("link", { name: "Available 2" }));
  await shown(page.getByText("No tasks."));
});

test("a queue is paused and resumed, and its tasks say so", async () => {
  const queue = "shop/queues/parcels";
  await post(`${queue}/tasks:batch`, { tasks: [{ id: "parcel/1", group: "ada" }] });
  await page.goto(`${STORE}/ui/#/queues/shop/parcels`);
  await page.getByRole("button", { name: "Pause" }).click();
  await shown(page.getByText("The queue is paused."));
  await page.getByRole("link", { name: "parcel/1" }).click();
  await shown(page.getByText("Available: it waits, because the queue is paused."));
  await shown(page.getByRole("definition").filter({ hasText: "ada" }));
  await page.getByRole("link", { name: "TaskStore" }).click();
  await shown(row("shop/parcels paused 1"));
  await post(`${queue}:resume`, {});
  await shown(row("shop/parcels 1"));
  await page.getByRole("link", { name: "shop/parcels" }).click();
  await shown(page.getByRole("button", { name: "Pause" }));
  assert.ok(await page.getByRole("button", { name: "Resume" }).isHidden());
});

test("a task leads to the one that waits for it", async () => {
  const tasks = [{ id: "report" }, { id: "part-1", parent: "report" }, { id: "part-2", parent: "report" }];
  await post("shop/queues/reports/tasks:batch", { tasks });
  await settle("shop/queues/reports", "fail", { discard: true });
  await page.goto(`${STORE}/ui/#/tasks/shop/part-2`);
  await page.getByRole("link", { name: "report", exact: true }).click();
  await shown(heading("report"));
  await shown(page.getByText("Pending: it waits until its children are finished."));
  await shown(page.getByText("1 not finished, 1 failed"));
  await settle("shop/queues/reports", "complete", {});
  await shown(page.getByText("Available: it waits for a worker."));
});

test("bytes that are no text can be downloaded", async () => {
  await page.goto(`${STORE}/ui/#/tasks/bank/binary`);
  const download = page.waitForEvent("download");
  await page.getByRole("link", { name: "Download 3 bytes" }).click();
  const file = await fs.readFile(await (await download).path());
  assert.deepEqual([...file], [0, 255, 254]);
});

test("a task is found by its id in any namespace", async () => {
  await page.goto(`${STORE}/ui/`);
  const search = page.getByRole("search").getByRole("textbox", { name: "Find a task" });
  await search.fill("later");
  await search.press("Enter");
  await shown(heading("later"));
  await shown(page.getByText("no worker gets it before"));
  await search.fill("shop/bad");
  await search.press("Enter");
  await shown(heading("bad"));
  await search.fill("nothing");
  await search.press("Enter");
  await shown(page.getByRole("alert").filter({ hasText: "There is no task nothing." }));
});

test("a store that is away is named until it is back", async () => {
  await page.goto(`${STORE}/ui/`);
  await shown(row("127.0.0.1 Leads"));
  await stopStore();
  await shown(page.getByRole("alert").filter({ hasText: "The store cannot be reached." }));
  await startStore();
  await page.waitForFunction(() => document.querySelector("[role=alert]").textContent === "");
  await shown(row("shop/mail"));
});

test("a store with rules asks for a token and keeps it until the tab is closed", async () => {
  const token = "on-call-".repeat(4);
  await fs.mkdir(path.join(folder, "tokens"));
  await fs.writeFile(path.join(folder, "tokens", "on-call"), token);
  const rules = { tokensSecretName: "tokens", rules: [{ to: [{ token: "on-call" }], may: ["Create", "Read"] }] };
  await fs.writeFile(path.join(folder, "access.yaml"), JSON.stringify(rules));
  const place = ["--listen-ip", ADDRESS, "--client-port", "7410", "--health-port", "7413"];
  const more = ["--data-dir", path.join(folder, "guarded"), "--access", path.join(folder, "access.yaml")];
  const guarded = spawn(process.env.TASKSTORE, ["dev", ...place, ...more], { stdio: "ignore" });
  try {
    while (!(await fetch(`http://${ADDRESS}:7413/ready`).catch(() => ({}))).ok) await pause(20);
    const url = `http://${ADDRESS}:7410`;
    const headers = { Authorization: `Bearer ${token}` };
    await fetch(`${url}/v1/namespaces/default/queues/secret/tasks`, { method: "POST", body: "{}", headers });
    await page.goto(`${url}/ui/`);
    const field = page.getByLabel("Your token");
    await field.fill("x".repeat(32));
    await field.press("Enter");
    await shown(page.getByRole("alert").filter({ hasText: "the token is refused" }));
    await field.fill(token);
    await field.press("Enter");
    await shown(row("default/secret"));
    await page.reload();
    await shown(row("default/secret"));
    assert.ok(!page.url().includes(token));
    const other = await context.newPage();
    await other.goto(`${url}/ui/`);
    await shown(other.getByLabel("Your token"));
    await other.close();
  } finally {
    guarded.kill();
    await once(guarded, "exit");
  }
});

test("every view is accessible and fits, light and dark, on a phone and on a desk", async () => {
  const views = {
    queues: ["", row("shop/mail")],
    queue: ["#/queues/shop/mail", row("mail-000")],
    task: ["#/tasks/shop/bad", page.getByLabel("Payload")],
  };
  for (const [name, [hash, sign]] of Object.entries(views)) {
    await page.goto("about:blank");
    await page.goto(`${STORE}/ui/${hash}`);
    await shown(sign);
    for (const [device, viewport] of Object.entries({ phone: PHONE, desktop: DESKTOP })) {
      await page.setViewportSize(viewport);
      for (const colorScheme of ["light", "dark"]) {
        await page.emulateMedia({ colorScheme });
        const where = `${name}-${device}-${colorScheme}`;
        if (process.env.SCREENSHOTS) {
          await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${where}.png`), fullPage: true });
        }
        await page.evaluate(axe.source);
        const { violations } = await page.evaluate(() => window.axe.run());
        const found = violations.map(({ help, nodes }) => `${help}: ${nodes.map((node) => node.html).join(" ")}`);
        assert.deepEqual(found, [], where);
        const width = await page.evaluate(() => document.documentElement.scrollWidth);
        assert.ok(width <= viewport.width, `${where} is ${width} pixels wide`);
      }
    }
  }
});
