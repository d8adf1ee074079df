// Creates a task in a dialog: a new one, or a copy of another.

/** @import { Created, QueueId, Task, Write } from "../types.js" */
import { askToConfirm } from "../dialog.js";
import { goTo } from "../live.js";
import { resource, viewUrl } from "../urls.js";
import { payloadEditor } from "./payload-editor.js";

/**
 * A copy has no parent, unique key, delay or expiration.
 * @type {(id: QueueId, write: Write, signal: AbortSignal, original?: Task) => Promise<void>}
 */
export async function createTask({ namespace, queue }, write, signal, original) {
  const { priority, lease_ms, max_attempts, labels, timeout_ms } = original ?? {};
  const { element, values } = payloadEditor(original);
  await askToConfirm(original ? "Create a copy" : "Create the task", "primary", element, signal, async () => {
    const task = { ...values(), priority, lease_ms, max_attempts, labels, timeout_ms };
    /** @type {Created} */
    const { id } = await write(resource(namespace, "queues", queue, "tasks"), task, { createsTask: true });
    goTo(viewUrl("tasks", namespace, id));
  });
}
