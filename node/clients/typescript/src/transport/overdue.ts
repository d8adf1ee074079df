// Reads the late responses of overdue attempts.
//
// A client cannot tell a dead member from a slow one. So it resends a small request early, but keeps the overdue attempt
// open, and falls back on its response.

import type { CreateResponseJson } from "../protocol/v1.js";
import type { Overdue } from "./connections.js";
import type { Response } from "./http1.js";
import { classify } from "./retry.js";

/** Returns the late response, unless there is none yet, or it would be retried. */
export function finalResponse({ received }: Overdue): Response | undefined {
  if (!received || "failure" in received) return undefined;
  return received.status < 300 || classify("", received).next === "final" ? received : undefined;
}

/** Returns a response's `CreateResponse` for each task. Other calls have none with `existed`. */
function created(response: unknown): (Partial<CreateResponseJson> | undefined)[] {
  const { results } = response as { results?: { created?: CreateResponseJson }[] };
  return results?.map((item) => item.created) ?? [response as Partial<CreateResponseJson>];
}

/** Whether a create found a task, which an overdue attempt may have created. */
export function foundTask(response: unknown): boolean {
  return created(response).some((task) => task?.existed);
}

/** Reports a task as new if the late response to the same request does. */
export function keepNewTasks(response: unknown, late: unknown): void {
  const tasks = created(response);
  for (const [at, first] of created(late).entries()) {
    if (first && !first.existed) Object.assign(tasks[at] ?? {}, first);
  }
}
