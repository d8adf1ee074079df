// Keeps one view on the screen and up to date.

/** @import { View } from "./types.js" */
import { byId, h, patch, saveFocus } from "./dom.js";
import { MINUTE_MS } from "./format.js";
import { setError } from "./messages.js";

const REFRESH_MS = 3_000;
// A poll waits this many times as long as the last one took, so that an open tab never keeps the store busy.
const LOAD_BACKOFF = 4;
const SCAN_BACKOFF = 10;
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
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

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
 * @type {(load: () => Promise<void>, isScan: boolean, signal: AbortSignal, onLoad: (value?: unknown) => void) =>
 *   Promise<void>}
 */
async function poll(load, isScan, signal, onLoad) {
  /** @type {(value?: unknown) => void} */
  let wake = () => {};
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const woken = new Promise((resolve) => wakers.add((wake = resolve)));
    let delay = REFRESH_MS;
    if (isFirst || !document.hidden) {
      const started = performance.now();
      const error = await load().catch((/** @type {unknown} */ error) => error);
      // A scan that timed out was expensive too.
      const backoff = isScan ? SCAN_BACKOFF : error ? 0 : LOAD_BACKOFF;
      delay = Math.min(MINUTE_MS, Math.max(REFRESH_MS, backoff * (performance.now() - started)));
      if (!signal.aborted) {
        setError(load, error);
        redraw();
      }
      onLoad();
    }
    await Promise.race([woken, sleep(delay)]);
    wakers.delete(wake);
  }
}

/**
 * Shows a view once it has loaded, and polls it until `signal` aborts.
 * @type {(view: View, signal: AbortSignal) => Promise<void>}
 */
export async function show(view, signal) {
  /** @type {(load: () => Promise<void>, isScan: boolean) => Promise<unknown>} */
  const start = (load, isScan) => new Promise((resolve) => void poll(load, isScan, signal, resolve));
  const loaded = start(view.load, false);
  const scanned = (view.scans ?? []).map((scan) => start(scan, true));
  if (view.loadList) scanned.push(start(view.loadList, false));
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
