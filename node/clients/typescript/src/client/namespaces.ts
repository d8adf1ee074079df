import { NAMESPACES_PATH } from "../transport/transport.js";
import type { CallOptions } from "./base.js";
import { GroupCalls } from "./groups.js";

/** A namespace in a listing. */
export interface ListedNamespace {
  namespace: string;
  memory: NamespaceUsage;
  storage: NamespaceUsage;
  /** Finished tasks and error texts. They count against neither limit, and are evicted when the store needs space. */
  historyBytes: number;
}

/** A namespace's use of memory or storage. */
export interface NamespaceUsage {
  usedBytes: number;
  /** The namespace's quota, or its share of the store's budget if that is less. */
  limitBytes: number;
  /** Cause and remedy, if the namespace is at this limit. Otherwise empty. */
  fullMessage: string;
}

interface ListedNamespaceJson {
  namespace: string;
  memory: NamespaceUsageJson;
  storage: NamespaceUsageJson;
  history_bytes: number;
}

interface NamespaceUsageJson {
  used_bytes: number;
  limit_bytes: number;
  full_message: string;
}

/** The calls across namespaces. */
export class NamespaceCalls extends GroupCalls {
  /** Lists the namespaces in which the caller may read something. */
  async *namespaces(call: CallOptions = {}): AsyncGenerator<ListedNamespace, void> {
    for await (const page of this.pages<{ namespaces: ListedNamespaceJson[] }>(NAMESPACES_PATH, {}, call)) {
      for (const { namespace, memory, storage, history_bytes } of page.namespaces) {
        yield { namespace, memory: decodeUsage(memory), storage: decodeUsage(storage), historyBytes: history_bytes };
      }
    }
  }
}

function decodeUsage(json: NamespaceUsageJson): NamespaceUsage {
  return { usedBytes: json.used_bytes, limitBytes: json.limit_bytes, fullMessage: json.full_message };
}
