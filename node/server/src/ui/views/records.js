// The records of a namespace, and one record.

/** @import { Column, Content, Route, StoredRecord, View } from "../types.js" */
import { post } from "../api.js";
import { breadcrumb, details, heading, link, muted, textField, timestamp, valueSection } from "../components.js";
import { h } from "../dom.js";
import { age, byteSize, decodeText, fromBase64, preview } from "../format.js";
import { resource } from "../urls.js";
import { namespacedView } from "./namespaced.js";

/** @type {(record: StoredRecord) => Content} */
const leaseHolder = (record) => record.lease_token !== "0" && (record.holder || muted("Unnamed"));

/** @type {(record: StoredRecord) => Content} */
const recordExpiry = (record) => (record.expires_ms ? timestamp(record.expires_ms) : muted("Never"));

/** @type {(record: StoredRecord) => Content} */
function recordPreview(record) {
  const text = decodeText(fromBase64(record.value));
  return text ? h("code", {}, preview(text)) : muted(text === "" ? "Empty" : "Binary");
}

/** @type {(namespace: string) => Column<StoredRecord>[]} */
const recordColumns = (namespace) => [
  ["Key", "", ({ key }) => link(key, "record", namespace, key)],
  ["Value", "wide text", recordPreview],
  ["Size", "number", ({ value }) => byteSize(atob(value).length)],
  ["Lease holder", "wide text", leaseHolder],
  ["Expires", "wide", recordExpiry],
];

/** @type {(route: Route) => View} */
export function recordsView(route) {
  const [, prefix] = route.segments;
  return namespacedView(route, {
    kind: "records",
    // A page carries whole values, which is too much to poll.
    isLive: false,
    query: { prefix },
    fields: () => textField("Key prefix", { name: "prefix", value: prefix }),
    renderList(list, namespace) {
      const empty = prefix ? `No key starts with ${prefix}.` : `No records in namespace ${namespace}.`;
      return list.render(recordColumns(namespace), ({ key }) => key, empty);
    },
  });
}

/** @type {(route: Route) => View} */
export function recordView({ segments: [namespace, key] }) {
  /** @type {StoredRecord | undefined} */
  let record;

  /** @type {(record: StoredRecord) => Content} */
  function renderRecord(record) {
    const bytes = fromBase64(record.value);
    const holder = leaseHolder(record);
    const entries = [
      ["Size", byteSize(bytes.length)],
      ["Revision", record.revision],
      ["Expires", recordExpiry(record)],
      ["Lease holder", holder],
      ["Lease remaining", holder && age(record.lease_ms)],
      ["Fencing token", holder && record.lease_token],
    ];
    return [details(entries), valueSection("Value", bytes, key)];
  }

  return {
    title: key,
    async load() {
      // The key goes in the body, because browsers normalize keys such as ".." out of a path.
      /** @type {{ records: StoredRecord[] }} */
      const { records } = await post(`${resource(namespace, "records")}:get`, { keys: [key] });
      [record] = records;
      if (!record) throw new Error(`Record ${key} was not found.`);
    },
    render: () => [
      breadcrumb(link(`Records in ${namespace}`, "records", namespace)),
      heading(key),
      record && renderRecord(record),
    ],
  };
}
