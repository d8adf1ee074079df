// Creates and settles tasks and workflows for the web UI's tests.

const { post } = require("./support.js");

const base64 = (content) => Buffer.from(content).toString("base64");
const createTasks = (queue, count, task = () => ({})) =>
  post(`${queue}/tasks:batch`, { tasks: Array.from({ length: count }, (_, index) => task(index)) });

// Claims one task and settles it.
async function settle(queue, verb, body) {
  const { tasks } = await post(`${queue}/tasks:claim`);
  const namespace = queue.split("/")[0];
  const { lease_token, task } = tasks[0];
  await post(`${namespace}/tasks/${encodeURIComponent(task.id)}:${verb}`, { lease_token, ...body });
}

// Each step is [kind, fields], last step first. It gets the id `name-kind`, and by default a queue of that name.
// Links name kinds.
function createWorkflow(namespace, name, steps) {
  const id = (kind) => kind && `${name}-${kind}`;
  const effects = steps.map(([kind, { parent, waits_with, queue = id(kind), ...fields } = {}]) => {
    const waits = Boolean(waits_with) || steps.some(([, other]) => other?.parent === kind);
    const links = {
      parent: id(parent),
      waits_with: id(waits_with),
      needs_success: waits && !fields.cleanup && !fields.always,
    };
    return { create: { queue, task: { id: id(kind), kind, ...links, ...fields } } };
  });
  return post(`${namespace}/records:write`, { effects });
}

const ORDER = [
  ["notify"],
  ["ship", { parent: "notify" }],
  ["invoice", { parent: "notify", waits_with: "ship" }],
  ["charge", { parent: "ship" }],
];

async function declineOrder(namespace, name, error = "The card was declined.") {
  await createWorkflow(namespace, name, ORDER);
  await settle(`${namespace}/queues/${name}-charge`, "fail", { error, discard: true });
}

module.exports = { ORDER, base64, createTasks, createWorkflow, declineOrder, settle };
