// Creates a task in a dialog: a new one, or a copy of another.

/** @import { QueueId, Task } from "../types.js" */
import { post } from "../api.js";
import { footnote, textField } from "../components.js";
import { askToConfirm } from "../dialog.js";
import { h, inputValues } from "../dom.js";
import { decodeText, fromBase64, toBase64 } from "../format.js";
import { LABELS } from "../labels.js";
import { goTo } from "../live.js";
import { resource, viewUrl } from "../urls.js";

/** @type {(contentType: string, text: string) => string} */
function jsonError(contentType, text) {
  try {
    if (/[/+]json\b/.test(contentType)) JSON.parse(text);
    return "";
  } catch (error) {
    return `The payload is not valid JSON. ${String(error)}`;
  }
}

/**
 * A copy has no parent, unique key, delay or expiration.
 * @type {(id: QueueId, signal: AbortSignal, original?: Task) => Promise<void>}
 */
export async function createTask({ namespace, queue }, signal, original) {
  const { payload = "", payload_bytes, priority, lease_ms, attempts_max, labels, run_ms_max } = original ?? {};
  const text = original ? decodeText(fromBase64(payload)) : "{}";
  const editor = /** @type {HTMLTextAreaElement} */ (
    h("textarea", { rows: "8", spellcheck: "false", disabled: text === undefined && "disabled" }, text)
  );
  // A text area changes line endings, so an unedited payload is copied instead.
  const unedited = editor.value;
  const fields = h(
    "div",
    { class: "editor" },
    textField(LABELS.kind, { name: "kind", value: original?.kind }),
    textField(LABELS.group, { name: "group", value: original?.group }),
    textField(LABELS.content_type, { name: "content_type", value: original?.content_type ?? "application/json" }),
    h("label", { for: "payload" }, LABELS.payload),
    editor,
    text === undefined && footnote("The payload is binary, and is copied as it is."),
    payload_bytes && !payload && footnote("The payload is no longer stored. Enter it again."),
  );
  editor.id = "payload";
  async function create() {
    const typed = inputValues(fields);
    const isCopied = original && editor.value === unedited;
    if (isCopied && payload_bytes && !payload) throw new Error("Enter a payload.");
    const invalid = !isCopied && jsonError(typed.content_type, editor.value);
    if (invalid) throw new Error(invalid);
    const task = { ...typed, priority, lease_ms, attempts_max, labels, run_ms_max };
    /** @type {{ id: string }} */
    const created = await post(`${resource(namespace, "queues", queue)}/tasks`, {
      ...task,
      payload: isCopied ? payload : toBase64(editor.value),
    });
    goTo(viewUrl("tasks", namespace, created.id));
  }
  await askToConfirm(original ? "Create a copy" : "Create the task", "primary", fields, signal, create);
}
