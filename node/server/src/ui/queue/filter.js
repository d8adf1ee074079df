// Converts the task filter between the URL, typed text and the API. Lists, counts and bulk actions all use it.

/** @import { ApiFilter, Filter, FilterField, State } from "../types.js" */
import { parseDuration } from "../format.js";
import { labelOf } from "../labels.js";

/** @type {FilterField[]} */
export const FILTER_FIELDS = ["error", "payload_contains", "kind", "labels", "group", "since", "before", "fingerprint"];

/** @type {(field: FilterField) => boolean} */
const isTime = (field) => field === "since" || field === "before";

/**
 * The store validates the state.
 * @type {(state: string | undefined, query: URLSearchParams) => Filter}
 */
export function filterFromUrl(state, query) {
  const fields = Object.fromEntries(
    FILTER_FIELDS.map((field) => /** @type {const} */ ([field, query.get(field) ?? ""])),
  );
  return { ...fields, state: /** @type {State | undefined} */ (state) };
}

/**
 * Whether the filter selects by more than the state.
 * @type {(filter: Filter) => boolean}
 */
export const hasFields = (filter) => FILTER_FIELDS.some((field) => filter[field]);

/**
 * The Swedish format is "2026-03-01 14:00:00".
 * @type {(ms: number) => string}
 */
const localTime = (ms) => new Date(ms).toLocaleString("sv");

const WITH_TIME_ZONE = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/;

/**
 * Accepts an age, the most recent such time of day, a local date and time, or ISO 8601. Returns NaN otherwise.
 * @type {(text: string) => number}
 */
function parseTime(text) {
  if (WITH_TIME_ZONE.test(text)) return Date.parse(text);
  const ageMs = parseDuration(text);
  if (ageMs >= 0) return Date.now() - ageMs;
  const match = /^(\d{4}-\d\d-\d\d)?[ T]?(?:(\d\d?)(:\d\d(?::\d\d)?))?$/.exec(text);
  if (!match?.[1] && !match?.[2]) return NaN;
  const [, day = localTime(Date.now()).slice(0, 10), hour = "0", rest = ":00"] = match;
  const date = new Date(`${day}T${hour.padStart(2, "0")}${rest}`);
  // Date turns 30 February into a day in March.
  if (!localTime(date.getTime()).startsWith(day)) return NaN;
  if (!match[1] && date.getTime() > Date.now()) date.setDate(date.getDate() - 1);
  return date.getTime();
}

/**
 * Throws on a bad time, because ignoring it would widen a bulk action.
 * @type {(field: FilterField, text: string) => number}
 */
function timeOf(field, text) {
  const ms = parseTime(text);
  if (ms > 0) return ms;
  throw new Error(`${labelOf(field)} must be a time after 1970, such as 30m, 14:00 or 2026-03-01 14:00.`);
}

/** @type {(filter: Filter, field: FilterField) => string} */
export function fieldText(filter, field) {
  const text = filter[field] ?? "";
  return isTime(field) && WITH_TIME_ZONE.test(text) ? localTime(Date.parse(text)) : text;
}

/**
 * Times become absolute, so that a link means the same later and in another time zone.
 * @type {(filter: Filter, typed: Record<string, string>) => Filter}
 */
export function editFilter(filter, typed) {
  const edited = { ...filter };
  for (const field of FILTER_FIELDS) {
    const text = typed[field]?.trim();
    if (text === undefined || text === fieldText(filter, field)) continue;
    edited[field] = text && isTime(field) ? new Date(timeOf(field, text)).toISOString() : text;
  }
  return edited;
}

/**
 * Has no queue, which a list takes in its path, and no empty field, which the API rejects.
 * @type {(filter: Filter) => Omit<ApiFilter, "queue">}
 */
export function apiFilter({ state, labels, since, before, ...texts }) {
  return {
    ...Object.fromEntries(Object.entries(texts).filter(([, text]) => text)),
    states: state ? [state] : undefined,
    labels: labels ? labels.split(",").map((text) => text.trim()) : undefined,
    since_ms: since ? timeOf("since", since) : undefined,
    before_ms: before ? timeOf("before", before) : undefined,
  };
}
