// Asks for confirmation in a modal dialog.

/** @import { Content, Question } from "./types.js" */
import { hasReason } from "./api.js";
import { h, isRepeatedClick, saveFocus } from "./dom.js";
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
  // The `disabled` attribute would take the focus.
  const isSubmitting = () => buttons[0].ariaDisabled === "true";
  /** @type {(event: Event) => Promise<void>} */
  async function onsubmit(event) {
    event.preventDefault();
    if (isSubmitting()) return;
    for (const button of buttons) button.ariaDisabled = "true";
    try {
      await submit?.();
      dialog.close("yes");
    } catch (error) {
      failure.textContent = errorText(/** @type {Error} */ (error));
      for (const button of buttons) button.ariaDisabled = null;
    }
  }
  // The second click of a double click can land on a dialog that the first has opened.
  /** @type {(event: Event) => void} */
  const confirm = (event) => void (isRepeatedClick(event) && event.preventDefault());
  /** @type {(event: Event) => void} */
  const decline = (event) => void (isRepeatedClick(event) || isSubmitting() || dialog.close());
  // The dialog focuses its first field, or else Go back. Enter in a field confirms.
  const buttons = [
    h("button", { type: "button", onclick: decline }, "Go back"),
    h("button", { class: style, onclick: confirm }, label),
  ];
  const form = h("form", { onsubmit }, content, submit && failure, h("div", { class: "controls" }, buttons));
  const dialog = /** @type {HTMLDialogElement} */ (
    h("dialog", { class: "card", "aria-labelledby": "question" }, h("h2", { id: "question" }, `${label}?`), form)
  );
  form.querySelector("input, button")?.setAttribute("autofocus", "");
  dialog.oncancel = (event) => void (isSubmitting() && event.preventDefault());
  const restoreFocus = saveFocus();
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener("abort", () => dialog.close());
  await new Promise((resolve) => (dialog.onclose = resolve));
  dialog.remove();
  restoreFocus();
  return dialog.returnValue === "yes";
}

/**
 * Asks what `describe` returns, unless that is nothing, and then acts. If the data has changed meanwhile, asks again.
 * @type {(signal: AbortSignal, describe: () => Promise<Question | void>) => Promise<void>}
 */
export async function confirmUnchanged(signal, describe) {
  /** @type {Content} */
  let note;
  for (let question; (question = await describe());) {
    if (!(await askToConfirm(question.label, question.style, [note, question.content], signal))) return;
    try {
      return await question.act();
    } catch (error) {
      if (!hasReason(error, "REVISION_MISMATCH")) throw error;
      note = h("p", { class: "warning", role: "alert" }, "This has changed since you were asked. Check it again.");
    }
  }
}
