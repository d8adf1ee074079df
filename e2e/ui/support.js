// Starts stores and the browser for the web UI's tests and screenshot. The harness sets TASKSTORE (the binary),
// CHROMIUM (the browser) and NODE_PATH (the directory with playwright-core and axe-core).

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const { chromium } = require("playwright-core");

const octet = () => 1 + Math.floor(Math.random() * 250);
// A random loopback address, so that the default ports do not clash with other stores on this machine.
const ADDRESS = `127.${octet()}.${octet()}.${octet()}`;
const STORE = `http://${ADDRESS}:7400`;

// Runs `taskstore dev` until it is ready, and returns a function that stops it.
async function startStore(dataDirectory, { port = 7400, flags = [], log = "ignore" } = {}) {
  const healthPort = port + 3;
  const listen = ["--listen-ip", ADDRESS, "--client-port", `${port}`, "--health-port", `${healthPort}`];
  const store = spawn(process.env.TASKSTORE, ["dev", ...listen, "--data-dir", dataDirectory, ...flags], {
    stdio: ["ignore", "ignore", log],
  });
  const exited = once(store, "exit");
  while (!(await fetch(`http://${ADDRESS}:${healthPort}/ready`).catch(() => ({}))).ok) {
    assert.equal(store.exitCode, null, "the store exited");
    await sleep(20);
  }
  return async () => {
    store.kill();
    await exited;
  };
}

// A Buffer is sent as it is, and anything else as JSON.
async function request(method, route, body) {
  const content = Buffer.isBuffer(body) ? body : JSON.stringify(body);
  const response = await fetch(`${STORE}/v1/namespaces/${route}`, { method, body: content });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

const get = (route) => request("GET", route);
const post = (route, body = {}) => request("POST", route, body);
const patch = (route, body) => request("PATCH", route, body);
const remove = (route) => request("DELETE", route);
const put = (route, body) => request("PUT", route, body);

const launchBrowser = (hosts = [ADDRESS]) =>
  chromium.launch({
    executablePath: process.env.CHROMIUM,
    // Chromium's sandbox does not work as root.
    chromiumSandbox: process.getuid() !== 0,
    args: [
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-quic",
      "--disable-sync",
      "--no-first-run",
      `--host-resolver-rules=MAP * ~NOTFOUND, ${hosts.map((host) => `EXCLUDE ${host}`).join(", ")}`,
    ],
  });

module.exports = { ADDRESS, STORE, get, launchBrowser, patch, post, put, remove, startStore };
