// Programs that were written against earlier releases. Each must compile and run as it is.

import assert from "node:assert/strict";
import { test } from "node:test";
import { BatchError, ConflictError, StoreError, Worker, queue, type Logger, type Middleware } from "../src/index.js";
import { connection, newStore, until } from "./member.js";

test("composed middleware, a logger with its own parameter, and a Date in a payload", async () => {
  const seen: string[] = [];
  const named =
    (name: string): Middleware =>
    (_, next) => {
      seen.push(name);
      return next();
    };
  const [outer, inner] = [named("outer"), named("inner")];
  const middleware: Middleware = (task, next) => outer(task, () => inner(task, next));
  class OwnLogger implements Logger {
    warn(message: string): void {
      seen.push(message);
    }
    error(message: string, cause?: Error): void {
      seen.push(`${message} ${cause?.stack ?? ""}`);
    }
  }
  const [events, settings] = [queue<{ at: Date }>("events"), connection()];
  const worker = new Worker(newStore({ ...settings, logger: new OwnLogger() }), { middleware });
  worker.handle(events, ({ payload }) => seen.push(new Date(payload.at).toISOString()));
  const running = worker.run();
  await newStore(settings).create(events, { at: new Date(0) });
  await until("the handler", () => seen.length === 3);
  await worker.stop();
  await running;
  assert.deepEqual(seen, ["outer", "inner", "1970-01-01T00:00:00.000Z"]);
});

test("a batch in a full store throws the error of either release", async () => {
  const [store, large] = [newStore({ namespace: "small" }), { payload: new Uint8Array(1 << 20) }];
  const full = await store.createMany("q", [large, large]).catch((error: unknown) => error);
  assert.ok(full instanceof StoreError && full.reason === "QUEUE_FULL" && !(full instanceof ConflictError));
  assert.ok(full instanceof BatchError && full.errors.length === 2);
  // Only the last request has the small task.
  const tasks = [...Array<typeof large>(6).fill(large), { payload: new Uint8Array(1) }];
  const partial = await store.createMany("q", tasks).catch((error: unknown) => error);
  assert.ok(partial instanceof BatchError && partial.errors.length === 6 && !(partial instanceof StoreError));
});
