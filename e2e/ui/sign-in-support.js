// Runs a store behind a real oauth2-proxy (OAUTH2_PROXY) and nginx (NGINX), with the settings of docs/sign-in.md.

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");
const { after } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { createServer: createTlsServer } = require("node:tls");
const { ADDRESS, STORE, startStore } = require("./support.js");

const [PROXY, STORE_WITH_TLS] = [4180, 4182].map((port) => `https://${ADDRESS}:${port}`);
// Bypasses oauth2-proxy, and adds the app's token.
const PREFIX_PROXY = `${PROXY}/prefix`;
const OAUTH2_PROXY_HOST = `${ADDRESS}:4179`;
const APP_TOKEN = "app-".repeat(8);
const CLIENT_SECRET = randomUUID();
// With one more, as many as Entra ID puts in a token, and in its format.
const MANY_GROUPS = Array.from({ length: 199 }, () => randomUUID());
const MANUAL = fs.readFileSync(path.join(__dirname, "../../docs/sign-in.md"), "utf8");

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "sign-in-"));
const file = (name) => path.join(directory, name);
const read = (name) => fs.readFileSync(file(name), "utf8");
const cleanups = [() => fs.rmSync(directory, { recursive: true })];

after(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

async function until(what, holds, timeoutMs = 60_000) {
  const deadline = Date.now() + timeoutMs;
  for (; !(await holds()); await sleep(100)) assert.ok(Date.now() < deadline, what);
}

// Writes and returns a key and a certificate.
function openssl(name, flags) {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1";
  const command = `${request} -keyout ${name}.key -out ${name}.crt ${flags}`;
  execFileSync("openssl", command.split(" "), { cwd: directory, stdio: "pipe" });
  return { key: read(`${name}.key`), cert: read(`${name}.crt`) };
}

fs.mkdirSync(file("ca"));
const ca = openssl("ca/ca", "-subj /CN=ca").cert;
const extensions = `-addext basicConstraints=CA:false -addext subjectAltName=IP:${ADDRESS}`;
const issued = openssl("tls", `-subj /CN=server -CA ca/ca.crt -CAkey ca/ca.key ${extensions}`);
// Options for HTTPS servers. Cookies ignore ports, so each gets those of the proxy.
const tls = { ...issued, ca, maxHeaderSize: 64 << 10 };

// Returns the flags of a store with the manual's rules, and some more.
function writeAccessFile(name, issuer, caBundle) {
  const provider = caBundle ? `${issuer}\n      caBundle: ${JSON.stringify(caBundle)}` : issuer;
  const documented = MANUAL.match(/ {2}access:\n([^`]*)/)[1].replace("https://id.example.com", provider);
  const rules = [
    { to: [{ token: "app" }], may: ["Create", "Work", "Read", "Write", "Manage"] },
    { to: [{ group: "mixed" }], may: ["Monitor"] },
    { to: [{ group: "mixed" }], may: ["Read"], queues: ["other"] },
  ].map((rule) => `      - ${JSON.stringify({ ...rule, namespaces: ["*"] })}\n`);
  fs.mkdirSync(file("tokens"), { recursive: true });
  fs.writeFileSync(file("tokens/app"), APP_TOKEN);
  fs.writeFileSync(file(name), `${documented}${rules.join("")}    tokensSecretName: tokens\n`);
  return ["--access", file(name)];
}

async function listen(server, url) {
  await once(server.listen(new URL(url).port, ADDRESS), "listening");
  cleanups.push(() => server.close());
}

// Runs a server until the tests end. Returns a function that waits until a URL responds with 200.
function run(program, flags, env) {
  const name = path.basename(program);
  const log = fs.openSync(file(`${name}.log`), "w");
  const server = spawn(program, flags, { cwd: directory, env, stdio: ["ignore", log, log] });
  const exited = once(server, "exit");
  cleanups.push(() => server.kill() && exited);
  return (url, timeoutMs) => {
    async function responds() {
      assert.equal(server.exitCode, null, read(`${name}.log`));
      const [response] = await once(https.get(url, { ca }), "response").catch(() => []);
      return response?.resume().statusCode === 200;
    }
    return until(`${name} responds`, responds, timeoutMs);
  };
}

// `taskstore dev` has no TLS. This adds it, and passes on only HTTP/2, which a member would negotiate.
function startTlsFront() {
  function forward(client) {
    if (client.alpnProtocol !== "h2") return client.destroy();
    const store = net.connect(new URL(STORE).port, ADDRESS).on("error", () => client.destroy());
    client
      .on("error", () => store.destroy())
      .pipe(store)
      .pipe(client);
  }
  return listen(createTlsServer({ ...tls, ALPNProtocols: ["h2"] }, forward), STORE_WITH_TLS);
}

function startOauth2Proxy(issuer) {
  const flags = [...MANUAL.matchAll(/^ +- (--.*)/gm)].map(([, flag]) =>
    flag
      .replace("0.0.0.0:4180", OAUTH2_PROXY_HOST)
      .replace("https://demo.shop.svc:7400", STORE_WITH_TLS)
      .replace("https://tasks.example.com", PROXY)
      .replace("https://id.example.com", issuer),
  );
  return run(process.env.OAUTH2_PROXY, flags, {
    SSL_CERT_DIR: file("ca"),
    OAUTH2_PROXY_CLIENT_SECRET: CLIENT_SECRET,
    OAUTH2_PROXY_COOKIE_SECRET: "cookie--".repeat(4),
  });
}

function startNginx() {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((it) => `${it}_temp_path ${it};`);
  const configuration = `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      ${temporary.join(" ")}
      ${MANUAL.match(/```nginx\n([^`]*)/)[1]}
      server {
        listen ${new URL(PROXY).host} ssl http2;
        ssl_certificate tls.crt;
        ssl_certificate_key tls.key;
        location / {
          proxy_pass http://${OAUTH2_PROXY_HOST};
          proxy_set_header Host $http_host;
        }
        location /prefix/ {
          proxy_pass ${STORE}/;
          proxy_set_header Authorization "Bearer ${APP_TOKEN}";
        }
      }
    }`;
  fs.writeFileSync(file("nginx.conf"), configuration);
  return run(process.env.NGINX, ["-p", directory, "-c", "nginx.conf", "-e", "stderr"], {});
}

// The provider must be up.
async function startStoreBehindProxies(issuer) {
  Object.assign(process.env, { TASKSTORE_LOG_FORMAT: "json", NO_PROXY: ADDRESS });
  const flags = writeAccessFile("access.yaml", issuer, ca);
  cleanups.push(await startStore(file("data"), { flags, log: fs.openSync(file("log"), "w") }));
  await startTlsFront();
  const proxies = [startOauth2Proxy(issuer), startNginx()];
  await Promise.all(proxies.map((responds) => responds(`${PROXY}/ping`)));
}

function auditLog() {
  const lines = read("log").trim().split("\n");
  return lines.map((line) => JSON.parse(line)).flatMap((line) => (line.target === "audit" ? [line.fields] : []));
}

module.exports = {
  APP_TOKEN,
  CLIENT_SECRET,
  MANY_GROUPS,
  PREFIX_PROXY,
  PROXY,
  auditLog,
  cleanups,
  file,
  listen,
  openssl,
  run,
  startStoreBehindProxies,
  tls,
  until,
  writeAccessFile,
};
