// The fields of the forms that edit settings. An empty field means the default.

import { textField } from "./components.js";
import { h } from "./dom.js";
import { duration, parseDuration } from "./format.js";
import { labelOf } from "./labels.js";

/**
 * @typedef {object} Type
 * @property {(text: string) => number} parse Returns NaN for other text.
 * @property {(value: number) => string} format
 * @property {string} expected
 * @property {number} max
 */

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/** @type {Type} */
export const COUNT = {
  parse: (text) => (/^(\d+|\d{1,3}(,\d{3})+)$/.test(text) ? Number(text.replaceAll(",", "")) : NaN),
  format: String,
  expected: "a whole number above 0",
  max: 2 ** 32 - 1,
};

/** @type {Type} */
export const DURATION = {
  parse: parseDuration,
  format: duration,
  expected: "above 0 and have a unit, such as 30s, 10m or 2h",
  max: Number.MAX_SAFE_INTEGER,
};

/** @type {Type} */
export const BYTES = {
  parse(text) {
    const [, count, unit = "B"] = /^(\d+) ?(B|[KMGT]iB)?$/.exec(text) ?? [];
    return Number(count) * 1024 ** BYTE_UNITS.indexOf(unit);
  },
  format(bytes) {
    const exponent = BYTE_UNITS.findLastIndex((_, index) => bytes % 1024 ** index === 0);
    return `${bytes / 1024 ** exponent} ${BYTE_UNITS[exponent]}`;
  },
  expected: "a size above 0, such as 500 KiB or 2 GiB",
  max: Number.MAX_SAFE_INTEGER,
};

/**
 * Rejects a typed 0, which the API would read as unset.
 * @type {(name: string, type: Type, text: string) => number}
 */
export function parseField(name, type, text) {
  const value = type.parse(text.trim());
  if (value > type.max) throw new Error(`${labelOf(name)} is too large.`);
  if (value > 0) return value;
  throw new Error(`${labelOf(name)} must be ${type.expected}.`);
}

/**
 * `changes` has only the fields that the user has edited, so that saving does not undo anybody else's edits. Null
 * resets a field.
 * @param {Record<string, { type: Type | "flag", placeholder?: string }>} fields By their names in the API.
 * @param {Record<string, number | boolean | undefined>} values
 */
export function settingsForm(fields, values) {
  const inputs = Object.entries(fields).map(([name, { type, placeholder }]) => {
    const value = values[name];
    if (type === "flag") return textField(labelOf(name), { name, type: "checkbox", checked: Boolean(value) && "on" });
    return textField(labelOf(name), { name, placeholder, value: value ? type.format(Number(value)) : "" });
  });
  const element = h("div", { class: "editor settings" }, inputs);

  /** @type {(input: HTMLInputElement) => [string, number | true | null][]} */
  function changeOf({ name, value, defaultValue, checked, defaultChecked }) {
    const { type } = fields[name];
    if (type === "flag") return checked === defaultChecked ? [] : [[name, checked || null]];
    return value === defaultValue ? [] : [[name, value.trim() ? parseField(name, type, value) : null]];
  }
  const changes = () => Object.fromEntries([...element.querySelectorAll("input")].flatMap(changeOf));
  return { element, changes };
}
