// Turns the steps of a workflow into cards: one for each step, for many similar steps, or for a gap of removed steps.

/** @import { Card, Task, Workflow } from "../types.js" */
import { sum } from "../states.js";

const SIMILAR_CARDS_MAX = 10;
// More siblings than this share cards whatever their kinds, and then whatever their queues.
const SIBLING_CARDS_MAX = 50;
// Enough for any workflow as it was created. Tasks added later could nest too deeply to draw.
const CARDS_MAX = 2_000;

/** @type {<T>(items: T[], keyOf: (item: T) => string) => Map<string, T[]>} */
export function groupBy(items, keyOf) {
  /** @type {Map<string, typeof items>} */
  const groups = new Map();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group) group.push(item);
    else groups.set(keyOf(item), [item]);
  }
  return groups;
}

/**
 * A completed cleanup step passes the failure of its children on.
 * @type {(step: Task) => boolean}
 */
const countsAsFailed = ({ state, cleanup, children_failed }) =>
  state === "DISCARDED" || state === "CANCELLED" || (state === "COMPLETED" && cleanup && children_failed > 0);

/**
 * Places each step whose parent was removed, by the id of the step that probably followed that parent. The link is
 * lost, but later steps are created first: so it is the nearest earlier step that misses a child, or else has a link.
 * @type {(steps: Task[], missesChild: (step: Task) => boolean) => Map<string, Task[]>}
 */
function placeOrphans([last, ...others], missesChild) {
  let [linked, missing] = [last, missesChild(last) ? last : undefined];
  /** @type {Map<Task, string>} */
  const places = new Map();
  for (const step of others) {
    if (step.parent) linked = step;
    else places.set(step, (missing ?? linked).id);
    if (missesChild(step)) missing = step;
  }
  return groupBy([...places.keys()], (step) => places.get(step) ?? "");
}

/**
 * The first card has the last step, and each card comes after its parent. The children of similar steps count as
 * siblings, so that many similar chains become one.
 * @type {(workflow: Workflow) => Card[]}
 */
export function cardsOf({ steps, next_page_token }) {
  const [last] = steps;
  const children = groupBy(steps, (step) => step.parent);
  /** @type {(step: Task) => Task[]} */
  const childrenOf = (step) => children.get(step.id) ?? [];
  /** @type {(step: Task) => number} */
  const removedChildren = (step) =>
    step.waits_with || next_page_token
      ? 0
      : Math.max(0, step.children_failed - childrenOf(step).filter(countsAsFailed).length);
  const orphans = placeOrphans(steps, (step) => removedChildren(step) > 0);
  /** @type {(step: Task) => boolean} */
  const isAdded = (step) => step.created_ms > last.created_ms;

  /** @type {Card[]} */
  const cards = [{ steps: [last], isAdded: false }];
  /** @type {(siblings: Task[], parent: Card) => void} */
  function addCards(siblings, parent) {
    /** @type {(keyOf: (step: Task) => string[]) => Task[][]} */
    const merged = (keyOf) =>
      [...groupBy(siblings, (step) => JSON.stringify([keyOf(step), isAdded(step)])).values()].flatMap((similar) =>
        similar.length > SIMILAR_CARDS_MAX ? [similar] : similar.map((step) => [step]),
      );
    let groups = merged(({ queue, kind }) => [queue, kind]);
    if (groups.length > SIBLING_CARDS_MAX) groups = merged(({ queue }) => [queue]);
    if (groups.length > SIBLING_CARDS_MAX) groups = merged(() => []);
    for (const steps of groups) cards.push({ steps, parent, isAdded: isAdded(steps[0]) });
  }
  // The loop also visits the cards that it adds.
  for (const card of cards) {
    if (cards.length >= CARDS_MAX) break;
    addCards(card.steps.flatMap(childrenOf), card);
    const beforeGap = card.steps.flatMap((step) => orphans.get(step.id) ?? []);
    if (beforeGap.length > 0 || sum(card.steps, removedChildren) > 0) {
      const gap = { steps: [], parent: card, isAdded: false };
      cards.push(gap);
      addCards(beforeGap, gap);
    }
  }
  cards.splice(CARDS_MAX);

  const cardOf = new Map(cards.flatMap((card) => card.steps.map((step) => [step.id, card])));
  for (const card of cards) {
    const named = cardOf.get(card.steps[0]?.waits_with);
    if (named !== card) card.waitsWith = named;
  }
  return cards;
}
