// What the conformance suite does not cover of `Store`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { test } from "node:test";
import { z } from "zod";
import { BatchError, ConflictError, Failure, StoreError, TaskFailedError, queue } from "../src/index.js";
import { LEASE_MS, newStore } from "./member.js";

const mail = queue<{ to: string }, string>("mail");

test("concurrent creates share a request", async (t) => {
  const store = newStore();
  const send = t.mock.method(store.transport, "send");
  const created = await Promise.all(Array.from({ length: 1_500 }, (_, n) => store.create("q", n)));
  assert.equal(send.mock.callCount(), 2);
  assert.equal((await store.get("q", created[1_234]?.id ?? "")).payload, 1_234);
});

test("a rejected create does not affect concurrent ones", async () => {
  const store = newStore();
  await store.create("q", "first", { id: "taken" });
  for (const [options, reason, facts] of [
    [{ priority: 10 }, "INVALID_FIELD", { field: "priority", bound: "must be 0 to 9, got 10" }],
    [{ id: "taken" }, "DUPLICATE", { id: "taken" }],
  ] as const) {
    await Promise.all([
      store.create("q", "before"),
      assert.rejects(store.create("q", "bad", options), { reason, facts }),
      store.create("q", "after"),
    ]);
  }
  assert.equal((await store.stats("q")).createdTotal, 5);
});

test("concurrent gets and writes share requests, also with a view", async (t) => {
  const store = newStore();
  const view = store.fromAnyMember();
  const send = t.mock.method(store.transport, "send");
  const numbers = Array.from({ length: 300 }, (_, n) => n);
  assert.deepEqual(await Promise.all(numbers.map((n) => (n % 2 ? store : view).add(`k${n}`, n))), numbers);
  assert.deepEqual(await Promise.all(numbers.map(async (n) => (await view.record(`k${n}`))?.json())), numbers);
  assert.equal(send.mock.calls.filter(({ arguments: [request] }) => request.isFastPath).length, 4);
});

test("a key with a lone surrogate is found among concurrent gets", async () => {
  const store = newStore();
  const revision = await store.put("a\ud800", 1);
  const found = await Promise.all(["a\ud800", "b", "c"].map(async (key) => (await store.record(key))?.revision));
  assert.deepEqual(found, [revision, undefined, undefined]);
});

test("concurrent conflicts report their records, however large", async () => {
  const store = newStore();
  const values = { small: "v", large: "v".repeat(100_000) };
  for (const [key, value] of Object.entries(values)) await store.put(key, value);
  const conflicts = Object.keys(values).map(async (key) => {
    const { found } = await store.tryWrite([{ delete: key }], { when: [{ key, revision: 0n }] });
    return found[0]?.json();
  });
  assert.deepEqual(await Promise.all(conflicts), Object.values(values));
});

test("a burst of calls starts few TLS handshakes", async (t) => {
  let accepted = 0;
  const silent = createServer((socket) => (accepted++, socket.on("error", () => undefined).resume()));
  await once(silent.listen(0, "127.0.0.1"), "listening");
  t.after(() => silent.close());
  const store = newStore({
    endpoints: `https://127.0.0.1:${(silent.address() as AddressInfo).port}`,
    deadlineMs: 1_000,
  });
  await Promise.all(Array.from({ length: 64 }, () => assert.rejects(store.stats("q"), { reason: "UNREACHABLE" })));
  assert.ok(accepted < 64, `${accepted} connections`);
});

test("a parent waits for children in later requests", async () => {
  const store = newStore();
  const children = Array.from({ length: 1_200 }, (_, payload) => ({ payload, parent: "report" }));
  await store.createMany("q", [{ id: "report", payload: -1 }, ...children]);
  assert.equal((await store.get("q", "report")).children, 1_200);
  const { pending, available } = await store.stats("q");
  assert.deepEqual({ pending, available }, { pending: 1, available: 1_200 });
});

test("a batch larger than one request is split by size", async () => {
  const tasks = Array.from({ length: 5 }, () => ({ payload: new Uint8Array(700_000) }));
  assert.equal((await newStore().createMany("q", tasks)).length, 5);
});

