import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

const DIRECTORY = "/var/run/secrets/taskstore";

export interface Credentials {
  endpoints: string | readonly string[] | undefined;
  caFile: string | undefined;
  tokenFile: string | undefined;
}

/** Fills in what no option or variable has chosen, from the Secret that the operator generates and a pod mounts. */
export function withMounted(chosen: Credentials): Credentials {
  const path = (name: string) => join(process.env.TASKSTORE_CREDENTIALS_DIR || DIRECTORY, name);
  const mounted = read(path("endpoints")).trim();
  const endpoints = chosen.endpoints ?? (mounted || undefined);
  const ca = mounted && existsSync(path("ca.crt")) ? path("ca.crt") : undefined;
  const caFile = chosen.caFile || (String(endpoints).includes("http://") ? undefined : ca);
  // The token never expires, so it goes only to a server that the Secret's own CA vouches for.
  const maySend = !ca || (!!caFile && certificates(caFile).some((one) => certificates(ca).includes(one)));
  return { endpoints, caFile, tokenFile: chosen.tokenFile || (maySend ? path("token") : undefined) };
}

/** Returns the Base64 text of each certificate. Two copies of a bundle differ during a CA rotation. */
function certificates(file: string): string[] {
  const blocks = read(file).split("-----BEGIN CERTIFICATE-----").slice(1);
  return blocks.map((block) => block.replace(/-[^]*|\s/g, ""));
}

function read(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
