// An empty, zero or misspelled option never widens a call. The conformance suite has the cases for all clients.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Failure, Release, Store, TestStore, Worker, queue, runHandler } from "../src/index.js";
import { newStore, until } from "./member.js";

const ids = (tasks: AsyncIterable<{ id: string }>) => Array.fromAsync(tasks, ({ id }) => id);
const fails = () => assert.fail("it ran");

test("a filter that is present must have a value", async () => {
  const store = newStore();
  await store.create("q", 1, { group: "acme" });
  const empties = { group: "", kind: "", error: "", payloadContains: "", labels: [], states: [], beforeMs: 0 };
  for (const [name, empty] of Object.entries(empties)) {
    for (const value of [empty, undefined, null]) {
      const error = { reason: "INVALID_FIELD", message: new RegExp(name) };
      await assert.rejects(store.act("DELETE", "q", { [name]: value, all: true }), error);
      await assert.rejects(ids(store.tasks("q", { [name]: value })), error);
    }
  }
  for (const group of ["", undefined]) await assert.rejects(store.groups("q", { group }).next(), /group must not/);
  for (const filter of [{ states: [] }, { statuses: undefined }])
    await assert.rejects(ids(store.workflows(filter)), { reason: "INVALID_FIELD" });
  await assert.rejects(store.act("DELETE", "q"), /all is required/);
  assert.equal(await store.act("DELETE", "q", { all: true }), 1);
});

test("a condition that is present must have a value", async () => {
  const store = newStore();
  await assert.rejects(store.put("k", 1, { revision: (await store.record("k"))?.revision }), /revision must not be/);
  await assert.rejects(store.delete("k", { lease: undefined }), /lease must not be/);
});

test("a queue with a kind reaches no other kind", async () => {
  const [store, welcome] = [newStore(), queue("q", { kind: "welcome" })];
  await store.create(welcome, 1, { id: "welcome" });
  await store.create("q", 1, { id: "other" });
  assert.deepEqual(await ids(store.tasks(welcome)), ["welcome"]);
  assert.equal(await store.act("DELETE", welcome, { all: true }), 1);
  for (const call of [
    () => store.deleteQueue(welcome, { withTasks: true }),
    () => store.pause(welcome),
    () => store.stats(welcome),
    () => store.claim(welcome),
    () => store.setQueue(welcome, { rateLimit: 1 }),
    () => store.pauseGroup(welcome, "acme"),
  ]) {
    await assert.rejects(call, /applies to all kinds/);
  }
  assert.deepEqual(await ids(store.tasks("q")), ["other"]);
});

test("a bulk action logs the tasks that it skipped", async () => {
  const logged: string[] = [];
  const store = newStore({ logger: { warn: (message) => logged.push(message), error: fails } });
  await store.create("q", 1, { expiresMs: Date.now() - 1_000 });
  await until("the expiration", async () => (await store.claim("q"), await store.stats("q")).discarded === 1);
  assert.equal(await store.act("RUN", "q"), 0);
  assert.match(logged.join(), /skipped 1 .*expired/);
});

test("write throws unless it commits, and says why", async () => {
  const store = newStore();
  const [lease, put] = [await store.acquire("held", { holder: "ada" }), { put: "k", value: 1 }];
  await assert.rejects(store.write([put, { add: "held" }]), { reason: "LEASE_HELD", message: /held is leased by ada/ });
  for (const [effect, when, message] of [
    [put, [{ key: "k", revision: 1n }], /there is no record k/],
    [{ delete: "held" }, [lease, { key: "held", revision: 1n }], /record held has revision/],
    [{ add: "n", by: 3, max: 2 }, [], /record n would exceed 2/],
  ] as const) {
    await assert.rejects(store.write([effect], { when }), {
      name: "ConflictError",
      reason: "REVISION_MISMATCH",
      message,
    });
    assert.equal((await store.tryWrite([effect], { when })).done, false);
  }
  assert.equal(await store.record("k"), undefined);
});

test("an empty namespace or endpoint list is an error", (t) => {
  assert.throws(() => new Store({ namespace: "" }), /namespace must not be empty/);
  assert.throws(() => new Store({ endpoints: [] }), /endpoints must not be empty/);
  for (const variable of ["TASKSTORE_NAMESPACE", "TASKSTORE_ENDPOINTS"]) {
    const env = t.mock.property(process, "env", { [variable]: "" });
    assert.throws(() => new Store(), new RegExp(`${variable} must not be empty`));
    assert.doesNotThrow(() => new Store({ namespace: "shop", endpoints: "localhost" }));
    env.mock.restore();
  }
});

