// A table with a filter and pages, which keep their state while its entries change.

import { h, patch } from "../shared/dom.js";
import { number } from "../shared/format.js";
import { LIVE_TABLE_ROWS } from "../shared/limits.js";
import { button, card, input, table } from "../shared/widgets.js";

/** @import { Children } from "../shared/dom.js" */

/**
 * Only the rows of the current page are built.
 * @typedef {{terms: () => string[], cells: () => Children[]}} Row
 */

export class LiveTable {
  /** @type {Row[]} */
  #rows = [];
  #page = 0;
  #columns;
  #filter;
  #summary = h("div", "summary row wrapping");
  #body = h("div");
  #position = h("span", "grow muted");
  #previous = button("Previous", () => this.#render(this.#page - 1));
  #next = button("Next", () => this.#render(this.#page + 1));

  /** @param {string} title @param {string} filterLabel @param {Parameters<typeof table>[0]} columns */
  constructor(title, filterLabel, columns) {
    this.#columns = columns;
    this.#filter = input({ "aria-label": filterLabel, placeholder: filterLabel, oninput: () => this.#render(0) });
    const footer = h("footer", "row", this.#position, this.#previous, this.#next);
    this.element = card(title, this.#filter, this.#summary, this.#body, footer);
    this.element.classList.add("live-table");
  }

  /** @param {Children} summary @param {Row[]} rows */
  update(summary, rows) {
    this.#rows = rows;
    patch(this.#summary, summary);
    this.#render(this.#page);
  }

  /** A whole term takes precedence, so that "node1" does not also find node10 to node19. */
  #matchingRows() {
    const wanted = this.#filter.value.trim().toLowerCase();
    if (!wanted) return this.#rows;
    const having = (/** @type {(term: string) => boolean} */ matches) =>
      this.#rows.filter((row) => row.terms().some((term) => matches(term.toLowerCase())));
    const exact = having((term) => term === wanted);
    return exact.length > 0 ? exact : having((term) => term.includes(wanted));
  }

  /** @param {number} page */
  #render(page) {
    const rows = this.#matchingRows();
    this.#page = Math.max(0, Math.min(page, Math.ceil(rows.length / LIVE_TABLE_ROWS) - 1));
    const start = this.#page * LIVE_TABLE_ROWS;
    const end = Math.min(start + LIVE_TABLE_ROWS, rows.length);
    patch(this.#body, table(this.#columns, rows.slice(start, end).map((row) => row.cells())));
    const position = `${number(start + 1)}–${number(end)} of ${number(rows.length)}`;
    patch(this.#position, rows.length > 0 ? position : "Nothing matches the filter.");
    // A disabled button would lose the keyboard focus.
    this.#previous.ariaDisabled = String(start === 0);
    this.#next.ariaDisabled = String(end === rows.length);
  }
}
