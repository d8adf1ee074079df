// Signs in through a real oauth2-proxy (OAUTH2_PROXY) and provider, with the rules and flags of docs/sign-in.md.

const assert = require("node:assert/strict");
const { execFileSync, spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const https = require("node:https");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");
const { buffer } = require("node:stream/consumers");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { createServer: createTlsServer } = require("node:tls");
const { CLIENT_SECRET, ISSUER, newKey, signToken, startProvider } = require("./identity-provider.js");
const { ADDRESS, STORE, launchBrowser, startStore } = require("./support.js");

const [PROXY, OTHER_SITE, STORE_WITH_TLS] = [4180, 4181, 4182].map((port) => `https://${ADDRESS}:${port}`);
const NAMESPACE = "/v1/namespaces/shop-eu";
const APP_TOKEN = "app-".repeat(8);
const SECRET = "classified";
// As text, and in Base64 after the quote of a JSON string.
const LEAK = new RegExp(`${SECRET}|${btoa(`"${SECRET}`).slice(0, 12)}`);
const MANUAL = fs.readFileSync(path.join(__dirname, "../../docs/sign-in.md"), "utf8");

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "sign-in-"));
const file = (name) => path.join(directory, name);
const key = newKey();
const cleanups = [() => fs.rmSync(directory, { recursive: true })];
let browser, tls, stopProvider;

async function until(what, holds) {
  for (const deadline = Date.now() + 60_000; !(await holds()); await sleep(100)) assert.ok(Date.now() < deadline, what);
}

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

function issueCertificate() {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1";
  const openssl = (flags) =>
    execFileSync("openssl", `${request} ${flags}`.split(" "), { cwd: directory, stdio: "pipe" });
  fs.mkdirSync(file("ca"));
  openssl("-subj /CN=ca -keyout ca.key -out ca/ca.crt");
  const extensions = `-addext basicConstraints=CA:false -addext subjectAltName=IP:${ADDRESS}`;
  openssl(`-subj /CN=server -CA ca/ca.crt -CAkey ca.key ${extensions} -keyout tls.key -out tls.crt`);
  return { key: fs.readFileSync(file("tls.key")), cert: fs.readFileSync(file("tls.crt")) };
}

