// Runs a real member for the tests of a file. `TASKSTORE` names its binary.

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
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

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

async function start(): Promise<boolean> {
  const dir = mkdtempSync(join(tmpdir(), "taskstore-"));
  const [client, health] = [await freePort(), await freePort()];
  const quotas = join(dir, "quotas.yaml");
  writeFileSync(quotas, "[{namespaces: [small], storage: 1Mi}]");
  const flags = [`--data-dir=${dir}`, `--client-port=${client}`, `--health-port=${health}`, `--quotas=${quotas}`];
  const member = spawn(process.env.TASKSTORE ?? "taskstore", ["dev", ...flags], { stdio: "ignore" });
  await once(member, "spawn");
  const exited = once(member, "exit");
  endpoint = `127.0.0.1:${client}`;
  stop = async () => {
    member.kill("SIGKILL");
    await exited;
    rmSync(dir, { recursive: true });
  };
  const isReady = () =>
    fetch(`http://127.0.0.1:${health}/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until("the member", async () => member.exitCode !== null || (await isReady()));
  return member.exitCode === null;
}

before(async () => {
  // Another process may take a free port before the member does.
  for (let attempt = 0; attempt < 5; attempt++) {
    if (await start()) return;
    await stop();
  }
  throw new Error("the member does not start");
});

after(() => stop());
