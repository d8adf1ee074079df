import { JSON_TYPE } from "../protocol/codec.js";
import { isPlain } from "../protocol/json.js";
import type { NewTaskJson } from "../protocol/v1.js";
import { withStartTime, type TaskOptions } from "../task.js";

type Execute = (sql: string, values: string[]) => PromiseLike<unknown>;

/** An open PostgreSQL transaction: a client such as that of `pg`, or a function that runs a statement in it. */
export type SqlTransaction = { query: Execute } | Execute;

export interface OutboxOptions extends Omit<TaskOptions, "parent" | "waitsWith" | "held"> {
  /** `TABLE` or `SCHEMA.TABLE`. Defaults to `taskstore_outbox`. */
  table?: string;
}

/** Returns the statement that inserts a task's row, and its parameters. */
export function outboxInsert(queue: string, task: NewTaskJson, table = "taskstore_outbox"): Parameters<Execute> {
  if (!/^[a-z\d_]{1,63}(\.[a-z\d_]{1,63})?$/.test(table)) {
    throw new TypeError(`table must be TABLE or SCHEMA.TABLE, each 1 to 63 of a-z 0-9 _, got ${JSON.stringify(table)}`);
  }
  // Some drivers would encode a `json` parameter a second time.
  const sql = `INSERT INTO "${table.replace(".", '"."')}" (queue, task) VALUES ($1, $2::text::json)`;
  // The table's trigger does not know `delay_ms`.
  return [sql, [queue, JSON.stringify(readable({ ...withStartTime(task), delay_ms: undefined }))]];
}

/** Replaces a Base64 payload by its JSON, if the relay will then create the same task. */
function readable(task: NewTaskJson): object {
  const { payload = "", content_type, ...rest } = task;
  if (content_type !== JSON_TYPE) return task;
  const bytes = Buffer.from(payload, "base64");
  try {
    const json: unknown = JSON.parse(bytes.toString());
    // PostgreSQL's JSON operators reject `\u0000` and lone surrogates.
    const isSafe = json !== null && !bytes.includes("\\u") && bytes.equals(Buffer.from(JSON.stringify(json)));
    return isSafe && isPlain(json) ? { ...rest, json } : task;
  } catch {
    return task;
  }
}
