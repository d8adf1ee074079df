// Turns numbers, durations and bytes into text.

/** @import { Cause, QueueId, Task } from "./types.js" */

export const MINUTE_MS = 60_000;
const PREVIEW_LENGTH = 120;

/** @type {(value: number) => string} */
export const number = (value) => value.toLocaleString("en");

/** @type {(value: number) => string} */
export const compact = (value) => value.toLocaleString("en", { notation: "compact" });

/** @type {(share: number) => string} */
export const percent = (share) => `${Math.floor(share * 100 + 1e-9)}%`;

/** @type {(count: number, noun: string) => string} */
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** @type {(name: string) => string} */
export const fieldLabel = (name) => name[0].toUpperCase() + name.slice(1).replace("_ms", "").replaceAll("_", " ");

/** @type {(id: QueueId) => string} */
export const queueName = ({ namespace, queue }) => `${namespace}/${queue}`;

/** @type {(cause: Cause) => string} */
export const causeName = ({ pattern }) => pattern || "No error message";

/** @type {(task: Task) => string} */
export const attempts = (task) => `${task.attempts} of ${task.max_attempts}`;

/** @type {(text: string) => string} */
export const preview = (text) => (text.length > PREVIEW_LENGTH ? `${text.slice(0, PREVIEW_LENGTH)}…` : text);

/**
 * The line of an error that has its message. Python puts it after the stack trace, and other languages before.
 * @type {(error: string) => string}
 */
export function errorSummary(error) {
  const lines = error.trim().split("\n");
  const lastFrame = lines.findLastIndex((line) => line.startsWith('  File "'));
  return preview(lines.slice(lastFrame + 1).find((line) => /^\S/.test(line)) ?? lines[0]);
}

/** @type {[unit: string, ms: number][]} */
const TIME_UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1_000],
  ["ms", 1],
];

/**
 * Exact, for settings: "1 min 30 s".
 * @type {(ms: number) => string}
 */
export function duration(ms) {
  const parts = TIME_UNITS.map(([unit, size], index) => {
    const count = Math.floor((ms % (TIME_UNITS[index - 1]?.[1] ?? Infinity)) / size);
    return count && `${number(count)} ${unit}`;
  });
  return parts.filter(Boolean).join(" ") || "0 s";
}

/**
 * Accepts "90s", "10m" and "1 min 30 s". Returns NaN otherwise.
 * @type {(text: string) => number}
 */
export function parseDuration(text) {
  const [, count, unit, rest] = /^(\d+(?:,\d{3})*) ?(d|h|min|ms|m|s) ?(.*)$/.exec(text) ?? [];
  const size = TIME_UNITS.find(([name]) => unit && name.startsWith(unit))?.[1] ?? NaN;
  return Number(count?.replaceAll(",", "")) * size + (rest ? parseDuration(rest) : 0);
}

/** @type {(count: number, periodMs: number) => string} */
export const rateLimit = (count, periodMs) => `${number(count)} per ${duration(periodMs || 1_000)}`;

/**
 * Rounded down to one unit, for elapsed time: "1 min".
 * @type {(ms: number) => string}
 */
export function age(ms) {
  const size = TIME_UNITS.find(([, size]) => Math.max(ms, 1_000) >= size)?.[1] ?? 1;
  return duration(Math.max(0, ms - (ms % size)));
}

/**
 * Rounded down to two units, for run times: "1 min 30 s".
 * @type {(ms: number) => string}
 */
export const elapsed = (ms) =>
  duration(Math.max(0, ms < 1_000 ? ms : ms - (ms % 1_000)))
    .split(" ", 4)
    .join(" ");

/** @type {(bytes: number) => string} */
export function byteSize(bytes) {
  const exponent = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const value = (bytes / 1024 ** exponent).toLocaleString("en", { maximumFractionDigits: 1 });
  return `${value} ${["B", "KiB", "MiB", "GiB", "TiB"][exponent]}`;
}

/** @type {(text: string) => Uint8Array<ArrayBuffer>} */
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** @type {(text: string) => string} */
export const toBase64 = (text) =>
  btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

/**
 * Returns undefined if the bytes are not UTF-8.
 * @type {(bytes: Uint8Array) => string | undefined}
 */
export function decodeText(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Indents JSON and returns other text unchanged. It works on tokens, because JSON.stringify would round large numbers.
 * @type {(text: string) => string}
 */
export function indentJson(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  const tokens = text.match(/"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  let [out, depth] = ["", 0];
  const newline = () => "\n" + "  ".repeat(depth);
  tokens.forEach((token, index) => {
    if ("]}".includes(token)) {
      depth -= 1;
      out += "[{".includes(tokens[index - 1]) ? token : newline() + token;
      return;
    }
    if (index > 0 && "[{,".includes(tokens[index - 1])) out += newline();
    out += token === ":" ? ": " : token;
    if ("[{".includes(token)) depth += 1;
  });
  return out;
}
