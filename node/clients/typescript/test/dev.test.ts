// The real-store fixture. The examples in the manual test retries and queue settings with it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { DevStore } from "../src/dev.js";
import { Release, Worker, chain, step, type WorkerHandler } from "../src/index.js";

const [HOUR, DAY] = [3_600_000, 86_400_000];

test("drain runs only its queues, and names those that do not empty", async (t) => {
  const store = await DevStore.start();
  t.after(() => store.stop());
  const worker = new Worker(store).handle("mail", () => "sent");
  const mail = await store.create("mail", 1, { delayMs: 3_600_000 });
  const other = await store.create("other", 1, { delayMs: 3_600_000 });

  await store.drain(worker, ["mail"]);
  assert.equal((await store.get("mail", mail.id)).state, "COMPLETED");
  assert.equal((await store.get("other", other.id)).state, "SCHEDULED");
  await assert.rejects(store.drain(worker, ["mail", "other"], { timeoutMs: 100 }), /in: other$/);
  await assert.rejects(store.drain(new Worker(store), ["other"]), /no handler/);

  await store.stop();
  await assert.rejects(fetch(store.endpoint));
});

test("drain runs timers in the order of their due times", async (t) => {
  const [store, ran] = [await DevStore.start(), [] as unknown[]];
  t.after(() => store.stop());
  const work: WorkerHandler = async ({ payload }, { store }) => {
    ran.push(payload);
    if (payload !== "reminder") return;
    await store.create("notices", "too late", { delayMs: 2.5 * DAY });
    await store.create("notices", "answer", { delayMs: HOUR });
  };
  const worker = new Worker(store, { concurrency: 1 }).handle("deadlines", work).handle("notices", work);
  await store.create("deadlines", "deadline", { delayMs: 3 * DAY });
  await store.createWorkflow(
    chain(step("notices", "reminder", { delayMs: DAY }), step("notices", "step", { delayMs: 2.5 * DAY })),
  );
  await store.write([{ put: "cache", value: 1, ttlMs: HOUR }]);
  await store.drain(worker, ["deadlines", "notices"]);
  assert.deepEqual(ran, ["reminder", "answer", "step", "deadline", "too late"]);
  assert.ok(await store.record("cache"));
});

test("advance runs only what is due", async (t) => {
  const [store, polls] = [await DevStore.start(), [] as boolean[]];
  t.after(() => store.stop());
  const worker = new Worker(store).handle("polls", async () => {
    polls.push(Boolean(await store.record("open")));
    throw new Release({ delayMs: HOUR });
  });
  await store.write([{ put: "open", value: 1, ttlMs: 2.5 * HOUR }]);
  await store.create("polls", 1, { delayMs: HOUR });
  await store.advance(worker, 59 * 60_000);
  assert.equal(polls.length, 0);
  await store.advance(worker, 60_000);
  assert.deepEqual(polls, [true]);
  await store.advance(worker, 2 * HOUR);
  assert.deepEqual(polls, [true, true, false]);
  await assert.rejects(store.advance(worker, -1), /durationMs must be/);
});

test("drain skips a timed group pause, and names an endless one", async (t) => {
  const [store, ran] = [await DevStore.start(), [] as string[]];
  t.after(() => store.stop());
  let calls = 0;
  const worker = new Worker(store, { concurrency: 1 }).handle("hooks", ({ group }) => {
    if (calls++ === 0) throw new Release({ delayMs: HOUR, pauseGroup: true });
    ran.push(group);
  });
  const acme = { payload: 1, group: "acme" };
  await store.createMany("hooks", [acme, acme, { payload: 1, group: "globex", delayMs: 60_000 }]);
  await store.drain(worker, ["hooks"]);
  assert.deepEqual(ran, ["globex", "acme", "acme"]);
  await store.pauseGroup("hooks", "acme");
  await store.create("hooks", 1, { id: "stuck", group: "acme" });
  await assert.rejects(
    store.drain(worker, ["hooks"], { timeoutMs: 100 }),
    /1 waiting for a paused queue or group \(task stuck of group acme/,
  );
});
