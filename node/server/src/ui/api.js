// Calls the store's HTTP API.

/** @import { Listed, Page, Query, Task } from "./types.js" */
import { queryString, resource } from "./urls.js";

export const API_PAGE_MAX = 1_000;
const TOKEN_KEY = "taskstore-token";
const INVALID_NAME =
  "A namespace or queue name must have 1 to 63 characters from A-Z a-z 0-9 _ . - and no leading dot.";

export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{ detail?: string, reason?: string }} problem
   */
  constructor(status, { detail, reason = "" }) {
    super(detail ?? `The store returned HTTP ${status}.`);
    this.status = status;
    this.reason = reason;
  }
}

/** @type {(error: unknown, ...reasons: string[]) => boolean} */
export const hasReason = (error, ...reasons) => error instanceof ApiError && reasons.includes(error.reason);

/** @type {(token: string) => void} */
export const setToken = (token) => sessionStorage.setItem(TOKEN_KEY, token);

/**
 * Whether a sign-in proxy has rejected the request, or has added an expired token to it.
 * @type {(error: unknown) => boolean}
 */
export const isSessionExpired = (error) =>
  error instanceof ApiError &&
  error.status === 401 &&
  (!error.reason || (error.reason === "TOKEN_EXPIRED" && !sessionStorage.getItem(TOKEN_KEY)));

/**
 * Resolves to undefined if the caller lacks a permission, as one with Monitor does for payloads and errors.
 * @type {<T>(call: Promise<T>) => Promise<T | undefined>}
 */
export const ifAllowed = (call) =>
  call.catch((/** @type {unknown} */ error) => {
    if (hasReason(error, "NOT_ALLOWED")) return undefined;
    throw error;
  });

/**
 * Fills in the fields that the BASIC view omits.
 * @type {(task: Task) => Task}
 */
export const withoutBytes = (task) => ({ ...task, payload: "", result: "" });

/** @type {<T>(response: Response) => Promise<T>} */
const json = (response) => response.json();

/** @type {<T>(route: string, options: RequestInit, query?: Query) => Promise<T>} */
async function request(route, options, query = {}) {
  // A proxy may decode escapes, merge slashes and resolve dots. A path of valid names has none of these.
  if (/%|\/[/.]/.test(route)) throw new ApiError(400, { detail: INVALID_NAME, reason: "INVALID_FIELD" });
  // Tokens are only accepted and sent over HTTPS or loopback.
  const token = isSecureContext && sessionStorage.getItem(TOKEN_KEY);
  // With this Accept header, a sign-in proxy returns 401 instead of redirecting to the provider.
  const headers = { Accept: "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
  const url = `../v1/${route}${queryString(query)}`;
  const response = await fetch(url, { cache: "no-store", redirect: "manual", headers, ...options }).catch(() => {
    throw new Error("Cannot reach the store.");
  });
  if (response.type === "opaqueredirect") throw new Error("A proxy redirected the request. Reload the page.");
  if (response.ok) return json(response);
  const problem = await /** @type {Promise<object>} */ (json(response)).catch(() => ({}));
  throw new ApiError(response.status, problem);
}

/** @type {<T>(route: string, query?: Query, signal?: AbortSignal) => Promise<T>} */
export const get = (route, query = {}, signal) => request(route, { signal }, query);

/** @type {<T>(route: string, body?: object, signal?: AbortSignal) => Promise<T>} */
export const post = (route, body = {}, signal) =>
  request(route, { method: "POST", body: JSON.stringify(body), signal });

/** @type {<T>(route: string, body: object) => Promise<T>} */
export const put = (route, body) => request(route, { method: "PUT", body: JSON.stringify(body) });

/** @type {(task: Pick<Task, "namespace" | "id">, query?: Query) => Promise<Task>} */
export const getTask = ({ namespace, id }, query) => get(`${resource(namespace, "tasks")}:get`, { id, ...query });

/**
 * @param {Pick<Task, "namespace" | "id">} task
 * @param {"RUN" | "CANCEL" | "DELETE"} action
 */
export async function actOnTask({ namespace, id }, action) {
  /** @type {{ results: { done: { workflow_continues: boolean }, error?: { message: string } }[] }} */
  const { results } = await post(`${resource(namespace, "tasks")}:act`, { action, ids: [id] });
  const [{ done, error }] = results;
  if (error) throw new Error(error.message);
  return done;
}

/**
 * Gets one page of the list `field` of the resource `parent`, or of the whole store if that is empty.
 * @type {<F extends keyof Listed>(parent: string, field: F, query: Query, signal?: AbortSignal) =>
 *   Promise<Page<Listed[F]>>}
 */
export async function getPage(parent, field, query, signal) {
  /** @type {{ [K in keyof Listed]: Listed[K][] } & { next_page_token: string, searched_percent?: number }} */
  const page = await get(parent ? `${parent}/${field}` : field, query, signal);
  return {
    items: /** @type {Listed[typeof field][]} */ (page[field]),
    next: page.next_page_token,
    percent: page.searched_percent,
  };
}

/** @type {() => Promise<{ name: string | null }>} */
export const getSession = () => get("../ui/session");

/** Returns the namespaces that have a queue. */
export async function listNamespaces() {
  const { items } = await getPage("", "queues", { page_size: API_PAGE_MAX });
  return [...new Set(items.map((queue) => queue.namespace))];
}
