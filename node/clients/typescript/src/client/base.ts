import { consoleLogger, type Logger } from "../logger.js";
import type { Body } from "../protocol/codec.js";
import { LIST_PAGE_SIZE_MAX } from "../protocol/v1.js";
import { defaultsOf, nameOf, type QueueRef } from "../queue.js";
import { encodeTask, validated, withDefaults, type EncodedTask, type NewTask, type TaskOptions } from "../task.js";
import { resolveSettings, type ConnectionOptions } from "../transport/settings.js";
import { Transport, type Query } from "../transport/transport.js";
import { RecordSession } from "./record-session.js";

const DEADLINE_MS = 30_000;

export interface StoreOptions extends ConnectionOptions {
  /** How long a call is retried, in addition to its long-poll time. Defaults to 30 s. */
  deadlineMs?: number;
  /** Defaults to the console. */
  logger?: Logger;
  /**
   * Returns default options for each new task, such as its trace context. It runs in the caller's async context.
   * A typed queue's defaults override them, and a call's options override both.
   */
  onCreate?: (queue: string) => TaskOptions | undefined;
}

export interface CallOptions {
  /** Aborts the call. If it may have taken effect by then, the error has the reason `OUTCOME_UNKNOWN`. */
  signal?: AbortSignal;
}

export interface DeleteOptions extends CallOptions {
  /** Deletes the whole workflow of each step, even a running or stuck one, without its cleanup. */
  force?: boolean;
}

type Page<Items> = Items & { next_page_token: string };

/** The connection and the request helpers that all of a store's calls share. */
export class BaseClient {
  /** @internal */
  readonly transport: Transport;
  /** @internal */
  protected readonly recordSession: RecordSession;
  /** @internal */
  protected readonly isFromAnyMember: boolean;
  readonly #onCreate: StoreOptions["onCreate"];

  constructor(options?: StoreOptions);
  /** @internal */
  constructor(options: StoreOptions, viewOf: BaseClient); // eslint-disable-line @typescript-eslint/unified-signatures
  constructor(
    { deadlineMs = DEADLINE_MS, logger = consoleLogger, onCreate, ...connection }: StoreOptions = {},
    viewOf?: BaseClient,
  ) {
    if (!(deadlineMs > 0)) throw new RangeError(`deadlineMs must be greater than 0, got ${deadlineMs}`);
    this.transport = viewOf?.transport ?? new Transport(resolveSettings(connection), deadlineMs, logger);
    this.recordSession = viewOf?.recordSession ?? new RecordSession(this.transport);
    this.isFromAnyMember = viewOf !== undefined;
    this.#onCreate = viewOf ? viewOf.#onCreate : onCreate;
  }

  /** Closes the idle connections. This is optional: they do not keep the process alive, and later calls reconnect. */
  close(): void {
    this.transport.close();
  }

  /** @internal */
  protected async newTask(
    queue: QueueRef,
    payload: unknown,
    options: TaskOptions,
    defaultId?: string,
  ): Promise<EncodedTask> {
    const merged = withDefaults(this.#onCreate?.(nameOf(queue)), withDefaults(defaultsOf(queue), options));
    merged.id ||= defaultId;
    return await validated(queue, encodeTask(queue, payload, merged));
  }

  /** @internal */
  protected async newTasks(queue: QueueRef, tasks: Iterable<NewTask>): Promise<EncodedTask[]> {
    // All are encoded before this returns, so the caller can reuse its list.
    return Promise.all(Array.from(tasks, async ({ payload, ...options }) => this.newTask(queue, payload, options)));
  }

  /** @internal */
  protected post<T>(path: string, body: Body, { signal }: CallOptions): Promise<T> {
    return this.transport.send({ method: "POST", path, body, signal });
  }

  /** @internal */
  protected async *pages<Items>(path: string, query: Query, { signal }: CallOptions): AsyncGenerator<Page<Items>> {
    // Small pages come first, for a caller that stops early.
    for (let size = 100, token: string | undefined; ; size = Math.min(4 * size, LIST_PAGE_SIZE_MAX)) {
      const page = await this.transport.send<Page<Items>>({
        method: "GET",
        path,
        query: { ...query, page_size: size, page_token: token },
        signal,
      });
      yield page;
      if (!(token = page.next_page_token)) return;
    }
  }
}
