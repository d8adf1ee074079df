// Pauses or resumes one group, or sets its limits.

/** @import { Content, Group, QueueId, Write } from "../types.js" */
import { details, footnote } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h } from "../dom.js";
import { COUNT, DURATION, settingsForm } from "../fields.js";
import { may } from "../session.js";
import { resource } from "../urls.js";
import { writeButton } from "../writes.js";

const PAUSE_FIELDS = { duration_ms: { type: DURATION, placeholder: "Until resumed" } };
const LIMIT_FIELDS = {
  max_concurrency: { type: COUNT, placeholder: "The queue's setting" },
  rate_limit: { type: COUNT, placeholder: "The queue's setting" },
  rate_period_ms: { type: DURATION, placeholder: "The queue's, or 1s" },
};

/** @type {(id: QueueId, group: Group, signal: AbortSignal) => Content} */
export function groupButtons({ namespace, queue }, { group, paused, settings }, signal) {
  if (!may("Manage", { namespace, queue })) return undefined;
  const route = resource(namespace, "queues", queue, "groups");

  /**
   * Every action names its group first, because rows move as the groups grow and shrink.
   * @type {(title: string, content: Content, submit: () => Promise<void>) => Promise<boolean>}
   */
  const ask = (title, content, submit) =>
    askToConfirm(title, "primary", [details([["Group", group]], "scope"), content], signal, submit);

  /** @param {Write} write */
  function pause(write) {
    const { element, changes } = settingsForm(PAUSE_FIELDS, {});
    const content = [element, footnote("For example, 10m or 2h. Running tasks continue.")];
    return ask("Pause the group", content, () =>
      write(`${route}:pause`, { group, duration_ms: changes().duration_ms ?? undefined }),
    );
  }

  /** @param {Write} write */
  const resume = (write) => ask("Resume the group", [], () => write(`${route}:resume`, { group }));

  /** @param {Write} write */
  function setLimits(write) {
    const { element, changes } = settingsForm(LIMIT_FIELDS, { ...settings });
    const note = footnote("These override the queue's limits per group. Those of the whole queue still apply.");
    return ask("Set the limits", [element, note], async () => {
      const changed = Object.entries(changes());
      const reset = changed.filter(([, value]) => !value).map(([name]) => name);
      const set = Object.fromEntries(changed.filter(([, value]) => value));
      if (changed.length > 0) await write(`${route}:update`, { group, settings: set, reset });
    });
  }

  return h(
    "div",
    { class: "controls" },
    writeButton("edit-group", "Set limits", setLimits),
    writeButton("pause-group", "Pause group", pause, { applies: !paused }),
    writeButton("resume-group", "Resume group", resume, { applies: paused }),
  );
}
