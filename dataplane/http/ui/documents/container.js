// One container: its folders and documents beside the open document, its structure, and its indexes.

import { fill, h } from "../shared/dom.js";
import { may } from "../shared/permissions.js";
import { route } from "../shared/routes.js";
import { button, emptyState, TabList } from "../shared/widgets.js";
import { DocumentPane } from "./document.js";
import { FolderPane } from "./folder.js";
import { askDeletedName } from "./history.js";
import { showIndexes } from "./indexes.js";
import { labelsOf } from "./labels.js";
import { showSettings } from "./settings.js";
import { StructurePane } from "./structure.js";
import { acceptDrops, showUpload } from "./upload.js";

export class ContainerPage {
  #breadcrumbs = h("nav", { class: "breadcrumbs grow", "aria-label": "Folder" });
  #detail = h("div", "detail");
  /** @type {DocumentPane | undefined} */
  #document;
  /** @type {StructurePane | undefined} */
  #structure;
  /** @type {Promise<string[]> | undefined} */
  #labels;

  /** @param {string} name */
  constructor(name) {
    this.name = name;
    this.list = new FolderPane(name, (deleted) => {
      if (deleted.includes(this.#document?.name ?? "")) this.#closeDocument();
      else this.list.refresh();
    });
    const mayWrite = may("put", name);
    const upload = async (/** @type {File[]} */ files) => {
      const labels = await this.#knownLabels();
      showUpload({ container: name, folder: this.list.folder, labels, files, onStored: () => this.list.refresh() });
    };
    const indexes = async () => showIndexes({ name, labels: await this.#knownLabels() });
    const settings = async () => {
      if (!await showSettings(name)) return;
      this.#labels = undefined;
      this.#offerLabels();
    };
    const create = () => location.hash = route("documents", { container: name, folder: this.list.folder, new: "1" });
    const query = () => location.hash = route("query", { text: `subsequence(collection("${name}"), 1, 10)` });
    const tools = h(
      "div",
      "row",
      may("query", name) && button("Query", query, { icon: "terminal", kind: "collapsing" }),
      button("Indexes", indexes, { icon: "route", kind: "collapsing" }),
      button("Settings", settings, { icon: "options", kind: "collapsing" }),
      button("Recover", () => askDeletedName(name, this.list.folder), { icon: "history", kind: "collapsing" }),
      mayWrite && button("Upload", () => upload([]), { icon: "upload", kind: "collapsing" }),
      mayWrite && button("New document", create, { icon: "plus", kind: "primary collapsing" }),
    );
    this.tabs = new TabList("View", ["Documents", "Structure"], (tab) => {
      const view = tab === "Structure" ? "structure" : "";
      const isShown = Boolean(view) === Boolean(this.#structure);
      // The address decides, because the user may prefer to stay with unsaved changes.
      this.#selectTab();
      if (!isShown) location.hash = route("documents", { container: name, folder: this.list.folder, view });
    });
    this.browser = h("div", "master-detail", this.list.element, this.#detail);
    this.element = h(
      "div",
      "page filling",
      h("div", "row page-head", this.#breadcrumbs, tools),
      may("query", name) && h("div", "container-tabs", this.tabs.element),
      this.browser,
    );
    if (mayWrite) acceptDrops(this.list.element, upload);
  }

  /** @param {URLSearchParams} parameters */
  show(parameters) {
    const folder = parameters.get("folder") ?? "";
    const name = parameters.get("name") ?? "";
    this.#showFolder(folder, name);
    this.close();
    this.#structure = parameters.get("view") === "structure" ? new StructurePane(this.name, folder) : undefined;
    this.browser.hidden = Boolean(this.#structure);
    if (this.#structure) this.element.append(this.#structure.element);
    this.#selectTab();
    const listeners = {
      onSaved: (/** @type {string} */ saved) => {
        // A filter's list includes subfolders, and stays while the user works through it.
        const isListed = this.list.isFlat && saved.startsWith(this.list.folder);
        const folder = isListed ? this.list.folder : saved.slice(0, saved.lastIndexOf("/") + 1);
        history.replaceState(null, "", route("documents", { container: this.name, folder, name: saved }));
        this.#showFolder(folder, saved);
        this.list.refresh();
      },
      onDeleted: () => this.#closeDocument(),
    };
    this.#document = name || parameters.has("new")
      ? new DocumentPane({ container: this.name, folder, name }, listeners)
      : undefined;
    this.#offerLabels();
    const placeholder = emptyState(
      "file",
      "No document open",
      may("put", this.name) ? "Select a document, or drop XML and JSON files on the list." : "Select a document.",
    );
    fill(this.#detail, this.#document?.element ?? h("div", "card pane placeholder", placeholder));
  }

  hasUnsavedChanges() {
    return this.#document?.hasUnsavedChanges() ?? false;
  }

  close() {
    this.#structure?.close();
    this.#structure?.element.remove();
  }

  /** A failure is not remembered. The request that follows it reports what is wrong. */
  #knownLabels() {
    return this.#labels ??= labelsOf(this.name).catch(() => {
      this.#labels = undefined;
      return [];
    });
  }

  async #offerLabels() {
    const pane = this.#document;
    if (pane) pane.offerLabels(await this.#knownLabels());
  }

  #selectTab() {
    this.tabs.select(this.#structure ? "Structure" : "Documents");
  }

  #closeDocument() {
    location.hash = route("documents", { container: this.name, folder: this.list.folder });
    this.list.refresh();
  }

  /** @param {string} folder @param {string} selected */
  #showFolder(folder, selected) {
    const segments = folder.split("/").filter(Boolean);
    const link = (/** @type {string} */ label, /** @type {number} */ depth) =>
      h("a", {
        href: route("documents", {
          container: this.name,
          folder: segments.slice(0, depth).map((segment) => `${segment}/`).join(""),
        }),
      }, label);
    fill(this.#breadcrumbs, h("a", { href: route("documents") }, "Containers"), [this.name, ...segments].map(link));
    this.list.show(folder, selected);
  }
}
