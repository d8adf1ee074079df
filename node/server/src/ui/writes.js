// Every change goes through a button from this module, so that it happens once, and its outcome is reported truly.

/** @import { Content, Write, WriteOptions } from "./types.js" */
import { ApiError, Unreachable, hasReason, request } from "./api.js";
import { h, isRepeatedClick } from "./dom.js";
import { redraw, refresh, sleep } from "./live.js";
import { action } from "./messages.js";

/** The tests rehearse a double click, a lost response and a concurrent change for each of these. */
export const WRITES = /** @type {const} */ ([
  "pause-queue",
  "resume-queue",
  "edit-queue",
  "pause-group",
  "resume-group",
  "edit-group",
  "create-task",
  "copy-task",
  "run-task",
  "cancel-task",
  "delete-task",
  "run-matching",
  "cancel-matching",
  "delete-matching",
  "run-selected",
  "cancel-selected",
  "delete-selected",
  "run-workflow",
  "cancel-workflow",
  "delete-workflow",
  "create-schedule",
  "edit-schedule",
  "run-schedule",
  "pause-schedule",
  "resume-schedule",
]);

// The taps of a double tap are separate clicks, and a fast write ends between them.
const REPEAT_MS = 500;
// Together long enough for an election.
const [RESENDS_MAX, RESEND_MS] = [20, 500];
const UNKNOWN = "The store did not confirm this change, so it may or may not have happened. It is safe to try again.";

/**
 * The task ids of the creates whose outcome is unknown, by their request.
 * @type {Map<string, string>}
 */
const unconfirmed = new Map();

/** @type {Set<string>} */
const busy = new Set();

// `crypto.randomUUID` needs HTTPS.
const newId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/** @type {(error: unknown) => boolean} */
const isUndone = (error) => hasReason(error, "NO_LEADER", "NOT_READY");

/**
 * An error without a reason is a proxy's.
 * @type {(error: unknown) => boolean}
 */
const mayHaveHappened = (error) =>
  error instanceof Unreachable ||
  hasReason(error, "OUTCOME_UNKNOWN", "INTERNAL") ||
  (error instanceof ApiError && error.status >= 500 && !error.reason);

/** @type {<T>(route: string, options: RequestInit) => Promise<T>} */
async function requestFromLeader(route, options) {
  for (let resends = 0; ; resends++) {
    try {
      return await request(route, options);
    } catch (error) {
      if (!isUndone(error) || resends === RESENDS_MAX) throw error;
      await sleep(RESEND_MS);
    }
  }
}

/**
 * A create also returns `sentId`. If its `id` differs, a unique key has matched another task.
 * @template T
 * @param {string} route
 * @param {object} body
 * @param {WriteOptions} options
 * @returns {Promise<T>}
 */
async function write(route, body = {}, { method, createsTask } = {}) {
  const key = JSON.stringify([route, body]);
  const id = createsTask ? (unconfirmed.get(key) ?? newId()) : undefined;
  try {
    /** @type {T} */
    const response = await requestFromLeader(route, {
      method: method ?? "POST",
      body: JSON.stringify({ ...body, id }),
    });
    unconfirmed.delete(key);
    return { ...response, sentId: id };
  } catch (error) {
    if (!mayHaveHappened(error)) throw error;
    if (id) unconfirmed.set(key, id);
    throw new Error(UNKNOWN, { cause: error });
  } finally {
    refresh();
  }
}

/**
 * A button that does not apply is disabled, not removed, so that no other takes its place under the pointer.
 * @param {(typeof WRITES)[number]} kind
 * @param {string} label
 * @param {(write: Write) => Promise<unknown>} run
 * @param {{ applies?: boolean, style?: string | false }} options
 * @returns {Content}
 */
export function writeButton(kind, label, run, { applies = true, style } = {}) {
  const runOnce = action(async () => {
    let quiet = Promise.resolve();
    busy.add(kind);
    redraw();
    try {
      await run((...request) => {
        quiet = sleep(REPEAT_MS);
        return write(...request);
      });
    } finally {
      void quiet.then(() => busy.delete(kind) && redraw());
    }
  });
  /** @type {(event: Event) => void | Promise<void>} */
  const onclick = (event) => (applies && !busy.has(kind) && !isRepeatedClick(event) ? runOnce(event) : undefined);
  // The `disabled` attribute would take the focus.
  const isDisabled = !applies || busy.has(kind);
  const attributes = { "data-key": kind, "data-write": kind, "aria-disabled": isDisabled && "true" };
  return h("button", { type: "button", class: style, ...attributes, onclick }, label);
}
