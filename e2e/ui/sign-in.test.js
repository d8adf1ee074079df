// Signs in through real proxies and `oidc-provider`, and tests what the store accepts and shows.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const https = require("node:https");
const path = require("node:path");
const { buffer } = require("node:stream/consumers");
const { before, test } = require("node:test");
const { ISSUER, newKey, signToken, startProvider } = require("./identity-provider.js");
const { APP_TOKEN, PREFIX_PROXY, PROXY, cleanups, file, listen, tls, until } = require("./sign-in-support.js");
const { auditLog, openssl, startStoreBehindProxies, writeAccessFile } = require("./sign-in-support.js");
const { ADDRESS, STORE, launchBrowser, startStore } = require("./support.js");

const OTHER_SITE = `https://${ADDRESS}:4181`;
const NAMESPACE = "/v1/namespaces/shop-eu";
const SECRET = "classified";
// As text, and in Base64 after the quote of a JSON string.
const LEAK = new RegExp(`${SECRET}|${btoa(`"${SECRET}`).slice(0, 12)}`);

const key = newKey();
let browser, stopProvider;

async function call(token, method, route, body, headers) {
  const options = { method, body: JSON.stringify(body), headers: { Authorization: `Bearer ${token}`, ...headers } };
  const response = await fetch(STORE + (route.startsWith("/") ? route : `${NAMESPACE}/${route}`), options);
  return { status: response.status, text: await response.text() };
}

async function asApp(method, route, body) {
  const { status, text } = await call(APP_TOKEN, method, route, body);
  assert.ok(status < 300, text);
  return JSON.parse(text);
}

const stats = (token) => call(token, "GET", "queues/mail/stats");
const sqs = (token, action, body) =>
  call(token, "POST", "/shop-eu", body, {
    "X-Amz-Target": `AmazonSQS.${action}`,
    "Content-Type": "application/x-amz-json-1.0",
  });

// Puts the secret wherever users can put data.
async function seed() {
  const outcomes = { done: "complete", failed: "fail", retried: "fail", running: undefined };
  for (const [id, verb] of Object.entries(outcomes)) {
    const trace = { traceparent: `00-${"1".repeat(32)}-${"1".repeat(16)}-01`, tracestate: `a=${SECRET}` };
    const parent = id === "failed" ? "last" : undefined;
    const effects = [{ create: { queue: "mail", task: { id, json: SECRET, group: "tenant", parent, ...trace } } }];
    if (parent) effects.unshift({ create: { queue: "other", task: { id: parent, needs_success: true } } });
    await asApp("POST", "records:write", { effects });
    const [{ lease_token }] = (await asApp("POST", "queues/mail/tasks:claim", { lease_ms: 900_000 })).tasks;
    await asApp("POST", `tasks/${id}:extend`, { lease_token, progress: SECRET });
    const outcome = verb === "fail" ? { error: SECRET, discard: true } : { json: SECRET };
    if (verb) await asApp("POST", `tasks/${id}:${verb}`, { lease_token, ...outcome });
  }
  await asApp("POST", "queues/mail/tasks", { id: "waiting", json: SECRET });
  await asApp("PUT", "schedules/daily", { queue: "mail", every_ms: 86_400_000, paused: true, task: { json: SECRET } });
  await asApp("PUT", "records/note", SECRET);
}

before(async () => {
  stopProvider = await startProvider(tls, key);
  cleanups.push(() => stopProvider());
  await startStoreBehindProxies(ISSUER);
  await seed();
  await until("the store has the keys", async () => (await stats(signToken(key, "support"))).status === 200);
  browser = await launchBrowser();
  cleanups.push(() => browser.close());
});

async function signIn(t, account, view) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  t.after(() => page.close());
  await page.goto(PROXY);
  await page.locator("[name=login]").fill(account);
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByRole("banner").getByText(`${account}@example.com`).waitFor();
  await page.goto(`${PROXY}/ui/#/${view}`);
  return page;
}

