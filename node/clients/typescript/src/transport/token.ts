import { readFileSync, statSync } from "node:fs";
import { isIPv4 } from "node:net";
import { StoreError } from "../errors.js";
import type { Endpoint } from "./settings.js";

/** Where the operator mounts the token in sidecar mode. */
const DEFAULT_PATH = "/var/run/secrets/taskstore/token";

/** A bearer token in a file that Kubernetes rotates. */
export class TokenFile {
  readonly #path: string;
  #version = "";
  #token = "";

  constructor(path?: string) {
    this.#path = path || DEFAULT_PATH;
  }

  /** Returns the current token, or "" if there is none or it would cross a network unencrypted. */
  tokenFor({ tls, host }: Endpoint): string {
    const isLoopback = host === "localhost" || host === "::1" || (host.startsWith("127.") && isIPv4(host));
    if (!tls && !isLoopback) return "";
    try {
      const file = statSync(this.#path, { throwIfNoEntry: false });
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
    this.#version = "";
  }
}
