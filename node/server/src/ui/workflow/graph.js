// Arranges the cards of a workflow from top to bottom, in the order in which they run.
//
// Parent links form a tree whose root runs last. The steps of a fan-out share the children of the one that the others
// name in `waits_with`. Those children are drawn once, above all the branches that wait for them.

/** @import { Card, Content } from "../types.js" */
import { h } from "../dom.js";

/**
 * @typedef {object} Branch
 * @property {Content[]} stages They run in sequence.
 * @property {Card[]} waiting Its cards of a fan-out whose shared children are not drawn yet.
 */

/** @type {(branch: Branch) => Content} */
function sequence({ stages }) {
  const items = stages.map((stage) => h("li", {}, stage));
  return h("ol", {}, items);
}

/** @type {(branches: Branch[]) => Branch} */
function parallel(branches) {
  if (branches.length <= 1) return branches[0] ?? { stages: [], waiting: [] };
  const frame = h("fieldset", {}, h("legend", {}, "In parallel"), branches.map(sequence));
  return { stages: [frame], waiting: branches.flatMap(({ waiting }) => waiting) };
}

/** @type {(first: Branch, then: Branch) => Branch} */
const chain = (first, then) => ({
  stages: [...first.stages, ...then.stages],
  waiting: [...first.waiting, ...then.waiting],
});

/** @type {(card: Card) => Card} */
const ownerOfChildren = (card) => card.waitsWith ?? card;

/** @type {(cards: Card[], draw: (card: Card) => Content) => Content} */
export function workflowGraph(cards, draw) {
  /** @type {(card: Card) => Card[]} */
  const fanOutOf = (card) => cards.filter((other) => ownerOfChildren(other) === ownerOfChildren(card));

  /** @type {(card: Card) => Branch} */
  function before(card) {
    const children = cards.filter(({ parent }) => parent && ownerOfChildren(parent) === ownerOfChildren(card));
    // In a dynamic fan-out, a step adds its own siblings, which run after it.
    const [declared, added] = [false, true].map((isAdded) =>
      parallel(joinFanOuts(children.filter((child) => child.isAdded === isAdded).map(upTo))),
    );
    return chain(declared, added);
  }

  /** @type {(card: Card) => Branch} */
  function upTo(card) {
    const stages = [draw(card)];
    return fanOutOf(card).length > 1 ? { stages, waiting: [card] } : chain(before(card), { stages, waiting: [] });
  }

  /**
   * Joins the branches of each fan-out that has all its cards among them.
   * @type {(branches: Branch[]) => Branch[]}
   */
  function joinFanOuts(branches) {
    const waiting = new Set(branches.flatMap((branch) => branch.waiting));
    const fanOut = [...waiting].map(fanOutOf).find((members) => members.every((card) => waiting.has(card)));
    if (!fanOut) return branches;
    const inside = branches.filter((branch) => branch.waiting.some((card) => fanOut.includes(card)));
    const joined = chain(before(fanOut[0]), parallel(inside));
    joined.waiting = joined.waiting.filter((card) => !fanOut.includes(card));
    return joinFanOuts([joined, ...branches.filter((branch) => !inside.includes(branch))]);
  }

  return h("div", { class: "workflow" }, joinFanOuts([upTo(cards[0])]).map(sequence));
}
