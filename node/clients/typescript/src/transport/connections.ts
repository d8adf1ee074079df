import net from "node:net";
import tls from "node:tls";
import { clearTimeout, performance, setImmediate, setTimeout } from "../clock.js";
import { END, parseResponse, type Response } from "./http1.js";
import { loadSecureContext, type Endpoint, type Settings } from "./settings.js";

/** Covers only TCP. A TLS handshake can take longer. */
const CONNECT_MS = 2_000;
const IDLE_MS = 5_000;
/** Idle connections kept per endpoint. */
const IDLE_MAX = 100;
/** Concurrent TLS handshakes per endpoint. Many would share a starved CPU, and all time out on every attempt. */
const HANDSHAKES_MAX = 4;

const readBuffer = Buffer.alloc(64 << 10);

/** An attempt that got no response. */
export interface NoResponse {
  /** Only a request that was `lost` may have taken effect. */
  readonly failure: "not sent" | "tls" | "lost";
  readonly text: string;
}

/** An attempt that has timed out, but is still open. */
export interface Overdue extends NoResponse {
  /** Set when it has ended. */
  received?: Response | NoResponse;
  readonly ended: Promise<void>;
  close(): void;
}

export type Received = Response | NoResponse | Overdue;

export interface Attempt {
  readonly endpoint: Endpoint;
  /** The whole request, with its headers. */
  readonly message: string;
  /** How long the connection may be silent. */
  readonly timeoutMs: number;
  /** When the whole call times out, on the clock of `performance.now()`. */
  readonly deadline: number;
  /** If it times out before this time, it stays open until then, as an `Overdue`. */
  readonly overdueEnd: number;
  readonly signal: AbortSignal | undefined;
}

/** The request that a connection carries. */
interface Exchange {
  readonly parser: ReturnType<typeof parseResponse>;
  readonly signal: AbortSignal | undefined;
  readonly abort: () => void;
  timer: NodeJS.Timeout;
  deadline: number;
  overdueEnd: number;
  resolve: (received: Received) => void;
}

/** A connection that carries one request at a time. It keeps the process alive only while it does. */
class Connection {
  readonly #socket: net.Socket;
  #state: "connecting" | "handshake" | "open" = "connecting";
  #idleSince = 0;
  #current?: Exchange;