test("bad input is rejected by name, and creates nothing", async () => {
  const store = newStore();
  const checked = queue("checked", { schema: z.object({ to: z.object({ name: z.string() }) }) });
  await assert.rejects(
    // @ts-expect-error The schema determines the payload's type.
    store.create(checked, { to: { name: 7 } }),
    /invalid payload for queue checked: payload.to.name/,
  );
  // @ts-expect-error This is BullMQ's name for the option.
  await assert.rejects(store.create(mail, { to: "ada" }, { delay: 5 }), /unknown option delay/);
  const misspelled = { ephemral: false, waitMs: 0 };
  await assert.rejects(store.acquire("k", misspelled), /unknown option ephemral/);
  await assert.rejects(
    store.lock("k", () => 1, misspelled),
    /unknown option ephemral/,
  );
  const claim = { waitMs: 0, limit: 5 };
  await assert.rejects(store.claim("q", claim), /unknown option limit/);
  await assert.rejects(store.create("q", 1, { delayMs: NaN }), /delayMs must be a finite number/);
  await assert.rejects(store.create("q", 1, { leaseMs: Infinity }), /leaseMs must be a finite number/);
  await assert.rejects(
    store.create("q", () => 1),
    /a function cannot be serialized/,
  );
  await assert.rejects(store.create("", 1), /must not be empty/);
  for (const empty of [{ kind: "" }, { states: [] }, { labels: [] }])
    await assert.rejects(store.act("DELETE", "q", empty), /must not be empty/);
  await assert.rejects(store.add("n", 2 ** 53), /by must be a safe integer/);
  await assert.rejects(store.create("q", 1, { signal: AbortSignal.abort() }), { name: "AbortError" });
  assert.equal((await store.stats("q")).createdTotal, 0);
});

test("a task returns its options under their own names, also in a copy and in JSON", async () => {
  const store = newStore();
  const options = { maxAttempts: 3, timeoutMs: 5_000, expiresMs: Date.now() + 3_600_000 };
  await store.create("q", 1, options);
  const [task] = await store.claim("q");
  for (const copy of [{ ...task }, JSON.parse(JSON.stringify(task)) as unknown])
    assert.partialDeepStrictEqual(copy, { ...options, leaseExpirations: 0 });
});

test("returned settings can be changed and passed back", async () => {
  const store = newStore();
  const { settings } = await store.setQueue("q", { rateLimit: 5, ratePeriodMs: 60_000 });
  const changed = { ...settings, rateLimit: 6 };
  assert.deepEqual((await store.setQueue("other", changed)).settings, changed);
  const group = await store.setGroup("q", "g", { maxConcurrency: 2 });
  assert.deepEqual(group.settings, { maxConcurrency: 2, rateLimit: null, ratePeriodMs: null });
  assert.deepEqual((await store.setGroup("q", "other", group.settings)).settings, group.settings);
});

test("an error has the names of the call's options", async () => {
  const store = newStore();
  await assert.rejects(store.create("q", 1, { maxAttempts: 1001 }), /: maxAttempts must be 0 to 1000/);
  await assert.rejects(store.createMany("q", [{ payload: 1, maxAttempts: 1001 }]), /\bmaxAttempts must be/);
  await assert.rejects(store.write([{ create: "q", payload: 1, maxAttempts: 1001 }]), /\bmaxAttempts must be/);
  await assert.rejects(store.claim("q", { waitMs: 100_000 }), /: waitMs must be 0 to 60000/);
  await assert.rejects(store.setQueue("q", { ratePeriodMs: 1 }), /: rateLimit is required with ratePeriodMs/);
});

test("a batch in a full store throws a BatchError with the outcome of each task", async () => {
  const [store, large] = [newStore({ namespace: "small" }), { payload: new Uint8Array(1 << 20) }];
  const outcomes = async (tasks: (typeof large)[]) => {
    const error = await store.createMany("q", tasks).catch((error: unknown) => error);
    assert.ok(error instanceof BatchError);
    return (error as BatchError).results.map((one) => (one instanceof StoreError ? one.reason : "created"));
  };
  assert.deepEqual(await outcomes([large, large]), ["QUEUE_FULL", "QUEUE_FULL"]);
  // Only the last request has the small task.
  const mixed = await outcomes([...Array<typeof large>(6).fill(large), { payload: new Uint8Array(1) }]);
  assert.deepEqual(mixed, [...Array<string>(6).fill("QUEUE_FULL"), "created"]);
});

test("ids, labels and keys stay text in a request", async () => {
  const store = newStore();
  const [id, label] = ["a/b?c=d#e:run %41 é", "k=v&view=FULL"];
  await store.create("q", 1, { id, labels: [label] });
  await store.create("q", 2);
  assert.equal((await store.get("q", id)).id, id);
  const listed = await Array.fromAsync(store.tasks("q", { labels: [label] }), (task) => task.id);
  assert.deepEqual(listed, [id]);
  await store.releaseLease(await store.acquire(id));
  await assert.rejects(store.get("q", "a HTTP/1.1\r\nx: y"), { reason: "INVALID_FIELD" });
});

