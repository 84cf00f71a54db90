// The subfolders and documents of one folder, a page at a time.

import { path, requestJson } from "../shared/api.js";
import { debounce, fill, h, Latest } from "../shared/dom.js";
import { size } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { PAGE_ITEMS } from "../shared/limits.js";
import { route } from "../shared/routes.js";
import { button, emptyState, errorNotice, input, loading } from "../shared/widgets.js";

const FILTER_PAUSE_MS = 200;

export class FolderPane {
  folder = "";
  #selected = "";
  #isLoaded = false;
  #latest = new Latest();
  #filter = input({
    type: "search",
    placeholder: "Name starts with…",
    "aria-label": "Filter by name prefix",
    oninput: debounce(FILTER_PAUSE_MS, () => this.refresh()),
  });
  #entries = h("div", "pane-body entries", loading());
  element = h(
    "section",
    { class: "card pane master", "aria-label": "Documents" },
    h(
      "header",
      "bar",
      h("div", "grow", this.#filter),
      button("Refresh", () => this.refresh(), { icon: "refresh", kind: "quiet icon-only" }),
    ),
    this.#entries,
  );

  /** @param {string} container */
  constructor(container) {
    this.container = container;
  }

  /** @param {string} folder @param {string} selected */
  show(folder, selected) {
    this.#selected = selected;
    this.#markSelected();
    if (this.#isLoaded && folder === this.folder) return;
    this.#isLoaded = true;
    this.folder = folder;
    this.#filter.value = "";
    this.refresh();
  }

  async refresh() {
    const signal = this.#latest.next();
    try {
      const entries = await this.#page(undefined, signal);
      const hadFocus = this.#entries.contains(document.activeElement);
      const empty = this.#filter.value
        ? emptyState("file", "No match", "No name in this folder starts with that text.")
        : emptyState("folder", "No documents", "Create a document, or upload files.");
      fill(this.#entries, this.#parentLink(), entries.length > 0 ? entries : empty);
      this.#markSelected();
      if (hadFocus) this.#entries.querySelector("a")?.focus();
    } catch (error) {
      if (!signal.aborted) fill(this.#entries, h("div", "padded", errorNotice(error)));
    }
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

  /** @param {string | undefined} pageToken @param {AbortSignal} signal @returns {Promise<HTMLElement[]>} */
  async #page(pageToken, signal) {
    const { container, folder } = this;
    const parameters = {
      prefix: folder + this.#filter.value.normalize(),
      delimiter: "/",
      limit: PAGE_ITEMS,
      pageToken,
    };
    /** @type {{prefixes: string[], documents: import("../shared/types.js").DocumentInfo[], nextPageToken?: string}} */
    const page = await requestJson("GET", path`/v1/containers/${container}/documents`, { parameters, signal });
    const label = (/** @type {string} */ name) => h("span", { class: "grow", title: name }, name.slice(folder.length));
    /** @type {HTMLElement[]} */
    const entries = [
      ...page.prefixes.map((prefix) =>
        h(
          "a",
          { class: "entry", href: route("documents", { container, folder: prefix }) },
          icon("folder"),
          label(prefix.slice(0, -1)),
        )
      ),
      ...page.documents.map(({ name, bytes }) =>
        h(
          "a",
          { class: "entry", "data-name": name, href: route("documents", { container, folder, name }) },
          icon("file"),
          label(name),
          h("small", "muted", size(bytes)),
        )
      ),
    ];
    if (!page.nextPageToken) return entries;
    const showMore = async () => {
      const next = await this.#page(page.nextPageToken, signal);
      more.replaceWith(...next);
      this.#markSelected();
      next[0]?.focus();
    };
    const more = h("div", "more", button("Show more", showMore));
    return [...entries, more];
  }
}
