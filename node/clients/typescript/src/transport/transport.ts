import { performance, sleep } from "../clock.js";
import { StoreError, isVersionMismatch } from "../errors.js";
import type { Logger } from "../logger.js";
import { newId, type Body } from "../protocol/codec.js";
import { Connections, type Overdue, type Received } from "./connections.js";
import { finalResponse, foundTask, keepNewTasks } from "./overdue.js";
import { Backoff, afterDoubt, classify, isInconclusive } from "./retry.js";
import type { Endpoint, Settings } from "./settings.js";
import { Lanes, endsWait, type Lane, type Polled } from "./slots.js";
import { TokenFile } from "./token.js";

export const NAMESPACES_PATH = "/v1/namespaces";
/** A store that has other field names rejects this before it acts. */
const VERSION_QUERY = "?api_version=2";
/** The cluster's epoch. A member from an earlier one rejects the request instead of serving stale data. */
const INCARNATION_HEADER = "taskstore-incarnation";
/** Timeout of one attempt before failing over. Capped at half of the deadline. */
const ATTEMPT_MS = 5_000;
/** When a small request is resent. By then a frozen leader has a successor. */
const SHORT_ATTEMPT_MS = 2_000;
/** How long there are no short attempts after a late response. */
const SLOW_STORE_MS = 60_000;
/** Minimum interval between moves away from an unhealthy member, since all may be unhealthy. */
const MOVE_INTERVAL_MS = 5_000;
const SMALL_REQUEST_BYTES = 64 << 10;
/** The calls that need only one commit or lookup. Bulk actions and searches can take seconds. */
const SMALL_POST = /(\/tasks|:(batch|claim|extend|complete|fail|release|settle|write|get))$/;
const TASK_PATH = /^\/tasks\/[^/]+$/;
/** The store closes the connection without a response if a request is larger. */
const REQUEST_BYTES_MAX = 8 << 20;
/** A request that is still failing after this long logs one warning. */
const WARN_AFTER_MS = 1_000;

/** Parameters that are `undefined` are not sent, `null` is sent as empty, and a list is joined with commas. */
export type Query = Record<string, unknown>;

export interface Request {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Relative to the namespace, unless it is `NAMESPACES_PATH`. */
  readonly path: string;
  readonly body?: Body;
  readonly query?: Query;
  /** Long-poll time. */
  readonly waitMs?: number;
  /** Shortens the transport's deadline. */
  readonly deadlineMs?: number;
  readonly signal?: AbortSignal;
  /** Marks a POST that changes nothing. */
  readonly readOnly?: boolean;
  /** Makes one attempt, whose failure causes no failover and no warning. */
  readonly once?: boolean;
  /** Makes one attempt, within half of the deadline. After a failure, the next request goes to another member. */
  readonly isFastPath?: boolean;
  /** Resends the calls of an overdue fast path, which waits for its late response until they have ended. */
  readonly resend?: () => Promise<unknown>;
  /** Shared by requests that repeat the same change. */
  readonly history?: History;
}

export interface History {
  /** Whether an attempt may have taken effect without a response. */
  inDoubt: boolean;
}

/** What a call waits for. Times are on the clock of `performance.now()`. */
interface Wait {
  end: number;
  /** Until when a long poll queues for a slot. */
  queueEnd: number;
  /** The attempts that are kept open, newest first. */
  overdue: Overdue[] | undefined;
}

interface Parsed<T> {
  readonly response: T;
  /** Whether its long poll was cut short. */
  isCutShort: boolean;
}

/** Sends requests to the current member, retries them, and fails over to the next member. */
export class Transport {
  readonly #connections: Connections;
  readonly #lanes = new Lanes();
  readonly #token: TokenFile;
  readonly #base: string;
  #current = 0;
  #slowUntil = 0;
  #nextMove = 0;

