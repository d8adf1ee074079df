// The sign-in form, and the header's view of who is signed in.

import { get } from "./api.js";
import { byId } from "./dom.js";
import { action, setError } from "./messages.js";
import { forgetToken, mayAnywhere, setSession, storeToken, storedToken, userName } from "./session.js";

/**
 * The sections that need a permission which a caller may well lack.
 * @type {Record<string, "queues" | "keys">}
 */
const NEEDS_READ = { "#/schedules": "queues", "#/records": "keys" };

/** Loads the session, and shows it. */
export async function loadSession() {
  setSession(await get("../ui/session"));
  const name = userName();
  Object.assign(byId("user"), { textContent: name, title: `Signed in as ${name}`, hidden: !name });
  byId("sign-out").hidden = !name;
  for (const item of byId("sections").querySelectorAll("a")) {
    const of = NEEDS_READ[item.hash];
    item.hidden = Object.hasOwn(NEEDS_READ, item.hash) && !mayAnywhere("Read", of);
  }
}

/** Takes the token from a link that `kubectl taskstore ui` has printed, and removes it from the address bar. */
export function signInFromLink() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!location.hash.startsWith("#token=") || !token) return;
  history.replaceState(null, "", "#/");
  try {
    storeToken(token);
  } catch (error) {
    setError(action, error);
  }
}

/** @type {(onSignIn: () => void) => void} */
export function handleAccountForms(onSignIn) {
  byId("sign-in").onsubmit = (event) => {
    event.preventDefault();
    const input = /** @type {HTMLInputElement} */ (byId("token"));
    try {
      storeToken(input.value);
      input.value = "";
      onSignIn();
    } catch (error) {
      byId("token-error").textContent = /** @type {Error} */ (error).message;
    }
  };
  byId("sign-out").onclick = () => {
    // Without a token of its own, the page is behind a sign-in proxy.
    if (!storedToken()) return location.assign("../oauth2/sign_out");
    forgetToken();
    location.reload();
  };
}
