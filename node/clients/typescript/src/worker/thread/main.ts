// The entry point of a worker's thread. An unexpected error ends the thread, which fails the worker.

import { parentPort, workerData } from "node:worker_threads";
import { RELEASE } from "../../outcome.js";
import { Transport } from "../../transport/transport.js";
import type { Command, Report, ThreadData } from "../messages.js";
import { Claimer } from "./claimer.js";
import { Leases } from "./leases.js";
import { monitor } from "./monitor.js";
import { Settler } from "./settler.js";

/** The retry deadline of one request. It is short, so that each loop regains control often. */
const DEADLINE_MS = 5_000;

const data = workerData as ThreadData;
const report = (report: Report) => parentPort?.postMessage(report);
const logger = {
  warn: (message: string) => report({ type: "log", level: "warn", message }),
  error: (message: string) => report({ type: "log", level: "error", message }),
};
const transport = new Transport(data.settings, DEADLINE_MS, logger, data.incarnation);
const leases = new Leases(transport, data, report, (ticket) => settler.settle(ticket, RELEASE));
const settler: Settler = new Settler(transport, leases, report);
const claimer = new Claimer(transport, leases, settler, data, report);
monitor(transport, leases);

async function execute(command: Command): Promise<void> {
  switch (command.type) {
    case "claim":
      claimer.claim(command.queues, command.maxTasks);
      break;
    case "progress":
      leases.setProgress(command.ticket, command.progress);
      break;
    case "settle":
      for (const [ticket, outcome] of command.outcomes) settler.settle(ticket, outcome);
      break;
    case "heartbeat":
      leases.heartbeatAt = performance.now();
      break;
    case "stop":
      settler.giveUpAt = performance.now() + command.graceMs;
      claimer.stop();
      break;
    case "finish":
      await claimer.idle;
      await settler.idle;
      report({ type: "finished" });
  }
}

parentPort?.on("message", (command: Command) => void execute(command));
// The application may have configured Node.js to ignore these.
process.on("unhandledRejection", (error) => {
  throw error;
});