  constructor(
    readonly settings: Settings,
    readonly deadlineMs: number,
    readonly logger: Logger,
    /** The highest incarnation seen, in memory that a worker's thread shares. */
    readonly incarnation: Uint32Array = new Uint32Array(new SharedArrayBuffer(4)),
  ) {
    this.#connections = new Connections(settings);
    this.#token = new TokenFile(settings.tokenFile);
    this.#base = NAMESPACES_PATH + path`/${settings.namespace}`;
  }

  /** Retries a request until it succeeds or its deadline passes. If `parse` throws, the attempt counts as failed. */
  async send<T>(request: Request, parse = JSON.parse as (text: string) => T): Promise<T> {
    const history = request.history ?? { inDoubt: false };
    // The first poll does not queue, so that a wait for something that is ready returns at once.
    const wait: Wait = { end: performance.now() + (request.waitMs ?? 0), queueEnd: 0, overdue: undefined };
    try {
      for (; ; wait.queueEnd = wait.end) {
        const { response, isCutShort } = await this.#retry(request, parse, history, wait);
        if (wait.overdue) return await this.#withNewTasks(response, wait.overdue, parse);
        if (!isCutShort) return response;
        if (endsWait(response as Polled)) {
          if (request.body) return response;
          // The short poll left out the task's payload and result.
          wait.end = performance.now();
        } else if (this.#lanes.of(request) === this.#lanes.transactions) {
          // The store remembers that the transaction with this id did not commit.
          request = { ...request, body: { ...request.body, request_id: newId() } };
          history.inDoubt = false;
        }
      }
    } catch (error) {
      let cause: unknown = request.signal?.aborted ? request.signal.reason : error;
      if (wait.overdue) {
        const late = await this.#lateOutcome(request, wait.overdue, parse, cause);
        if ("response" in late) return await this.#withNewTasks(late.response, wait.overdue, parse);
        cause = late.error;
      }
      throw history.inDoubt ? afterDoubt(cause) : cause;
    } finally {
      if (wait.overdue?.some(finalResponse)) this.#slowUntil = performance.now() + SLOW_STORE_MS;
      wait.overdue?.forEach((attempt) => attempt.close());
    }
  }

  close(): void {
    this.#connections.close();
  }

