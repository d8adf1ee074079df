// What the conformance suite does not cover of `Worker`.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import type { Worker as Thread } from "node:worker_threads";
import { Failure, TestStore, Worker, queue, runAll, type LogFields, type StoreError } from "../src/index.js";
import { zip } from "../src/protocol/batches.js";
import { LEASE_MS, TIMEOUT_MS, connection, newStore, until } from "./member.js";

function start(t: TestContext, worker: Worker): void {
  const serving = worker.serve();
  t.after(() => Promise.all([worker.stop(), serving]));
}

const timeout = () => ({ signal: AbortSignal.timeout(TIMEOUT_MS) });

/** Blocks the event loop until a script, which has `store` and `until`, ends in another process. */
function blockWhile(settings: object, script: string): void {
  const prelude = `
    const store = new (require(${JSON.stringify(require.resolve("../src/index.js"))}).Store)(${JSON.stringify(settings)});
    const until = async (condition) => { while (!(await condition())) await new Promise((go) => setTimeout(go, 50)); };`;
  const code = `${prelude} (async () => { ${script} })();`;
  const { status, stderr } = spawnSync(process.execPath, ["--eval", code], { timeout: TIMEOUT_MS, encoding: "utf8" });
  assert.equal(status, 0, stderr);
}

test("a task that is claimed while the event loop is blocked goes back to its queue", async (t) => {
  const settings = connection();
  const store = newStore(settings);
  await store.createMany(
    "q",
    ["blocks", "waits"].map((id) => ({ id, payload: id })),
  );
  const runs: string[] = [];
  start(
    t,
    new Worker(store, { concurrency: 2 }).handle("q", ({ id }) => {
      runs.push(id);
      if (runs.length === 1) blockWhile(settings, `await until(async () => (await store.stats("q")).available === 1);`);
    }),
  );
  await until("both tasks", async () => (await store.stats("q")).completed === 2);
  assert.deepEqual(runs.sort(), ["blocks", "waits"]);
  const { failedTotal, leaseExpirationsTotal } = await store.stats("q");
  assert.deepEqual([failedTotal, leaseExpirationsTotal], [0, 0]);
});

test("a hung process gives up its tasks after maxBlockedMs", async (t) => {
  const settings = connection();
  const store = newStore(settings);
  const { id } = await store.create("q", 1);
  let reason: StoreError | undefined;
  start(
    t,
    new Worker(store, { concurrency: 1, leaseMs: 2_000, maxBlockedMs: 1_000 }).handle("q", async (_, { signal }) => {
      if (reason) return;
      blockWhile(settings, `await until(async () => (await store.stats("q")).available === 1);`);
      await once(signal, "abort");
      reason = signal.reason as StoreError;
    }),
  );
  await until("the abort", () => reason !== undefined);
  assert.equal(reason?.reason, "LEASE_LOST");
  assert.ok((await store.get("q", id)).leaseExpirations);
});

test("if the thread dies, handlers are aborted and the worker fails", async () => {
  const store = newStore();
  await store.create("q", 1);
  const thread = new Promise<Thread>((resolve) => process.once("worker", resolve));
  let aborted: AbortSignal | undefined;
  const worker = new Worker(store).handle("q", async (_, { signal }) => {
    aborted = signal;
    await Promise.all([once(signal, "abort"), (await thread).terminate()]);
  });
  await assert.rejects(worker.serve(), /thread died/);
  assert.ok(aborted?.aborted);
});

test("a claim that the store rejects fails the worker", async () => {
  await assert.rejects(new Worker(newStore()).handle("not a name", () => 1).serve(), { reason: "INVALID_FIELD" });
});

test("progress is reported while a task runs, and reaches the next attempt", async (t) => {
  const store = newStore();
  const { id } = await store.create("q", 1);
  start(
    t,
    new Worker(store, { leaseMs: LEASE_MS }).handle("q", async (task, { setProgress }) => {
      if (task.progress === "page 2") return "resumed";
      assert.throws(() => setProgress("é".repeat(3_000)), /at most 4096 bytes, got 6000/);
      setProgress("page 1");
      await until("the progress", async () => (await store.get("q", id)).progress === "page 1");
      setProgress("page 2");
      throw new Failure("on purpose", { retryAfterMs: 0 });
    }),
  );
  assert.equal(await store.result("q", id, timeout()), "resumed");
  assert.deepEqual(
    (await store.get("q", id)).errors.map(({ message }) => message),
    ["on purpose"],
  );
});

test("a result that cannot be serialized dead-letters the task, and a returned error fails it", async (t) => {
  const store = newStore();
  await store.create("q", 1, { id: "function" });
  await store.create("q", 1, { id: "error", maxAttempts: 1 });
  const error = Object.assign(new Error("outer", { cause: new Error("inner") }), { headers: "a secret" });
  start(
    t,
    new Worker(store).handle("q", ({ id }) => (id === "function" ? () => 1 : error)),
  );
  await assert.rejects(store.result("q", "function", timeout()), /its result cannot be serialized/);
  await assert.rejects(store.result("q", "error", timeout()), /outer.*Caused by: Error: inner/s);
  assert.doesNotMatch((await store.get("q", "error")).error, /a secret/);
});

