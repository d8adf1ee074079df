// The real clock and timers. An application's tests may fake the global ones, but the store runs on real time.

import timers from "node:timers";
import promises from "node:timers/promises";
import { runInNewContext } from "node:vm";

export { performance } from "node:perf_hooks";
// These are copied, because fake timers also patch the modules.
export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;
export const sleep = promises.setTimeout;
/** Unix time in milliseconds. The global `Date` may be fake even before this module loads. */
export const unixMs = runInNewContext("Date.now") as () => number;
