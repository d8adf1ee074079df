// The parts that need no store.

import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { devNull, tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Store, Worker } from "../src/index.js";
import { decode, encode, newId } from "../src/protocol/codec.js";
import { END, parseResponse, type Response } from "../src/transport/http1.js";
import { resolveSettings } from "../src/transport/settings.js";
import { TokenFile } from "../src/transport/token.js";
import { Prefetch } from "../src/worker/prefetch.js";
import { QueueWeights } from "../src/worker/weights.js";

function parse(chunks: Buffer[]): Response {
  const parser = parseResponse();
  parser.next();
  for (const chunk of [...chunks, END]) {
    const step = parser.next(chunk);
    if (step.done) return step.value;
  }
  throw new Error("the parser wants more after the end");
}

test("a response is parsed wherever it is split", () => {
  for (const [text, keepAlive] of [
    ["HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n€10", true],
    ["HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 5\r\n\r\n€10", false],
    ["HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3;a=b\r\n€\r\n2\r\n10\r\n0\r\ntrailer: 1\r\n\r\n", true],
    ["HTTP/1.0 200 OK\r\n\r\n€10", false],
  ] as const) {
    const bytes = Buffer.from(text);
    for (let at = 1; at < bytes.length; at++) {
      const response = parse([bytes.subarray(0, at), bytes.subarray(at)]);
      assert.deepEqual([response.status, response.text, response.keepAlive], [200, "€10", keepAlive]);
    }
  }
});

test("a malformed, incomplete or huge response is an error", () => {
  for (const [text, error] of [
    ["SSH-2.0\r\n\r\n", /not HTTP/],
    ["HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n123", /closed before/],
    ["HTTP/1.1 200 OK\r\ncontent-length: -5\r\n\r\n", /invalid length/],
    ["HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n", /invalid length/],
    ["HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nxyz\r\n", /invalid length/],
    ["x".repeat(100_000), /too large/],
  ] as const) {
    assert.throws(() => parse([Buffer.from(text)]), error);
  }
});

test("values survive a round trip", () => {
  for (const value of [undefined, null, "", 0, "\ud800 \u{1f600}", { a: [1.5] }]) {
    assert.deepEqual(decode(Buffer.from(encode(value), "base64"), "application/problem+json; x=y"), value);
  }
  assert.equal(encode(new Uint8Array([0, 1, 2, 3]).subarray(1, 3)), "AQI=");
  const notUtf8 = Buffer.from([0x22, 0xff, 0x22]);
  assert.equal(decode(notUtf8, "application/json"), notUtf8);
});

test("an id is a UUIDv7 with the current time", () => {
  const [before, id, after] = [Date.now(), newId(), Date.now()];
  assert.match(id, /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
  const time = parseInt(id.slice(0, 13).replace("-", ""), 16);
  assert.ok(before <= time && time <= after);
});

test("endpoints get a default scheme and port", () => {
  const { endpoints } = resolveSettings({ endpoints: "demo, [::1]:80,https://demo.shop.svc:443/" });
  assert.deepEqual(
    endpoints.map(({ url, host }) => [url, host]),
    [
      ["http://demo:7400", "demo"],
      ["http://[::1]:80", "::1"],
      ["https://demo.shop.svc:443", "demo.shop.svc"],
    ],
  );
});

test("invalid settings are rejected at once", () => {
  for (const endpoints of ["", "demo:99999", "demo/path", "redis://demo", "a\r\nb"]) {
    assert.throws(() => new Store({ endpoints }), /must be host:port/);
  }
  assert.throws(() => new Store({ endpoints: "http://demo", caFile: "ca.crt" }), /does not use TLS/);
  assert.throws(() => new Store({ caFile: "missing.crt" }), /missing.crt/);
  assert.throws(() => new Store({ caFile: devNull }), /is empty/);
  assert.throws(() => new Store({ keyFile: "tls.key" }), /must be given together/);
  assert.throws(() => new Worker(new Store(), { concurrency: 0 }), /concurrency must be 1 to/);
  assert.throws(() => new Worker().handle("q", () => 1).handle("q", () => 2), /already has a handler/);
});

test("a token file may have a byte order mark and a Windows line ending", () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), "taskstore-"));
  const file = join(dir.path, "token");
  writeFileSync(file, "\ufeffsecret\r\n");
  const tokens = resolveSettings({ endpoints: "localhost" }).endpoints.map((one) => new TokenFile(file).tokenFor(one));
  assert.deepEqual(tokens, ["secret"]);
});

test("queues are served by weight, and an idle one builds up no credit", () => {
  const weights = new QueueWeights([
    { name: "a", weight: 3 },
    { name: "b", weight: 1 },
  ]);
  for (let claim = 0; claim < 100; claim++) weights.record(["b"]);
  const served = Array.from({ length: 400 }, () => {
    const first = weights.order().slice(0, 1);
    weights.record(first);
    return first[0];
  });
  assert.ok(Math.abs(served.filter((name) => name === "a").length - 300) <= 3);
});

test("only short tasks from a backlog are prefetched", () => {
  const capacityAfter = (tasks: number, overMs: number, isFull: boolean) => {
    const prefetch = new Prefetch();
    for (let task = 0; task < tasks; task++) prefetch.ended();
    prefetch.claimed(isFull, overMs - 1, overMs);
    return prefetch.capacity(1, 0);
  };
  assert.equal(capacityAfter(100, 10, true), 501);
  assert.equal(capacityAfter(100, 10, false), 1);
  assert.equal(capacityAfter(10, 10_000, true), 1);
});
