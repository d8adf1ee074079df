// The timing of renewals, on a simulated clock.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { StoreError } from "../src/errors.js";
import { resolveSettings } from "../src/transport/settings.js";
import { Transport } from "../src/transport/transport.js";
import { newHandover, take } from "../src/worker/messages.js";
import { Leases } from "../src/worker/thread/leases.js";

/** Holds a lease of 30 s for 35 s. Returns the seconds at which it was renewed and lost. */
async function simulate(t: TestContext, respond: () => Promise<object>): Promise<Record<string, number[]>> {
  let now = 0;
  const [renewed, lost]: [number[], number[]] = [[], []];
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const settings = resolveSettings({});
  const transport = new Transport(settings, 1, { warn: () => undefined, error: () => undefined });
  t.mock.method(transport, "send", () => (renewed.push(now / 1_000), respond()));
  const { incarnation } = transport;
  const data = { settings, incarnation, heartbeat: new BigInt64Array(1), name: "", leaseMs: 0, blockedMaxMs: Infinity };
  const handover = newHandover(1);
  const leases = new Leases(transport, data, () => lost.push(now / 1_000));
  leases.hold([{ task: { id: "a", queue: "q" }, lease_token: "1", lease_ms: 30_000 }], 0, handover, now);
  take(handover, 0);
  while ((now += 100) <= 35_000) {
    t.mock.timers.tick(100);
    await turn();
  }
  return { renewed, lost };
}

test("a lease is renewed after each third", async (t) => {
  const times = await simulate(t, () => Promise.resolve({ results: [{ extended: { lease_ms: 30_000 } }] }));
  assert.deepEqual(times, { renewed: [10, 20, 30], lost: [] });
});

test("a rejected renewal is repeated every second until the lease ends", async (t) => {
  const times = await simulate(t, () => Promise.reject(new StoreError("NOT_ALLOWED", "on purpose")));
  assert.deepEqual(times, { renewed: Array.from({ length: 20 }, (_, second) => 10 + second), lost: [30] });
});
