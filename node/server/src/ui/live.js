// Keeps one view on the screen and up to date.

/** @import { View } from "./types.js" */
import { NO_RESPONSE } from "./api.js";
import { byId, h, patch, saveFocus } from "./dom.js";
import { MINUTE_MS } from "./format.js";
import { setError } from "./messages.js";

/** @typedef {"view" | "list" | "scan"} Load */

const REFRESH_MS = 3_000;
// A poll waits this many times as long as the last one took, so that an open tab never keeps the store busy.
const LOAD_BACKOFF = 4;
const SCAN_BACKOFF = 10;
// A load that takes longer marks the page as stale.
const STALE_MS = 5_000;
// A new view waits this long for its scans, so that it usually appears in one piece.
const SCAN_WAIT_MS = 500;

/** @type {View | undefined} */
let mounted;

/**
 * Each function ends the wait of one poll.
 * @type {Set<(value?: unknown) => void>}
 */
const wakers = new Set();

/** @type {(ms: number) => Promise<void>} */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Renders the view from the data that it has. */
export function redraw() {
  if (!mounted) return;
  const restoreFocus = saveFocus();
  patch(byId("view"), h("div", {}, mounted.render()));
  restoreFocus();
}

let refreshes = 0;

/** Reloads the view without waiting for the next poll. */
export function refresh() {
  refreshes += 1;
  for (const wake of wakers) wake();
}

/**
 * An expensive load, such as a payload search, is repeated only after `refresh`.
 * @type {(isExpensive: unknown, load: () => Promise<void>) => () => Promise<void>}
 */
export function polled(isExpensive, load) {
  let loadedAt = -1;
  return async () => {
    const at = refreshes;
    if (!isExpensive || loadedAt !== at) await load();
    loadedAt = at;
  };
}

/** @type {(url: string) => void} */
export function goTo(url) {
  if (url === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = url;
}

/**
 * @type {(load: () => Promise<void>, kind: Load, signal: AbortSignal, onLoad: (value?: unknown) => void) =>
 *   Promise<void>}
 */
async function poll(load, kind, signal, onLoad) {
  /** @type {(value?: unknown) => void} */
  let wake = () => {};
  /** @type {number | undefined} */
  let loadedMs;
  /** @type {(error: unknown) => void} */
  const report = (error) => void (signal.aborted || setError(load, error, loadedMs));
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const woken = new Promise((resolve) => wakers.add((wake = resolve)));
    let delay = REFRESH_MS;
    if (isFirst || !document.hidden) {
      const started = performance.now();
      const timer = kind === "view" ? setTimeout(report, STALE_MS, new Error(NO_RESPONSE)) : undefined;
      const error = await load().catch((/** @type {unknown} */ error) => error);
      clearTimeout(timer);
      if (!error) loadedMs = Date.now();
      // A scan that timed out was expensive too.
      const backoff = kind === "scan" ? SCAN_BACKOFF : error ? 0 : LOAD_BACKOFF;
      delay = Math.min(MINUTE_MS, Math.max(REFRESH_MS, backoff * (performance.now() - started)));
      report(error);
      if (!signal.aborted) redraw();
      onLoad();
    }
    await Promise.race([woken, sleep(delay)]);
    wakers.delete(wake);
  }
}

/**
 * Shows a view once it and the session have loaded, and polls both until `signal` aborts.
 * @type {(view: View, loadSession: () => Promise<void>, signal: AbortSignal) => Promise<void>}
 */
export async function show(view, loadSession, signal) {
  /** @type {(load: () => Promise<void>, kind: Load) => Promise<unknown>} */
  const start = (load, kind) => new Promise((resolve) => void poll(load, kind, signal, resolve));
  const loaded = Promise.all([start(view.load, "view"), start(loadSession, "view")]);
  const scanned = (view.scans ?? []).map((scan) => start(scan, "scan"));
  if (view.loadList) scanned.push(start(view.loadList, "list"));
  await loaded;
  await Promise.race([Promise.all(scanned), sleep(SCAN_WAIT_MS)]);
  if (signal.aborted) return;
  const [root, previous] = [byId("view"), mounted];
  const isSamePage = previous?.title === view.title;
  if (!isSamePage) root.replaceChildren();
  mounted = view;
  redraw();
  // Fields must show what the URL says, whatever was typed before.
  for (const input of root.querySelectorAll("input")) input.value = input.defaultValue;
  document.title = `${view.title} · TaskStore`;
  if (previous && !root.contains(document.activeElement)) byId("title").focus({ preventScroll: isSamePage });
  if (view.reveal && !isSamePage) root.querySelector(view.reveal)?.scrollIntoView({ block: "nearest" });
}
