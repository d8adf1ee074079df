import { setTimeout as sleep } from "node:timers/promises";
import { StoreError } from "../errors.js";
import type { Logger } from "../logger.js";
import type { Body } from "../protocol/codec.js";
import { Connections } from "./connections.js";
import { Backoff, afterDoubt, classify } from "./retry.js";
import type { Endpoint, Settings } from "./settings.js";
import { TokenFile } from "./token.js";

/** The cluster's epoch. A member from an earlier one rejects the request instead of serving stale data. */
const INCARNATION_HEADER = "taskstore-incarnation";
/** Timeout of one attempt before failing over. Capped at half of the deadline. */
const ATTEMPT_MS = 5_000;
/** The store closes the connection without a response if a request is larger. */
const REQUEST_BYTES_MAX = 8 << 20;
/** A request that is still failing after this long logs one warning. */
const WARN_AFTER_MS = 1_000;

export type Query = Record<string, string | number | boolean | undefined>;

export interface Request {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** Relative to the namespace. */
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
  /** Shared by requests that repeat the same change. */
  readonly history?: History;
}

export interface History {
  /** Whether an attempt may have taken effect without a response. */
  inDoubt: boolean;
}

/** Sends requests to the current member, retries them, and fails over to the next member. */
export class Transport {
  readonly #connections: Connections;
  readonly #token: TokenFile;
  readonly #base: string;
  #current = 0;

  constructor(
    readonly settings: Settings,
    readonly deadlineMs: number,
    readonly logger: Logger,
    /** The highest incarnation seen, in memory that a worker's thread shares. */
    readonly incarnation: Uint32Array = new Uint32Array(new SharedArrayBuffer(4)),
  ) {
    this.#connections = new Connections(settings);
    this.#token = new TokenFile(settings.tokenFile);
    this.#base = path`/v1/namespaces/${settings.namespace}`;
  }

  /** Retries a request until it succeeds or its deadline passes. If `parse` throws, the attempt counts as failed. */
  async send<T>(request: Request, parse = JSON.parse as (text: string) => T): Promise<T> {
    const history = request.history ?? { inDoubt: false };
    try {
      return await this.#retry(request, parse, history);
    } catch (error) {
      const cause: unknown = request.signal?.aborted ? request.signal.reason : error;
      throw history.inDoubt ? afterDoubt(cause) : cause;
    }
  }

  close(): void {
    this.#connections.close();
  }

  async #retry<T>(request: Request, parse: (text: string) => T, history: History): Promise<T> {
    const { signal, waitMs = 0 } = request;
    const { endpoints } = this.settings;
    const start = performance.now();
    const deadlineMs = Math.min(this.deadlineMs, request.deadlineMs ?? Infinity);
    const deadline = start + deadlineMs + waitMs;
    const backoff = new Backoff(endpoints.length);
    const tlsFailures = new Set<Endpoint>();
    let [hasWarned, hasReloadedToken] = [false, false];
    for (let now = start; ; now = performance.now()) {
      signal?.throwIfAborted();
      const index = this.#current;
      const endpoint = endpoints[index];
      if (!endpoint) throw new Error("there are no endpoints");
      // A retry long-polls only for the remaining time.
      const waitLeftMs = Math.max(Math.round(start + waitMs - now), 0);
      const timeoutMs = Math.max(Math.min(deadline - now, Math.min(ATTEMPT_MS, deadlineMs / 2) + waitLeftMs), 1);
      const message = this.#encode(request, endpoint, waitLeftMs);
      const received = await this.#connections.send({ endpoint, message, timeoutMs, deadline, signal });
      if ("status" in received && received.status < 300) {
        try {
          const parsed = parse(received.text);
          this.#raiseIncarnation(Number(received.headers.get(INCARNATION_HEADER)) >>> 0);
          return parsed;
        } catch {
          // Not a member's response, which `classify` reports.
        }
      }
      const failed = classify(endpoint.url, received);
      history.inDoubt ||= failed.mayHaveApplied && request.method !== "GET" && !request.readOnly;
      signal?.throwIfAborted();
      if (failed.error.reason === "TOKEN_EXPIRED" && !hasReloadedToken) {
        hasReloadedToken = true;
        this.#token.invalidate();
        continue;
      }
      if (failed.next === "final") throw failed.error;
      if (failed.next === "tls") tlsFailures.add(endpoint);
      if (failed.next !== "retry") {
        // A new connection lets a Service choose another member.
        if ("status" in received) this.#connections.close(endpoint);
        // A concurrent request may have failed over already.
        if (this.#current === index) this.#current = (index + 1) % endpoints.length;
      }
      const pauseMs = backoff.after(failed, Math.random());
      now = performance.now();
      if (tlsFailures.size === endpoints.length || now + pauseMs >= deadline) throw failed.error;
      if (now - start > WARN_AFTER_MS && !hasWarned) {
        hasWarned = true;
        this.logger.warn(`${failed.error.message}; retrying for ${Math.ceil((deadline - now) / 1_000)} s`);
      }
      if (pauseMs > 0) await sleep(pauseMs, undefined, { signal });
    }
  }

  #raiseIncarnation(seen: number): void {
    for (let known; seen > (known = Atomics.load(this.incarnation, 0));) {
      Atomics.compareExchange(this.incarnation, 0, known, seen);
    }
  }

  #encode({ method, path, body, query, waitMs }: Request, endpoint: Endpoint, waitLeftMs: number): string {
    const wait = waitMs ? { wait_ms: waitLeftMs } : undefined;
    const content = body ? JSON.stringify(wait ? { ...body, ...wait } : body) : "";
    const length = Buffer.byteLength(content);
    if (length > REQUEST_BYTES_MAX) {
      throw new StoreError("TOO_LARGE", `the request has ${length} bytes, but the limit is ${REQUEST_BYTES_MAX}`);
    }
    const target = this.#base + path + (body ? "" : encodeQuery({ ...query, ...wait }));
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
  return String.raw(parts, ...names.map(encodeURIComponent));
}

function encodeQuery(query: Query): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined || value === "" ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}
