// Workflow programs that work at feature level 9, and must keep working. `cargo verify compat-clients` also runs this
// file with that release's client, so it may use only that API.

import assert from "node:assert/strict";
import { test } from "node:test";
import { chain, step, type Store, type Task, type Workflow } from "../src/index.js";
import { TIMEOUT_MS, newStore } from "./member.js";

async function take(store: Store, queue: string): Promise<Task> {
  const [task] = await store.claim(queue, { leaseMs: TIMEOUT_MS });
  assert.ok(task, `queue ${queue} has no available task`);
  return task;
}

test("a cancelled last step is held until it is retried", async () => {
  const store = newStore();
  const last = await store.createWorkflow(chain(step("ship", null), step("tell", null)));
  await store.cancel(last);
  await store.complete(await take(store, "ship"), "parcel 7");
  assert.deepEqual(await store.claim("tell"), []);
  await store.runNow(last);
  assert.equal(await store.childResult("ship", last), "parcel 7");
  await store.complete(await take(store, "tell"));
  const expected: Workflow = { id: last, state: "COMPLETED", steps: [] };
  assert.equal((await store.workflow(last)).state, expected.state);
});

test("a report can be forced before its last part", async () => {
  const store = newStore();
  const report = await store.createWorkflow(chain(step("parts", null), step("reports", null, { always: true })));
  await store.runNow(report);
  await store.complete(await take(store, "reports"), "partial");
  await store.complete(await take(store, "parts"));
  assert.equal(await store.result("reports", report), "partial");
});

test("reports on dead parts free their ids", async () => {
  const store = newStore();
  for (let day = 0; day < 2; day++) {
    await store.createWorkflow(chain(step("parts", null), step("reports", null, { id: "daily", always: true })));
    await store.fail(await take(store, "parts"), "unreadable", { discard: true });
    const task = await take(store, "reports");
    assert.equal(task.childrenFailed, 1);
    await store.complete(task);
    assert.equal(await store.act("DELETE", "reports", { states: ["COMPLETED"] }), 1);
  }
});
