// Calls the store's HTTP API.

/** @import { Listed, ListedQueue, Page, PageFields, Query, Task } from "./types.js" */
import { queueName } from "./format.js";
import { storedToken } from "./session.js";
import { queryString, resource } from "./urls.js";

export const API_PAGE_MAX = 1_000;
// A member that has other field names rejects this, so a page never misreads one during a rolling update.
const API_VERSION = 2;
// A member ends every call within 10 seconds.
const TIMEOUT_MS = 15_000;
export const NO_RESPONSE = "The store is not responding.";
const OTHER_VERSION =
  "This page and the member that responded are of different versions. Reload the page once the upgrade has finished.";
const INVALID_NAME =
  "A namespace or queue name must have 1 to 63 characters from A-Z a-z 0-9 _ . - and no leading dot.";

export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{ detail?: string, reason?: string }} problem
   * @param {boolean} [sentToken] Whether the page sent a token of its own.
   */
  constructor(status, { detail, reason = "" }, sentToken = false) {
    super(detail ?? `The store returned HTTP ${status}.`);
    this.status = status;
    this.reason = reason;
    this.sentToken = sentToken;
  }
}

/** A request that got no whole response. */
export class Unreachable extends Error {}

/** @type {(error: unknown, ...reasons: string[]) => boolean} */
export const hasReason = (error, ...reasons) => error instanceof ApiError && reasons.includes(error.reason);

/**
 * Whether a sign-in proxy has rejected the request, or has added an expired token to it.
 * @type {(error: unknown) => boolean}
 */
export const isSessionExpired = (error) =>
  error instanceof ApiError &&
  error.status === 401 &&
  (!error.reason || (error.reason === "TOKEN_EXPIRED" && !error.sentToken));

/** @type {(reason: string) => <T>(call: Promise<T>) => Promise<T | undefined>} */
const unless = (reason) => (call) =>
  call.catch((/** @type {unknown} */ error) => {
    if (hasReason(error, reason)) return undefined;
    throw error;
  });

/** Resolves to undefined if the caller lacks a permission, as one with Monitor does for payloads and errors. */
export const ifAllowed = unless("NOT_ALLOWED");
export const ifTaskFound = unless("TASK_NOT_FOUND");
export const ifScheduleFound = unless("SCHEDULE_NOT_FOUND");

/**
 * Fills in the fields that the BASIC view omits.
 * @type {(task: Task) => Task}
 */
export const withoutBytes = (task) => ({ ...task, payload: "", result: "" });

/** @type {<T>(text: string) => T} */
const parse = JSON.parse;

/** @type {(url: string, options: RequestInit) => Promise<[Response, string]>} */
async function fetchText(url, options) {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
  try {
    const signal = AbortSignal.any([timeout.signal, ...(options.signal ? [options.signal] : [])]);
    const response = await fetch(url, { cache: "no-store", redirect: "manual", ...options, signal });
    return [response, await response.text()];
  } catch {
    throw new Unreachable(timeout.signal.aborted ? NO_RESPONSE : "Cannot reach the store.");
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Only writes.js may use this to change something.
 * @type {<T>(route: string, options: RequestInit, query?: Query) => Promise<T>}
 */
export async function request(route, options, query = {}) {
  // A proxy may decode escapes, merge slashes and resolve dots. A path of valid names has none of these.
  if (/%|\/[/.]/.test(route)) throw new ApiError(400, { detail: INVALID_NAME, reason: "INVALID_FIELD" });
  const token = storedToken();
  // With this Accept header, a sign-in proxy returns 401 instead of redirecting to the provider.
  const headers = { Accept: "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
  const url = `../v1/${route}${queryString({ ...query, api_version: API_VERSION })}`;
  const [response, text] = await fetchText(url, { headers, ...options });
  if (response.type === "opaqueredirect") throw new Error("A proxy redirected the request. Reload the page.");
  if (response.ok) return parse(text);
  // A proxy's error is not JSON.
  const problem = await /** @type {Promise<object>} */ (Promise.resolve(text).then(parse)).catch(() => ({}));
  if ("field" in problem && problem.field === "api_version") throw new Error(OTHER_VERSION);
  throw new ApiError(response.status, problem, Boolean(token));
}

/** @type {<T>(route: string, query?: Query, signal?: AbortSignal) => Promise<T>} */
export const get = (route, query = {}, signal) => request(route, { signal }, query);

/**
 * A read whose request is a body.
 * @type {<T>(route: `${string}:${"count" | "failures" | "get"}`, body: object, signal?: AbortSignal) => Promise<T>}
 */
export const post = (route, body, signal) => request(route, { method: "POST", body: JSON.stringify(body), signal });

/** @type {(task: Pick<Task, "namespace" | "id">, query?: Query) => Promise<Task>} */
export const getTask = ({ namespace, id }, query) => get(`${resource(namespace, "tasks")}:get`, { id, ...query });

/**
 * Gets one page of the list `field` of the resource `parent`, or of the whole store if that is empty.
 * @type {<F extends keyof Listed>(parent: string, field: F, query: Query, signal?: AbortSignal) =>
 *   Promise<Page<Listed[F]>>}
 */
export async function getPage(parent, field, query, signal) {
  /** @type {{ [K in keyof Listed]: Listed[K][] } & PageFields} */
  const page = await get(parent ? `${parent}/${field}` : field, query, signal);
  return {
    items: /** @type {Listed[typeof field][]} */ (page[field]),
    next: page.next_page_token,
    percent: page.searched_percent,
    revision: page.revision,
  };
}

/** @type {<T>(fetchPage: (paging: Query) => Promise<Page<T>>, enough?: number) => Promise<T[]>} */
export async function listAll(fetchPage, enough = Infinity) {
  const items = [];
  let next = "";
  do {
    const page = await fetchPage({ page_size: API_PAGE_MAX, page_token: next });
    items.push(...page.items);
    next = page.next;
  } while (next && items.length < enough);
  return items;
}

/**
 * The first page of each query, without repeats.
 * @type {(queries: Query[], options: Query) => Promise<{ items: ListedQueue[], hasMore: boolean }>}
 */
export async function listQueues(queries, options) {
  const pages = await Promise.all(queries.map((query) => getPage("", "queues", { ...query, ...options })));
  return { items: distinctQueues(pages.flatMap(({ items }) => items)), hasMore: pages.some(({ next }) => next) };
}

/** @type {(queues: ListedQueue[]) => ListedQueue[]} */
export const distinctQueues = (queues) => [...new Map(queues.map((queue) => [queueName(queue), queue])).values()];

/** A caller that may see only some queues of a namespace finds it only in the list of queues. */
export async function listNamespaces() {
  const [queues, namespaces = []] = await Promise.all([
    getPage("", "queues", { page_size: API_PAGE_MAX }),
    ifAllowed(listAll((paging) => getPage("", "namespaces", paging))),
  ]);
  return [...new Set([...queues.items, ...namespaces].map(({ namespace }) => namespace))].sort();
}