test("the hooks carry a trace from the caller to the handler", async (t) => {
  const traceparent = `00-${"1".repeat(32)}-${"2".repeat(16)}-01`;
  const current = new AsyncLocalStorage<string>();
  const store = newStore({ onCreate: () => ({ traceparent: current.getStore() }) });
  const [traced, plain] = await Promise.all([
    current.run(traceparent, () => store.create("q", 1)),
    store.create("q", 2),
  ]);
  const worker = new Worker(store, { middleware: (task, next) => current.run(task.traceparent, next) });
  start(
    t,
    worker.handle("q", () => current.getStore()),
  );
  assert.equal(await store.result("q", traced.id, timeout()), traceparent);
  assert.equal(await store.result("q", plain.id, timeout()), "");
});

test("a backlog in several queues is completed, and the worker can run again", async () => {
  const store = newStore();
  const seen = new Set<unknown>();
  const worker = new Worker(store, { leaseMs: 100 * LEASE_MS });
  let runs = 0;
  for (const name of ["a", "b"]) worker.handle(name, ({ id }) => void (runs++, seen.add(id)));
  for (const total of [1_500, 3_000]) {
    for (const name of ["a", "b"])
      await store.createMany(
        name,
        Array.from({ length: 750 }, () => ({ payload: 1 })),
      );
    const serving = worker.serve();
    await until("the backlog", () => seen.size === total);
    await worker.stop();
    await serving;
  }
  assert.equal(runs, 3_000);
  assert.equal((await store.stats("a")).completedTotal + (await store.stats("b")).completedTotal, 3_000);
});

test("a handler can return what the store's calls return", async (t) => {
  const store = newStore();
  const { id } = await store.create("q", 1);
  start(
    t,
    new Worker(store).handle("q", async () => [await store.create("next", 1, { id: "b" }), await store.put("k", 1)]),
  );
  assert.deepEqual(await store.result("q", id, timeout()), [
    { id: "b", revision: String((await store.get("next", "b")).revision), existed: false },
    Number((await store.record("k"))?.revision),
  ]);
});

test("every failure is logged once, with its causes", async (t) => {
  const logged: [string, LogFields][] = [];
  const log = (message: string, fields?: LogFields) => fields && logged.push([message, fields]);
  const store = newStore({ logger: { warn: log, error: log } });
  const inner = Object.assign(new Error("inner"), { headers: "a secret" });
  const worker = new Worker(store)
    .handle(queue("q", { kind: "failure" }), () => new Failure("outer", { discard: true, cause: inner }))
    .handle(queue("q", { kind: "aggregate" }), () => Promise.any([Promise.reject(inner)]))
    .handle(queue("q", { kind: "large" }), () => "x".repeat(100_000))
    .handle(queue("q", { kind: "slow" }), (_, { signal }) => once(new EventTarget(), "never", { signal }));
  const expected = Object.entries({
    failure: /outer.*Error: inner/s,
    aggregate: /AggregateError.*Error: inner/s,
    large: /TOO_LARGE/,
    slow: /timeout|timed out/,
  });
  start(t, worker);
  for (const [kind, pattern] of expected) {
    await store.create("q", 1, { id: kind, kind, maxAttempts: 1, timeoutMs: kind === "slow" ? 1_500 : undefined });
    await assert.rejects(store.result("q", kind, timeout()), pattern);
  }
  await worker.stop();
  assert.equal(logged.length, expected.length);
  for (const [[kind, pattern], [message, { error, ...task }]] of zip(expected, logged)) {
    assert.deepEqual(task, { queue: "q", kind, id: kind, attempt: 1 });
    assert.match(message, pattern);
    assert.match(JSON.stringify(error), pattern);
  }
  assert.doesNotMatch(JSON.stringify(logged), /a secret|LEASE_LOST/);
});

test("a running worker is healthy until the store is silent, unless its slots are busy", async (t) => {
  const store = newStore();
  const healthInAMinute = () => {
    const later = performance.now() + 60_000;
    const now = t.mock.method(performance, "now", () => later);
    const { isHealthy } = worker;
    now.mock.restore();
    return isHealthy;
  };
  const worker: Worker = new Worker(store, { concurrency: 1 }).handle("q", healthInAMinute);
  start(t, worker);
  const whileBusy = await store.result("q", (await store.create("q", 1)).id, timeout());
  assert.deepEqual([whileBusy, worker.isHealthy, healthInAMinute()], [true, true, false]);
  await worker.stop();
  assert.equal(worker.isHealthy, false);
});

test("fake timers and a fake date affect neither the client nor the worker", { timeout: TIMEOUT_MS }, async (t) => {
  t.mock.timers.enable({ apis: ["Date", "setImmediate", "setInterval", "setTimeout"], now: new Date("2024-02-29") });
  const store = newStore();
  const worker = new Worker(store).handle("q", () => "done");
  start(t, worker);
  const later = await store.create("q", 1, { delayMs: 3_600_000 });
  assert.equal(await store.result("q", (await store.create("q", 1)).id), "done");
  assert.equal((await store.get("q", later.id)).state, "SCHEDULED");
  await worker.stop();
});

test("a handler gets the store of its worker, or of its test", async () => {
  const [store, recorded] = [newStore(), new TestStore()];
  const worker = new Worker(store).handle("q", (_, context) => [store, recorded].indexOf(context.store));
  const serving = worker.serve();
  assert.equal(await store.result("q", (await store.create("q", 1)).id), 0);
  await Promise.all([worker.stop(), serving]);
  const { id } = await recorded.create("q", 1);
  await runAll(worker, recorded);
  assert.equal(await recorded.result("q", id), 1);
});
