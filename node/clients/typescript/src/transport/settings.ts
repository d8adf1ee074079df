import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContext } from "node:tls";
import { rejectUnknown } from "../protocol/codec.js";
import { withMounted } from "./credentials.js";

const DEFAULT_PORT = 7400;

/**
 * How to connect to a store. Each option defaults to its environment variable, such as `TASKSTORE_CA_FILE`, and then
 * to the mounted Secret.
 */
export interface ConnectionOptions {
  /** Client endpoints as `host:port`, in a list or separated by commas. Defaults to `localhost:7400`. */
  endpoints?: string | readonly string[];
  /** Defaults to `default`. */
  namespace?: string;
  /** PEM file with the store's CA. Without it, only `https://` endpoints use TLS. */
  caFile?: string;
  /** The name to verify in the server certificate, if it differs from the host. */
  serverName?: string;
  /** PEM file with the client certificate, for mutual TLS. */
  certificateFile?: string;
  keyFile?: string;
  /** File with a bearer token. Defaults to the one that the operator mounts. */
  tokenFile?: string;
}

export interface Endpoint {
  readonly url: string;
  /** The value of the `Host` header. */
  readonly authority: string;
  readonly host: string;
  readonly port: number;
  readonly tls: boolean;
}

/** Checked settings. They are plain data, so that a thread can receive them. */
export interface Settings extends Omit<ConnectionOptions, "endpoints"> {
  readonly endpoints: readonly Endpoint[];
  readonly namespace: string;
}

/** Merges the options with the environment, and throws if the result is invalid. */
export function resolveSettings(options: ConnectionOptions): Settings {
  const { endpoints, namespace, caFile, serverName, certificateFile, keyFile, tokenFile, ...rest } = options;
  rejectUnknown(rest);
  const variable = (name: string) => process.env[`TASKSTORE_${name}`] || undefined;
  const found = withMounted({
    endpoints: endpoints ?? nonEmptyVariable("TASKSTORE_ENDPOINTS"),
    caFile: caFile ?? variable("CA_FILE"),
    tokenFile: tokenFile ?? variable("TOKEN_FILE"),
  });
  const [given, ca] = [found.endpoints ?? `localhost:${DEFAULT_PORT}`, found.caFile];
  const settings = {
    endpoints: (typeof given === "string" ? given.split(",") : given).map((one) => parseEndpoint(one.trim(), !!ca)),
    namespace: namespace ?? nonEmptyVariable("TASKSTORE_NAMESPACE") ?? "default",
    caFile: ca,
    serverName: serverName ?? variable("SERVER_NAME"),
    certificateFile: certificateFile ?? variable("CERTIFICATE_FILE"),
    keyFile: keyFile ?? variable("KEY_FILE"),
    tokenFile: found.tokenFile,
  };
  if (settings.endpoints.length === 0) throw new TypeError("endpoints must not be empty");
  if (!settings.namespace) throw new TypeError("namespace must not be empty");
  if (!settings.certificateFile !== !settings.keyFile) {
    throw new TypeError("a certificate file and its key file must be given together");
  }
  if (settings.endpoints.some((endpoint) => endpoint.tls)) loadSecureContext(settings);
  else if (settings.certificateFile) throw new TypeError("a client certificate requires TLS: set a CA file");
  return settings;
}

/** Falling back to the default would reach another store, or another tenant's data. */
function nonEmptyVariable(name: string): string | undefined {
  if (process.env[name] === "") throw new TypeError(`${name} must not be empty: give it a value, or unset it`);
  return process.env[name];
}

function parseEndpoint(given: string, hasCa: boolean): Endpoint {
  const parts = /^(?:(https?):\/\/)?(\[[\da-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?\/?$/.exec(given.toLowerCase()) ?? [];
  const [, scheme = hasCa ? "https" : "http", host, port = DEFAULT_PORT] = parts;
  if (!host || Number(port) > 65_535) throw new TypeError(`the endpoint ${JSON.stringify(given)} must be host:port`);
  const tls = scheme === "https";
  if (hasCa && !tls) throw new TypeError(`the endpoint ${given} does not use TLS, but a CA file is given`);
  const authority = `${host}:${port}`;
  return { url: `${scheme}://${authority}`, authority, host: host.replace(/^\[|\]$/g, ""), port: Number(port), tls };
}

const loaded = new WeakMap<Settings, { pem: string; context: SecureContext }>();

/** Loads the current certificate files. They are parsed only if they changed, which takes milliseconds. */
export function loadSecureContext(settings: Settings): SecureContext {
  const files = [settings.caFile, settings.certificateFile, settings.keyFile];
  const [ca, cert, key] = files.map((file) => (file ? readFileSync(file, "utf8") : undefined));
  // Node.js would fall back to the public CAs.
  if (ca === "") throw new Error(`the CA file ${String(settings.caFile)} is empty`);
  const pem = [ca, cert, key].join();
  const known = loaded.get(settings);
  const context = known?.pem === pem ? known.context : createSecureContext({ ca, cert, key });
  loaded.set(settings, { pem, context });
  return context;
}
