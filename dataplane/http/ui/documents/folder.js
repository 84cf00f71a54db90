// The subfolders and documents of one folder, or the documents that match a filter, a page at a time.

import { path, requestJson, staleMsOf, strongOrStale } from "../shared/api.js";
import { debounce, fill, h, Latest } from "../shared/dom.js";
import { number, plural, size } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { PAGE_ITEMS } from "../shared/limits.js";
import { may } from "../shared/permissions.js";
import { route } from "../shared/routes.js";
import { button, emptyState, errorNotice, input, loading, select, staleNotice } from "../shared/widgets.js";
import { countHits, findHits, firstHint, needsQuery } from "./filter.js";
import { labelBadge } from "./labels.js";
import { Selection } from "./selection.js";

/** @import { Filter, Hit } from "./filter.js" */
/** @typedef {{folders: string[], documents: Hit[], summary: string, staleMs?: number, next?: () => Promise<Page>}} Page */

const FILTER_PAUSE_MS = 200;

const MODES = {
  name: { label: "Filter by name prefix", placeholder: "Name starts with…" },
  words: { label: "Filter by words", placeholder: "Words, then Enter" },
  xpath: { label: "Filter by XPath condition", placeholder: "//total > 100, then Enter" },
};

/** @param {Filter} filter @param {string} consistency @param {AbortSignal} signal @returns {Promise<Page>} */
function listing({ container, folder, mode, text }, consistency, signal) {
  const prefix = folder + (mode === "name" ? text.normalize() : "");
  const totals = { folders: 0, documents: 0 };
  /** @type {Promise<string> | undefined} */
  let inContainer;
  /** @param {string} [pageToken] @returns {Promise<Page>} */
  const load = async (pageToken) => {
    const parameters = { prefix, delimiter: "/", limit: PAGE_ITEMS, pageToken, consistency };
    /** @type {{prefixes: string[], documents: Hit[], nextPageToken?: string, read?: {consistency: string}}} */
    const page = await requestJson("GET", path`/v1/containers/${container}/documents`, { parameters, signal });
    totals.folders += page.prefixes.length;
    totals.documents += page.documents.length;
    const shown = [
      totals.folders > 0 && plural(totals.folders, "folder"),
      totals.documents > 0 && plural(totals.documents, "document"),
    ].filter(Boolean).join(", ");
    const entries = { folders: page.prefixes, documents: page.documents, staleMs: staleMsOf(page.read) };
    if (!page.nextPageToken) return { ...entries, summary: shown };
    // Counting needs every shard, and the list is useful without it.
    inContainer ??= requestJson("GET", path`/v1/containers/${container}`, { parameters: { timeout: "2s" }, signal })
      .then(({ documents }) => ` · ${number(documents)} in the container`).catch(() => "");
    return { ...entries, summary: `First ${shown}${await inContainer}`, next: () => load(page.nextPageToken) };
  };
  return load();
}

/** @param {Filter} filter @param {string} consistency @param {AbortSignal} signal @returns {Promise<Page>} */
async function hits(filter, consistency, signal) {
  const { count, at, staleMs } = await countHits(filter, consistency, signal);
  const summary = filter.text.trim() ? plural(count, "matching document") : plural(count, "XML or JSON document");
  /** @param {number} offset @returns {Promise<Page>} */
  const load = async (offset) => ({
    folders: [],
    documents: count > 0 ? await findHits(filter, { offset, at, consistency, signal }) : [],
    summary,
    staleMs,
    next: offset + PAGE_ITEMS < count ? () => load(offset + PAGE_ITEMS) : undefined,
  });
  return load(0);
}

/** @param {Filter} filter */
async function nothingFound(filter) {
  const { mode, text, order } = filter;
  if (!text.trim() && order === "name") return emptyState("folder", "No documents", "This folder is empty.");
  if (mode === "name" && order === "name") {
    return emptyState("file", "No match", "No name in this folder starts with that text.");
  }
  const hint = mode === "xpath" && await firstHint(filter);
  return emptyState(
    "search",
    "No match",
    hint ? `${hint.message}; ${hint.help}` : "No XML or JSON document in this folder or below it matches.",
  );
}

export class FolderPane {
  folder = "";
  #selected = "";
  #isLoaded = false;
  #latest = new Latest();
  #refreshAfterPause = debounce(FILTER_PAUSE_MS, () => this.refresh());
  #text = input({
    type: "search",
    // A content filter can read every document, so it waits for Enter.
    oninput: () => (!needsQuery(this.#filter()) || !this.#text.value) && this.#refreshAfterPause(),
    onkeydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && !event.isComposing && this.refresh(),
  });
  #mode = select([["name", "Name"], ["words", "Words"], ["xpath", "XPath"]], "name");
  #order = select([["name", "By name"], ["modified", "Newest first"], ["size", "Largest first"]], "name");
  #summary = h("small", { class: "list-summary muted", role: "status" });
  #entries = h("div", "pane-body entries", loading());

