import { CHECK_LEASES_LEASES_MAX } from "../../protocol/v1.js";
import type { Transport } from "../../transport/transport.js";
import { isTaken } from "../messages.js";
import type { Held, Leases } from "./leases.js";

const INTERVAL_MS = 1_000;

/**
 * Once a second, renews the leases that have new progress or may have ended, as by a cancellation, and releases the
 * waiting tasks whose queue or group is paused.
 */
export function monitor(transport: Transport, leases: Leases): void {
  let isChecking = false;
  setInterval(() => {
    const running = leases.all().filter((held) => !held.isSettling && !held.isStopping);
    leases.renewNow(running.filter((held) => held.progress));
    if (isChecking) return;
    isChecking = true;
    const before = performance.now() - INTERVAL_MS;
    const due = running.filter((held) => held.claimedAt < before || !isTaken(held.handover, held.index));
    // If this fails, the next renewal finds a lost lease anyway.
    void check(transport, leases, due)
      .catch(() => undefined)
      .finally(() => (isChecking = false));
  }, INTERVAL_MS);
}

async function check(transport: Transport, leases: Leases, all: Held[]): Promise<void> {
  for (let at = 0; at < all.length; at += CHECK_LEASES_LEASES_MAX) {
    const batch = all.slice(at, at + CHECK_LEASES_LEASES_MAX);
    const body = { leases: batch.map(({ id, lease_token }) => ({ id, lease_token })) };
    const request = { path: "/tasks:check", body, readOnly: true, once: true };
    const response = await transport.send<{ ended: string[]; paused: string[] }>({ method: "POST", ...request });
    const [ended, paused] = [new Set(response.ended), new Set(response.paused)];
    leases.renewNow(batch.filter(({ id }) => ended.has(id)));
    for (const { id, ticket } of batch) if (paused.has(id)) leases.releaseIfWaiting(ticket);
  }
}
