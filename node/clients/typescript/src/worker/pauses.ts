import { performance } from "../clock.js";
import type { Settle } from "../outcome.js";
import type { ClaimedJson } from "../task.js";
import type { Ticket } from "./messages.js";

interface Pause {
  readonly queue: string;
  readonly group: string;
  readonly endsAt: number;
  /** The store decides about claims sent after this, because the group may have been resumed. */
  settledAt: number;
}

/** Holds back the tasks that a worker claimed before one of its handlers paused their group. */
export class GroupPauses {
  readonly #pauses = new Map<Ticket, Pause>();

  /** Records the pause that an outcome asks for, if any. */
  ended(ticket: Ticket, { queue, group }: ClaimedJson["task"], { fields }: Settle): void {
    if (!fields.pause_group || !group) return;
    const endsAt = performance.now() + Number(fields.delay_ms ?? 0);
    this.#pauses.set(ticket, { queue, group, endsAt, settledAt: Infinity });
  }

  settled(ticket: Ticket): void {
    const pause = this.#pauses.get(ticket);
    if (pause) pause.settledAt = performance.now();
  }

  /** Whether a task must not start. Call it in claim order. */
  holds({ queue, group }: ClaimedJson["task"], claimSentAt: number): boolean {
    for (const [ticket, pause] of this.#pauses) {
      if (claimSentAt > pause.settledAt || performance.now() >= pause.endsAt) this.#pauses.delete(ticket);
      else if (pause.group === group && pause.queue === queue) return true;
    }
    return false;
  }
}
