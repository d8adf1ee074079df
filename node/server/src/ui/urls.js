// Builds the URLs of API resources and of views.

/** @import { Filter, Query, QueueId } from "./types.js" */

/** @type {(...parts: string[]) => string} */
export const path = (...parts) => parts.map(encodeURIComponent).join("/");

/**
 * Takes only names. Task ids, record keys and groups go in the query or body, because proxies rewrite paths.
 * @type {(...parts: string[]) => string}
 */
export const resource = (...parts) => `namespaces/${path(...parts)}`;

/**
 * Includes the "?", and skips empty values.
 * @type {(query: Query) => string}
 */
export function queryString(query) {
  const entries = Object.entries(query).map(([name, value]) => [name, String(value || "")]);
  const text = new URLSearchParams(entries.filter(([, value]) => value)).toString();
  return text && `?${text}`;
}

/** @type {(...parts: string[]) => string} */
export const viewUrl = (...parts) => `#/${path(...parts)}`;

/** @type {(id: QueueId, filter?: Filter) => string} */
export function queueUrl({ namespace, queue }, { state, ...fields } = {}) {
  return viewUrl("queues", namespace, queue, ...(state ? [state] : [])) + queryString(fields);
}
