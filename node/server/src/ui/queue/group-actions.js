// Pauses or resumes one group, or sets its limits.

/** @import { Content, Group, QueueId } from "../types.js" */
import { post } from "../api.js";
import { button, details, footnote, textField, toggleButton } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h, inputValues } from "../dom.js";
import { duration, parseDuration } from "../format.js";
import { LABELS } from "../labels.js";
import { refresh } from "../live.js";
import { resource } from "../urls.js";

/** @typedef {{ parse: (text: string) => number, format: (value: number) => string, expected: string }} FieldType */
/** @typedef {{ type: FieldType, placeholder: string }} Field */

/** @type {FieldType} */
const COUNT = {
  parse: (text) => (/^\d+$/.test(text) ? Number(text) : NaN),
  format: String,
  expected: "a whole number above 0",
};

/** @type {FieldType} */
const DURATION = {
  parse: parseDuration,
  format: duration,
  expected: "above 0 and have a unit, such as 30s, 10m or 2h",
};

/**
 * By their names in the API.
 * @type {Record<string, Field>}
 */
const FIELDS = {
  duration_ms: { type: DURATION, placeholder: "Until resumed" },
  running_max: { type: COUNT, placeholder: "The queue's setting" },
  starts_max: { type: COUNT, placeholder: "The queue's setting" },
  starts_per_ms: { type: DURATION, placeholder: "The queue's setting, or 1s" },
};

/** @type {(name: string, value?: number) => Content} */
function input(name, value) {
  const { type, placeholder } = FIELDS[name];
  return textField(LABELS[name], { name, placeholder, value: value ? type.format(value) : "" });
}

/**
 * Rejects a typed 0, which the API would read as unset.
 * @type {(entry: [name: string, text: string]) => [string, number]}
 */
function parseField([name, text]) {
  if (!text.trim()) return [name, 0];
  const { type } = FIELDS[name];
  const value = type.parse(text.trim());
  if (value > 0) return [name, value];
  throw new Error(`${LABELS[name]} must be ${type.expected}.`);
}

/** @type {(id: QueueId, group: Group, signal: AbortSignal) => Content} */
export function groupButtons({ namespace, queue }, { group, paused, limits }, signal) {
  /**
   * Every action names its group first, because rows move as the groups grow and shrink.
   * @type {(label: string, verb: "pause" | "resume" | "set", ...content: Content[]) => Promise<void>}
   */
  async function ask(label, verb, ...content) {
    const form = h("div", { class: "editor" }, details([["Group", group]], "scope"), content);
    await askToConfirm(label, "primary", form, signal, async () => {
      const values = Object.fromEntries(Object.entries(inputValues(form)).map(parseField));
      const body = verb === "set" ? { limits: values } : values;
      await post(`${resource(namespace, "queues", queue, "groups")}:${verb}`, { group, ...body });
      refresh();
    });
  }
  const pause = () =>
    ask("Pause the group", "pause", input("duration_ms"), footnote("For example, 10m or 2h. Running tasks continue."));
  const setLimits = () =>
    ask(
      "Set the limits",
      "set",
      input("running_max", limits?.running_max),
      input("starts_max", limits?.starts_max),
      input("starts_per_ms", limits?.starts_per_ms),
      footnote("These override the queue's limits per group. Those of the whole queue still apply."),
    );
  return h(
    "div",
    { class: "controls" },
    button("Set limits", setLimits),
    paused ? toggleButton("Resume group", () => ask("Resume the group", "resume")) : toggleButton("Pause group", pause),
  );
}
