// Shows and edits a queue's settings, and shows how much of its limits it uses.

/** @import { Content, QueueId, Settings, Stats, Write } from "../types.js" */
import { get } from "../api.js";
import { badge, details, footnote, muted } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { BYTES, COUNT, DURATION, settingsForm } from "../fields.js";
import { byteSize, duration, fieldLabel, number, percent, rateLimit } from "../format.js";
import { UNFINISHED, countOf } from "../states.js";
import { resource } from "../urls.js";

// The same threshold as the alert on queue limits.
const USAGE_WARNING = 0.8;

/** @type {(share: number) => string} */
const usageTone = (share) => (share >= 1 ? "danger" : share >= USAGE_WARNING ? "warning" : "info");

/** @type {(paused: boolean, stats: Stats, settings?: Partial<Settings>, hasNoWorker?: boolean) => Content} */
export function queueBadges(paused, stats, { max_length, max_bytes } = {}, hasNoWorker = false) {
  const length = max_length ? countOf(stats, ...UNFINISHED) / max_length : 0;
  const share = Math.max(length, max_bytes ? stats.unfinished_bytes / max_bytes : 0);
  const usage = share >= USAGE_WARNING && badge(share >= 1 ? "Full" : `${percent(share)} full`, usageTone(share));
  return [paused && badge("Paused", "neutral"), usage, hasNoWorker && badge("No worker", "warning")];
}

/** @type {(used: number, limit: number, format: (value: number) => string) => Content} */
function usage(used, limit, format) {
  const share = used / limit;
  const bar = h("rect", { width: percent(Math.min(share, 1)), height: "100%" });
  const meter = h("svg", { class: `meter ${usageTone(share)}`, "aria-hidden": "true" }, bar);
  return [`${format(used)} of ${format(limit)} (${percent(share)})`, meter];
}

/** @param {Settings} settings */
const fieldsOf = ({ max_attempts }) => ({
  max_length: { type: COUNT, placeholder: "Unlimited" },
  max_bytes: { type: BYTES, placeholder: "Unlimited" },
  max_concurrency: { type: COUNT, placeholder: "Unlimited" },
  max_group_concurrency: { type: COUNT, placeholder: "Unlimited" },
  rate_limit: { type: COUNT, placeholder: "Unlimited" },
  rate_period_ms: { type: DURATION, placeholder: "Default (1 s)" },
  group_rate_limit: { type: COUNT, placeholder: "Unlimited" },
  group_rate_period_ms: { type: DURATION, placeholder: "Default (1 s)" },
  max_attempts: { type: COUNT, placeholder: "Default (40)" },
  max_lease_expirations: { type: COUNT, placeholder: `Default (${number(Math.max(5, max_attempts || 40))})` },
  backoff_initial_ms: { type: DURATION, placeholder: "Default (1 s)" },
  backoff_max_ms: { type: DURATION, placeholder: "Default (1 h)" },
  retention_ms: { type: DURATION, placeholder: "Default (1 d)" },
  retention_count: { type: COUNT, placeholder: "Default (1,000,000)" },
  ordered: { type: /** @type {const} */ ("flag"), placeholder: "Off" },
  keep_payloads: { type: /** @type {const} */ ("flag"), placeholder: "Off" },
});

/**
 * A setting of 0 means the default. One that has no field is shown as it is.
 * @type {(settings: Settings, stats: Stats) => Content}
 */
export function queueSettings(settings, stats) {
  const fields = fieldsOf(settings);
  /** @type {Record<string, ((value: number) => Content) | undefined>} */
  const formats = {
    max_length: (limit) => usage(countOf(stats, ...UNFINISHED), limit, number),
    max_bytes: (limit) => usage(stats.unfinished_bytes, limit, byteSize),
    rate_limit: (count) => rateLimit(count, settings.rate_period_ms),
    group_rate_limit: (count) => rateLimit(count, settings.group_rate_period_ms),
    ordered: () => "On (FIFO groups)",
    keep_payloads: () => "On",
  };
  const values = new Map(Object.entries(settings));
  const known = Object.entries(fields)
    .filter(([name]) => !name.endsWith("period_ms"))
    .map(([name, { type, placeholder }]) => {
      const [value, format] = [Number(values.get(name)), formats[name] ?? (type === DURATION ? duration : number)];
      return [fieldLabel(name), value ? format(value) : muted(placeholder)];
    });
  const others = Object.entries(settings).filter(([name, value]) => value && !(name in fields));
  return details([...known, ...others.map(([name, value]) => [fieldLabel(name), String(value)])]);
}

/** @type {(id: QueueId, write: Write, signal: AbortSignal) => Promise<void>} */
export async function editSettings({ namespace, queue }, write, signal) {
  const route = resource(namespace, "queues", queue);
  /** @type {{ settings: Settings }} */
  const { settings } = await get(route);
  const { element, changes } = settingsForm(fieldsOf(settings), settings);
  const note = footnote("If a TaskStoreNamespace declares this queue, edit that instead, or it will undo your change.");
  await askToConfirm("Save the settings", "primary", [element, note], signal, async () => {
    if (Object.keys(changes()).length > 0) await write(route, changes(), { method: "PATCH" });
  });
}