test("settle reports each task's error, and result throws for a dead letter", async () => {
  const store = newStore();
  await store.createMany(
    mail,
    ["a", "b"].map((id) => ({ id, payload: { to: id } })),
  );
  const tasks = await store.claim(mail, { maxTasks: 2, leaseMs: 600_000 });
  await store.cancel("a");
  await assert.rejects(
    store.settle(tasks.map((task) => [task, new Failure("\ud800 bounced", { discard: true })])),
    (error) => {
      assert.ok(error instanceof BatchError);
      assert.deepEqual(
        (error as BatchError).results.map((one) => (one instanceof StoreError ? one.reason : one)),
        ["LEASE_LOST", undefined],
      );
      return true;
    },
  );
  await assert.rejects(
    store.result(mail, "b"),
    (error) => error instanceof TaskFailedError && error.task.error === "\ufffd bounced",
  );
});

test("a schedule keeps its task and its pause", async () => {
  const store = newStore();
  const set = () => store.setSchedule("digest", mail, { to: "ada" }, { cron: "30 2 29 2 *", priority: 3 });
  await set();
  const { task } = await store.pauseSchedule("digest");
  assert.deepEqual([task.payload, task.priority], [{ to: "ada" }, 3]);
  assert.equal((await set()).paused, true);
  assert.equal((await store.resumeSchedule("digest")).paused, false);
});

test("conflicts carry the current record", async () => {
  const store = newStore();
  const revision = await store.put("k", { n: 1 }, { revision: 0n });
  await assert.rejects(store.put("k", 2, { revision: 0n }), (error) => {
    assert.ok(error instanceof ConflictError);
    assert.deepEqual(
      error.found.map((found) => [found.revision, found.json()]),
      [[revision, { n: 1 }]],
    );
    return true;
  });
  await assert.rejects(store.add("n", 3, { max: 2 }), /would exceed 2/);
});

test("a lock fences writes, and is released when its work throws", async () => {
  const store = newStore();
  const options = { leaseMs: 100 * LEASE_MS, ephemeral: false, holder: "first" };
  const work = store.lock(
    "k",
    async (lock) => {
      await store.put("k", "mine", { lease: lock });
      await assert.rejects(store.put("k", "theirs"), { reason: "LEASE_HELD" });
      await assert.rejects(store.acquire("k"), /leased by first/);
      throw new Error("on purpose");
    },
    options,
  );
  await assert.rejects(work, /on purpose/);
  assert.equal(await store.lock("k", async () => (await store.record("k"))?.json(), { ...options, waitMs: 0 }), "mine");
});

test("a lock knows that it is lost while the event loop is blocked", async () => {
  const work = newStore().lock(
    "k",
    (lock) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_000);
      assert.ok(lock.isLost && lock.signal.aborted);
    },
    { leaseMs: 2_000 },
  );
  await assert.rejects(work, { reason: "LEASE_LOST" });
});

test("responses can be serialized as JSON", async () => {
  const store = newStore();
  await store.setSchedule("s", "q", 1, { everyMs: 3_600_000 });
  for (const response of [
    await store.create("q", 1),
    await store.createMany("q", [{ payload: 1 }]),
    await store.runSchedule("s"),
    await store.claim("q"),
    await store.write([{ put: "k", value: 1 }]),
    await store.record("k"),
    await store.acquire("k"),
  ]) {
    assert.match(JSON.stringify(response), /"(revision|token)":"\d+"/);
  }
});

test("a queue's defaults apply to transactions and schedules, and lists filter by kind", async () => {
  const store = newStore();
  const welcome = queue("q", { kind: "welcome", delayMs: 60_000 });
  await store.create("q", 1);
  await store.write([{ create: welcome, payload: 2 }]);
  await store.setSchedule("s", welcome, 3, { cron: "30 2 29 2 *" });
  await store.runSchedule("s");
  const listed = [];
  for await (const task of store.tasks("q", { kind: "welcome", newestFirst: true, full: true }))
    listed.push(task.payload);
  assert.deepEqual(listed, [3, 2]);
});

test("an outbox row is the same task as a create", async () => {
  const store = newStore({ onCreate: () => ({ group: "from the hook" }) });
  const query = (sql: string, [name = "", row = ""]: string[]) => {
    assert.equal(sql, 'INSERT INTO "shop"."order" (queue, task) VALUES ($1, $2::text::json)');
    assert.doesNotMatch(row, /\\u/);
    const body = JSON.parse(row) as Record<string, unknown>;
    return store.transport.send({ method: "POST", path: `/queues/${name}/tasks`, body });
  };
  const jobs = queue("q", { kind: "job" });
  for (const payload of [{ b: "é'", a: 1e21 }, null, undefined, "\0 \ud800", Buffer.from("1")]) {
    const id = await store.createInOutbox({ query }, jobs, payload, { table: "shop.order" });
    assert.match(id, /^.{14}4/);
    assert.ok((await store.create(jobs, payload, { id })).existed);
  }
});

test("the outbox rejects an invalid table", async () => {
  const store = newStore();
  const insert = () => assert.fail("a row was inserted");
  await assert.rejects(store.createInOutbox(insert, "q", 1, { table: 'a"b' }), /table must be/);
});
