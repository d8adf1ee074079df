// A real store for an application's tests, imported as "taskstore/dev".

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Store } from "./client/store.js";
import { performance, sleep } from "./clock.js";
import { DevClock } from "./dev-clock.js";
import { integer } from "./protocol/codec.js";
import { nameOf, type QueueRef } from "./queue.js";
import type { Worker } from "./worker/worker.js";

const POLL_MS = 10;
const TIMEOUT_MS = 30_000;

/** The client of a store that runs for one test. */
export class DevStore extends Store {
  readonly #stop: () => Promise<unknown>;
  readonly #clock = new DevClock(this);

  private constructor(
    /** The value of `TASKSTORE_ENDPOINTS` for other clients. */
    readonly endpoint: string,
    stop: () => Promise<unknown>,
  ) {
    // The environment may have the certificates of another store.
    super({ endpoints: endpoint, caFile: "", certificateFile: "", keyFile: "" });
    this.#stop = stop;
  }

  /**
   * Starts an empty store on a free port. The binary is `$TASKSTORE`, or that of this platform's `taskstore-bin`
   * package, or `taskstore` on the PATH.
   */
  static async start(): Promise<DevStore> {
    const child = spawn(binary(), ["dev", "--temporary"], { stdio: ["pipe", "pipe", "inherit"] });
    await once(child, "spawn").catch((cause: unknown) => {
      throw new Error("no taskstore binary: install a taskstore-bin package, or set TASKSTORE", { cause });
    });
    const exited = once(child, "exit");
    const stop = () => {
      child.stdin.destroy();
      return exited;
    };
    for await (const line of createInterface(child.stdout)) {
      const endpoint = /^clients: (\S+)/.exec(line)?.[1];
      if (endpoint) return new DevStore(endpoint, stop);
    }
    await stop();
    throw new Error("`taskstore dev --temporary` did not start: see its error on stderr");
  }

  /**
   * Runs a worker of this store until the queues have no unfinished task. Their delays, backoffs and timed group pauses
   * are skipped, in the order in which they are due. After `timeoutMs`, the error says what the tasks wait for.
   */
  async drain(worker: Worker, queues: readonly QueueRef[], { timeoutMs = TIMEOUT_MS } = {}): Promise<void> {
    const names = queues.map(nameOf);
    await this.#serve(worker, names, () => this.#clock.drainStep(names), timeoutMs);
  }

  /**
   * Skips this much time, and runs a worker of this store until it has done all that became due. Unlike `drain`, it
   * covers the timers of all queues, and also expires records.
   */
  async advance(worker: Worker, durationMs: number, { timeoutMs = TIMEOUT_MS } = {}): Promise<void> {
    const names = worker.router.queues().map(({ name }) => name);
    const skippedMs = this.#clock.skippedMs + integer("durationMs", durationMs);
    await this.#serve(worker, names, () => this.#clock.advanceStep(names, skippedMs), timeoutMs);
  }

  /** Stops the store and deletes its data. */
  async stop(): Promise<void> {
    this.close();
    await this.#stop();
  }

  /** Runs the worker until a step returns true. */
  async #serve(worker: Worker, queues: string[], step: () => Promise<boolean>, timeoutMs: number): Promise<void> {
    this.#clock.restartTimeout();
    const serving = worker.serve();
    try {
      do {
        await Promise.race([serving, sleep(POLL_MS)]);
        if (await step()) return;
      } while (performance.now() <= this.#clock.timeoutStart + timeoutMs);
      const { reasons, left } = await this.#clock.explain(queues);
      throw new Error([...reasons, `unfinished tasks after ${timeoutMs} ms in: ${left.join(", ")}`].join("; "));
    } finally {
      await worker.stop();
    }
  }
}

function binary(): string {
  if (process.env.TASKSTORE) return process.env.TASKSTORE;
  try {
    return require.resolve(`taskstore-bin-${process.platform}-${process.arch}/taskstore`, { paths: [process.cwd()] });
  } catch {
    return "taskstore";
  }
}
