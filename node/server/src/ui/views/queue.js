// One queue: its charts, failures, groups, tasks and settings.

/** @import { Content, ListedWorker, Queue, Route, Sample, View } from "../types.js" */
import { get, getPage, ifAllowed } from "../api.js";
import { chartPanel } from "../chart-panel.js";
import { breadcrumb, footnote, heading, link, notFound, section } from "../components.js";
import { h } from "../dom.js";
import { preview, queueName } from "../format.js";
import { needsHistory, recordSample } from "../history.js";
import { failureCauses } from "../queue/failures.js";
import { filterForm } from "../queue/filter-form.js";
import { filterFromUrl } from "../queue/filter.js";
import { groupList } from "../queue/groups.js";
import { editSettings, queueBadges, queueSettings } from "../queue/settings.js";
import { taskList } from "../queue/task-list.js";
import { may } from "../session.js";
import { FAILED } from "../states.js";
import { createTask } from "../task/editor.js";
import { resource } from "../urls.js";
import { writeButton } from "../writes.js";

/** @type {(route: Route) => View} */
export function queueView({ segments: [namespace, name, state], query, signal }) {
  const id = { namespace, queue: name };
  const route = resource(namespace, "queues", name);
  const filter = filterFromUrl(state || undefined, query);
  const renderFilter = filterForm(id, filter);
  const failures = failureCauses(id, filter, signal);
  const groups = groupList(id, filter, signal);
  const tasks = taskList(id, filter, signal);
  /** @type {Queue | undefined} */
  let queue;
  /** @type {Sample[]} */
  let history;
  let [exists, hasNoWorker] = [true, false];
  /** @type {string[]} */
  let workers = [];
  const charts = chartPanel();

  async function loadWorkers() {
    /** @type {{ workers: ListedWorker[] } | undefined} */
    const listed = await ifAllowed(get("workers", { namespace }, signal));
    workers = (listed?.workers ?? [])
      .filter((one) => one.queue === name)
      .map(({ worker }) => worker || "an unnamed worker");
  }

  /** @type {(queue: Queue) => Content} */
  const buttons = ({ paused }) => [
    may("Create", id) && writeButton("create-task", "Create task", (write) => createTask(id, write, signal)),
    may("Manage", id) && [
      writeButton("pause-queue", "Pause", (write) => write(`${route}:pause`), { applies: !paused }),
      writeButton("resume-queue", "Resume", (write) => write(`${route}:resume`), { applies: paused }),
    ],
  ];

  const editButton = () =>
    may("Manage", id) &&
    h(
      "div",
      { class: "controls edit" },
      writeButton("edit-queue", "Edit settings", (write) => editSettings(id, write, signal)),
    );

  return {
    title: queueName(id),
    // A link to one state is about its tasks, which are below the fold on a small screen.
    reveal: filter.state && (FAILED.includes(filter.state) ? "#failures li, .tabs" : ".tabs"),
    async load() {
      const query = { namespace, prefix: name, page_size: 1 };
      const { items } = await getPage("", "queues", { ...query, recent: needsHistory(id) });
      const listed = items.find((one) => one.queue === name);
      queue = /** @type {Queue} */ (await get(route));
      history = recordSample({ ...id, stats: queue.stats, recent: listed?.recent });
      [exists, hasNoWorker] = [Boolean(listed), listed?.no_worker ?? false];
      await charts.load([query], (one) => one.queue === name);
    },
    loadList: tasks.load,
    scans: [tasks.count, failures.load, groups.load, loadWorkers],
    render: () => [
      breadcrumb(link("Queues")),
      heading(
        queueName(id),
        queue && queueBadges(queue.paused, queue.stats, queue.settings, hasNoWorker),
        queue && buttons(queue),
      ),
      !exists && notFound("This queue has no tasks and no settings. Check its name, or use it to create it."),
      workers.length > 0 && h("p", { class: "lead" }, `Recently claimed by ${preview(workers.join(", "))}`),
      queue && [
        charts.render([history]),
        renderFilter(),
        filter.payload_contains &&
          !queue.settings.keep_payloads &&
          footnote("This queue does not keep the payloads of completed tasks, so they are not searched."),
        failures.render(),
        groups.render(),
        tasks.render(queue.stats, failures.selected()),
        section("Settings", queueSettings(queue.settings, queue.stats), editButton()),
      ],
    ],
  };
}
