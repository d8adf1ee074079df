// A payload, result or record arrives as it was sent, or is rejected.

import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { TestStore, runHandler } from "../src/index.js";
import { newStore } from "./member.js";

const EXACT = { id: 1234567890123456789n, debts: [-(2n ** 53n)], safe: 2 ** 53 - 1, text: "1234567890123456789" };

test("large integers keep every digit", async () => {
  const store = newStore();
  await store.create("q", EXACT, { id: "a" });
  const [task = assert.fail()] = await store.claim("q");
  assert.deepEqual(task.payload, EXACT);
  assert.match(Buffer.from(task.rawPayload).toString(), /^{"id":1234567890123456789,/);
  assert.match(JSON.stringify(task), /"payload":{"id":1234567890123456789,/);
  await store.complete(task, EXACT.id);
  assert.equal(await store.result("q", "a"), EXACT.id);
  await store.put("k", [EXACT, 10n ** 400n]);
  assert.deepEqual((await store.record("k"))?.json(), [EXACT, 10n ** 400n]);
  assert.deepEqual((await store.setSchedule("s", "q", EXACT, { everyMs: 3_600_000 })).task.payload, EXACT);
});

test("the outbox keeps large integers, and a large number stays a number", async () => {
  const [store, payloads] = [new TestStore(), [EXACT, 10n ** 18n, [2 ** 60, -1e20, 1e300, 0.1 + 0.2]]];
  for (const payload of payloads) await store.createInOutbox(() => assert.fail(), "q", payload);
  assert.deepEqual(
    store.created().map(({ payload }) => payload),
    payloads,
  );
});

test("what JSON would change is rejected everywhere, by name", async () => {
  const store = newStore();
  for (const [bad, name] of [
    [NaN, "NaN"],
    [-Infinity, "-Infinity"],
    [new Set([1]), "Set"],
    [runInNewContext("new Map([[1, 2]])") as unknown, "Map"],
    [new Date(NaN), "Date"],
    [Promise.resolve(1), "Promise"],
    [new Error("lost"), "Error"],
    [/a/, "RegExp"],
    [Buffer.of(1), "Uint8Array"],
    [new Headers({ a: "b" }), "Headers"],
    [[1].values(), "Array Iterator"],
    [() => 1, "function"],
    [Symbol(), "symbol"],
  ] as const) {
    const [value, error] = [{ items: [{ bad }] }, new RegExp(`${name} cannot be serialized as JSON \\(field bad\\)`)];
    await assert.rejects(store.create("q", value), error);
    await assert.rejects(store.put("k", value), error);
    await assert.rejects(store.complete({ id: "a", leaseToken: 1n }, value), error);
    await assert.rejects(
      store.createInOutbox(() => assert.fail(), "q", value),
      error,
    );
    const outcome = await runHandler(() => value, "q", 1);
    assert.equal(outcome.status, "discarded");
    assert.match(outcome.error ?? "", error);
  }
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  await assert.rejects(store.put("k", cycle), /circular/);
});

test("instances, toJSON, undefined and objects of another realm are serialized as usual", async () => {
  class Order {
    id = 7;
  }
  const value: unknown[] = [new Order(), new Date(0), { a: undefined }, undefined, runInNewContext("({b: 1})")];
  const { result } = await runHandler(() => value, "q", 1);
  assert.deepEqual(result, [{ id: 7 }, "1970-01-01T00:00:00.000Z", {}, null, { b: 1 }]);
  const store = newStore();
  await store.put("k", 1);
  assert.equal((await runHandler(() => store.record("k"), "q", 1)).status, "completed");
});
