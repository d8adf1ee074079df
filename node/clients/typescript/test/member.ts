// Runs a real member for the tests of a file. `TASKSTORE` names its binary.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Store, type StoreOptions } from "../src/index.js";

/** Upper limit for any wait in a test. */
export const TIMEOUT_MS = 120_000;
/** The shortest safe lease: a loaded machine can stall for two thirds of it. */
export const LEASE_MS = 6_000;

let endpoint = "";
let stop = () => Promise.resolve();

export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    if (Date.now() > end) throw new Error(`timed out waiting for ${what}`);
    await sleep(20);
  }
}

/** Returns the settings of a new namespace. */
export function connection(): { endpoints: string; namespace: string } {
  return { endpoints: endpoint, namespace: randomUUID() };
}

export function newStore(options: StoreOptions = {}): Store {
  const logger = { warn: () => undefined, error: () => undefined };
  return new Store({ ...connection(), deadlineMs: TIMEOUT_MS, logger, ...options });
}

// Works like `DevStore.start`, which sets no quotas.
before(async () => {
  const dir = mkdtempSync(join(tmpdir(), "taskstore-"));
  const quotas = join(dir, "quotas.yaml");
  writeFileSync(quotas, "[{namespaces: [small], storage: 1Mi}]");
  const command = ["dev", "--temporary", `--quotas=${quotas}`];
  const member = spawn(process.env.TASKSTORE ?? "taskstore", command, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(member, "exit");
  stop = async () => {
    member.stdin.destroy();
    await exited;
    rmSync(dir, { recursive: true });
  };
  const [banner] = (await Promise.race([once(createInterface(member.stdout), "line"), exited])) as unknown[];
  endpoint = /^clients: http:\/\/(\S+)/.exec(String(banner))?.[1] ?? assert.fail("the member does not start");
  // The client retries until the member serves. Some tests have short deadlines.
  const store = newStore();
  await store.stats("any");
  store.close();
});

after(() => stop());
