import { decode, integer, newId } from "../protocol/codec.js";
import * as v1 from "../protocol/v1.js";
import { defaultsOf, nameOf, type Destination } from "../queue.js";
import { decodeCreated, encodeTask, validated, withDefaults, type Created, type TaskOptions } from "../task.js";
import { path } from "../transport/transport.js";
import type { CallOptions } from "./base.js";
import { NamespaceCalls } from "./namespaces.js";

/** When a schedule ticks, and the options of the tasks that it creates. Give either `cron` or `everyMs`. */
export interface ScheduleOptions extends Omit<
  TaskOptions,
  "id" | "delayMs" | "notBeforeMs" | "expiresMs" | "parent" | "waitsWith" | "cleanup"
> {
  /** A cron expression, such as `30 2 * * *`. */
  cron?: string;
  /** The IANA time zone of `cron`. Defaults to UTC. */
  timeZone?: string;
  /** The interval between ticks, at least a second. */
  everyMs?: number;
  /** By default, an existing schedule keeps its state. */
  paused?: boolean;
}

/** A schedule, and the task that each tick creates. */
export interface Schedule extends Omit<v1.Schedule, "task"> {
  task: Omit<v1.NewTask, "payload"> & { payload: unknown };
}

/** The calls on cron and interval schedules. */
export class ScheduleCalls extends NamespaceCalls {
  /** Creates or replaces a schedule. This is idempotent, so you can call it at every startup. */
  async setSchedule<P, I = P>(
    name: string,
    queue: Destination<P, I>,
    payload: NoInfer<I>,
    { cron, timeZone, everyMs = 0, paused, signal, ...options }: ScheduleOptions & CallOptions,
  ): Promise<Schedule> {
    const defaults = { ...defaultsOf(queue), delayMs: undefined };
    const task = await validated(queue, encodeTask(queue, payload, withDefaults(defaults, options)));
    const body = {
      queue: nameOf(queue),
      cron,
      time_zone: timeZone,
      every_ms: integer("everyMs", everyMs),
      // Each tick gets its own id. Pass on an explicit one so that the store rejects it.
      task: { ...task.body, id: (options as TaskOptions).id },
      paused,
    };
    return decodeSchedule(await this.transport.send({ method: "PUT", path: path`/schedules/${name}`, body, signal }));
  }

  /** Returns a schedule. Throws `SCHEDULE_NOT_FOUND` if there is none. */
  async schedule(name: string, { signal }: CallOptions = {}): Promise<Schedule> {
    return decodeSchedule(await this.transport.send({ method: "GET", path: path`/schedules/${name}`, signal }));
  }

  /** Lists the schedules, sorted by name. */
  async *schedules(call: CallOptions = {}): AsyncGenerator<Schedule, void> {
    for await (const page of this.pages<{ schedules: v1.ScheduleJson[] }>("/schedules", {}, call)) {
      yield* page.schedules.map(decodeSchedule);
    }
  }

  /** Pauses a schedule. Ticks missed while it is paused are skipped. */
  async pauseSchedule(name: string, call: CallOptions = {}): Promise<Schedule> {
    return decodeSchedule(await this.post(path`/schedules/${name}:pause`, {}, call));
  }

  /** Resumes a paused schedule. */
  async resumeSchedule(name: string, call: CallOptions = {}): Promise<Schedule> {
    return decodeSchedule(await this.post(path`/schedules/${name}:resume`, {}, call));
  }

  /** Creates a schedule's task now, even if it is paused. The next tick is unaffected. */
  async runSchedule(name: string, call: CallOptions = {}): Promise<Created> {
    return decodeCreated(await this.post(path`/schedules/${name}:run`, { id: newId() }, call));
  }

  /** Deletes a schedule, if it exists. The tasks that it created remain. */
  async deleteSchedule(name: string, { signal }: CallOptions = {}): Promise<void> {
    await this.transport.send({ method: "DELETE", path: path`/schedules/${name}`, signal });
  }
}

function decodeSchedule(json: v1.ScheduleJson): Schedule {
  const { task, ...schedule } = v1.decodeSchedule(json);
  return { ...schedule, task: { ...task, payload: decode(task.payload, task.contentType) } };
}
