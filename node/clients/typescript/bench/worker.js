// A worker with an empty handler, which prints a line at its first task: `node worker.js LIBRARY QUEUE PORT`.

/** BullMQ needs many jobs in flight to share Redis's disk syncs. */
const concurrency = 100;
const [library, queue, port] = process.argv.slice(2);

let hasStarted = false;
async function handler() {
  if (!hasStarted) console.log("started");
  hasStarted = true;
}

if (library === "bullmq") {
  const { Worker } = await import("bullmq");
  new Worker(queue, handler, { concurrency, connection: { host: "127.0.0.1", port: Number(port) } });
} else {
  const { Store, Worker } = await import("../dist/src/index.js");
  const store = new Store({ endpoints: `127.0.0.1:${port}`, namespace: "default" });
  await new Worker(store, { concurrency }).handle(queue, handler).run();
}
