// Asks for confirmation in a modal dialog.

/** @import { Content } from "./types.js" */
import { h } from "./dom.js";

/**
 * Resolves to whether the user confirmed. Leaving the view declines.
 * @type {(label: string, style: string, content: Content, signal: AbortSignal) => Promise<boolean>}
 */
export async function askToConfirm(label, style, content, signal) {
  // A double click must not ask twice.
  if (signal.aborted || document.querySelector("dialog")) return false;
  const buttons = [
    h("button", { autofocus: "autofocus" }, "Go back"),
    h("button", { class: style, value: "yes" }, label),
  ];
  const children = [h("h2", { id: "question" }, `${label}?`), content, h("form", { method: "dialog" }, buttons)];
  const dialog = /** @type {HTMLDialogElement} */ (
    h("dialog", { class: "card", "aria-labelledby": "question" }, children)
  );
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener("abort", () => dialog.close());
  await new Promise((resolve) => (dialog.onclose = resolve));
  dialog.remove();
  return dialog.returnValue === "yes";
}