test("on-call retries a task and is in the audit log, and no other site can use the session", async (t) => {
  const page = await signIn(t, "on-call", "tasks/shop-eu/retried");
  await page.getByText(`"${SECRET}"`).waitFor();
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await page.getByText("Waiting for a worker.").waitFor();
  const { caller, result, request } = auditLog().find((line) => line.action === "act");
  assert.deepEqual([caller, result, JSON.parse(request).ids], ["user on-call@example.com", "OK", ["retried"]]);

  // Another port is the same site for cookies, like a subdomain, so only the store can stop this.
  const action = `${PROXY}${NAMESPACE}/tasks/retried:cancel`;
  const form = `<!doctype html><form method="post" action="${action}"><button>Send</button></form>`;
  await listen(
    https.createServer(tls, (_, response) => response.end(form)),
    OTHER_SITE,
  );
  await page.goto(OTHER_SITE);
  const [response] = await Promise.all([page.waitForResponse(action), page.getByRole("button").click()]);
  assert.equal((await response.json()).reason, "OTHER_SITE");
  assert.equal((await asApp("GET", "tasks/retried")).state, "AVAILABLE");
});

test("support sees counts and no payload in the UI, and signs in again when the session ends", async (t) => {
  const page = await signIn(t, "support", "");
  for (const [view, text] of [
    ["", "mail"],
    ["workflows/shop-eu", "[redacted]"],
    ["queues/shop-eu/mail", "All 5"],
    ["tasks/shop-eu/last", "Stopped: an earlier step"],
    ["tasks/shop-eu/failed", "hidden without the Read permission"],
  ]) {
    await page.goto(`${PROXY}/ui/#/${view}`);
    await page.locator("#view").getByText(text).first().waitFor();
    await page.locator(".loading").waitFor({ state: "hidden" });
    assert.equal(await page.locator("#error").textContent(), "", view);
    assert.doesNotMatch(await page.content(), LEAK, view);
    if (process.env.SCREENSHOTS)
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/monitor-${path.basename(view)}.png` });
  }
  assert.equal(await page.getByRole("button", { name: /^(Retry|Rerun|Delete)/ }).count(), 0);

  const url = page.url();
  await page.context().clearCookies({ name: /^_oauth2_proxy/ });
  await Promise.all([page.waitForEvent("load"), page.getByRole("link", { name: "Sign in again" }).click()]);
  await page.getByText("hidden without the Read permission").waitFor();
  assert.equal(page.url(), url);
});

// oauth2-proxy redirects to the normalized path, and nginx with a prefix passes it on silently.
for (const [proxy, namespace] of [
  [PROXY, "redirected"],
  [PREFIX_PROXY, "rewritten"],
])
  test(`the UI acts on the right task and record if paths are ${namespace}`, async (t) => {
    const page = await signIn(t, "on-call", "");
    const app = (method, route, body) => asApp(method, `/v1/namespaces/${namespace}/${route}`, body);
    const open = (view, id) => page.goto(`${proxy}/ui/#/${view}/${namespace}/${encodeURIComponent(id)}`);
    const click = (name) => page.getByRole("button", { name, exact: true }).click();
    const twins = { "/a.png": "a.png", "https://b/c": "https:/b/c", "d/../e": "e" };
    for (const id of Object.entries(twins).flat()) {
      const effects = [{ create: { queue: "q", task: { id, json: `task ${id}` } } }];
      await app("POST", "records:write", { effects: [...effects, { put: { key: id, json: `record ${id}` } }] });
    }
    for (const id of Object.keys(twins)) {
      await open("record", id);
      await page.getByText(`"record ${id}"`).waitFor();
      await open("workflow", id);
      await page
        .locator(`#view a[href$="/${encodeURIComponent(id)}"]`)
        .first()
        .waitFor();
      await open("tasks", id);
      await page.getByText(`"task ${id}"`).waitFor();
      for (const name of ["Cancel", "Retry"]) await click(name);
      // A delete that is confirmed before the retry has taken effect asks again.
      await page.getByRole("button", { name: "Cancel", exact: true }).click({ trial: true });
      for (const name of ["Delete", "Delete the task"]) await click(name);
      await page.waitForURL(/#\/queues/);
    }
    const { tasks } = await app("GET", "queues/q/tasks?states=AVAILABLE");
    assert.deepEqual(
      tasks.map(({ id }) => id),
      Object.values(twins),
    );

    await page.goto(`${proxy}/ui/#/tasks/${encodeURIComponent(`other/../${namespace}`)}/e`);
    await page.locator("#error").getByText("name must have 1 to 63 characters").waitFor();
  });

test("no HTTP route shows user data with Monitor, even beside Read on another queue", async () => {
  const { paths } = await asApp("GET", "/v1/openapi.json");
  const names = { namespace: "shop-eu", queue: "mail", queues: "mail", name: "daily", key: "note" };
  const requests = new Map();
  for (const [template, methods] of Object.entries(paths))
    for (const method of ["get", "post", "put", "delete"].filter((one) => methods[one]))
      for (const id of ["done", "failed", "running", "last"]) {
        const route = template.replace(/{(\w+)}/g, (_, name) => names[name] ?? id);
        const queries = ["", "view=FULL", "children=true", "min_revision=1", "newest_first=true&view=FULL"];
        queries.push(`id=${id}`, `id=${id}&view=FULL`);
        const variants =
          method === "get"
            ? queries.map((query) => [`${route}?${query}`])
            : [undefined, { filter: { queue: "mail" } }, { keys: ["note"] }].map((body) => [route, body]);
        for (const variant of variants)
          requests.set(JSON.stringify([method, variant]), [method.toUpperCase(), ...variant]);
      }
  const tokens = ["support", "mixed"].map((account) => signToken(key, account));
  let withSecret = 0;
  for (const request of requests.values()) {
    for (const token of tokens) assert.doesNotMatch((await call(token, ...request)).text, LEAK, request.join(" "));
    if (request[0] === "GET" && LEAK.test((await call(APP_TOKEN, ...request)).text)) withSecret += 1;
  }
  assert.ok(withSecret > 20, `Read finds the secret in only ${withSecret} responses`);

  const { groups } = await asApp("POST", "tasks:failures", { filter: { queue: "mail" } });
  const filters = [
    { error: SECRET },
    { payload_contains: SECRET },
    { fingerprint: groups[0].fingerprint },
    { group: "tenant" },
  ];
  for (const token of tokens)
    for (const filter of filters) {
      const listed = await call(token, "GET", `queues/mail/tasks?${new URLSearchParams(filter)}`);
      const counted = await call(token, "POST", "tasks:count", { filter: { queue: "mail", ...filter } });
      for (const { status, text } of [listed, counted]) assert.equal(status, filter.group ? 200 : 403, text);
    }
  assert.equal((await call(tokens[0], "GET", "/v1/namespaces/default/queues/mail/stats")).status, 403);
});

test("neither gRPC, the CLI nor SQS shows user data with Monitor", async () => {
  async function grpc(token, method, name) {
    const message = Buffer.from([10, 7, ...Buffer.from("shop-eu"), 18, name.length, ...Buffer.from(name)]);
    const headers = { ":method": "POST", "content-type": "application/grpc", authorization: `Bearer ${token}` };
    const session = http2.connect(STORE);
    const stream = session.request({ ...headers, ":path": `/taskstore.v1.${method}` });
    stream.end(Buffer.from([0, 0, 0, 0, message.length, ...message]));
    return String(await buffer(stream).finally(() => session.close()));
  }
  function cli(token, command) {
    fs.writeFileSync(file("token"), token);
    const env = {
      TASKSTORE_TOKEN_FILE: file("token"),
      TASKSTORE_ENDPOINTS: new URL(STORE).host,
      TASKSTORE_NAMESPACE: "shop-eu",
    };
    const { stdout, stderr } = spawnSync(process.env.TASKSTORE, command.split(" "), { env });
    return `${stdout}${stderr}`;
  }
  const { QueueUrl } = JSON.parse(
    (await sqs(APP_TOKEN, "CreateQueue", { QueueName: "inbox", tags: { a: SECRET } })).text,
  );
  await sqs(APP_TOKEN, "SendMessage", { QueueUrl, MessageBody: SECRET });
  const ask = async (token, action) => (await sqs(token, action, { QueueUrl })).text;
  for (const [expected, send, ...request] of [
    [/redacted/, grpc, "Tasks/Get", "failed"],
    [/redacted/, grpc, "Tasks/List", "mail"],
    [/redacted/, grpc, "Tasks/GetWorkflow", "last"],
    [/^$/, grpc, "Schedules/Get", "daily"],
    [/^$/, grpc, "Records/Get", "note"],
    [/redacted/, cli, "task get failed"],
    [/lacks the Read/, cli, "task failures mail"],
    [/lacks the/, ask, "ListQueueTags"],
    [/lacks the/, ask, "ReceiveMessage"],
  ]) {
    const shown = await send(signToken(key, "support"), ...request);
    assert.match(shown, expected, request.join(" "));
    assert.doesNotMatch(shown, LEAK, request.join(" "));
    assert.match(await send(APP_TOKEN, ...request), LEAK);
  }
});

test("a wrong issuer, audience, algorithm or time, and an unverified address, are rejected", async () => {
  const now = Date.now() / 1000;
  assert.equal((await stats(signToken(key, "admin"))).status, 200);
  assert.equal((await stats(signToken(key, "visitor"))).status, 403);
  for (const [expected, changes, algorithm] of [
    [/unknown OIDC provider/, { iss: `${ISSUER}/other` }],
    [/audience/, { aud: "other" }],
    [/signed with RS256/, {}, "none"],
    [/signed with RS256/, {}, "HS256"],
    [/TOKEN_EXPIRED/, { exp: now - 120 }],
    [/not valid yet/, { nbf: now + 600 }],
    [/not verified/, { email_verified: false }],
    [/lifetime/, { iat: now + 86_400, nbf: now, exp: now + 90_000 }],
  ]) {
    const { status, text } = await stats(signToken(key, "admin", changes, algorithm));
    assert.equal(status, 401);
    assert.match(text, expected);
  }
});

test("tokens may have another client's audience, no key id, or a backdated start", async (t) => {
  const now = Math.floor(Date.now() / 1000);
  for (const [name, token] of Object.entries({
    audience: signToken(key, "admin", { aud: "taskstore-cli" }),
    "key id": signToken({ ...key, kid: undefined }, "admin"),
    start: signToken(key, "admin", { iat: now, nbf: now - 300, exp: now + 86_400 }),
  }))
    await t.test(name, async () => assert.equal((await stats(token)).status, 200));
  assert.notEqual((await stats(signToken({ ...newKey(), kid: undefined }, "admin"))).status, 200);
});

test("errors name the claim that a token lacks", async (t) => {
  for (const [expected, changes] of [
    [/no email_verified claim; set oidc.usernameClaim/, { email_verified: undefined }],
    [/lacks the .*no top-level claim .*groups.*oidc.groupsClaim/, { groups: undefined }],
    [/lacks the .*too many groups/, { groups: undefined, _claim_names: { groups: "src1" } }],
    [/lacks the [^;]*$/, { groups: [] }],
  ])
    await t.test(`${expected}`, async () => assert.match((await stats(signToken(key, "a", changes))).text, expected));
});

test("both HTTP versions take 63 KiB of headers, and a 304 has no length", async (t) => {
  const route = `${NAMESPACE}/records/note`;
  const authorization = `Bearer ${APP_TOKEN}`;
  const session = http2.connect(STORE);
  t.after(() => session.destroy());
  const overHttp2 = (headers) =>
    once(session.request({ ":path": route, authorization, ...headers }).resume(), "response");
  const overHttp1 = (headers) => fetch(STORE + route, { method: "HEAD", headers: { authorization, ...headers } });
  const large = { cookie: "a".repeat(63 << 10) };
  const cached = { "if-none-match": (await overHttp1()).headers.get("etag") };
  await t.test("304", async () => {
    const [[two], one] = [await overHttp2(cached), await overHttp1(cached)];
    assert.deepEqual([two[":status"], two["content-length"]], [304, undefined]);
    assert.deepEqual([one.status, one.headers.get("content-length")], [304, null]);
  });
  await t.test("HTTP/1", async () => assert.equal((await overHttp1(large)).status, 200));
  await t.test("HTTP/2", async () => assert.equal((await overHttp2(large))[0][":status"], 200));
});

// Starts a provider that only publishes keys, and a store that trusts `ca`.
// Returns the response to a token, or the log line of a failed fetch.
async function storeWithProvider(t, port, { certificate, ca, jwk }) {
  const issuer = `https://${ADDRESS}:${port + 1}`;
  const document = JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys: [jwk] });
  const provider = https.createServer(certificate, (_, response) => response.end(document));
  await listen(provider, issuer);
  const flags = writeAccessFile(`${port}.yaml`, issuer, ca);
  t.after(await startStore(file(`${port}`), { port, flags, log: fs.openSync(file(`${port}.log`), "w") }));
  const headers = { Authorization: `Bearer ${signToken(key, "admin", { iss: issuer })}` };
  let outcome;
  await until("the fetch ends", async () => {
    const response = await fetch(`http://${ADDRESS}:${port}${NAMESPACE}/queues`, { headers });
    const failure = fs.readFileSync(file(`${port}.log`), "utf8").match(/.*cannot fetch.*/);
    return (outcome = failure?.[0] ?? (response.status !== 503 && `${response.status} ${await response.text()}`));
  });
  return outcome;
}

