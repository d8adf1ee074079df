// The fields of a task's kind, group and payload, for a new task or a schedule's template.

/** @import { Task } from "../types.js" */
import { footnote, textField } from "../components.js";
import { h, inputValues } from "../dom.js";
import { decodeText, fromBase64, toBase64 } from "../format.js";

/** @type {(contentType: string, text: string) => string} */
function jsonError(contentType, text) {
  try {
    if (/[/+]json\b/.test(contentType)) JSON.parse(text);
    return "";
  } catch (error) {
    return `The payload is not valid JSON. ${String(error)}`;
  }
}

/** @param {Pick<Task, "kind" | "group" | "content_type" | "payload"> & { payload_bytes?: number }} [original] */
export function payloadEditor(original) {
  const { payload = "", payload_bytes } = original ?? {};
  const text = original ? decodeText(fromBase64(payload)) : "{}";
  const editor = /** @type {HTMLTextAreaElement} */ (
    h("textarea", { id: "payload", rows: "8", spellcheck: "false", disabled: text === undefined && "disabled" }, text)
  );
  // A text area changes line endings, so an unedited payload is copied instead.
  const unedited = editor.value;
  const element = h(
    "div",
    { class: "editor" },
    textField("Kind", { name: "kind", value: original?.kind }),
    textField("Group", { name: "group", value: original?.group }),
    textField("Content type", { name: "content_type", value: original?.content_type ?? "application/json" }),
    h("label", { for: "payload" }, "Payload"),
    editor,
    text === undefined && footnote("The payload is binary, and is kept as it is."),
    payload_bytes && !payload && footnote("The payload is no longer stored. Enter it again."),
  );

  /** @returns {Record<string, string>} */
  function values() {
    const typed = inputValues(element);
    const isCopied = original && editor.value === unedited;
    if (isCopied && payload_bytes && !payload) throw new Error("Enter a payload.");
    const invalid = !isCopied && jsonError(typed.content_type, editor.value);
    if (invalid) throw new Error(invalid);
    return { ...typed, payload: isCopied ? payload : toBase64(editor.value) };
  }
  return { element, values };
}
