// Typed queues and routing, through the helpers that applications test with.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { Failure, Release, TestStore, Worker, queue, runHandler } from "../src/index.js";
import type { Json, Middleware, Queue, WorkerHandler } from "../src/index.js";

test("a payload that would not reach its handler is rejected", async () => {
  const store = new TestStore();
  const at = new Date(0);
  await assert.rejects(store.create(queue("q", { schema: z.object({ at: z.date() }) }), { at }), /payload.at/);
  await assert.rejects(store.create("q", { ids: new Set([1]) }), /Set cannot be serialized as JSON \(field ids\)/);
  assert.deepEqual(store.created(), []);
  const dated = queue<Json<{ events: { at: Date }[] }>>("q");
  // @ts-expect-error The handler would get a string.
  await store.create(dated, { events: [{ at }] });
});

test("a producer gives the schema's input, and the handler gets its output", async () => {
  const jobs = queue("q", { schema: z.object({ n: z.string().transform(Number), at: z.coerce.date() }) });
  const input = { n: "7", at: new Date(1) };
  await new TestStore().create(jobs, input);
  // @ts-expect-error This is the output.
  await assert.rejects(new TestStore().create(jobs, { ...input, n: 7 }), /payload.n/);
  assert.equal((await runHandler(({ payload }) => payload.n + payload.at.getTime(), jobs, input)).result, 8);
});

test("generic, recursive and annotated payload types compile", async () => {
  type Tree = string | null | Tree[] | { [key: string]: Tree };
  const store = new TestStore();
  const send = <P>(payload: P, jobs: Queue<P>) =>
    Promise.all([store.create(queue<P>("q"), payload), store.create(jobs, payload)]);
  const schema = z.object({ n: z.number().default(1) });
  const annotated: Queue<{ n: number }, string> = queue("q", { schema });
  await send({ n: 1 }, annotated);
  await store.create(queue<{ n: number }, string>("q", { schema }), { n: 1 });
  await store.create(queue<{ tree: Tree; pair: [1, "a"]; more?: unknown }>("q"), {
    tree: [{ a: null }],
    pair: [1, "a"],
  });
  await store.create(queue<Uint8Array>("q"), Buffer.of(1));
  assert.equal(store.created().length, 5);
});

test("a call's options override the queue's, which override the hook's", async () => {
  const store = new TestStore({ onCreate: () => ({ group: "hook", priority: 1 }) });
  const jobs = queue<number>("q", { kind: "job", priority: 2, delayMs: 60_000 });
  await store.create(jobs, 1, { priority: undefined });
  await store.createMany(jobs, [{ payload: 2, priority: 0, notBeforeMs: 0 }]);
  await store.createInOutbox(() => assert.fail("a row was inserted"), jobs, 3, { delayMs: 0 });
  await store.create(jobs, 4, { kind: "other" });
  assert.deepEqual(
    store.created(jobs).map((task) => [task.payload, task.group, task.priority, task.notBeforeMs !== 0]),
    [
      [1, "hook", 2, true],
      [2, "hook", 0, false],
      [3, "hook", 2, false],
    ],
  );
});

test("a test store never connects", async () => {
  const store = new TestStore();
  await assert.rejects(store.cancel("a"), /needs a real store/);
  await assert.rejects(new Worker(store).handle("q", () => 1).serve(), /needs a real store/);
});

test("tasks are routed by kind, inside the middleware", async () => {
  const [a, b] = [queue("q", { kind: "a" }), queue("q", { kind: "b" })];
  const middleware: Middleware = async (_, next, { signal }) => [await next(), signal.aborted];
  const worker = new Worker(new TestStore(), { middleware });
  worker.handle(a, () => "a", { weight: 2 });
  assert.deepEqual(await runHandler(worker, b, 1), { status: "failed", error: 'no handler for kind "b"' });
  worker.handle("q", () => "fallback");
  assert.deepEqual((await runHandler(worker, a, 1)).result, ["a", false]);
  assert.deepEqual((await runHandler(worker, b, 1)).result, ["fallback", false]);
  assert.throws(() => worker.handle(a, () => 1), /already has a handler for kind "a"/);
  assert.throws(() => worker.handle(b, () => 1, { weight: 3 }), /already has weight 2/);
});

test("a task of an unknown kind waits for another worker, unless failUnknownKinds is set", async () => {
  const run = (failUnknownKinds: boolean) =>
    runHandler(new Worker(new TestStore(), { failUnknownKinds }), "q", 1, { unhandledMs: 0 });
  assert.deepEqual(await run(false), { status: "released", delayMs: 1_000 });
  assert.deepEqual(await run(true), { status: "failed", error: 'no handler for kind ""' });
});

test("runHandler returns each outcome", async () => {
  const run = (handler: WorkerHandler, signal?: AbortSignal) => runHandler(handler, "q", 1, { attempts: 3, signal });
  const reports: WorkerHandler = ({ attempts }, { setProgress }) => (setProgress("half"), attempts);
  assert.deepEqual(await run(reports), { status: "completed", result: 3, progress: "half" });
  assert.deepEqual(await run(() => new Failure("no", { retryAfterMs: 5 })), {
    status: "failed",
    error: "no",
    delayMs: 5,
  });
  assert.deepEqual(await run(() => new Failure("no", { discard: true })), { status: "discarded", error: "no" });
  assert.deepEqual(await run(() => new Release({ delayMs: 5 })), { status: "released", delayMs: 5 });
  assert.equal((await run(() => "x".repeat(100_000))).status, "discarded");
  const aborts: WorkerHandler = (_, { signal }) => signal.throwIfAborted();
  assert.equal((await run(aborts, AbortSignal.abort())).status, "released");
  assert.equal((await run(aborts, AbortSignal.abort(new DOMException("", "TimeoutError")))).status, "failed");
});
