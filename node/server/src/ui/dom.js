// Builds and updates the DOM. User data only ever becomes text nodes and attribute values, never markup.

/** @import { Attributes, Content } from "./types.js" */

const SVG_TAGS = ["svg", "polyline", "polygon", "line", "rect", "text"];
const HANDLERS = ["onclick", "onsubmit", "oninput", "onpointermove", "onpointerleave"];

/** @type {(id: string) => HTMLElement} */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {(content: Content) => (Node | string)[]} */
const flatten = (content) => (Array.isArray(content) ? content.flatMap(flatten) : content ? [content] : []);

/**
 * Creates an element. Falsy attributes are skipped.
 * @type {(tag: string, attributes?: Attributes, ...children: Content[]) => Element}
 */
export function h(tag, attributes = {}, ...children) {
  const element = SVG_TAGS.includes(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value) element.setAttribute(name, value);
  }
  element.append(...flatten(children));
  return element;
}

/** @type {(node: Node) => string} */
const key = (node) => (node instanceof Element ? `${node.nodeName} ${node.getAttribute("data-key")}` : "");

/**
 * Updates the children of `target` in place to match `source`, which preserves focus, selection and typed text.
 * @type {(target: Element, source: Element) => void}
 */
export function patch(target, source) {
  const wanted = [...source.childNodes];
  /** @type {Map<string, ChildNode[]>} */
  const reusable = new Map(wanted.map((node) => [key(node), []]));
  for (const node of target.childNodes) reusable.get(key(node))?.push(node);
  const nodes = wanted.map((node) => {
    const old = reusable.get(key(node))?.shift();
    if (old) patchNode(old, node);
    return old ?? node;
  });
  const kept = new Set(nodes);
  [...target.childNodes].filter((node) => !kept.has(node)).forEach((node) => node.remove());
  let next = target.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else target.insertBefore(node, next);
  }
}

/** @type {(old: Node, node: Node) => void} */
function patchNode(old, node) {
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(node, name));
  if (old instanceof HTMLInputElement) old.checked = node.hasAttribute("checked");
  patch(old, node);
}

/**
 * Returns a function that puts the focus back if it was lost since. If its element is gone, the heading of that
 * element's section or of the view gets it.
 * @type {() => () => void}
 */
export function saveFocus() {
  const focused = /** @type {HTMLElement} */ (document.activeElement);
  const heading = focused.closest("section")?.querySelector("h2");
  return () => {
    if (document.activeElement !== document.body) return;
    const target = [focused, heading, byId("title")].find((element) => element?.isConnected);
    if (target !== document.body) target?.focus({ preventScroll: true });
  };
}

/** @type {(event: Event) => boolean} */
export const isRepeatedClick = (event) => event instanceof UIEvent && event.detail > 1;

/**
 * The text fields within an element, by name.
 * @type {(element: Element) => Record<string, string>}
 */
export const inputValues = (element) =>
  Object.fromEntries([...element.querySelectorAll("input")].map(({ name, value }) => [name, value]));

/** @type {(submit: Event) => Record<string, string>} */
export const formValues = ({ target }) => inputValues(/** @type {Element} */ (target));
