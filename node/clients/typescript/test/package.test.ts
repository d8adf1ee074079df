// The packed archive works in a project outside the checkout.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { TIMEOUT_MS, connection } from "./member.js";

const NAMES = "{ Store, Worker }";
/** It ends only if neither the store nor the stopped worker keeps the process alive. */
const APP = `
  const store = new Store();
  const worker = new Worker(store).handle("q", (task) => 2 * task.payload);
  worker.run();
  store.create("q", 21).then(({ id }) => store.result("q", id)).then((result) => (console.log("got " + result), worker.stop()));`;

test("the archive works with require, import and a bundler", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "taskstore-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const run = async (command: string, args: string[], cwd = dir) => {
    const { endpoints, namespace } = connection();
    const env = { ...process.env, TASKSTORE_ENDPOINTS: endpoints, TASKSTORE_NAMESPACE: namespace };
    return (await promisify(execFile)(command, args, { cwd, env, timeout: TIMEOUT_MS, killSignal: "SIGKILL" })).stdout;
  };
  const pack = ["pack", "--ignore-scripts", "--silent", `--pack-destination=${dir}`];
  const archive = (await run("npm", pack, join(__dirname, "../.."))).trim();
  writeFileSync(join(dir, "package.json"), "{}");
  await run("npm", ["install", "--offline", "--no-audit", `./${archive}`]);

  writeFileSync(join(dir, "app.cjs"), `const ${NAMES} = require("taskstore"); ${APP}`);
  writeFileSync(join(dir, "app.mjs"), `import ${NAMES} from "taskstore"; ${APP}`);
  assert.equal(await run("node", ["app.cjs"]), "got 42\n");
  assert.equal(await run("node", ["app.mjs"]), "got 42\n");

  const files = { entryPoints: [join(dir, "app.mjs")], outfile: join(dir, "bundle.cjs") };
  buildSync({ ...files, bundle: true, minify: true, keepNames: true, platform: "node" });
  rmSync(join(dir, "node_modules"), { recursive: true });
  assert.equal(await run("node", ["bundle.cjs"]), "got 42\n");
});
