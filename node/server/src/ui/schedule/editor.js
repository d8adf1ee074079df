// Creates or edits a schedule in a dialog.

/** @import { Schedule, Write } from "../types.js" */
import { get, ifScheduleFound } from "../api.js";
import { footnote, textField } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h, inputValues } from "../dom.js";
import { DURATION, parseField } from "../fields.js";
import { payloadEditor } from "../task/payload-editor.js";
import { resource } from "../urls.js";

/** @type {(route: string) => Promise<Schedule | undefined>} */
const read = (route) => ifScheduleFound(get(route));

/**
 * What the form shows of a schedule. Its pause and its ticks may change while the form is open.
 * @type {(schedule: Schedule) => string}
 */
const definition = ({ queue, cron, time_zone, every_ms, task }) =>
  JSON.stringify([queue, cron, time_zone, every_ms, task]);

/** @type {(typed: Record<string, string>) => object} */
function timing({ cron, time_zone, every_ms }) {
  if (Boolean(cron) === Boolean(every_ms)) throw new Error("Enter either a cron expression or an interval.");
  return cron ? { cron, time_zone } : { every_ms: parseField("every_ms", DURATION, every_ms) };
}

/**
 * Without `name`, creates a schedule.
 * @type {(namespace: string, write: Write, signal: AbortSignal, name?: string) => Promise<void>}
 */
export async function editSchedule(namespace, write, signal, name) {
  /** @type {Schedule | undefined} */
  const original = name ? await get(resource(namespace, "schedules", name)) : undefined;
  const { queue, cron, time_zone, every_ms, task } = original ?? {};
  const fields = h(
    "div",
    { class: "editor settings" },
    textField("Name", { name: "name", value: name, required: "required", readonly: name }),
    textField("Queue", { name: "queue", value: queue, required: "required" }),
    textField("Cron", { name: "cron", value: cron, placeholder: "30 2 * * *" }),
    textField("Time zone", { name: "time_zone", value: time_zone, placeholder: "UTC" }),
    textField("Interval", {
      name: "every_ms",
      value: every_ms ? DURATION.format(every_ms) : "",
      placeholder: "Or: 10m",
    }),
  );
  const template = payloadEditor(task);
  /** The definition that this form has tried to store, in case only the response was lost. */
  let sent = "";

  async function save() {
    const typed = Object.fromEntries(Object.entries(inputValues(fields)).map(([field, text]) => [field, text.trim()]));
    const route = resource(namespace, "schedules", typed.name);
    // `json` repeats the payload.
    const body = { queue: typed.queue, ...timing(typed), task: { ...task, json: undefined, ...template.values() } };
    const current = await read(route);
    const isResend = sent === JSON.stringify([route, body]);
    if (original && !current) throw new Error("Somebody has deleted this schedule.");
    if (current && !isResend) {
      if (!original) throw new Error(`The schedule ${typed.name} exists already. Edit it instead.`);
      if (definition(current) !== definition(original))
        throw new Error("Somebody has changed this schedule. Go back, and edit it again.");
    }
    sent = JSON.stringify([route, body]);
    await write(route, body, { method: "PUT" });
  }

  const note = original && footnote("If a TaskStoreNamespace declares this schedule, edit that instead.");
  const label = original ? "Save the schedule" : "Create the schedule";
  await askToConfirm(label, "primary", [fields, template.element, note], signal, save);
}
