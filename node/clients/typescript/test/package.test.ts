// The package, built from a git clone, works in a project outside the checkout.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { TIMEOUT_MS, connection } from "./member.js";

const PACKAGE = "node/clients/typescript";
const NAMES = "{ Store, Worker }";
/** It ends only if neither the store nor the stopped worker keeps the process alive. */
const APP = `
  const store = new Store();
  const worker = new Worker(store).handle("q", (task) => 2 * task.payload);
  worker.run();
  store.create("q", 21).then(({ id }) => store.result("q", id)).then((result) => (console.log("got " + result), worker.stop()));`;

test("an install from git works with require, import and a bundler", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "taskstore-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const run = async (command: string, args: string[], cwd = dir) => {
    const { endpoints, namespace } = connection();
    const env = { ...process.env, TASKSTORE_ENDPOINTS: endpoints, TASKSTORE_NAMESPACE: namespace };
    return (await promisify(execFile)(command, args, { cwd, env, timeout: TIMEOUT_MS, killSignal: "SIGKILL" })).stdout;
  };
  const [source, origin, clone] = [join(__dirname, "../.."), join(dir, "origin"), join(dir, "clone", PACKAGE)];
  cpSync(source, join(origin, PACKAGE), { recursive: true, filter: (file) => !file.endsWith("node_modules") });
  await run("git", ["init"], origin);
  await run("git", ["add", "."], origin);
  await run("git", ["-c", "user.name=test", "-c", "user.email=", "commit", "--no-gpg-sign", "--message=test"], origin);
  await run("git", ["clone", "--depth=1", `file://${origin}`, "clone"]);
  // In place of `npm ci`, which needs a registry.
  symlinkSync(join(source, "node_modules"), join(clone, "node_modules"));
  const archive = (await run("npm", ["pack", "--silent", clone])).trim();
  writeFileSync(join(dir, "package.json"), "{}");
  await run("npm", ["install", "--offline", "--no-audit", `./${archive}`]);
  assert.ok(existsSync(join(dir, "node_modules/taskstore/LICENSE")));

  writeFileSync(join(dir, "app.cjs"), `const ${NAMES} = require("taskstore"); ${APP}`);
  writeFileSync(join(dir, "app.mjs"), `import ${NAMES} from "taskstore"; ${APP}`);
  assert.equal(await run("node", ["app.cjs"]), "got 42\n");
  assert.equal(await run("node", ["app.mjs"]), "got 42\n");

  const files = { entryPoints: [join(dir, "app.mjs")], outfile: join(dir, "bundle.cjs") };
  buildSync({ ...files, bundle: true, minify: true, keepNames: true, platform: "node" });
  rmSync(join(dir, "node_modules"), { recursive: true });
  assert.equal(await run("node", ["bundle.cjs"]), "got 42\n");
});