for (const [name, create] of Object.entries({ store: newStore, "test store": () => new TestStore() })) {
  test(`a ${name} keeps omitted settings, resets with null and rejects 0`, async () => {
    const store = create();
    await store.setQueue("q", { maxAttempts: 7, maxLength: 3, rateLimit: 5, ratePeriodMs: 60_000 });
    await assert.rejects(store.setQueue("q", { maxLength: 0 }), /maxLength must not be 0/);
    await store.setQueue("q", { maxAttempts: undefined, rateLimit: null });
    const expected = { maxAttempts: 7, maxLength: 3, rateLimit: null, ratePeriodMs: null, ordered: false };
    assert.partialDeepStrictEqual((await store.queue("q")).settings, expected);
    await store.setGroup("q", "g", { maxConcurrency: 2, rateLimit: 5 });
    await assert.rejects(store.setGroup("q", "g", { maxConcurrency: 0 }), /maxConcurrency must not be 0/);
    const { settings } = await store.setGroup("q", "g", { rateLimit: null });
    assert.deepEqual(settings, { maxConcurrency: 2, rateLimit: null, ratePeriodMs: null });
  });

  test(`a ${name} creates an id once, also with a delay`, async () => {
    const [store, options] = [create(), { id: "a", delayMs: 60_000 }];
    await store.create("q", 1, options);
    const { notBeforeMs } = await store.get("q", "a");
    assert.ok(notBeforeMs > Date.now());
    await until("a later time", () => Date.now() > notBeforeMs - 59_990);
    assert.ok((await store.create("q", 1, options)).existed);
    assert.equal((await store.get("q", "a")).notBeforeMs, notBeforeMs);
    await assert.rejects(store.create("q", 2, options), { reason: "DUPLICATE" });
    await assert.rejects(store.createMany("q", [{ payload: 2, ...options }]), { name: "BatchError" });
    await assert.rejects(store.write([{ create: "q", payload: 1, ...options }]), { reason: "DUPLICATE" });
    await assert.rejects(store.create("q", 1, { delayMs: 1, notBeforeMs }), /delayMs cannot be combined/);
  });
}

test("a child with a delay keeps it when its siblings span requests", async () => {
  const store = newStore();
  const children = Array.from({ length: 1_001 }, (_, payload) => ({ payload, parent: "report", delayMs: 600_000 }));
  await store.createMany("q", [{ id: "report", payload: -1 }, ...children]);
  assert.equal((await store.stats("q")).scheduled, 1_001);
});

test("an outbox row has an absolute start time", async () => {
  let row = "";
  await newStore().createInOutbox((_, [, task = ""]) => Promise.resolve((row = task)), "q", 1, { delayMs: 60_000 });
  assert.match(row, /"not_before_ms":\d{13}/);
  assert.doesNotMatch(row, /delay_ms/);
});

test("a TTL, pause or delay that has run out ends at once", async () => {
  const store = newStore();
  for (const ms of [0, 0.2, -5]) {
    await store.put("put", 1, { ttlMs: ms });
    await store.add("add", 1, { ttlMs: ms });
    for await (const { expiresMs } of store.records()) assert.ok(expiresMs);
    const { paused, pausedUntilMs } = await store.pauseGroup("q", "g", { durationMs: ms });
    assert.ok(!paused || pausedUntilMs);
    assert.equal(new Release({ delayMs: ms }).delayMs, 0);
    assert.equal(new Failure("no", { retryAfterMs: ms }).retryAfterMs, 0);
  }
});

test("0 selects no default", async () => {
  const store = newStore();
  for (const name of ["maxAttempts", "timeoutMs", "leaseMs", "expiresMs"])
    await assert.rejects(store.create("q", 1, { [name]: 0 }), new RegExp(`${name} must be at least 1`));
  await assert.rejects(store.claim("q", { maxTasks: 0 }), /maxTasks must be at least 1/);
  const zero = { leaseMs: 0 };
  for (const call of [
    () => store.claim("q", zero),
    () => store.extend({ id: "a", leaseToken: 1n }, zero),
    () => store.acquire("k", zero),
    () => store.lock("k", fails, zero),
    () => store.extendLease({ key: "k", token: 1n }, zero),
    () => new Worker(store, zero),
  ]) {
    await assert.rejects(Promise.try<unknown, []>(call), /leaseMs must be/);
  }
});

test("an unknown option is an error", async () => {
  const [store, typo] = [newStore(), { typo: 1 } as object];
  for (const call of [
    () => new Store(typo),
    () => new Worker(store, typo),
    () => new Worker(store).handle("q", fails, typo),
    () => new Release(typo),
    () => new Failure("no", typo),
    () => store.tasks("q", typo).next(),
    () => store.groups("q", typo).next(),
    () => store.workflows(typo).next(),
    () => store.pauseGroup("q", "g", typo),
    () => store.put("k", 1, typo),
    () => store.delete("k", typo),
    () => store.add("k", 1, typo),
    () => store.write([{ delete: "k" }], typo),
    ...[{ put: "k", value: 1 }, { add: "k" }, { delete: "k" }].map((one) => () => store.write([{ ...one, ...typo }])),
  ]) {
    await assert.rejects(Promise.try<unknown, []>(call), /unknown option typo/);
  }
});

test("Failure and Release keep their meaning among other errors", async () => {
  const [other, release] = [new Error("other"), new Release({ delayMs: 5, pauseGroup: true })];
  const [retry, discard] = [new Failure("later", { retryAfterMs: 9 }), new Failure("never", { discard: true })];
  const any = (...errors: Error[]) => runHandler(() => Promise.any(errors.map((one) => Promise.reject(one))), "q", 1);
  const disposing = (body: Error) =>
    runHandler(
      async () => {
        await using resource = { [Symbol.asyncDispose]: () => Promise.reject(other) };
        await Promise.reject(Object.assign(body, { resource }));
      },
      "q",
      1,
    );
  const released = { status: "released", delayMs: 5, pauseGroup: true };
  assert.deepEqual(await any(new Release(), release), released);
  assert.deepEqual(await disposing(release), released);
  assert.partialDeepStrictEqual(await any(release, other, retry), { status: "failed", delayMs: 9 });
  assert.equal((await any(retry, new AggregateError([other, discard]))).status, "discarded");
  const discarded = await disposing(discard);
  assert.equal(discarded.status, "discarded");
  assert.match(discarded.error ?? "", /^never.*Error: other/s);
  assert.match((await disposing(new Error("body"))).error ?? "", /Error: body.*Error: other/s);
  const cycle = new AggregateError([]);
  cycle.errors.push(cycle, discard);
  assert.equal((await any(cycle)).status, "discarded");
});
