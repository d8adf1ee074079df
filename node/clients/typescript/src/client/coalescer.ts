import { performance, setImmediate } from "../clock.js";
import { isMalformed } from "../errors.js";
import { batches, zip } from "../protocol/batches.js";
import type { Body, ItemJson } from "../protocol/codec.js";
import type { Request, Transport } from "../transport/transport.js";

export interface Call extends Request {
  readonly body: Body;
}

/** How calls of one kind share a request. */
export interface Batching<Result, Response> {
  readonly itemsMax: number;
  merge(bodies: Body[], path: string): Request;
  /** Returns what each call would have received alone. */
  split(response: Response, bodies: Body[]): ItemJson<{ result: Result }>[];
}

interface Waiting<Result> {
  size: number;
  call: Call;
  resolve: (result: Result) => void;
  reject: (error: unknown) => void;
  /** Set once it is repeated alone. */
  alone?: Promise<void>;
  /** The result from a batch that was overdue, in case the repeated call fails. */
  late?: Result;
}

/**
 * Sends concurrent calls with the same path in one request. Each still succeeds or fails on its own. A call joins only
 * a request that has not been sent, so reads stay linearizable.
 */
export class Coalescer<Result, Response> {
  #waiting = new Map<string, Waiting<Result>[]>();
  #inFlight = 0;

  constructor(
    private readonly transport: Transport,
    private readonly batching: Batching<Result, Response>,
  ) {}

  /** `size` is the bytes that count toward a batch's limit. */
  send(call: Call, size: number): Promise<Result> {
    // An abort or a long poll must not affect other callers.
    if (call.signal || call.waitMs) return this.transport.send(call);
    return new Promise((resolve, reject) => {
      if (this.#waiting.size === 0) {
        // Under load, wait for the calls of this whole turn of the event loop.
        if (this.#inFlight > 0) setImmediate(() => this.#flush());
        else void Promise.resolve().then(() => this.#flush());
      }
      this.#waiting.getOrInsert(call.path, []).push({ size, call, resolve, reject });
    });
  }

  #flush(): void {
    const all = this.#waiting;
    this.#waiting = new Map();
    for (const [path, waiting] of all) {
      if (waiting.length === 1) {
        for (const { call, resolve, reject } of waiting) this.#send<Result>(call).then(resolve, reject);
      } else {
        for (const batch of batches(waiting, this.batching.itemsMax)) void this.#sendBatch(path, batch);
      }
    }
  }

  async #sendBatch(path: string, batch: Waiting<Result>[]): Promise<void> {
    const history = { inDoubt: false };
    const deadline = performance.now() + this.transport.deadlineMs;
    // A rejected call is repeated alone, to get the error that it would have got without the others.
    const alone = (one: Waiting<Result>, inDoubt: boolean) =>
      (one.alone ??= this.#send<Result>({
        ...one.call,
        history: { inDoubt },
        deadlineMs: deadline - performance.now(),
      }).then(one.resolve, (error: unknown) => (one.late ? one.resolve(one.late) : one.reject(error))));
    const resend = () => Promise.all(batch.map((one) => alone(one, history.inDoubt)));
    const bodies = batch.map(({ call }) => call.body);
    const request = { ...this.batching.merge(bodies, path), history, resend };
    try {
      for (const [one, item] of zip(batch, this.batching.split(await this.#send(request), bodies))) {
        if (item.error) void alone(one, history.inDoubt || item.error.reason === "OUTCOME_UNKNOWN");
        else if (one.alone) one.late = item.result;
        else one.resolve(item.result);
      }
    } catch (error) {
      const maySucceedAlone = isMalformed(error) || request.isFastPath;
      for (const one of batch) {
        if (maySucceedAlone) void alone(one, history.inDoubt);
        else one.reject(error);
      }
    }
  }

  async #send<T>(request: Request): Promise<T> {
    this.#inFlight++;
    try {
      return await this.transport.send<T>(request);
    } finally {
      this.#inFlight--;
    }
  }
}
