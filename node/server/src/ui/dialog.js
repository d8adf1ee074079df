// Asks for confirmation in a modal dialog.

/** @import { Content } from "./types.js" */
import { h, saveFocus } from "./dom.js";
import { errorText } from "./labels.js";

/**
 * Resolves to whether the user confirmed. Leaving the view declines.
 * If `submit` fails, the dialog stays open and shows why, so that nothing typed is lost.
 * @type {(label: string, style: string, content: Content, signal: AbortSignal, submit?: () => Promise<void>) =>
 *   Promise<boolean>}
 */
export async function askToConfirm(label, style, content, signal, submit) {
  // A double click must not ask twice.
  if (signal.aborted || document.querySelector("dialog")) return false;
  const failure = h("p", { class: "danger", role: "alert" });
  // Disabling the button instead would take its focus.
  let isSubmitting = false;
  /** @type {(event: Event) => Promise<void>} */
  async function onsubmit(event) {
    event.preventDefault();
    if (isSubmitting) return;
    isSubmitting = true;
    try {
      await submit?.();
      dialog.close("yes");
    } catch (error) {
      failure.textContent = errorText(/** @type {Error} */ (error));
      isSubmitting = false;
    }
  }
  // The dialog focuses its first field, or else Go back. Enter in a field confirms.
  const buttons = [
    h("button", { type: "button", onclick: () => dialog.close() }, "Go back"),
    h("button", { class: style }, label),
  ];
  const form = h("form", { onsubmit }, content, submit && failure, h("div", { class: "controls" }, buttons));
  const dialog = /** @type {HTMLDialogElement} */ (
    h("dialog", { class: "card", "aria-labelledby": "question" }, h("h2", { id: "question" }, `${label}?`), form)
  );
  form.querySelector("input, button")?.setAttribute("autofocus", "");
  const restoreFocus = saveFocus();
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener("abort", () => dialog.close());
  await new Promise((resolve) => (dialog.onclose = resolve));
  dialog.remove();
  restoreFocus();
  return dialog.returnValue === "yes";
}
