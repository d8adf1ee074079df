// Translates the commands of the conformance suite into calls. The protocol is in ../../conformance/README.md.

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { BatchError, Failure, Release, Store, StoreError, TestStore, Worker } from "../src/index.js";
import { chain, queue, runAll, step } from "../src/index.js";
import type {
  Created,
  Effect,
  Group,
  Schedule,
  Steps,
  Task,
  TaskState,
  WorkerContext,
  WorkflowStatus,
  WriteOptions,
} from "../src/index.js";

type Data = { json: string } | { bytes: string };

interface Script {
  progress?: string;
  sleep_ms?: number;
  block_ms?: number;
  hold?: "cancellable" | "stubborn";
  then?: "echo" | "token" | "fail" | "panic" | "retry" | "discard" | "release";
  message: string;
  delay_ms?: number;
  pause_group?: boolean;
}

interface WorkflowNode {
  parallel?: WorkflowNode[];
  chain?: WorkflowNode[];
  id?: string;
  unique_key?: string;
}

/** The arguments of all commands. Each has only its own. */
type Command = Record<"call" | "queue" | "to" | "id" | "name" | "key" | "prefix" | "message", string> &
  Record<"kind" | "group" | "value" | "by", string> &
  Record<"n" | "target" | "priority" | "delay_ms" | "max_tasks" | "wait_ms" | "lease_ms", number> &
  Record<"max_concurrency" | "rate_limit" | "every_ms" | "concurrency" | "grace_ms" | "timeout_ms" | "ttl_ms", number> &
  Record<"payload" | "result", Data> & {
    as?: "json" | "bytes";
    revision?: string;
    all?: boolean;
    any_member?: boolean;
    abortable?: boolean;
    typed?: boolean;
    queues?: string[];
    steps: WorkflowNode[];
    exist_ok?: boolean;
    force?: boolean;
    labels?: string[];
    overridden?: boolean;
    by_kind?: boolean;
    tasks: { payload: Data; id?: string }[];
    action: "RUN" | "CANCEL" | "DELETE";
    state?: TaskState;
    status?: WorkflowStatus;
    scripts: Record<string, Script>;
  };

const store = process.env.DRIVER_TEST_HELPER
  ? new TestStore()
  : new Store({ deadlineMs: Number(process.env.DRIVER_DEADLINE_MS) });
const view = store.fromAnyMember();
const claimed = new Map<string, Task>();
const aborts = new Map<number, AbortController>();
const holds = new Map<string, () => void>();
const locks = new Map<string, () => Promise<void>>();
let worker: Worker | undefined;

function emit(event: string, fields: object): void {
  console.log(
    JSON.stringify({ event, ...fields }, (_, value: unknown) => (typeof value === "bigint" ? `${value}` : value)),
  );
}

function find<K, V>(map: Map<K, V>, key: K): V {
  const found = map.get(key);
  if (found === undefined) throw new Error(`the driver does not know ${String(key)}`);
  return found;
}

const signalOf = (n: number) => find(aborts.set(n, new AbortController()), n).signal;

// JSON with every digit of a large integer.
const { rawJSON } = JSON as JSON & { rawJSON: (text: string) => object };
const stringify = (value: unknown) =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === "bigint" ? rawJSON(`${one}`) : one));
const parse = (text: string): unknown =>
  JSON.parse(text, (_, one: unknown, { source = "" }: { source?: string } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(one) ? BigInt(source) : one,
  );

const fromData = (data: Data): unknown => ("json" in data ? parse(data.json) : Buffer.from(data.bytes, "base64"));

function toData(value: unknown): Data {
  if (value === undefined) return { bytes: "" };
  return value instanceof Uint8Array ? { bytes: Buffer.from(value).toString("base64") } : { json: stringify(value) };
}

function toTask(task: Task, as: Command["as"]): object {
  const payload = toData(as === "bytes" ? task.rawPayload : task.payload);
  return {
    id: task.id,
    state: task.state,
    lease_token: task.leaseToken,
    payload,
    error: task.error,
    children_failed: task.childrenFailed,
  };
}

function toGroup(group: Group): object {
  return { ...group, max_concurrency: group.settings.maxConcurrency ?? 0 };
}

function toSchedule({ queue, everyMs, paused }: Schedule): object {
  return { queue, every_ms: everyMs, paused };
}

/** Leaves out the arguments that the command lacks, because a filter rejects `undefined`. */
function given<T extends object>(filter: T): T {
  return Object.fromEntries(Object.entries(filter).filter(([, value]) => value !== undefined)) as T;
}

function toTransaction({ key, revision, value, queue, payload }: Command): [Effect[], WriteOptions] {
  const effects = [
    { put: key, value: parse(value) },
    { create: queue, payload: fromData(payload) },
  ];
  return [effects, { when: revision === undefined ? [] : [{ key, revision: BigInt(revision) }] }];
}

function toSteps(queue: string, { parallel, chain: parts, unique_key, ...options }: WorkflowNode): Steps {
  if (parallel) return chain(parallel.map((part) => toSteps(queue, part)));
  if (parts) return chain(...parts.map((part) => toSteps(queue, part)));
  return step(queue, options.id ?? "", { ...options, uniqueKey: unique_key });
}

function collect<T>(items: AsyncIterable<T>, pick: keyof T | ((item: T) => object)): Promise<unknown[]> {
  return Array.fromAsync(items, (item) => (typeof pick === "function" ? pick(item) : item[pick]));
}

async function follow(
  script: Script,
  task: Task,
  { signal, setProgress }: WorkerContext,
  as: Command["as"],
): Promise<unknown> {
  const finished = new Promise<void>((resolve) => holds.set(task.id, resolve));
  emit("started", toTask(task, as));
  if (script.progress) setProgress(script.progress);
  try {
    if (script.sleep_ms) await sleep(script.sleep_ms, undefined, { signal });
    if (script.block_ms) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, script.block_ms);
    if (script.hold === "stubborn") await finished;
    if (script.hold === "cancellable") {
      if (!signal.aborted) await Promise.race([finished, once(signal, "abort")]);
      signal.throwIfAborted();
    }
  } catch (error) {
    emit("cancelled", { id: task.id, timeout: (signal.reason as Error).name === "TimeoutError" || undefined });
    throw error;
  }
  switch (script.then ?? "echo") {
    case "echo":
      return as === "bytes" ? task.rawPayload : task.payload;
    case "token":
      return String(task.leaseToken);
    case "fail":
      throw new Error(script.message);
    case "panic":
      throw script.message as unknown;
    case "retry":
      throw new Failure(script.message, { retryAfterMs: script.delay_ms });
    case "discard":
      throw new Failure(script.message, { discard: true });
    case "release":
      throw new Release({ delayMs: script.delay_ms, pauseGroup: script.pause_group });
  }
}

