// The TypeScript driver of `cargo xtask bench-redis records`.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Redis } from "ioredis";
import { Store } from "../dist/src/index.js";

const WARM_UP_MS = 1_000;

const { target, call, callers, keys, seconds, value: json } = JSON.parse(process.argv[2]);
const value = JSON.parse(json);

function taskstore() {
  const store = new Store({ endpoints: target.addresses, caFile: target.caFile });
  const reader = call === "follower-get" ? store.fromAnyMember() : store;
  return { get: async (key) => (await reader.record(key)).json(), put: (key) => store.put(key, value) };
}

function redis() {
  const connect = () => new Redis(`rediss://${target.addresses[0]}`, { tls: { ca: readFileSync(target.caFile) } });
  // `WAIT` blocks its connection.
  const connections = Array.from({ length: call === "put" ? callers : 1 }, connect);
  return {
    get: async (key) => JSON.parse(await connections[0].get(key)),
    put: async (key, caller) => {
      const results = await connections[caller].pipeline().set(key, JSON.stringify(value)).wait(1, 0).exec();
      for (const [error] of results) assert.ifError(error);
    },
  };
}

/** Returns how many microseconds each call took. */
async function repeat(client, ms) {
  const [took, end] = [[], performance.now() + ms];
  const run = async (_, caller) => {
    for (let start = performance.now(); start < end; start = performance.now()) {
      const key = `key-${Math.floor(Math.random() * keys)}`;
      if (call === "put") await client.put(key, caller);
      else assert.equal((await client.get(key)).text, value.text);
      took.push((performance.now() - start) * 1_000);
    }
  };
  await Promise.all(Array.from({ length: callers }, run));
  return took;
}

const client = target.system === "redis" ? redis() : taskstore();
await repeat(client, WARM_UP_MS);
console.log();
const start = performance.now();
const took = Float64Array.from(await repeat(client, seconds * 1_000));
const elapsed = (performance.now() - start) / 1_000;
took.sort();
const quantile = (share) => took[Math.floor(took.length * share)];
console.log(JSON.stringify({ calls: took.length, seconds: elapsed, p50_us: quantile(0.5), p99_us: quantile(0.99) }));
process.exit();
