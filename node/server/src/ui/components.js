// The elements that views are built from.

/** @import { Attributes, Column, Content, Handler, QueueId, Task } from "./types.js" */
import { h } from "./dom.js";
import { MINUTE_MS, age, decodeText, indentJson, number, plural, queueName } from "./format.js";
import { goTo } from "./live.js";
import { action } from "./messages.js";
import { viewUrl } from "./urls.js";
import { shownState } from "./workflow/steps.js";

// Longer values are truncated to keep the browser responsive, and offered as a download.
const TEXT_MAX = 50_000;

/** @type {(text: Content, ...route: string[]) => Content} */
export const link = (text, ...route) => h("a", { href: viewUrl(...route) }, text);

/** @type {(item: QueueId) => Content} */
export const queueLink = (item) => link(queueName(item), "queues", item.namespace, item.queue);

/** @type {(namespace: string, id: string) => Content} */
export const taskLink = (namespace, id) => link(id, "tasks", namespace, id);

/** @type {(namespace: string, id: string) => Content} */
export const workflowLink = (namespace, id) => link(id, "workflow", namespace, id);

/** @type {(namespace: string, id: string) => Content} */
export const shortTaskLink = (namespace, id) => h("span", { class: "id", title: id }, taskLink(namespace, id));

/** @type {(...text: Content[]) => Content} */
export const muted = (...text) => h("span", { class: "muted" }, text);

/** @type {(text: string, tone: string) => Content} */
export const badge = (text, tone) => [" ", h("span", { class: `badge ${tone}` }, text)];

/** @type {(task: Task) => Content} */
export const stateBadge = (task) => badge(...shownState(task));

/** @type {(title: string, ...content: Content[]) => Content} */
export const section = (title, ...content) =>
  h("section", { "data-key": title }, h("h2", { tabindex: "-1" }, title), content);

/** @type {(...content: Content[]) => Content} */
export const breadcrumb = (...content) => h("p", { class: "breadcrumb" }, content);

/** @type {(...text: Content[]) => Content} */
export const footnote = (...text) => h("p", { class: "footnote" }, text);

/** @type {(items: string) => Content} */
export const partialNote = (items) => footnote(`Your permissions may hide some ${items}.`);

/** @type {(...text: Content[]) => Content} */
export const notFound = (...text) => h("p", { id: "not-found", class: "card", "data-key": "not-found" }, text);

/** @type {(ms: number, withZone?: boolean) => Content} */
export function timestamp(ms, withZone = false) {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return `${number(ms)} ms after 1970`;
  const text = date.toLocaleString(undefined, { dateStyle: "medium", timeStyle: withZone ? "long" : "medium" });
  return h("time", { datetime: date.toISOString() }, text);
}

/** @type {(ms: number) => Content} */
export const timestampWithAge = (ms) => [
  timestamp(ms),
  " ",
  h("span", { class: "muted age" }, `(${age(Date.now() - ms)} ago)`),
];

/** @type {(label: string, run: Handler, style?: string | false) => Content} */
export function button(label, run, style) {
  return h("button", { type: "button", class: style, "data-key": label, onclick: action(run) }, label);
}

/**
 * A button that switches between two views. It keeps the focus when its label changes.
 * @type {(label: string, run: Handler) => Content}
 */
export const toggleButton = (label, run) =>
  h("button", { type: "button", "data-key": "toggle", onclick: action(run) }, label);

/** For a list that is too expensive to poll. */
export const reloadNote = () =>
  h(
    "div",
    { class: "toolbar" },
    footnote("This list does not update by itself."),
    button("Reload", () => goTo(location.hash)),
  );

/** @type {(title: string, badges?: Content, ...controls: Content[]) => Content} */
export function heading(title, badges, ...controls) {
  const titles = h("div", {}, h("h1", { id: "title", tabindex: "-1" }, title), badges);
  return h("div", { class: "heading" }, titles, h("div", { class: "controls" }, controls));
}

/** @type {(label: string, attributes: Attributes) => Content} */
export function textField(label, attributes) {
  const input = h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return h("label", {}, label, " ", input);
}

/** @type {(label: string, items: { content: Content, href: string, isCurrent: boolean }[]) => Content} */
export function tabs(label, items) {
  const links = items.map(({ content, href, isCurrent }) =>
    h("a", { href, "aria-current": isCurrent && "page" }, content),
  );
  return h("nav", { class: "tabs", "aria-label": label }, links);
}

/**
 * `rows` is undefined until loaded.
 * @type {<T>(name: string, columns: Column<T>[], rows: T[] | undefined, keyOf: (row: T) => string, empty?: string) =>
 *   Content}
 */
export function table(name, columns, rows, keyOf, empty) {
  if (!rows) return undefined;
  if (rows.length === 0) return h("p", { class: "card empty" }, empty);
  const head = columns.map(([label, style]) => h("th", { scope: "col", class: style }, label));
  const body = rows.map((row) => {
    const cells = columns.map(([, style, cellOf], index) =>
      h(index === 0 ? "th" : "td", { scope: index === 0 && "row", class: style }, cellOf(row)),
    );
    return h("tr", { "data-key": keyOf(row) }, cells);
  });
  const element = h("table", { id: name }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
  return h("div", { class: "card table", "data-key": name }, element);
}

/**
 * Each entry is a label and a value. Those without a value are skipped.
 * @type {(entries: Content[][], style?: string) => Content}
 */
export function details(entries, style = "details") {
  const present = entries.filter(([, value]) => value);
  const items = present.map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", {}, value)));
  return h("dl", { class: style }, items);
}

/**
 * Shows bytes as text if possible, with a download link if they are binary or truncated.
 * @type {(title: string, bytes: Uint8Array<ArrayBuffer>, fileName: string, note?: Content) => Content}
 */
export function valueSection(title, bytes, fileName, note) {
  if (bytes.length === 0) return undefined;
  const decoded = decodeText(bytes);
  const text = decoded && indentJson(decoded);
  /** @type {Handler} */
  const download = ({ currentTarget }) => {
    const url = URL.createObjectURL(new Blob([bytes]));
    /** @type {HTMLAnchorElement} */ (currentTarget).href = url;
    setTimeout(() => URL.revokeObjectURL(url), MINUTE_MS);
  };
  const attributes = { href: "#", download: `${fileName}.${title.toLowerCase()}`, onclick: download };
  return h(
    "section",
    {},
    h("h2", {}, title, note && [" ", muted(note)]),
    text && h("pre", { class: "card", tabindex: "0", "aria-label": title }, text.slice(0, TEXT_MAX)),
    (!text || text.length > TEXT_MAX) && h("p", {}, h("a", attributes, `Download ${plural(bytes.length, "byte")}`)),
  );
}
