// Embeds the worker's thread in the package as a string, so that an application's bundler needs no extra file.
import { writeFileSync } from "node:fs";
import { buildSync } from "esbuild";

const { outputFiles } = buildSync({
  entryPoints: ["dist/src/worker/thread/main.js"],
  bundle: true,
  platform: "node",
  write: false,
});
writeFileSync("dist/src/worker/thread-source.js", `exports.THREAD_SOURCE = ${JSON.stringify(outputFiles[0].text)};\n`);
