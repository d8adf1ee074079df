// Who is signed in, and what they may do. The store enforces the permissions, and views only hide what would fail.

/** @import { Grant, Permission, Session } from "./types.js" */

const TOKEN_KEY = "taskstore-token";

/** @type {Session} */
let session = { name: null, grants: [] };

/** @type {(next: Session) => void} */
export function setSession(next) {
  session = next;
}

export const userName = () => session.name;

/**
 * Tokens are only accepted and sent over HTTPS or loopback.
 * @type {() => string | null}
 */
export const storedToken = () => (isSecureContext ? sessionStorage.getItem(TOKEN_KEY) : null);

/**
 * Takes a token as people paste it: in quotes, or with its scheme. Throws for one that no header can carry.
 * @type {(typed: string) => void}
 */
export function storeToken(typed) {
  const token = typed.replace(/^[\s"'`“”‘’\u200b]*(Bearer\s+)?|[\s"'`“”‘’\u200b]*$/g, "");
  if (!/^[ -~]+$/.test(token)) throw new Error("A token is one line of ASCII characters. Copy it again.");
  sessionStorage.setItem(TOKEN_KEY, token);
}

export const forgetToken = () => sessionStorage.removeItem(TOKEN_KEY);

/** @type {(patterns: string[], name: string) => boolean} */
const covers = (patterns, name) =>
  patterns.some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern));

/**
 * Without access rules, everything is granted.
 * @type {(permission: Permission, test: (grant: Grant) => boolean) => boolean}
 */
const hasGrant = (permission, test) =>
  session.grants?.some((grant) => grant.permission === permission && test(grant)) ?? true;

/** @type {(permission: Permission, id: { namespace: string, queue: string }) => boolean} */
export const may = (permission, { namespace, queue }) =>
  hasGrant(permission, ({ namespaces, queues }) => covers(namespaces, namespace) && covers(queues, queue));

/** @type {(permission: Permission, of: "queues" | "keys") => boolean} */
export const mayAnywhere = (permission, of) => hasGrant(permission, (grant) => grant[of].length > 0);

/**
 * Whether a list can lack items that the caller may not see. Without a namespace, it is a list of the whole store.
 * @type {(of: "queues" | "keys", namespace?: string) => boolean}
 */
export const seesOnlySome = (of, namespace) =>
  !hasGrant(
    of === "keys" ? "Read" : "Monitor",
    (grant) =>
      grant[of].includes("*") && (namespace ? covers(grant.namespaces, namespace) : grant.namespaces.includes("*")),
  );
