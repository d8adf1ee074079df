// Signs in with a real Keycloak (KEYCLOAK is its archive), whose realm has only what docs/sign-in.md asks for.

const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { before, test } = require("node:test");
const { APP_TOKEN, CLIENT_SECRET, MANY_GROUPS, PROXY, cleanups, file } = require("./sign-in-support.js");
const { auditLog, run, startStoreBehindProxies } = require("./sign-in-support.js");
const { ADDRESS, STORE, launchBrowser } = require("./support.js");

const ISSUER = `https://${ADDRESS}:8443/realms/shop`;
const GROUPS = [...MANY_GROUPS, "on-call"];
const ADA = { username: "ada", password: "secret" };
let browser;

function realm() {
  // The admin console's defaults, except for the full path.
  const config = {
    "claim.name": "groups",
    "full.path": "false",
    "id.token.claim": "true",
    "access.token.claim": "true",
  };
  const mapper = { name: "groups", protocol: "openid-connect", protocolMapper: "oidc-group-membership-mapper", config };
  const clients = [
    { clientId: "taskstore", secret: CLIENT_SECRET, redirectUris: [`${PROXY}/oauth2/callback`] },
    { clientId: "taskstore-cli", publicClient: true, directAccessGrantsEnabled: true },
    { clientId: "other", publicClient: true, directAccessGrantsEnabled: true },
  ];
  const names = { username: ADA.username, firstName: "Ada", lastName: "Byron", email: "ada@example.com" };
  const credentials = [{ type: "password", value: ADA.password }];
  return {
    realm: "shop",
    enabled: true,
    groups: GROUPS.map((name) => ({ name })),
    clients: clients.map((client) => ({ ...client, protocolMappers: [mapper] })),
    users: [{ ...names, enabled: true, emailVerified: true, groups: GROUPS, credentials }],
  };
}

before(async () => {
  fs.mkdirSync(file("keycloak/data/import"), { recursive: true });
  execFileSync("tar", ["-xf", process.env.KEYCLOAK, "-C", file("keycloak"), "--strip-components=1"]);
  fs.writeFileSync(file("keycloak/data/import/shop-realm.json"), JSON.stringify(realm()));
  const certificate = [
    `--https-certificate-file=${file("tls.crt")}`,
    `--https-certificate-key-file=${file("tls.key")}`,
  ];
  const flags = ["start-dev", "--import-realm", `--http-host=${ADDRESS}`, ...certificate];
  // The optimizing compiler would only slow the start.
  const responds = run(file("keycloak/bin/kc.sh"), flags, {
    ...process.env,
    JAVA_OPTS_APPEND: "-XX:TieredStopAtLevel=1",
  });
  await responds(ISSUER, 600_000);
  await startStoreBehindProxies(ISSUER);
  browser = await launchBrowser();
  cleanups.push(() => browser.close());
});

test("a person in 200 groups signs in to the web UI and cancels a task", async () => {
  const request = { method: "POST", headers: { Authorization: `Bearer ${APP_TOKEN}` }, body: '{"id": "/a"}' };
  assert.ok((await fetch(`${STORE}/v1/namespaces/shop/queues/mail/tasks`, request)).ok);
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  await page.goto(PROXY);
  for (const [name, value] of Object.entries(ADA)) await page.locator(`#${name}`).fill(value);
  await page.locator("#kc-login").click();
  await page.getByRole("banner").getByText("ada@example.com").waitFor();
  await page.goto(`${PROXY}/ui/#/tasks/shop/%2Fa`);
  await page.getByRole("button", { name: "Cancel", exact: true }).click();
  await page.getByRole("button", { name: "Retry", exact: true }).waitFor();
  assert.equal(auditLog().find((line) => line.action === "act").caller, "user ada@example.com");
});

test("the CLI works with a token of its own client, but not of another", async () => {
  const { request } = await browser.newContext({ ignoreHTTPSErrors: true });
  async function stats(client_id) {
    const form = { grant_type: "password", scope: "openid email", client_id, ...ADA };
    const response = await request.post(`${ISSUER}/protocol/openid-connect/token`, { form });
    fs.writeFileSync(file("token"), (await response.json()).id_token);
    const env = { TASKSTORE_TOKEN_FILE: file("token"), TASKSTORE_ENDPOINTS: new URL(STORE).host };
    return spawnSync(process.env.TASKSTORE, ["task", "stats", "mail"], { env, encoding: "utf8" });
  }
  const { status, stderr } = await stats("taskstore-cli");
  assert.equal(status, 0, stderr);
  assert.match((await stats("other")).stderr, /audience/);
});
