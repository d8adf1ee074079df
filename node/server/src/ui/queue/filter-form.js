// The form that edits the task filter.

/** @import { Content, Filter, FilterField, QueueId } from "../types.js" */
import { button, textField } from "../components.js";
import { byId, formValues, h } from "../dom.js";
import { labelOf } from "../labels.js";
import { goTo, redraw } from "../live.js";
import { action } from "../messages.js";
import { queueUrl } from "../urls.js";
import { FILTER_FIELDS, editFilter, fieldText, hasFields } from "./filter.js";

/** @type {Partial<Record<FilterField, string>>} */
const PLACEHOLDERS = { labels: "a=1, b=2", since: "30m or 14:00", before: "YYYY-MM-DD hh:mm" };

/** @type {(id: QueueId, filter: Filter) => () => Content} */
export function filterForm(id, filter) {
  const fields = FILTER_FIELDS.filter((field) => field !== "fingerprint");
  // Only small screens collapse the form.
  let isOpen = fields.some((field) => filter[field]);
  const onsubmit = action((event) => goTo(queueUrl(id, editFilter(filter, formValues(event)))));
  const expand = () => {
    isOpen = true;
    redraw();
    byId("filter").querySelector("input")?.focus();
  };
  return () =>
    h(
      "form",
      { id: "filter", class: !isOpen && "collapsed", "aria-label": "Task filter", onsubmit },
      !isOpen && button("Filter tasks", expand, "expand"),
      fields.map((name) =>
        textField(labelOf(name), { name, value: fieldText(filter, name), placeholder: PLACEHOLDERS[name] }),
      ),
      h("button", { type: "submit" }, "Apply"),
      hasFields(filter) && h("a", { href: queueUrl(id, { state: filter.state }) }, "Clear filter"),
    );
}