  constructor({ host, port, tls: isTls }: Endpoint, settings: Settings) {
    const name = settings.serverName || host;
    // This bypasses the stream's buffering. The parser keeps chunks, so it gets copies.
    const callback = (bytes: number) => (this.#receive(Buffer.from(readBuffer.subarray(0, bytes))), true);
    const options = { host, port, onread: { buffer: readBuffer, callback } };
    this.#socket = isTls
      ? tls.connect({
          ...options,
          // Certificates rotate, so every connection reloads them.
          secureContext: loadSecureContext(settings),
          servername: net.isIP(name) ? undefined : name,
          checkServerIdentity: (_, certificate) => tls.checkServerIdentity(name, certificate),
          rejectUnauthorized: true,
          ALPNProtocols: ["http/1.1"],
        })
      : net.connect(options);
    const connecting = setTimeout(() => this.#onTimeout("connecting timed out"), CONNECT_MS).unref();
    this.#socket
      .setNoDelay()
      .unref()
      .once("connect", () => {
        this.#state = isTls ? "handshake" : "open";
        clearTimeout(connecting);
      })
      .once("secureConnect", () => (this.#state = "open"))
      .on("end", () => this.#receive(END))
      .on("error", (error) => this.#onError(error))
      .on("close", () => this.#fail("the connection closed"));
  }

  /** Calls back when the TLS handshake has succeeded, and when the connection closes. */
  afterHandshake(callback: () => void): void {
    this.#socket.once("secureConnect", callback).once("close", callback);
  }

  get isReusable(): boolean {
    return !this.#socket.destroyed && !this.#current && performance.now() - this.#idleSince < IDLE_MS;
  }

  send({ message, timeoutMs, deadline, overdueEnd, signal }: Attempt): Promise<Received> {
    this.#socket.write(message);
    return new Promise((resolve) => {
      const abort = () => this.#fail("the call was aborted");
      const timer = setTimeout(() => this.#onTimeout("the request timed out"), timeoutMs);
      const parser = parseResponse();
      parser.next();
      this.#current = { parser, signal, abort, timer, deadline, overdueEnd, resolve };
      signal?.addEventListener("abort", abort);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    const current = this.#current;
    if (!current) {
      this.close();
      return;
    }
    try {
      const step = current.parser.next(chunk);
      if (step.done) {
        if (!step.value.keepAlive) this.close();
        this.#end(step.value);
      } else if (performance.now() < current.deadline) current.timer.refresh();
      else this.#fail("the request timed out");
    } catch (error) {
      this.#fail((error as Error).message);
    }
  }

  /** If the event loop was blocked, the timer fires before the socket is read, so look once more. */
  #onTimeout(text: string): void {
    const [state, bytesRead] = [this.#state, this.#socket.bytesRead];
    setImmediate(() => {
      const current = this.#current;
      if (this.#state !== state || this.#socket.bytesRead !== bytesRead) current?.timer.refresh();
      else if (state === "open" && current && performance.now() < current.overdueEnd) this.#keepOpen(current, text);
      else this.#fail(text);
    });
  }

  #keepOpen(current: Exchange, text: string): void {
    const { resolve, overdueEnd } = current;
    current.timer = setTimeout(() => this.#onTimeout(text), overdueEnd - performance.now());
    [current.deadline, current.overdueEnd] = [overdueEnd, 0];
    const { promise: ended, resolve: resolveEnded } = Promise.withResolvers<undefined>();
    current.resolve = (received) => {
      overdue.received = received;
      resolveEnded(undefined);
    };
    const overdue: Overdue = { failure: "lost", text, ended, close: () => this.#fail(text) };
    resolve(overdue);
  }

  #onError({ code = "", message }: NodeJS.ErrnoException): void {
    // With TLS 1.3, a rejected client certificate shows only after the handshake, as an alert.
    const isAlert = /^ERR_SSL_.*ALERT_.*(CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR|ACCESS_DENIED)/.test(code);
    const isSystemError = /^E[A-Z]+$/.test(code) && code !== "EPROTO";
    if (isAlert || (this.#state === "handshake" && !isSystemError)) this.#fail(`TLS failed: ${message.trim()}`, "tls");
    else this.#fail(message || code);
  }

  #fail(text: string, failure: NoResponse["failure"] = this.#state === "open" ? "lost" : "not sent"): void {
    this.close();
    this.#end({ failure, text });
  }

  #end(received: Response | NoResponse): void {
    if (!this.#current) return;
    const { timer, signal, abort, resolve } = this.#current;
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
    this.#current = undefined;
    this.#idleSince = performance.now();
    resolve(received);
  }
}

/** Sends attempts over pooled connections. */
export class Connections {
  readonly #settings: Settings;
  readonly #idle = new Map<Endpoint, Connection[]>();
  readonly #handshakes = new Map<Connection, Endpoint>();
  /** The attempts that wait for a connection. */
  readonly #queued = new Map<Attempt, (received: Promise<Received>) => void>();
  #sweeper?: NodeJS.Timeout;

  constructor(settings: Settings) {
    this.#settings = settings;
  }

  send(attempt: Attempt): Promise<Received> {
    return this.#trySend(attempt) ?? this.#queue(attempt);
  }

  /** Closes the idle connections to one endpoint, or to all. */
  close(only?: Endpoint): void {
    for (const [endpoint, idle] of this.#idle) {
      if (!only || endpoint === only) for (const connection of idle.splice(0)) connection.close();
    }
  }

  /** Returns nothing if no connection is idle and none may be opened. */
  #trySend(attempt: Attempt): Promise<Received> | undefined {
    const { endpoint } = attempt;
    try {
      const connection = this.#take(endpoint) ?? this.#open(endpoint);
      return connection?.send(attempt).then((received) => {
        if (connection.isReusable) this.#keep(endpoint, connection);
        return received;
      });
    } catch (error) {
      // A certificate and its key may be halfway through a rotation.
      return Promise.resolve({ failure: "not sent", text: (error as Error).message });
    }
  }

  #queue(attempt: Attempt): Promise<Received> {
    return new Promise((resolve) => {
      const leave = (received: Promise<Received> | NoResponse) => {
        this.#queued.delete(attempt);
        clearTimeout(timer);
        attempt.signal?.removeEventListener("abort", giveUp);
        resolve(received);
      };
      const giveUp = () => leave({ failure: "not sent", text: "timed out waiting for other TLS handshakes" });
      const timer = setTimeout(giveUp, Math.min(CONNECT_MS, attempt.timeoutMs) / 2);
      attempt.signal?.addEventListener("abort", giveUp);
      this.#queued.set(attempt, leave);
    });
  }

  #sendQueued(endpoint: Endpoint): void {
    for (const [attempt, leave] of this.#queued) {
      if (attempt.endpoint !== endpoint) continue;
      const timeoutMs = Math.max(Math.min(attempt.timeoutMs, attempt.deadline - performance.now()), 1);
      const received = this.#trySend({ ...attempt, timeoutMs });
      if (!received) return;
      leave(received);
    }
  }

  #open(endpoint: Endpoint): Connection | undefined {
    if ([...this.#handshakes.values()].filter((other) => other === endpoint).length >= HANDSHAKES_MAX) return undefined;
    const connection = new Connection(endpoint, this.#settings);
    if (endpoint.tls) this.#handshakes.set(connection, endpoint);
    connection.afterHandshake(() => {
      if (this.#handshakes.delete(connection)) this.#sendQueued(endpoint);
    });
    return connection;
  }

  #take(endpoint: Endpoint): Connection | undefined {
    const idle = this.#idle.get(endpoint) ?? [];
    for (let connection; (connection = idle.pop());) {
      if (connection.isReusable) return connection;
      connection.close();
    }
    return undefined;
  }

  #keep(endpoint: Endpoint, connection: Connection): void {
    const idle = this.#idle.getOrInsert(endpoint, []);
    idle.push(connection);
    while (idle.length > IDLE_MAX || idle[0]?.isReusable === false) idle.shift()?.close();
    this.#sweeper ??= setTimeout(() => this.close(), IDLE_MS).unref();
    this.#sweeper.refresh();
    this.#sendQueued(endpoint);
  }
}
