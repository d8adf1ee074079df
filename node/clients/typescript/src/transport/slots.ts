// Limits the requests in flight, and so the connections.
//
// Each kind of request has its own lane of slots, so that waits cannot block other calls. While a lane is more than half
// full, its long polls are shortened and repeated, so that every queued wait gets a turn.

import { clearTimeout, performance, setTimeout } from "../clock.js";

/** The longest delay of `setTimeout`. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The slots for one kind of request, granted in FIFO order. */
export class Lane {
  readonly #queued = new Set<() => void>();
  #held = 0;

  constructor(
    private readonly slots: number,
    /** Limits how far long polls are shortened. */
    private readonly pollsPerSecond = 1_000,
  ) {}

  /** The longest poll that a request with a slot may make now. */
  get pollMsMax(): number {
    const demand = this.#held + this.#queued.size;
    if (demand <= this.slots / 2) return Infinity;
    return Math.round((1_000 * this.slots) / Math.min(Math.max(demand, this.slots), this.pollsPerSecond));
  }

  /** Takes a slot. Returns false if `end`, on the clock of `performance.now()`, or an abort comes first. */
  acquire(end: number, signal?: AbortSignal): boolean | Promise<boolean> {
    if (this.#held < this.slots) {
      this.#held++;
      return true;
    }
    const leftMs = end - performance.now();
    if (leftMs <= 0 || signal?.aborted) return false;
    return new Promise((resolve) => {
      const leave = (isGranted: boolean) => {
        this.#queued.delete(grant);
        clearTimeout(timer);
        signal?.removeEventListener("abort", giveUp);
        resolve(isGranted);
      };
      const [grant, giveUp] = [() => leave(true), () => leave(false)];
      const timer = setTimeout(giveUp, Math.min(leftMs, TIMER_MS_MAX));
      signal?.addEventListener("abort", giveUp);
      this.#queued.add(grant);
    });
  }

  release(): void {
    const [grant] = this.#queued;
    if (grant) grant();
    else this.#held--;
  }
}

/** The lanes of one client. */
export class Lanes {
  readonly calls = new Lane(64);
  readonly renewals = new Lane(16);
  readonly claims = new Lane(32);
  /** Result waits and watches. */
  readonly reads = new Lane(64);
  /** Each poll that times out is a write to the store's log. */
  readonly transactions = new Lane(64, 100);
  /** A wait that finds its lane full checks here, without long polling, when it begins and when it ends. */
  readonly probes = new Lane(16);

  of({ path, waitMs }: { path: string; waitMs?: number }): Lane {
    if (!waitMs) return path.endsWith(":extend") ? this.renewals : this.calls;
    if (path.endsWith(":claim")) return this.claims;
    return path.endsWith(":write") ? this.transactions : this.reads;
  }
}

/** The response to any long poll. */
export interface Polled {
  state?: string;
  tasks?: unknown[];
  changes?: unknown[];
  more?: boolean;
  done?: boolean;
}

/** Whether the response has what the long poll waits for. */
export function endsWait({ state = "", tasks = [], changes = [], more = false, done = false }: Polled): boolean {
  return ["COMPLETED", "DISCARDED", "CANCELLED"].includes(state) || tasks.length + changes.length > 0 || more || done;
}
