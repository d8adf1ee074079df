// A table that grows page by page.

/** @import { Column, Content, Page, Query } from "./types.js" */
import { button, table } from "./components.js";
import { redraw, refresh } from "./live.js";

const PAGE_SIZE = 50;

/** @template T */
export class PagedList {
  /** @type {Page<T>[]} */
  #pages = [];
  #wanted = 1;
  /**
   * How much of the queue a payload search has covered.
   * @type {number | undefined}
   */
  percent;

  /**
   * @param {string} name
   * @param {(paging: Query) => Promise<Page<T>>} fetchPage
   * @param {() => boolean} isLive Whether a load also replaces the rows that are already shown.
   */
  constructor(name, fetchPage, isLive) {
    this.name = name;
    this.fetchPage = fetchPage;
    this.isLive = isLive;
  }

  /** Undefined until loaded. */
  get items() {
    return this.#pages.length > 0 ? this.#pages.flatMap((page) => page.items) : undefined;
  }

  /** The store's revision when the oldest of the pages was read. */
  get revision() {
    return this.#pages[0]?.revision ?? "0";
  }

  async load() {
    const wasLive = this.isLive();
    const pages = wasLive ? [] : [...this.#pages];
    let next = pages.at(-1)?.next;
    while (pages.length < this.#wanted && next !== "") {
      const page = await this.fetchPage({ page_size: PAGE_SIZE, page_token: next });
      next = page.next;
      if (page.items.length > 0 || !next) pages.push(page);
      this.percent = page.percent;
      if (page.percent) redraw();
    }
    if (wasLive === this.isLive()) this.#pages = pages;
  }

  /** @type {(columns: Column<T>[], keyOf: (row: T) => string, empty: string) => Content} */
  render(columns, keyOf, empty) {
    const showMore = () => {
      this.#wanted = this.#pages.length + 1;
      refresh();
    };
    const more = this.#pages.at(-1)?.next && button(`Show more ${this.name}`, showMore, "more");
    return [table(this.name, columns, this.items, keyOf, empty), more];
  }
}