const calls: Record<string, (command: Command) => unknown> = {
  create: ({ n, queue, payload, id, kind, priority, delay_ms, timeout_ms, abortable }) => {
    const signal = abortable ? signalOf(n) : undefined;
    return store.create(queue, fromData(payload), {
      id,
      kind,
      priority,
      delayMs: delay_ms,
      timeoutMs: timeout_ms,
      signal,
    });
  },
  abort: ({ target }) => find(aborts, target).abort(),
  create_many: async ({ queue, tasks }) => {
    try {
      return await store.createMany(
        queue,
        tasks.map(({ payload, id }) => ({ payload: fromData(payload), id })),
      );
    } catch (error) {
      if (!(error instanceof BatchError)) throw error;
      return (error as BatchError<Created>).results.map((one) =>
        one instanceof StoreError ? { error: one.reason } : one,
      );
    }
  },
  claim: async ({ queue, max_tasks, wait_ms, lease_ms, as }) => {
    const tasks = await store.claim(queue, { maxTasks: max_tasks, waitMs: wait_ms, leaseMs: lease_ms });
    for (const task of tasks) claimed.set(task.id, task);
    return tasks.map((task) => toTask(task, as));
  },
  extend: ({ id, lease_ms }) => store.extend(find(claimed, id), { leaseMs: lease_ms }),
  complete: ({ id, result }) => store.complete(find(claimed, id), fromData(result)),
  fail: ({ id, message }) => store.fail(find(claimed, id), message),
  release: ({ id }) => store.release(find(claimed, id)),
  get: async ({ queue, id, as }) => toTask(await store.get(queue, id), as),
  result: async ({ queue, id, as }) => {
    const result = await store.result(queue, id);
    return toData(as === "bytes" ? (await store.get(queue, id)).rawResult : result);
  },
  tasks: ({ queue, group }) => collect(store.tasks(queue, given({ group })), "id"),
  cancel: ({ id }) => store.cancel(id),
  run_now: ({ id }) => store.runNow(id),
  delete_task: ({ id }) => store.deleteTask(id),
  act: ({ action, queue, state, group, all }) =>
    store.act(action, queue, given({ states: state && [state], group, all })),

  queue: async ({ queue }) => {
    const { paused, settings } = await store.queue(queue);
    return { paused, max_concurrency: settings.maxConcurrency ?? 0 };
  },
  create_workflow: ({ queue, steps, exist_ok, group, labels }) =>
    store.createWorkflow(toSteps(queue, { chain: steps }), { existOk: exist_ok, group, labels }),
  child_results: ({ queue: name, kind, id }) => store.childResults(queue(name, { kind }), id),
  workflows: ({ state, status, group, labels }) =>
    collect(
      store.workflows(given({ states: state && [state], statuses: status && [status], group, labels })),
      (one) => ({
        ...one,
        failed_step: one.failedStep,
        failing_step: one.failingStep,
      }),
    ),
  workflow_status: ({ id }) => store.workflow(id).then((one) => [one.status, one.failingStep, one.failingError]),
  cancel_workflow: ({ id }) => store.cancelWorkflow(id),
  children: async ({ id }) => (await store.children(id)).map((task) => [task.id, task.result]),
  workflow: async ({ id }) => {
    const workflow = await store.workflow(id);
    return [workflow.id, workflow.state, workflow.steps.length];
  },
  act_on_workflow: ({ action, id, force }) => store.actOnWorkflow(action, id, { force }),
  set_group_rate: ({ queue, every_ms }) => store.setQueue(queue, { groupRateLimit: 1, groupRatePeriodMs: every_ms }),
  set_group: ({ queue, group, max_concurrency, rate_limit, every_ms }) =>
    store
      .setGroup(queue, group, { maxConcurrency: max_concurrency, rateLimit: rate_limit, ratePeriodMs: every_ms })
      .then(toGroup),
  pause_group: ({ queue, group, delay_ms }) => store.pauseGroup(queue, group, { durationMs: delay_ms }).then(toGroup),
  resume_group: ({ queue, group }) => store.resumeGroup(queue, group).then(toGroup),
  groups: ({ queue, overridden }) => collect(store.groups(queue, { overridden }), toGroup),
  set_queue: ({ queue, max_concurrency }) => store.setQueue(queue, { maxConcurrency: max_concurrency }),
  copy_settings: async ({ queue, to, rate_limit }) =>
    store.setQueue(to, { ...(await store.queue(queue)).settings, rateLimit: rate_limit }),
  stats: ({ queue }) => store.stats(queue),
  queues: () => collect(store.queues(), "queue"),
  namespaces: () =>
    collect(store.namespaces(), ({ namespace, memory }) => ({ namespace, memory_bytes: memory.usedBytes })),
  pause: ({ queue }) => store.pause(queue),
  resume: ({ queue }) => store.resume(queue),
  delete_queue: ({ queue }) => store.deleteQueue(queue),
  set_schedule: ({ name, queue, payload, every_ms }) =>
    store.setSchedule(name, queue, fromData(payload), { everyMs: every_ms }),
  schedule: ({ name }) => store.schedule(name).then(toSchedule),
  pause_schedule: ({ name }) => store.pauseSchedule(name).then(toSchedule),
  resume_schedule: ({ name }) => store.resumeSchedule(name).then(toSchedule),
  schedules: () => collect(store.schedules(), "name"),
  run_schedule: ({ name }) => store.runSchedule(name),
  delete_schedule: ({ name }) => store.deleteSchedule(name),

  record: async ({ n, key, any_member, abortable }) => {
    const record = await (any_member ? view : store).record(key, abortable ? { signal: signalOf(n) } : {});
    return record ? { value: stringify(record.json()), revision: record.revision } : null;
  },
  records: ({ prefix, any_member }) => collect((any_member ? view : store).records(prefix), "key"),
  put: ({ key, value, ttl_ms, any_member }) => (any_member ? view : store).put(key, parse(value), { ttlMs: ttl_ms }),
  delete: ({ key }) => store.delete(key),
  add: async ({ n, key, by, abortable }) =>
    String(await store.add(key, BigInt(by), abortable ? { signal: signalOf(n) } : {})),
  write: (command) => store.tryWrite(...toTransaction(command)),
  commit: (command) => store.write(...toTransaction(command)),
  lock: ({ key, lease_ms }) =>
    new Promise((resolve, reject) => {
      const released: Promise<void> = store.lock(
        key,
        ({ token, signal }) =>
          new Promise<void>((unlock) => {
            signal.addEventListener("abort", () => emit("lost", { key }));
            locks.set(key, () => (unlock(), released));
            resolve({ token });
          }),
        { leaseMs: lease_ms },
      );
      released.catch(reject);
    }),
  unlock: ({ key }) => find(locks, key)(),
  watch: async ({ prefix }) => {
    for await (const records of store.watch(prefix)) {
      const values = Array.from(records, ([key, record]) => [key, stringify(record.json())] as const);
      emit("records", { records: Object.fromEntries(values) });
    }
  },

  work: ({ queue: only, queues = [only], by_kind, concurrency, lease_ms, grace_ms, as, typed, scripts }) => {
    const byKind = new Map(Object.entries(scripts));
    const schema = typed ? z.object({ n: z.int() }) : undefined;
    worker = new Worker(store, { concurrency, leaseMs: lease_ms, graceMs: grace_ms });
    for (const name of queues) {
      for (const kind of by_kind ? byKind.keys() : [undefined]) {
        worker.handle(queue(name, { schema, kind }), (task, context) =>
          follow(find(byKind, kind ?? task.kind), task, context, as),
        );
      }
    }
    return store instanceof TestStore ? runAll(worker, store) : worker.run();
  },
  run_all: (command) => calls.work?.(command),
  health: () => ({ healthy: worker?.isHealthy ?? false }),
  finish: ({ id }) => find(holds, id)(),
};

async function respond(command: Command): Promise<void> {
  try {
    emit("response", { n: command.n, value: await find(new Map(Object.entries(calls)), command.call)(command) });
  } catch (error) {
    const reason = error instanceof StoreError ? error.reason : "";
    emit("response", { n: command.n, error: { reason, message: String(error) } });
  }
}

// `readline` would also split at U+2028 and U+2029, which JSON strings may contain.
let unread = "";
process.stdin.setEncoding("utf8").on("data", (chunk: string) => {
  const lines = (unread + chunk).split("\n");
  unread = lines.pop() ?? "";
  for (const line of lines) void respond(JSON.parse(line) as Command);
});
