import { readFileSync, statSync } from "node:fs";
import { isIPv4 } from "node:net";
import { performance } from "../clock.js";
import { StoreError } from "../errors.js";
import type { Endpoint } from "./settings.js";

/** How long a missing file is assumed to stay missing. Most clients of an open store have none. */
const MISSING_MS = 1_000;

/** A bearer token in a file that Kubernetes rotates. */
export class TokenFile {
  readonly #path: string;
  #version = "";
  #token = "";
  #missingUntil = 0;

  constructor(path = "") {
    this.#path = path;
  }

  /** Returns the current token, or "" if there is none or it would cross a network unencrypted. */
  tokenFor({ tls, host }: Endpoint): string {
    if (!this.#path || performance.now() < this.#missingUntil) return "";
    const isLoopback = host === "localhost" || host === "::1" || (host.startsWith("127.") && isIPv4(host));
    if (!tls && !isLoopback) return "";
    try {
      const file = statSync(this.#path, { throwIfNoEntry: false });
      if (!file) this.#missingUntil = performance.now() + MISSING_MS;
      if (!file) return "";
      const version = `${file.ino} ${file.mtimeMs} ${file.size}`;
      if (version !== this.#version) [this.#token, this.#version] = [readFileSync(this.#path, "utf8").trim(), version];
    } catch {
      return "";
    }
    if (/[^ -~]/.test(this.#token)) {
      throw new StoreError(
        "TOKEN_INVALID",
        `the token in ${this.#path} must be one line of printable ASCII characters`,
      );
    }
    return this.#token;
  }

  /** Makes the next call read the file even if it looks unchanged. */
  invalidate(): void {
    [this.#version, this.#missingUntil] = ["", 0];
  }
}