test("a store takes the keys and certificates that curl and Java take, if it trusts them", async (t) => {
  const selfSigned = (name, host) => openssl(name, `-subj /CN=${host}`);
  const [own, twin, misnamed] = [selfSigned("own", ADDRESS), selfSigned("twin", ADDRESS), selfSigned("b", "b.test")];
  const jwk = { ...key.publicKey.export({ format: "jwk" }), kid: key.kid };
  const withSign = Buffer.from([0, ...Buffer.from(jwk.n, "base64url")]).toString("base64url");
  const cases = [
    ["a leading zero", /^200/, { certificate: tls, ca: tls.ca, jwk: { ...jwk, n: withSign } }],
    ["a self-signed certificate", /^200/, { certificate: own, ca: own.cert, jwk }],
    ["another self-signed one", /invalid peer certificate/, { certificate: twin, ca: own.cert, jwk }],
    ["another host name", /invalid peer certificate/, { certificate: misnamed, ca: misnamed.cert, jwk }],
    ["an unknown CA", /invalid peer certificate/, { certificate: tls, jwk }],
  ];
  for (const [index, [name, expected, setup]] of cases.entries())
    await t.test(name, async (t) => assert.match(await storeWithProvider(t, 7500 + 10 * index, setup), expected));
});

test("known keys outlast an outage of the provider, and a rotation needs no restart", async () => {
  const next = newKey();
  const [oldToken, newToken] = [key, next].map((one) => signToken(one, "support"));
  await stopProvider();
  assert.notEqual((await stats(newToken)).status, 200);
  await until("the fetch fails", () => fs.readFileSync(file("log")).includes("cannot fetch the OIDC provider's keys"));
  for (const token of [oldToken, APP_TOKEN]) assert.equal((await stats(token)).status, 200);
  stopProvider = await startProvider(tls, next);
  await until("the new key works", async () => (await stats(newToken)).status === 200);
  assert.equal((await stats(oldToken)).status, 401);
});