function writeAccessFile(name, caBundle) {
  const issuer = caBundle ? `${ISSUER}\n      caBundle: ${JSON.stringify(caBundle)}` : ISSUER;
  const documented = MANUAL.match(/ {2}access:\n([^`]*)/)[1].replace("https://id.example.com", issuer);
  const rules = [
    { to: [{ token: "app" }], may: ["Create", "Work", "Read", "Write", "Manage"] },
    { to: [{ group: "mixed" }], may: ["Monitor"] },
    { to: [{ group: "mixed" }], may: ["Read"], queues: ["other"] },
  ].map((rule) => `      - ${JSON.stringify({ ...rule, namespaces: ["*"] })}\n`);
  fs.writeFileSync(file(name), `${documented}${rules.join("")}    tokensSecretName: tokens\n`);
  return ["--access", file(name)];
}

async function listen(server, url) {
  await once(server.listen(new URL(url).port, ADDRESS), "listening");
  cleanups.push(() => server.close());
}

async function startProxy() {
  // `taskstore dev` has no TLS, and the proxy must verify its upstream as on Kubernetes.
  const forward = (client) => {
    const store = net.connect(new URL(STORE).port, ADDRESS).on("error", () => client.destroy());
    client
      .on("error", () => store.destroy())
      .pipe(store)
      .pipe(client);
  };
  await listen(createTlsServer(tls, forward), STORE_WITH_TLS);
  const flags = [...MANUAL.matchAll(/^ +- (--.*)/gm)].map(([, flag]) =>
    flag
      .replace("0.0.0.0:4180", `${ADDRESS}:4179`)
      .replace("https://demo.shop.svc:7400", STORE_WITH_TLS)
      .replace("https://tasks.example.com", PROXY)
      .replace("https://id.example.com", ISSUER),
  );
  flags.push(`--https-address=${new URL(PROXY).host}`, "--tls-cert-file=tls.crt", "--tls-key-file=tls.key");
  const env = {
    SSL_CERT_DIR: file("ca"),
    OAUTH2_PROXY_CLIENT_SECRET: CLIENT_SECRET,
    OAUTH2_PROXY_COOKIE_SECRET: "cookie--".repeat(4),
  };
  // It logs each handshake in which the browser first rejects the test's CA.
  const log = fs.openSync(file("proxy.log"), "w");
  const proxy = spawn(process.env.OAUTH2_PROXY, flags, { cwd: directory, env, stdio: ["ignore", log, log] });
  cleanups.push(() => proxy.kill());
  const ping = () => once(https.get(`${PROXY}/ping`, { ca: fs.readFileSync(file("ca/ca.crt")) }), "response");
  await until("the proxy listens", () => {
    assert.equal(proxy.exitCode, null, fs.readFileSync(file("proxy.log"), "utf8"));
    return ping().catch(() => false);
  });
}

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
  tls = issueCertificate();
  stopProvider = await startProvider(tls, key, `${PROXY}/oauth2/callback`);
  cleanups.push(() => stopProvider());
  fs.mkdirSync(file("tokens"));
  fs.writeFileSync(file("tokens/app"), APP_TOKEN);
  const flags = writeAccessFile("access.yaml", fs.readFileSync(file("ca/ca.crt"), "utf8"));
  Object.assign(process.env, { TASKSTORE_LOG_FORMAT: "json", NO_PROXY: ADDRESS });
  cleanups.push(await startStore(file("data"), { flags, log: fs.openSync(file("log"), "w") }));
  await seed();
  await startProxy();
  await until("the store has the keys", async () => (await stats(signToken(key, "support"))).status === 200);
  browser = await launchBrowser();
  cleanups.push(() => browser.close());
});

after(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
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

function auditLog() {
  const lines = fs.readFileSync(file("log"), "utf8").trim().split("\n");
  return lines.map((line) => JSON.parse(line)).flatMap((line) => (line.target === "audit" ? [line.fields] : []));
}

test("on-call retries a task and is in the audit log, and no other site can use the session", async (t) => {
  const page = await signIn(t, "on-call", "tasks/shop-eu/retried");
  await page.getByText(`"${SECRET}"`).waitFor();
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await page.getByRole("button", { name: "Cancel", exact: true }).waitFor();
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
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await page.getByText("user support@example.com lacks the Manage permission").waitFor();

  const url = page.url();
  await page.context().clearCookies({ name: /^_oauth2_proxy/ });
  await Promise.all([page.waitForEvent("load"), page.getByRole("link", { name: "Sign in again" }).click()]);
  await page.getByText("hidden without the Read permission").waitFor();
  assert.equal(page.url(), url);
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
  ]) {
    const { status, text } = await stats(signToken(key, "admin", changes, algorithm));
    assert.equal(status, 401);
    assert.match(text, expected);
  }
});

test("a store does not take keys from a provider whose certificate it does not trust", async (t) => {
  const options = { port: 7410, flags: writeAccessFile("no-ca.yaml"), log: fs.openSync(file("no-ca.log"), "w") };
  t.after(await startStore(file("no-ca"), options));
  await until("the fetch fails", () => fs.readFileSync(file("no-ca.log")).includes("invalid peer certificate"));
});

test("known keys outlast an outage of the provider, and a rotation needs no restart", async () => {
  const next = newKey();
  const [oldToken, newToken] = [key, next].map((one) => signToken(one, "support"));
  await stopProvider();
  assert.notEqual((await stats(newToken)).status, 200);
  await until("the fetch fails", () => fs.readFileSync(file("log")).includes("cannot fetch the OIDC provider's keys"));
  for (const token of [oldToken, APP_TOKEN]) assert.equal((await stats(token)).status, 200);
  stopProvider = await startProvider(tls, next, `${PROXY}/oauth2/callback`);
  await until("the new key works", async () => (await stats(newToken)).status === 200);
  assert.equal((await stats(oldToken)).status, 401);
});
