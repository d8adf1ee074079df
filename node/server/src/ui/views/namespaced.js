// A view of a list within one namespace.

/** @import { Content, Listed, Query, Route, View } from "../types.js" */
import { getPage, listNamespaces } from "../api.js";
import { heading, partialNote, reloadNote, tabs, textField } from "../components.js";
import { formValues, h } from "../dom.js";
import { fieldLabel } from "../format.js";
import { goTo } from "../live.js";
import { action } from "../messages.js";
import { PagedList } from "../paged-list.js";
import { seesOnlySome } from "../session.js";
import { resource, viewUrl } from "../urls.js";

const NAMESPACE_LINKS_MAX = 20;

/**
 * Carries the choice over between these views.
 * @type {string | undefined}
 */
let lastNamespace;

/**
 * @template {"workflows" | "schedules" | "records"} K
 * @param {Route} route
 * @param {object} options
 * @param {K} options.kind
 * @param {boolean} options.isLive
 * @param {Query} [options.query]
 * @param {() => Content} [options.fields] Further inputs, whose values follow the namespace in the URL.
 * @param {(list: PagedList<Listed[K]>, namespace: string) => Content} options.renderList
 * @returns {View}
 */
export function namespacedView({ segments: [namespace, ...filter], signal }, options) {
  const { kind, isLive, query, fields, renderList } = options;
  const title = fieldLabel(kind);
  const list = new PagedList(
    kind,
    (paging) => getPage(resource(namespace), kind, { ...query, ...paging }, signal),
    () => isLive,
  );
  const onsubmit = action((event) => {
    const [typed, ...others] = Object.values(formValues(event));
    goTo(viewUrl(kind, typed.trim(), ...(fields ? others : filter)));
  });
  /** @type {string[] | undefined} */
  let namespaces;

  async function firstWithItems() {
    for (const one of (namespaces ?? []).slice(0, NAMESPACE_LINKS_MAX)) {
      const page = await getPage(resource(one), kind, { page_size: 1 }, signal).catch(() => undefined);
      if (page?.items.length) return one;
    }
    return namespaces?.[0];
  }

  return {
    title,
    async load() {
      // Only a convenience: the caller may be allowed to read records but no queues.
      namespaces ??= await listNamespaces().catch(() => undefined);
      namespace ||= lastNamespace ?? (await firstWithItems()) ?? "default";
      await list.load();
      lastNamespace = namespace;
    },
    render() {
      const input = textField("Namespace", { name: "namespace", value: namespace, required: "required" });
      const links = (namespaces ?? [])
        .slice(0, NAMESPACE_LINKS_MAX)
        .map((one) => ({ content: one, href: viewUrl(kind, one, ...filter), isCurrent: one === namespace }));
      return [
        heading(title, [], h("form", { onsubmit }, input, fields?.(), h("button", {}, "Show"))),
        links.length > 0 && tabs("Namespaces", links),
        renderList(list, namespace),
        !isLive && reloadNote(),
        seesOnlySome(kind === "records" ? "keys" : "queues", namespace) && partialNote(kind),
      ];
    },
  };
}
