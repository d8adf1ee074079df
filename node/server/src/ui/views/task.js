// One task: its state, fields, errors and payload.

/** @import { Content, Group, Route, Task, View, Workflow } from "../types.js" */
import { get, getTask, ifAllowed, ifTaskFound, withoutBytes } from "../api.js";
import {
  breadcrumb,
  details,
  heading,
  link,
  muted,
  notFound,
  queueLink,
  stateBadge,
  taskLink,
  timestamp,
  valueSection,
} from "../components.js";
import { h } from "../dom.js";
import { attempts, byteSize, duration, fieldLabel, fromBase64, number } from "../format.js";
import { listGroups } from "../queue/groups.js";
import { UNFINISHED } from "../states.js";
import { taskButtons } from "../task/actions.js";
import { attemptsSection } from "../task/attempts.js";
import { explainState } from "../task/explanation.js";
import { workflowNote, workflowOf } from "../task/workflow.js";

/** @typedef {Record<string, { description?: string }>} Schema */

// Task fields that the view presents itself or omits. Any other field in the OpenAPI document is listed generically.
const PRESENTED_FIELDS =
  `namespace queue id kind payload content_type priority not_before_ms lease_ms max_attempts state
  attempts lease_expirations created_ms finished_ms lease_token result error payload_bytes revision group parent children
  children_failed waits_for waits_until_ms errors worker timeout_ms expires_ms started_ms last_worker
  namespace_full step cleanup always cancelling cause failed_step step_final waits_with unhandled_ms`.split(/\s+/);

/** @type {Schema} */
let taskSchema;

/** @type {() => Promise<Schema>} */
async function loadTaskSchema() {
  /** @type {{ components: { schemas: Record<string, { properties: Schema }> } }} */
  const { components } = await get("openapi.json");
  const { Task, NewTask } = components.schemas;
  return { ...Task.properties, ...NewTask.properties };
}

/** @type {(task: Record<string, unknown>) => Content[][]} */
function otherFields(task) {
  /** @type {(name: string, value: unknown) => Content} */
  const format = (name, value) => {
    if (Array.isArray(value)) return value.join(", ");
    if (typeof value !== "number") return String(value);
    if (taskSchema[name].description?.startsWith("Unix time in milliseconds")) return timestamp(value);
    return name.includes("_ms") ? duration(value) : number(value);
  };
  // The JSON fields repeat the payload and the result.
  const isOther = (/** @type {string} */ name) => !PRESENTED_FIELDS.includes(name) && !name.endsWith("json");
  const names = Object.keys(taskSchema).filter((name) => task[name] && isOther(name));
  return names.map((name) => [fieldLabel(name), format(name, task[name])]);
}

/** @type {(task: Task, mayRead: boolean) => Content} */
function taskDetails(task, mayRead) {
  const children = Object.entries({ unfinished: task.children, failed: task.children_failed }).filter(
    ([, count]) => count,
  );
  const isDropped = task.payload === "" && task.payload_bytes > 0;
  const why = mayRead ? "no longer stored" : "hidden without the Read permission";
  return details([
    ["Kind", task.kind],
    ["Priority", [`${task.priority} `, muted("(0 is highest)")]],
    ["Attempts", attempts(task)],
    ["Lease expirations", task.lease_expirations && number(task.lease_expirations)],
    ["Lease", duration(task.lease_ms)],
    ["Timeout", task.timeout_ms && duration(task.timeout_ms)],
    ["Group", task.group],
    ["Parent", task.parent && taskLink(task.namespace, task.parent)],
    ["Parallel with", task.waits_with && taskLink(task.namespace, task.waits_with)],
    ["Cleanup step", task.cleanup && "Runs even if an earlier step fails"],
    ["Always step", task.always && "Runs even if an earlier step fails, and handles that failure"],
    ["Failed step", task.failed_step && taskLink(task.namespace, task.failed_step)],
    ["Children", children.map(([label, count]) => `${number(count)} ${label}`).join(", ")],
    ["Payload size", [byteSize(task.payload_bytes), isDropped && muted(` (${why})`)]],
    ["Content type", task.content_type],
    ["Created", timestamp(task.created_ms)],
    ["Not before", task.not_before_ms && timestamp(task.not_before_ms)],
    ["Expires", task.expires_ms && timestamp(task.expires_ms)],
    ["Finished", task.finished_ms && timestamp(task.finished_ms)],
    ...otherFields(task),
  ]);
}

