// The standard names of options and fields, and their earlier names.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import ts from "typescript";
import { TestStore, Worker, queue, runHandler, type GroupLimits } from "../src/index.js";
import { newStore } from "./member.js";

test("a task has both names of each option, and lists only the earlier one", async () => {
  const [store, expiresMs] = [newStore(), Date.now() + 60_000];
  await store.create("q", 1, { maxAttempts: 3, timeoutMs: 5_000, expiresMs });
  await store.create("q", 2);
  const [task, second] = await store.claim("q", { maxTasks: 2 });
  assert.ok(task && second);
  assert.deepEqual([task.maxAttempts, task.timeoutMs, task.expiresMs, task.leaseExpirations], [3, 5_000, expiresMs, 0]);
  assert.deepEqual([task.attemptsMax, task.runMsMax, task.startByMs], [3, 5_000, expiresMs]);
  assert.deepEqual({ ...task }, task);
  assert.doesNotMatch(JSON.stringify(task), /maxAttempts/);
  task.maxAttempts = 4;
  assert.equal(task.attemptsMax, 4);
  assert.equal((await store.stats("q")).leaseExpirationsTotal, 0);
});

test("returned settings can be changed and passed back under either name", async () => {
  const store = newStore();
  const { settings, rules } = await store.setQueue("q", { rateLimit: 5, ratePeriodMs: 60_000 });
  assert.deepEqual([settings?.ratePeriodMs, rules.startsPerMs], [60_000, 60_000]);
  assert.equal((await store.setQueue("q", { ...settings, rateLimit: 6 })).rules.startsMax, 6);
  assert.equal((await store.setQueue("q", { ...rules, startsMax: 7 })).settings?.rateLimit, 7);
  const group = await store.setGroup("q", "g", { maxConcurrency: 2 });
  const literal: GroupLimits = { runningMax: 2, startsMax: 0, startsPerMs: 0 };
  assert.deepEqual(group.limits, literal);
  assert.deepEqual((await store.setGroup("q", "g", group.limits)).settings, group.settings);
  assert.equal((await store.setSchedule("s", "q", 1, { everyMs: 60_000, timeoutMs: 5 })).task.timeoutMs, 5);
});

test("an option overrides a default of another name, and test helpers have both", async () => {
  const store = new TestStore();
  await store.create(queue("q", { attemptsMax: 2, timeoutMs: 3 }), 1, { maxAttempts: 4, runMsMax: 5 });
  assert.deepEqual([store.created()[0]?.maxAttempts, store.created()[0]?.timeoutMs], [4, 5]);
  const worker = new Worker(store).handle("q", (task) => task.maxAttempts - task.attempts);
  assert.equal((await runHandler(worker, "q", 1, { attemptsMax: 3 })).result, 2);
  assert.equal((await runHandler(worker, "q", 1, { maxAttempts: 4 })).result, 3);
});

test("a record is ephemeral under either name", async () => {
  const store = newStore();
  for (const [key, options] of Object.entries({ standard: { ephemeral: false }, earlier: { drop: false } })) {
    await store.lock(key, (lease) => store.put(key, 1, { lease }), options);
    assert.ok(await store.record(key));
  }
});

test("both names are an error", async () => {
  const [store, twice] = [newStore(), /give only one of \w+ and \w+/];
  await assert.rejects(store.create("q", 1, { maxAttempts: 1, attemptsMax: 1 }), twice);
  await assert.rejects(store.setQueue("q", { retentionMs: 60_000, keepMs: 60_000 }), twice);
  await assert.rejects(store.claim("q", { maxTasks: 1, tasksMax: 1 }), twice);
  await assert.rejects(store.acquire("k", { ephemeral: true, drop: true }), twice);
  assert.throws(() => new Worker(store, { maxBlockedMs: 100, blockedMaxMs: 100 }), twice);
});

test("an error has the names of the call", async () => {
  const store = newStore();
  await assert.rejects(store.create("q", 1, { maxAttempts: 1001 }), /: maxAttempts must be 0 to 1000/);
  await assert.rejects(store.create("q", 1, { attemptsMax: 1001 }), /: attemptsMax must be 0 to 1000/);
  await assert.rejects(store.createMany("q", [{ payload: 1, attemptsMax: 1001 }]), /\battemptsMax must be/);
  await assert.rejects(store.write([{ create: "q", payload: 1, attemptsMax: 1001 }]), /\battemptsMax must be/);
  await assert.rejects(new TestStore().create("q", 1, { attemptsMax: 1001 }), /: attemptsMax must be/);
  await assert.rejects(store.claim("q", { waitMs: 100_000 }), /: waitMs must be 0 to 60000/);
  await assert.rejects(store.setQueue("q", { ratePeriodMs: 1 }), /: rateLimit is required with ratePeriodMs/);
  await assert.rejects(store.setQueue("q", { keepMs: 1 }), /: keepMs must be at least/);
});

test("an editor strikes out the earlier names", () => {
  const file = resolve(__dirname, "program.ts");
  const program = `import type { Store, Task } from "../src/index.js";
    export const read = (task: Task) => [task.attemptsMax, task.maxAttempts];
    export const write = (store: Store) => store.setQueue("q", { });`;
  const service = ts.createLanguageService({
    ...ts.sys,
    useCaseSensitiveFileNames: () => true,
    getCompilationSettings: () => ({ module: ts.ModuleKind.Node16, types: [], lib: ["lib.es5.d.ts"] }),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getScriptFileNames: () => [file],
    getScriptVersion: () => "1",
    getScriptSnapshot: (name) => ts.ScriptSnapshot.fromString(name === file ? program : (ts.sys.readFile(name) ?? "")),
  });
  const struck = service.getSuggestionDiagnostics(file).filter((found) => found.reportsDeprecated);
  assert.deepEqual(
    struck.map(({ start, length }) => program.slice(start, start + length)),
    ["attemptsMax"],
  );
  const entries = service.getCompletionsAtPosition(file, program.lastIndexOf(" })"), {})?.entries ?? [];
  const isStruck = (name: string) => entries.find((it) => it.name === name)?.kindModifiers?.includes("deprecated");
  assert.deepEqual([isStruck("startsMax"), isStruck("rateLimit")], [true, false]);
});
