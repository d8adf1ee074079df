// Asks for confirmation in a modal dialog.

/** @import { Content } from "./types.js" */
import { h } from "./dom.js";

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
  /** @type {(event: Event) => Promise<void>} */
  async function onclick(event) {
    if (!submit) return;
    event.preventDefault();
    const target = /** @type {HTMLButtonElement} */ (event.target);
    target.disabled = true;
    try {
      await submit();
      dialog.close("yes");
    } catch (error) {
      failure.textContent = error instanceof Error ? error.message : String(error);
      target.disabled = false;
    }
  }
  const buttons = [
    h("button", { autofocus: "autofocus" }, "Go back"),
    h("button", { class: style, value: "yes", onclick }, label),
  ];
  const children = [
    h("h2", { id: "question" }, `${label}?`),
    content,
    submit && failure,
    h("form", { method: "dialog" }, buttons),
  ];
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
