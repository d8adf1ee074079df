// Tests the web UI on three real members, over HTTPS and with a ServiceAccount token. The test signs the tokens, in
// place of Kubernetes.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const crypto = require("node:crypto");
const { once } = require("node:events");
const path = require("node:path");
const { createInterface } = require("node:readline");
const { after, before, beforeEach, test } = require("node:test");
const { launchBrowser } = require("./support.js");

const [AUDIENCE, ISSUER] = ["https://demo.shop.svc", "https://kubernetes.default.svc"];
const { privateKey, publicKey } = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 });

let members, hosts, browser, page;

function signToken(seconds) {
  const now = Math.floor(Date.now() / 1_000);
  const claims = { iss: ISSUER, aud: [AUDIENCE], iat: now - 7_200, exp: now + seconds };
  const parts = [
    { alg: "RS256", kid: "k" },
    { ...claims, sub: "system:serviceaccount:shop:on-call" },
  ];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${crypto.sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
}

before(async () => {
  const keys = JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "k", alg: "RS256" }] });
  const cwd = path.join(__dirname, "../../node/clients/conformance");
  members = spawn("python3", ["-m", "harness.serve", AUDIENCE, ISSUER, keys], {
    cwd,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(members, "exit").then(() => [""]);
  const [line] = await Promise.race([once(createInterface(members.stdout), "line"), exited]);
  hosts = line.split(" ");
  assert.equal(hosts.length, 3, line);
  browser = await launchBrowser(hosts);
});

beforeEach(async () => {
  await page?.close();
  page = await browser.newPage({ ignoreHTTPSErrors: true });
});

after(async () => {
  await browser?.close();
  members.stdin.end();
  if (members.exitCode === null) await once(members, "exit");
});

async function call(host, route, data) {
  const headers = { Authorization: `Bearer ${signToken(3_600)}` };
  const response = await page.request.fetch(`https://${host}:7400/v1/${route}`, {
    method: data ? "POST" : "GET",
    data,
    headers,
  });
  assert.ok(response.ok(), await response.text());
  return response.json();
}

const queue = (name) => `namespaces/default/queues/${name}`;
const available = async (host, name) => (await call(host, `${queue(name)}/stats`)).available;
const create = (name, count, kind) =>
  call(hosts[0], `${queue(name)}/tasks:batch`, { tasks: Array(count).fill({ kind }) });
const click = (name) => page.getByRole("button", { name, exact: true }).click();

async function signIn() {
  await page.getByLabel("Access token").fill(signToken(3_600));
  await click("Sign in");
  await page.getByRole("banner").getByText("on-call").waitFor();
}

test("a ServiceAccount signs in, and a token that expires under a dialog changes nothing", async () => {
  await create("mail", 2);
  await page.goto(`https://${hosts[0]}:7400/ui/#/queues/default/mail`);
  await signIn();
  await click("Delete all");
  await page.getByRole("dialog").waitFor();
  await page.evaluate((token) => sessionStorage.setItem("taskstore-token", token), signToken(-3_600));
  await click("Delete 2 tasks");
  await page.getByText("This token has expired.").waitFor();
  assert.equal(await available(hosts[0], "mail"), 2);
  await signIn();
  await click("Delete all");
  await click("Delete 2 tasks");
  await page.getByText("Deleted 2 tasks.").waitFor();
});

test("a bulk delete that meets a failover claims no more than it did, and can be finished", async () => {
  const [batches, others] = [40, 5];
  for (let batch = 0; batch < batches; batch++) await create("bulk", 1_000, "old");
  await create("bulk", others, "kept");
  const leader = (await call(hosts[0], "members")).members.find((member) => member.leads).name;
  const follower = hosts.find((host) => host !== leader);
  await page.goto(`https://${follower}:7400/ui/#/queues/default/bulk?kind=old`);
  await signIn();
  await click("Delete matching");
  await click("Delete 40,000 tasks");
  const total = batches * 1_000 + others;
  let left = total;
  while (left === total) left = await available(leader, "bulk");
  members.stdin.write(`${leader}\n`);
  assert.ok(left > others, "the delete was still running");

  const outcome = page.locator("#messages p").filter({ hasText: /Deleted [\d,]+ tasks\.|may or may not/ });
  await outcome.first().waitFor();
  const text = await page.locator("#messages").textContent();
  const claimed = Number(/Deleted ([\d,]+) tasks\./.exec(text)?.[1].replaceAll(",", "") ?? 0);
  left = await available(follower, "bulk");
  assert.ok(claimed <= total - left, text);
  if (left > others) {
    assert.match(text, /may or may not|More may still match/);
    await click("Delete matching");
    await click(`Delete ${(left - others).toLocaleString("en")} tasks`);
  }
  await page.getByText("No tasks match.").waitFor();
  assert.equal(await available(follower, "bulk"), others);
});
