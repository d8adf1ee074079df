// A rolling update, in which some members do not serve this client's version of the API.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { Worker } from "../src/index.js";
import { TIMEOUT_MS, connection, newStore } from "./member.js";

const ADVICE = /the store is older than this client library and must be upgraded/;

const rejectVersion =
  (bound: string): RequestListener =>
  (_, response) => {
    const problem = { reason: "INVALID_FIELD", detail: `api_version ${bound}`, field: "api_version", bound };
    response.writeHead(400).end(JSON.stringify(problem));
  };

const outdated = rejectVersion("is not a parameter of this path");

const upgraded: RequestListener = (incoming, response) => {
  const { url = "", method, headers } = incoming;
  const forwarded = request(`http://${connection().endpoints}${url}`, { method, headers }, (served) => {
    served.pipe(response.writeHead(served.statusCode ?? 500, served.headers));
  });
  response.on("close", () => forwarded.destroy());
  incoming.pipe(forwarded.on("error", () => response.destroy()));
};

/** Returns the endpoint of a server that lasts as long as the test. */
async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a call fails on an outdated member, and the next call goes to another", async (t) => {
  const store = newStore({ endpoints: [await serve(t, outdated), connection().endpoints] });
  await assert.rejects(store.create("q", 1), { reason: "INVALID_FIELD", message: ADVICE });
  await store.create("q", 2);
  assert.equal((await store.stats("q")).createdTotal, 1);
});

test("a store that serves a later version is not called outdated", async (t) => {
  const store = newStore({ endpoints: await serve(t, rejectVersion("must be 3")) });
  await assert.rejects(store.stats("q"), { message: "INVALID_FIELD: api_version must be 3" });
});

test("an outdated member's rejection leaves a lost attempt in doubt", async (t) => {
  const lossy = await serve(t, (incoming) => incoming.socket.destroy());
  const store = newStore({ endpoints: [lossy, await serve(t, outdated)] });
  await assert.rejects(store.create("q", 1), { reason: "OUTCOME_UNKNOWN", message: ADVICE });
});

test("a result that an outdated member rejects is sent again", async (t) => {
  let settles = 0;
  const endpoints = await serve(t, (incoming, response) => {
    const isRejected = incoming.url?.includes(":settle") && settles++ === 0;
    (isRejected ? outdated : upgraded)(incoming, response);
  });
  const store = newStore({ endpoints });
  const { id } = await store.create("q", 1);
  const worker = new Worker(store, { leaseMs: TIMEOUT_MS }).handle("q", () => "done");
  const serving = worker.serve();
  try {
    assert.equal(await store.result("q", id, { signal: AbortSignal.timeout(TIMEOUT_MS) }), "done");
  } finally {
    await Promise.all([worker.stop(), serving]);
  }
  assert.equal(settles, 2);
});
