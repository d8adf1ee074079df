// Compares this client with BullMQ on Redis, and with Python's worker, in alternating rounds. Prints the medians.
//
//   npm ci && npm run build && npm ci --prefix bench
//   TASKSTORE=/path/to/release/taskstore node bench/bench.js [ROUNDS] [TASKS]
//
// It needs `redis-server` and `python3`. The store must be a release build.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Queue } from "bullmq";
import { Store } from "../dist/src/index.js";

const [ROUNDS = 3, TASKS = 20_000] = process.argv.slice(2).map(Number);
const PAYLOAD = { to: "ada@example.com", subject: "Welcome" };
const BATCH = 1_000;
const PRODUCERS = 100;
/** Single creates are compared in many short turns, since the latency of a disk drifts. */
const [TURNS, TASKS_OF_TURN] = [20, 50];
const PEER = "BullMQ, appendfsync always";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
// Unlike /tmp, this is on a disk.
const dir = mkdtempSync("/var/tmp/taskstore-bench-");
const children = new Set();

function start(command, args, options = {}) {
  const child = spawn(command, args, { stdio: "ignore", ...options });
  children.add(child);
  return child.on("exit", () => children.delete(child));
}

async function stop(child) {
  child.kill("SIGKILL");
  if (children.has(child)) await once(child, "exit");
}

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

async function taskstore() {
  const [port, health] = [await freePort(), await freePort()];
  const flags = [`--data-dir=${dir}/store`, `--client-port=${port}`, `--health-port=${health}`];
  start(process.env.TASKSTORE ?? "taskstore", ["dev", ...flags]);
  const store = new Store({ endpoints: `127.0.0.1:${port}`, namespace: "default" });
  await store.stats("ready");
  return (name) => ({
    create: () => store.create(name, PAYLOAD),
    createBatch: () => store.createMany(name, Array(BATCH).fill({ payload: PAYLOAD })),
    completed: async () => (await store.stats(name)).completedTotal,
    close: () => store.deleteQueue(name, { withTasks: true }),
    args: [name, port],
  });
}

async function redis(...flags) {
  const port = await freePort();
  start("redis-server", ["--bind", "127.0.0.1", "--port", port, "--dir", mkdtempSync(`${dir}/redis-`), ...flags]);
  const isUp = () => once(connect(port, "127.0.0.1").end(), "connect").then(Boolean, () => false);
  while (!(await isUp())) await sleep(20);
  return (name) => {
    const queue = new Queue(name, { connection: { host: "127.0.0.1", port } });
    return {
      create: () => queue.add("mail", PAYLOAD),
      createBatch: () => queue.addBulk(Array(BATCH).fill({ name: "mail", data: PAYLOAD })),
      completed: () => queue.getCompletedCount(),
      close: () => queue.obliterate({ force: true }).then(() => queue.close()),
      args: [name, port],
    };
  };
}

/** Returns tasks per second. */
async function rate(tasks, work) {
  const begin = performance.now();
  await work();
  return (1_000 * tasks) / (performance.now() - begin);
}

async function repeat(times, call) {
  for (let done = 0; done < times; done++) await call();
}

/** Times a new worker process from its first task until the server has recorded the last as completed. */
async function processed(queue, [command, ...args]) {
  const env = { ...process.env, PYTHONPATH: here("../../python/src"), PYTHONDONTWRITEBYTECODE: "1" };
  const worker = start(command, [...args, ...queue.args], { env, stdio: ["ignore", "pipe", "inherit"] });
  await once(worker.stdout, "readable");
  const speed = await rate(TASKS, async () => {
    while ((await queue.completed()) < TASKS) {
      if (!children.has(worker)) throw new Error(`${args[0]} has exited`);
      await sleep(10);
    }
  });
  await stop(worker);
  return speed;
}

const samples = {};
const record = (work, system, value) => ((samples[work] ??= {})[system] ??= []).push(value);
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

try {
  const ours = await taskstore();
  const node = (library) => [process.execPath, here("worker.js"), library];
  const systems = [
    ["TaskStore", ours, node("taskstore")],
    [PEER, await redis("--appendonly", "yes", "--appendfsync", "always"), node("bullmq")],
    ["BullMQ, Redis defaults", await redis(), node("bullmq")],
  ];
  const producers = systems.map(([system, open]) => [system, open("single")]);
  for (let turn = -TURNS; turn < ROUNDS * TURNS; turn++) {
    for (const [system, { create }] of producers) {
      const one = await rate(TASKS_OF_TURN, () => repeat(TASKS_OF_TURN, create));
      const all = await rate(PRODUCERS, () => Promise.all(Array.from({ length: PRODUCERS }, create)));
      if (turn < 0) continue; // The first turns warm up the JIT compiler.
      record("Created one by one", system, one);
      record(`Created one by one, ${PRODUCERS} at once`, system, all);
    }
  }
  for (const [, queue] of producers) await queue.close();

  const python = ["TaskStore, Python's worker", ours, ["python3", here("worker.py")]];
  for (let round = 0; round < ROUNDS; round++) {
    for (const [index, [system, open, command]] of [...systems, python].entries()) {
      const queue = open(`round-${round}-${index}`);
      const created = await rate(TASKS, () => repeat(TASKS / BATCH, queue.createBatch));
      if (system !== python[0]) record(`Created in batches of ${BATCH}`, system, created);
      record("Processed", system, await processed(queue, command));
      await queue.close();
    }
  }
} finally {
  await Promise.all([...children].map(stop));
  rmSync(dir, { recursive: true });
}

const whole = (value) => Math.round(value).toLocaleString("en");
for (const [work, bySystem] of Object.entries(samples)) {
  console.log(`${work}: tasks per second (range), and the ratio to ${PEER}`);
  for (const [system, values] of Object.entries(bySystem)) {
    const range = `(${whole(Math.min(...values))} to ${whole(Math.max(...values))})`;
    const ratio = (median(values) / median(bySystem[PEER])).toFixed(2);
    console.log(`  ${system.padEnd(28)}${whole(median(values)).padStart(8)} ${range.padEnd(22)}${ratio}`);
  }
}
