// Shows errors, notices and the sign-in form above the view.

/** @import { Handler } from "./types.js" */
import { ApiError, Unreachable, isSessionExpired } from "./api.js";
import { byId } from "./dom.js";
import { errorText } from "./labels.js";
import { forgetToken } from "./session.js";

/**
 * The current errors by their source. That of an action stays until the next action or navigation.
 * @type {Map<unknown, Error>}
 */
const errors = new Map();

/**
 * For the sources that are failing, when they last loaded.
 * @type {Map<unknown, number>}
 */
const staleSince = new Map();

/** @type {(error: ApiError) => void} */
function askForToken(error) {
  // The store names the command that prints its default token.
  const command = /`(kubectl [^`]+)`/.exec(error.message)?.[1];
  if (command) Object.assign(byId("token-command"), { textContent: command, hidden: false });
  if (error.reason !== "TOKEN_MISSING") {
    // The next request then learns where to get another.
    forgetToken();
    const text = error.reason === "TOKEN_EXPIRED" ? "This token has expired." : "The store does not accept this token.";
    Object.assign(byId("token-error"), { textContent: text, title: error.message });
  }
  if (!byId("sign-in").hidden) return;
  byId("sign-in").hidden = false;
  byId("token").focus();
}

function showErrors() {
  const error = errors.get(action) ?? [...errors.values()].at(0);
  const hasExpired = [...errors.values()].some(isSessionExpired);
  const needsToken = !hasExpired && error instanceof ApiError && error.status === 401;
  let message = error && !hasExpired && !needsToken ? errorText(error) : "";
  if (needsToken && !isSecureContext) message = "Open the web UI over HTTPS to sign in.";
  const isStale = staleSince.size > 0;
  const time = new Date(Math.min(...staleSince.values())).toLocaleTimeString();
  if (message && isStale) message += ` The page shows data from ${time}.`;
  byId("view").classList.toggle("stale", isStale);
  byId("dismiss").hidden = !byId("notice").textContent && !(message && errors.has(action));
  byId("expired").hidden = !hasExpired;
  const here = encodeURIComponent(location.pathname + location.hash);
  byId("renew").setAttribute("href", `../oauth2/start?rd=${here}`);
  if (needsToken && isSecureContext) askForToken(error);
  else [byId("sign-in").hidden, byId("token-error").textContent] = [true, ""];
  // Screen readers would announce the same text again.
  if (byId("error").textContent !== message) byId("error").textContent = message;
}

/**
 * Sets or clears the error of one source. With `loadedMs`, the page still shows what that source loaded then.
 * @type {(source: unknown, error: unknown, loadedMs?: number) => void}
 */
export function setError(source, error, loadedMs) {
  const isBack = !error && errors.has(source);
  if (isBack && errors.get(action) instanceof Unreachable) errors.delete(action);
  if (error instanceof Error) errors.set(source, error);
  else errors.delete(source);
  if (error && loadedMs) staleSince.set(source, loadedMs);
  else staleSince.delete(source);
  showErrors();
}

/** @type {(text: string) => void} */
export function notify(text) {
  byId("notice").textContent = text;
  showErrors();
}

export function clearMessages() {
  errors.clear();
  staleSince.clear();
  notify("");
}

/**
 * Wraps an event handler so that its error is shown.
 * @type {(run: Handler) => Handler}
 */
export function action(run) {
  return async (event) => {
    event.preventDefault();
    notify("");
    setError(action, undefined);
    try {
      await run(event);
    } catch (error) {
      setError(action, error);
    }
  };
}
