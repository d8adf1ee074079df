// The timing of renewals, on a simulated clock.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { StoreError } from "../src/errors.js";
import { resolveSettings } from "../src/transport/settings.js";
import { Transport, type Request } from "../src/transport/transport.js";
import { newHandover, take, type Report } from "../src/worker/messages.js";
import { Leases } from "../src/worker/thread/leases.js";
import { monitor } from "../src/worker/thread/monitor.js";

interface Scenario {
  /** Returns the lease that the store grants. */
  renew?: (now: number) => number;
  /** Returns the ids of the ended leases. */
  check?: (now: number) => string[];
  isPaused?: boolean;
  progressUntil?: number;
  timeoutMs?: number;
  claimedMs?: number;
  isWaiting?: boolean;
}

/** Holds a lease of 30 s for 35 s. Returns the seconds of each kind of request and report. */
async function simulate(t: TestContext, scenario: Scenario): Promise<Record<string, number[]>> {
  const { renew = () => 30_000, check = () => [], progressUntil = 0, timeoutMs, claimedMs = 30_000 } = scenario;
  let now = 0;
  const times: Record<string, number[]> = {};
  const record = (event: string) => (times[event] ??= []).push(Math.floor(now / 1_000));
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  const settings = resolveSettings({});
  const transport = new Transport(settings, 1, { warn: () => record("warning"), error: () => undefined });
  const respond = ({ path, body }: Request) => {
    if (path === "/tasks:check")
      return (record("check"), { ended: check(now), paused: scenario.isPaused ? ["a"] : [] });
    record(/"progress":"[^"]/.test(JSON.stringify(body)) ? "progress" : "renewal");
    return { results: [{ extended: { lease_ms: renew(now) } }] };
  };
  t.mock.method(transport, "send", (request: Request) => Promise.resolve(request).then(respond));
  const data = { settings, incarnation: transport.incarnation, name: "", leaseMs: 30_000, maxBlockedMs: Infinity };
  const handover = newHandover(1);
  const report = (report: Report) => record(report.type === "log" ? String(report.fields?.error.name) : report.type);
  const leases = new Leases(transport, data, report, () => record("release"));
  monitor(transport, leases);
  const task = { id: "a", queue: "q", timeout_ms: timeoutMs };
  leases.hold([{ task, lease_token: "1", lease_ms: claimedMs }], 0, handover, now);
  if (!scenario.isWaiting) take(handover, 0);
  while ((now += 100) <= 35_000) {
    if (now < progressUntil) leases.setProgress(0, String(now));
    t.mock.timers.tick(100);
    await turn();
  }
  return times;
}

const seconds = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, n) => first + n);
const reject = (reason: string) => () => {
  throw new StoreError(reason, "on purpose");
};

test("a lease is renewed after each third, and failed checks are ignored", async (t) => {
  const times = await simulate(t, { check: reject("UNREACHABLE") });
  assert.deepEqual(times, { renewal: [10, 20, 30], check: seconds(2, 35) });
});

test("a rejected renewal is repeated every second until the lease ends", async (t) => {
  const { renewal, lost } = await simulate(t, { renew: reject("NOT_ALLOWED") });
  assert.deepEqual({ renewal, lost }, { renewal: seconds(10, 29), lost: [30] });
});

test("a cancellation is noticed within a second", async (t) => {
  const times = await simulate(t, { check: (now) => (now > 2_500 ? ["a"] : []), renew: reject("LEASE_LOST") });
  assert.deepEqual(times, { check: [2, 3], renewal: [3], lost: [3], StoreError: [3] });
});

test("new progress is sent once a second", async (t) => {
  assert.deepEqual((await simulate(t, { progressUntil: 3_500 })).progress, [1, 2, 3, 4]);
});

for (const [claim, claimedMs, end] of [
  ["prompt", 20_000, 20],
  ["retried", 1_000, 1],
  ["slow", 20_000, 15],
] as const) {
  test(`after a ${claim} claim, a timeout comes before the store's, and is logged as one`, async (t) => {
    const times = await simulate(t, { timeoutMs: 20_000, claimedMs, renew: (now) => 1_000 * end - now });
    assert.deepEqual([times.timeout, times.TimeoutError, times.StoreError], [[end - 1], [end], undefined]);
  });
}

test("a task that times out while it waits for a slot is released", async (t) => {
  const { release, timeout } = await simulate(t, { timeoutMs: 500, claimedMs: 500, isWaiting: true });
  assert.deepEqual([release, timeout], [[0], undefined]);
});

for (const isWaiting of [true, false]) {
  test(`a pause ${isWaiting ? "releases a waiting task at the first check" : "spares a running task"}`, async (t) => {
    assert.deepEqual((await simulate(t, { isPaused: true, isWaiting })).release, isWaiting ? [1] : undefined);
  });
}
