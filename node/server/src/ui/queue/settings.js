// Shows a queue's settings, and how much of its limits it uses.

/** @import { Content, Settings, Stats } from "../types.js" */
import { badge, details, muted } from "../components.js";
import { h } from "../dom.js";
import { byteSize, duration, fieldLabel, number, percent, rateLimit } from "../format.js";
import { LABELS } from "../labels.js";
import { UNFINISHED, countOf } from "../states.js";

// The same threshold as the alert on queue limits.
const USAGE_WARNING = 0.8;

/** @type {(share: number) => string} */
const usageTone = (share) => (share >= 1 ? "danger" : share >= USAGE_WARNING ? "warning" : "info");

/** @type {(paused: boolean, stats: Stats, limits?: Partial<Settings>, hasNoWorker?: boolean) => Content} */
export function queueBadges(paused, stats, { max_length, max_bytes } = {}, hasNoWorker = false) {
  const length = max_length ? countOf(stats, ...UNFINISHED) / max_length : 0;
  const share = Math.max(length, max_bytes ? stats.unfinished_bytes / max_bytes : 0);
  const usage = share >= USAGE_WARNING && badge(share >= 1 ? "Full" : `${percent(share)} full`, usageTone(share));
  return [paused && badge("Paused", "neutral"), usage, hasNoWorker && badge("No worker", "warning")];
}

/** @type {(used: number, limit: number, format: (value: number) => string) => Content} */
function usage(used, limit, format) {
  if (!limit) return muted("Unlimited");
  const share = used / limit;
  const bar = h("rect", { width: percent(Math.min(share, 1)), height: "100%" });
  const meter = h("svg", { class: `meter ${usageTone(share)}`, "aria-hidden": "true" }, bar);
  return [`${format(used)} of ${format(limit)} (${percent(share)})`, meter];
}

/**
 * A setting of 0 means the default.
 * @type {(rules: Settings, stats: Stats) => Content}
 */
export function queueSettings(rules, stats) {
  const { max_length, max_bytes, running_max, group_running_max, starts_max, starts_per_ms, ordered, ...rest } = rules;
  const { attempts_max, crashes_max, retry_ms_first, retry_ms_max, keep_ms, keep_tasks, ...others } = rest;
  const { group_starts_max, group_starts_per_ms, keep_payloads, ...unknown } = others;
  /** @type {(value: number, format: (value: number) => string, fallback: string) => Content} */
  const setting = (value, format, fallback) => (value ? format(value) : muted(fallback));
  return details([
    [LABELS.max_length, usage(countOf(stats, ...UNFINISHED), max_length, number)],
    [LABELS.max_bytes, usage(stats.unfinished_bytes, max_bytes, byteSize)],
    [LABELS.running_max, setting(running_max, number, "Unlimited")],
    [LABELS.group_running_max, setting(group_running_max, number, "Unlimited")],
    [LABELS.starts_max, setting(starts_max, (count) => rateLimit(count, starts_per_ms), "Unlimited")],
    [LABELS.group_starts_max, setting(group_starts_max, (count) => rateLimit(count, group_starts_per_ms), "Unlimited")],
    [LABELS.ordered, ordered ? "On (FIFO groups)" : muted("Off")],
    [LABELS.attempts_max, setting(attempts_max, number, "Default (40)")],
    [LABELS.crashes_max, setting(crashes_max, number, `Default (${number(Math.max(5, attempts_max || 40))})`)],
    [LABELS.retry_ms_first, setting(retry_ms_first, duration, "Default (1 s)")],
    [LABELS.retry_ms_max, setting(retry_ms_max, duration, "Default (1 h)")],
    [LABELS.keep_ms, setting(keep_ms, duration, "Default (1 d)")],
    [LABELS.keep_tasks, setting(keep_tasks, number, "Default (1,000,000)")],
    [LABELS.keep_payloads, keep_payloads ? "On" : muted("Off")],
    ...Object.entries(unknown).map(([name, value]) => [fieldLabel(name), Boolean(value) && String(value)]),
  ]);
}