  /** Returns the outcome of a call whose retries have ended with `error`. */
  async #lateOutcome<T>(
    request: Request,
    overdue: Overdue[],
    parse: (text: string) => T,
    error: unknown,
  ): Promise<{ response: T } | { error: unknown }> {
    if (isInconclusive(error)) {
      // Waiting for all of them keeps a resend from overtaking the next call.
      const ended = Promise.all(overdue.map((attempt) => attempt.ended));
      await (request.isFastPath && request.resend ? Promise.race([ended, request.resend()]) : ended);
    }
    for (const received of overdue.map(finalResponse)) {
      const accepted = this.#accept(received, parse);
      if (accepted) return accepted;
      if (received && isInconclusive(error)) error = classify("", received).error;
    }
    return { error };
  }

  async #withNewTasks<T>(response: T, overdue: Overdue[], parse: (text: string) => T): Promise<T> {
    for (const attempt of overdue) {
      if (!foundTask(response)) break;
      await attempt.ended;
      const late = this.#accept(attempt.received, parse);
      if (late) keepNewTasks(response, late.response);
    }
    return response;
  }

  /** Parses a member's successful response. */
  #accept<T>(received: Received | undefined, parse: (text: string) => T): Parsed<T> | undefined {
    if (!received || "failure" in received || received.status >= 300) return undefined;
    try {
      const response = parse(received.text);
      this.#raiseIncarnation(Number(received.headers.get(INCARNATION_HEADER)) >>> 0);
      return { response, isCutShort: false };
    } catch {
      // Not a member's response, which `classify` reports.
      return undefined;
    }
  }

  /** Takes a slot for an attempt, unless none is free before the deadline. */
  async #acquire(request: Request, wait: Wait, deadline: number): Promise<{ lane: Lane; pollMsMax: number } | null> {
    let lane = this.#lanes.of(request);
    if (request.waitMs) {
      const isGranted = performance.now() < wait.end && (await lane.acquire(wait.queueEnd, request.signal));
      if (isGranted) return { lane, pollMsMax: lane.pollMsMax };
      lane = this.#lanes.probes;
    }
    return (await lane.acquire(deadline, request.signal)) ? { lane, pollMsMax: 0 } : null;
  }

  async #retry<T>(request: Request, parse: (text: string) => T, history: History, wait: Wait): Promise<Parsed<T>> {
    const { signal } = request;
    const { endpoints } = this.settings;
    const start = performance.now();
    const deadlineMs = Math.min(this.deadlineMs / (request.isFastPath ? 2 : 1), request.deadlineMs ?? Infinity);
    const deadline = wait.end + deadlineMs;
    const backoff = new Backoff(endpoints.length);
    const tlsFailures = new Set<Endpoint>();
    let [hasWarned, hasReloadedToken] = [false, false];
    // Behind one address, the second attempt can reach the same member.
    let shortAttempts = (endpoints.length === 1 ? 2 : 1) - Number(history.inDoubt);
    for (let lastError: StoreError | undefined; ; shortAttempts--) {
      const slot = await this.#acquire(request, wait, deadline);
      if (!slot) throw lastError ?? new StoreError("QUOTA", "timed out waiting for a free connection");
      let now = performance.now();
      const endpoint = endpoints[this.#current];
      // A retry long-polls only for the remaining time.
      const waitLeftMs = Math.max(Math.round(wait.end - now), 0);
      const pollMs = Math.min(waitLeftMs, slot.pollMsMax);
      const isShortened = pollMs < waitLeftMs;
      let message, received;
      try {
        signal?.throwIfAborted();
        if (!endpoint) throw new Error("there are no endpoints");
        message = this.#encode(request, endpoint, pollMs, isShortened);
        const isSmall = isSmallRequest(request, message);
        const attemptMs = isSmall && shortAttempts > 0 && now >= this.#slowUntil ? SHORT_ATTEMPT_MS : ATTEMPT_MS;
        // The calls of a batch have later deadlines than the batch.
        const overdueEnd = isSmall ? Math.min(now + ATTEMPT_MS, request.isFastPath ? Infinity : deadline) : 0;
        const timeoutMs = Math.max(Math.min(deadline - now, Math.min(attemptMs, deadlineMs / 2) + pollMs), 1);
        received = await this.#connections.send({ endpoint, message, timeoutMs, deadline, overdueEnd, signal });
      } finally {
        slot.lane.release();
      }
      const accepted = this.#accept(received, parse);
      if (accepted) {
        if ((accepted.response as { member_unhealthy?: boolean } | null)?.member_unhealthy) this.#leave(endpoint);
        // The store rejects a transaction early if waiting cannot help.
        const isEarly = slot.lane === this.#lanes.transactions && performance.now() - now < pollMs / 2;
        accepted.isCutShort = isShortened && !isEarly;
        return accepted;
      }
      if ("ended" in received) (wait.overdue ??= []).unshift(received);
      const failed = classify(endpoint.url, received);
      lastError = failed.error;
      history.inDoubt ||= failed.mayHaveApplied && request.method !== "GET" && !request.readOnly;
      signal?.throwIfAborted();
      if (request.once) throw failed.error;
      if (failed.error.reason === "TOKEN_EXPIRED" && !hasReloadedToken) {
        hasReloadedToken = true;
        this.#token.invalidate();
        continue;
      }
      // During a rolling update, the next call may reach a member of the right version.
      if (isVersionMismatch(failed.error)) this.#reconnect(endpoint);
      if (failed.next === "final") throw failed.error;
      if (failed.next === "tls") tlsFailures.add(endpoint);
      if (failed.next !== "retry") {
        if ("status" in received) this.#reconnect(endpoint);
        else this.#failOver(endpoint);
      }
      if (request.isFastPath || wait.overdue?.some(finalResponse)) throw failed.error;
      const pauseMs = backoff.after(failed, Buffer.byteLength(message), Math.random());
      now = performance.now();
      if (tlsFailures.size === endpoints.length || now + pauseMs >= deadline) throw failed.error;
      if (now - start > WARN_AFTER_MS && !hasWarned) {
        hasWarned = true;
        this.logger.warn(`${failed.error.message}; retrying for ${Math.ceil((deadline - now) / 1_000)} s`);
      }
      if (pauseMs > 0) await sleep(pauseMs, undefined, { signal });
    }
  }

  /** Moves to the next member, unless a concurrent request already has. */
  #failOver(from: Endpoint): void {
    const { endpoints } = this.settings;
    if (endpoints[this.#current] === from) this.#current = (this.#current + 1) % endpoints.length;
  }

  /** Fails over with a new connection, which lets a Service choose another member. */
  #reconnect(from: Endpoint): void {
    this.#connections.close(from);
    this.#failOver(from);
  }

  /** Moves away from a member that a follower read has found unhealthy. */
  #leave(endpoint: Endpoint): void {
    if (performance.now() < this.#nextMove) return;
    this.#nextMove = performance.now() + MOVE_INTERVAL_MS;
    this.#reconnect(endpoint);
  }

  #raiseIncarnation(seen: number): void {
    for (let known; seen > (known = Atomics.load(this.incarnation, 0));) {
      Atomics.compareExchange(this.incarnation, 0, known, seen);
    }
  }

  #encode(request: Request, endpoint: Endpoint, pollMs: number, isShortened: boolean): string {
    const { method, path, body, query, waitMs } = request;
    const wait = waitMs ? { wait_ms: pollMs } : undefined;
    // Frequent polls of a task must not each fetch its payload.
    const view = isShortened ? { view: "BASIC" } : undefined;
    const content = body ? JSON.stringify(wait ? { ...body, ...wait } : body) : "";
    const length = Buffer.byteLength(content);
    if (length > REQUEST_BYTES_MAX) {
      throw new StoreError("TOO_LARGE", `the request has ${length} bytes, but the limit is ${REQUEST_BYTES_MAX}`);
    }
    const base = path === NAMESPACES_PATH ? "" : this.#base;
    const target = base + path + VERSION_QUERY + (body ? "" : encodeQuery({ ...query, ...wait, ...view }));
    const token = this.#token.tokenFor(endpoint);
    const incarnation = Atomics.load(this.incarnation, 0);
    return (
      `${method} ${target} HTTP/1.1\r\nhost: ${endpoint.authority}\r\n` +
      (token ? `authorization: Bearer ${token}\r\n` : "") +
      (incarnation ? `${INCARNATION_HEADER}: ${incarnation}\r\n` : "") +
      (body ? `content-type: application/json\r\ncontent-length: ${length}\r\n` : "") +
      `\r\n${content}`
    );
  }
}

/** Builds a path, and percent-encodes the names and ids in it. */
export function path(parts: TemplateStringsArray, ...names: string[]): string {
  if (!names.every(Boolean)) throw new TypeError("a name, id or key must not be empty");
  return parts.reduce((built, part, at) => built + encodeURIComponent(names[at - 1] ?? "") + part);
}

/** Encodes the parameters that follow the first. */
function encodeQuery(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return given.map(([name, value]) => `&${name}=${encodeURIComponent([value].join())}`).join("");
}

/** Whether it is a small write or a single read, which a healthy store serves at once. */
function isSmallRequest({ method, path, waitMs }: Request, message: string): boolean {
  if (waitMs || message.length >= SMALL_REQUEST_BYTES) return false;
  return method === "GET" ? TASK_PATH.test(path) : method === "POST" && SMALL_POST.test(path);
}
