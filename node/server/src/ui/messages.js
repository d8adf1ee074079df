// Shows errors, notices and the sign-in form above the view.

/** @import { Handler } from "./types.js" */
import { ApiError, hasReason, isSessionExpired } from "./api.js";
import { byId } from "./dom.js";
import { errorText } from "./labels.js";

/**
 * The current errors by their source. That of an action stays until the next action or navigation.
 * @type {Map<unknown, Error>}
 */
const errors = new Map();

function showErrors() {
  const error = errors.get(action) ?? [...errors.values()].at(0);
  const hasExpired = [...errors.values()].some(isSessionExpired);
  const needsToken = !hasExpired && error instanceof ApiError && error.status === 401;
  let message = error ? errorText(error) : "";
  if (needsToken && !isSecureContext) message = "Open the web UI over HTTPS to sign in.";
  else if (hasExpired || hasReason(error, "TOKEN_MISSING")) message = "";
  byId("expired").hidden = !hasExpired;
  const here = encodeURIComponent(location.pathname + location.hash);
  byId("renew").setAttribute("href", `../oauth2/start?rd=${here}`);
  byId("sign-in").hidden = !(needsToken && isSecureContext);
  // Screen readers would announce the same text again.
  if (byId("error").textContent !== message) byId("error").textContent = message;
}

/**
 * Sets or clears the error of one source.
 * @type {(source: unknown, error: unknown) => void}
 */
export function setError(source, error) {
  if (error instanceof Error) errors.set(source, error);
  else errors.delete(source);
  showErrors();
}

/** @type {(text: string) => void} */
export function notify(text) {
  byId("notice").textContent = text;
}

export function clearMessages() {
  errors.clear();
  notify("");
  showErrors();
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
