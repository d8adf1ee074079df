// Runs simulated traffic against a real store and saves a screenshot of the overview to the path in its argument.

const assert = require("node:assert/strict");
const fs = require("node:fs/promises");
const os = require("node:os");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { STORE, launchBrowser, post, put, startStore } = require("./support.js");

// Just under a span of the charts, so that the lines fill them.
const SECONDS = 232;
const BYTES_MAX = 150_000;

const wave = (second, period, mean) => Math.round(mean * (1 + 0.6 * Math.sin((2 * Math.PI * second) / period)));

// `creates` is the number of new tasks in a given second, and `slots` how many tasks run for each second. Every
// `failEvery`th attempt fails.
const QUEUES = [
  { name: "billing/invoices", creates: (s) => (s % 75 < 10 ? 22 : 1), slots: 5, settings: { max_concurrency: 5 } },
  { name: "billing/payouts", creates: (s) => (s % 5 === 0 ? 1 : 0), slots: 0, settings: { max_length: 55 } },
  { name: "media/thumbnails", creates: (s) => wave(s, 100, 22), slots: 24, failEvery: 90 },
  { name: "shop/emails", creates: (s) => wave(s, 45, 11), slots: 16 },
  { name: "shop/webhooks", creates: (s) => wave(s, 70, 6), slots: 8, failEvery: 9, discardEvery: 99 },
];

const route = ({ name }) => name.replace("/", "/queues/");

async function simulate(queue, startedMs) {
  const namespace = queue.name.split("/")[0];
  let [running, attempt] = [[], 0];
  const outcome = ({ task: { id }, lease_token }) => {
    attempt += 1;
    if (attempt % queue.failEvery !== 0) return { complete: { id, lease_token } };
    const next = attempt % queue.discardEvery === 0 ? { discard: true } : { retry_after_ms: 30_000 };
    return { fail: { id, lease_token, error: "upstream returned 503", ...next } };
  };
  for (let second = 0; second < SECONDS; second++) {
    await sleep(Math.max(0, startedMs + second * 1_000 - Date.now()));
    const tasks = Array.from({ length: queue.creates(second) }, () => ({}));
    if (tasks.length > 0) await post(`${route(queue)}/tasks:batch`, { tasks });
    if (running.length > 0) await post(`${namespace}/tasks:settle`, { settles: running.map(outcome) });
    if (queue.slots > 0) running = (await post(`${route(queue)}/tasks:claim`, { max_tasks: queue.slots })).tasks;
  }
}

async function main(output) {
  const directory = await fs.mkdtemp(path.join(os.tmpdir(), "taskstore-screenshot-"));
  const stopStore = await startStore(directory);
  let browser;
  try {
    const startedMs = Date.now();
    browser = await launchBrowser();
    for (const queue of QUEUES) {
      if (queue.settings) await put(route(queue), queue.settings);
      if (queue.slots === 0) await post(`${route(queue)}:pause`);
    }
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: "en-US", timezoneId: "UTC" });
    await page.goto(STORE);
    await Promise.all(QUEUES.map((queue) => simulate(queue, startedMs)));
    const { y, height } = await page.locator("#queues").boundingBox();
    const image = await page.screenshot({ clip: { x: 0, y: 0, width: 1280, height: y + height + 24 } });
    assert.ok(image.length < BYTES_MAX, `the screenshot has ${image.length} bytes`);
    await fs.mkdir(path.dirname(output), { recursive: true });
    await fs.writeFile(output, image);
  } finally {
    await browser?.close();
    await stopStore();
    await fs.rm(directory, { recursive: true, force: true });
  }
}

main(process.argv[2]);