  /** @param {string} container @param {(names: string[]) => void} onDeleted */
  constructor(container, onDeleted) {
    this.container = container;
    this.selection = new Selection(container, onDeleted);
    this.#mode.ariaLabel = "Filter by";
    this.#order.ariaLabel = "Sort order";
    this.#mode.addEventListener("change", () => {
      this.#describeFilter();
      if (!this.#text.value) return;
      this.#text.value = "";
      this.refresh();
    });
    this.#order.addEventListener("change", () => this.refresh());
    this.#describeFilter();
    this.element = h(
      "section",
      { class: "card pane master", "aria-label": "Documents" },
      h(
        "header",
        "filters stack tight",
        h("div", { class: "row", hidden: !may("query", container) }, this.#mode, this.#order),
        h(
          "div",
          "row tight",
          this.#text,
          button("Refresh", () => this.refresh(), { icon: "refresh", kind: "quiet icon-only" }),
        ),
      ),
      this.#entries,
      this.selection.element,
      this.#summary,
    );
  }

  /** Whether the list holds documents of subfolders too. */
  get isFlat() {
    return needsQuery(this.#filter());
  }

  /** @param {string} folder @param {string} selected */
  show(folder, selected) {
    this.#selected = selected;
    this.#markSelected();
    if (this.#isLoaded && folder === this.folder) return;
    this.#isLoaded = true;
    this.folder = folder;
    this.#text.value = "";
    this.refresh();
  }

  async refresh() {
    const signal = this.#latest.next();
    const filter = this.#filter();
    if (needsQuery(filter)) fill(this.#summary, "Searching…");
    try {
      const load = needsQuery(filter) ? hits : listing;
      const page = await strongOrStale((consistency) => load(filter, consistency, signal));
      const empty = page.folders.length + page.documents.length === 0 && !page.next && await nothingFound(filter);
      if (signal.aborted) return;
      const hadFocus = this.#entries.contains(document.activeElement);
      this.selection.clear();
      const mark = page.staleMs !== undefined && h("div", "padded", staleNotice(page.staleMs, ""));
      fill(this.#entries, mark, this.#parentLink(), this.#rows(page), empty);
      this.#markSelected();
      if (hadFocus) this.#entries.querySelector("a")?.focus();
    } catch (error) {
      if (signal.aborted) return;
      this.selection.clear();
      fill(this.#summary);
      fill(this.#entries, errorNotice(error));
    }
  }

  /** @returns {Filter} */
  #filter() {
    return {
      container: this.container,
      folder: this.folder,
      mode: /** @type {Filter["mode"]} */ (this.#mode.value),
      text: this.#text.value,
      order: /** @type {Filter["order"]} */ (this.#order.value),
    };
  }

  #describeFilter() {
    const { label, placeholder } = MODES[this.#filter().mode];
    this.#text.ariaLabel = label;
    this.#text.placeholder = placeholder;
  }

  #parentLink() {
    const href = route("documents", { container: this.container, folder: this.folder.replace(/[^/]*\/?$/, "") });
    return this.folder && h("a", { class: "entry muted", href }, icon("back"), h("span", "grow", "Parent folder"));
  }

  #markSelected() {
    for (const link of this.#entries.querySelectorAll("a")) {
      link.ariaCurrent = link.dataset.name === this.#selected ? "true" : null;
    }
  }

  /** @param {Page} page @returns {HTMLElement[]} */
  #rows({ folders, documents, summary, staleMs, next }) {
    const { container, folder } = this;
    fill(this.#summary, summary);
    const label = (/** @type {string} */ name) => h("span", "grow", name.slice(folder.length));
    const isSelectable = (/** @type {Hit} */ hit) => may("delete", container, hit.label ?? "") && staleMs === undefined;
    /** @type {HTMLElement[]} */
    const rows = [
      ...folders.map((prefix) =>
        h(
          "a",
          { class: "entry", href: route("documents", { container, folder: prefix }) },
          icon("folder"),
          label(prefix.slice(0, -1)),
        )
      ),
      ...documents.map((hit) =>
        h(
          "div",
          "entry-row",
          isSelectable(hit) && this.selection.checkbox(hit),
          h(
            "a",
            { class: "entry", "data-name": hit.name, href: route("documents", { container, folder, name: hit.name }) },
            !isSelectable(hit) && icon("file"),
            label(hit.name),
            labelBadge(hit.label),
            h("small", "muted", size(hit.bytes)),
          ),
        )
      ),
    ];
    if (!next) return rows;
    const showMore = async () => {
      const page = await next();
      if (!more.isConnected) return;
      const added = this.#rows(page);
      more.replaceWith(...added);
      this.#markSelected();
      (added[0]?.querySelector("a") ?? added[0])?.focus();
    };
    const more = h("div", "more", button("Show more", showMore));
    return [...rows, more];
  }
}
