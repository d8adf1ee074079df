// Fills a queue with the failures of real workers, as if a deploy had broken them. The harness sets GO_WORKER (a
// binary), TYPESCRIPT_CLIENT (a module) and PYTHONPATH.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { createServer } = require("node:http");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { ADDRESS, STORE, get, post, put } = require("./support.js");

const BATCH = 1_000;

// Claims and settles `count` tasks, and returns their ids. `outcome` maps a task's index to [verb, fields].
async function work(namespace, queue, count, outcome) {
  const ids = [];
  while (ids.length < count) {
    const max_tasks = Math.min(BATCH, count - ids.length);
    const { tasks } = await post(`${namespace}/queues/${queue}/tasks:claim`, { max_tasks });
    assert.notEqual(tasks.length, 0, `only ${ids.length} of ${count} tasks were available`);
    const settles = tasks.map(({ task: { id }, lease_token }, index) => {
      const [verb, fields] = outcome(ids.length + index);
      return { [verb]: { id, lease_token, ...fields } };
    });
    await post(`${namespace}/tasks:settle`, { settles });
    ids.push(...tasks.map(({ task }) => task.id));
  }
  return ids;
}

const WORKERS = {
  python: ["python3", path.join(__dirname, "../../node/clients/python/tests/incident_worker.py")],
  go: [process.env.GO_WORKER],
  node: [process.execPath, path.join(__dirname, "incident-worker.js")],
};
const TEMPLATES = ["welcome", "invoice", "reset"];
const letters = (number, length) =>
  Array.from({ length }, (_, place) => "qWeRtYuIoPaSdFgH"[((number * 2_654_435_761) >>> (2 * place)) & 15]).join("");

function mail(index) {
  const json = {
    customer: `cus_${letters(index + 1, 14)}`,
    path: `/v1/${letters(index % 30, 6).toLowerCase()}/${TEMPLATES[index % 3]}`,
  };
  return { json, max_attempts: index % 8 < 3 ? 1 : 5 };
}

async function create(namespace, count, task) {
  const ids = [];
  while (ids.length < count) {
    const tasks = Array.from({ length: Math.min(BATCH, count - ids.length) }, (_, index) => task(ids.length + index));
    const { results } = await post(`${namespace}/queues/mail/tasks:batch`, { tasks });
    ids.push(...results.map(({ created }) => created.id));
  }
  return ids;
}

// Runs a worker until it has failed `count` new tasks. Its API responds with `status`, or else refuses connections.
async function fail(namespace, language, count, status, task = mail) {
  const api = createServer((request, response) => response.writeHead(status).end()).listen(0, ADDRESS);
  await once(api, "listening");
  const MAIL_API = `http://${ADDRESS}:${api.address().port}`;
  if (!status) api.close();
  const ids = await create(namespace, count, task);
  const [command, ...words] = WORKERS[language];
  const env = { ...process.env, MAIL_API, TASKSTORE_ENDPOINTS: STORE, TASKSTORE_NAMESPACE: namespace };
  const worker = spawn(command, words, { env, stdio: "ignore" });
  const exited = once(worker, "exit");
  try {
    for (let stats; !stats || stats.available + stats.running > 0; await sleep(50)) {
      assert.equal(worker.exitCode, null, `the ${language} worker exited`);
      stats = await get(`${namespace}/queues/mail/stats`);
    }
  } finally {
    worker.kill("SIGKILL");
    await exited;
    api.close();
  }
  return ids;
}

// Leaves 300 old dead letters, 30,000 completed tasks and 4,000 new failures with three causes.
async function seedIncident(namespace) {
  await put(`${namespace}/queues/mail`, { backoff_initial_ms: 3_600_000 });
  const bounced = await fail(namespace, "node", 300, 400, (index) => ({ ...mail(index), max_attempts: 1 }));
  await create(namespace, 30_000, () => ({}));
  await work(namespace, "mail", 30_000, () => ["complete"]);
  const broken = [
    ...(await fail(namespace, "python", 1_700)),
    ...(await fail(namespace, "go", 1_400)),
    ...(await fail(namespace, "node", 900, 401)),
  ];
  return { bounced, broken };
}

module.exports = { seedIncident, work };