// The store cuts earlier errors to 1 KiB, at a character boundary.
const CUT_ERROR_BYTES_MIN = 1_021;

/**
 * Newest first, with repeats merged. A task without a history has only its last error, without a time.
 * @type {(task: Task) => Content[]}
 */
function errorSections(task) {
  const errors = task.errors.length > 0 ? task.errors : [{ message: task.error, failed_ms: 0 }];
  /** @type {{ message: string, bytes: Uint8Array<ArrayBuffer>, times: number[] }[]} */
  const runs = [];
  for (const { message, failed_ms } of [...errors].reverse()) {
    const [later, bytes] = [runs.at(-1), new TextEncoder().encode(message)];
    const isRepeat =
      bytes.length >= CUT_ERROR_BYTES_MIN ? later?.message.startsWith(message) : later?.message === message;
    if (later && isRepeat) later.times.push(failed_ms);
    else runs.push({ message, bytes, times: [failed_ms] });
  }
  return runs.map(({ bytes, times }, index) => {
    const repeats = times.length > 1 && [` (${times.length} times since `, timestamp(Math.min(...times)), ")"];
    return valueSection(
      index === 0 ? "Last error" : "Earlier error",
      bytes,
      task.id,
      times[0] > 0 && [timestamp(times[0]), repeats],
    );
  });
}

/** @type {(task: Task, mayRead: boolean, workflow?: Workflow | Error, group?: Group) => Content} */
function taskBody(task, mayRead, workflow, group) {
  const [lastError, ...earlierErrors] = mayRead ? errorSections(task) : [];
  return [
    h("p", { class: "lead" }, explainState(task, group)),
    workflow && workflowNote(task, workflow),
    taskDetails(task, mayRead),
    attemptsSection(task),
    lastError,
    valueSection("Payload", fromBase64(task.payload), task.id),
    valueSection("Result", fromBase64(task.result), task.id),
    earlierErrors,
  ];
}

/** @type {(route: Route) => View} */
export function taskView({ segments: [namespace, id], signal }) {
  /** @type {Task | undefined} */
  let task;
  /** @type {Group | undefined} */
  let group;
  let version = "";
  let [mayRead, exists] = [true, true];
  /** @type {Workflow | Error | undefined} */
  let workflow;

  return {
    title: id,
    async load() {
      // Poll without the payload. The revision is not enough to compare: a task's wait reason can change without it.
      const basic = await ifTaskFound(getTask({ namespace, id }));
      exists = basic !== undefined;
      if (!basic) return void ([task, version] = [undefined, ""]);
      workflow = await workflowOf(basic, signal);
      // The task's wait reason does not say whether its queue or its group is paused.
      if (basic.group && UNFINISHED.includes(basic.state))
        [group] = (await listGroups(basic, { group: basic.group }, signal)).groups;
      const current = JSON.stringify(basic);
      if (current === version) return;
      taskSchema ??= await loadTaskSchema();
      const full = mayRead ? await ifAllowed(getTask(basic, { view: "FULL" })) : undefined;
      [task, mayRead] = [full ?? withoutBytes(basic), full !== undefined];
      version = current;
    },
    render: () => [
      breadcrumb(link("Queues"), task && [" / ", queueLink(task)]),
      heading(id, task && stateBadge(task), task && taskButtons(task, workflow, signal)),
      task && taskBody(task, mayRead, workflow, group),
      !exists && notFound(`The namespace ${namespace} has no such task. It may have been deleted.`),
    ],
  };
}
