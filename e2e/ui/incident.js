// Fills a queue as if a deploy had broken its worker.

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { post } = require("./support.js");

const BATCH = 1_000;

// Claims and settles `count` tasks, and returns their ids. `outcome` maps a task's index to [verb, fields].
async function work(namespace, queue, count, outcome) {
  const ids = [];
  while (ids.length < count) {
    const tasks_max = Math.min(BATCH, count - ids.length);
    const { tasks } = await post(`${namespace}/queues/${queue}/tasks:claim`, { tasks_max });
    assert.notEqual(tasks.length, 0, `only ${ids.length} of ${count} tasks were available`);
    const settles = tasks.map(({ task: { id }, lease_token }, index) => {
      const [verb, fields] = outcome(ids.length + index);
      return { [verb]: { id, lease_token, ...fields } };
    });
    await post(`${namespace}/tasks:settle`, { settles });
    ids.push(...tasks.map(({ task }) => task.id));
  }
  return ids;
}

const bounce = (index) => ({ error: `SMTP 550 mailbox <user${index}@example.com> does not exist`, discard: true });

const crash = (index) => ({
  error: `Traceback (most recent call last):
  File "/app/mail.py", line 41, in send
    body = render(template, user)
TemplateError: no variable 'name' for user ${index * 7} (request ${randomUUID()})`,
  ...(index % 8 < 3 ? { discard: true } : { retry_after_ms: 3_600_000 }),
});

// Leaves 300 old dead letters, 30,000 completed tasks and 4,000 new failures, of which 2,500 are retrying.
async function seedIncident(namespace, queue) {
  const run = async (count, outcome) => {
    for (let left = count; left > 0; left -= BATCH) {
      const tasks = Array(Math.min(BATCH, left)).fill({ kind: "welcome" });
      await post(`${namespace}/queues/${queue}/tasks:batch`, { tasks });
    }
    return work(namespace, queue, count, outcome);
  };
  const bounced = await run(300, (index) => ["fail", bounce(index)]);
  await run(30_000, () => ["complete"]);
  const broken = await run(4_000, (index) => ["fail", crash(index)]);
  return { bounced, broken };
}

module.exports = { seedIncident, work };
