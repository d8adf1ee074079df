// One queue: its charts, failures, groups, tasks and settings.

/** @import { Route, Sample, Settings, Stats, View } from "../types.js" */
import { get, getPage, hasReason, post } from "../api.js";
import { chartPanel } from "../chart-panel.js";
import { breadcrumb, button, footnote, heading, link, section, toggleButton } from "../components.js";
import { queueName } from "../format.js";
import { needsHistory, recordSample } from "../history.js";
import { refresh } from "../live.js";
import { failureCauses } from "../queue/failures.js";
import { filterForm } from "../queue/filter-form.js";
import { filterFromUrl } from "../queue/filter.js";
import { groupList } from "../queue/groups.js";
import { queueBadges, queueSettings } from "../queue/settings.js";
import { taskList } from "../queue/task-list.js";
import { FAILED } from "../states.js";
import { createTask } from "../task/editor.js";
import { resource } from "../urls.js";

/** @type {(route: Route) => View} */
export function queueView({ segments: [namespace, name, state], query, signal }) {
  const id = { namespace, queue: name };
  const route = resource(namespace, "queues", name);
  const filter = filterFromUrl(state || undefined, query);
  const renderFilter = filterForm(id, filter);
  const failures = failureCauses(id, filter, signal);
  const groups = groupList(id, filter, signal);
  const tasks = taskList(id, filter, signal);
  /** @type {{ paused: boolean, stats: Stats, rules?: Settings } | undefined} */
  let queue;
  /** @type {Sample[]} */
  let history;
  let hasNoWorker = false;
  const charts = chartPanel();

  /** @type {() => Promise<NonNullable<typeof queue>>} */
  async function getQueue() {
    try {
      return await get(route);
    } catch (error) {
      // Below feature level 3 a store has no queue settings.
      if (!hasReason(error, "FEATURE_NOT_ACTIVE")) throw error;
      return { paused: false, stats: await get(`${route}/stats`) };
    }
  }

  async function togglePause() {
    await post(`${route}:${queue?.paused ? "resume" : "pause"}`);
    refresh();
  }

  return {
    title: queueName(id),
    // A link to one state is about its tasks, which are below the fold on a small screen.
    reveal: filter.state && (FAILED.includes(filter.state) ? "#failures li, .tabs" : ".tabs"),
    async load() {
      const query = { namespace, prefix: name, page_size: 1 };
      const { items } = await getPage("", "queues", { ...query, recent: needsHistory(id) });
      const listed = items.find((one) => one.queue === name);
      queue = await getQueue();
      history = recordSample({ ...id, stats: queue.stats, recent: listed?.recent });
      hasNoWorker = listed?.no_worker ?? false;
      await charts.load(query, (one) => one.queue === name);
    },
    loadList: tasks.load,
    scans: [tasks.count, failures.load, groups.load],
    render: () => [
      breadcrumb(link("Queues")),
      heading(
        queueName(id),
        queue && queueBadges(queue.paused, queue.stats, queue.rules, hasNoWorker),
        queue && button("Create task", () => createTask(id, signal)),
        queue?.rules && toggleButton(queue.paused ? "Resume" : "Pause", togglePause),
      ),
      queue && [
        charts.render([history]),
        renderFilter(),
        filter.payload_contains &&
          !queue.rules?.keep_payloads &&
          footnote("This queue does not keep the payloads of completed tasks, so they are not searched."),
        failures.render(),
        groups.render(),
        tasks.render(queue.stats, failures.selected()),
        queue.rules && section("Settings", queueSettings(queue.rules, queue.stats)),
      ],
    ],
  };
}
