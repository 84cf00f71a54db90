// The versions of a document, and the difference between two of them.

import { path, requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { fill, h, Latest } from "../shared/dom.js";
import { languageOf } from "../editor/editor.js";
import { size, time } from "../shared/format.js";
import { indentJson } from "../shared/json.js";
import { EDITOR_BYTES_MAX, PAGE_ITEMS } from "../shared/limits.js";
import { may } from "../shared/permissions.js";
import { documentRoute } from "../shared/routes.js";
import {
  badge,
  button,
  errorNotice,
  field,
  input,
  loading,
  notice,
  numeric,
  secondary,
  table,
} from "../shared/widgets.js";
import { isText } from "./binary.js";
import { difference } from "./difference.js";
import { authorName, labelBadge } from "./labels.js";
import { contentAt, metadataAt, restore } from "./versions.js";

/** @import { DocumentVersion, Violation } from "../shared/types.js" */

/** The columns that are shown if a version has a value for them. */
const DETAILS = [
  { column: secondary("Author"), cell: (/** @type {DocumentVersion} */ { author }) => authorName(author) },
  { column: "Label", cell: (/** @type {DocumentVersion} */ { label }) => labelBadge(label) },
];
/** It would push the buttons out of view beside the other details. */
const VERSION = {
  column: secondary("Version"),
  cell: (/** @type {DocumentVersion} */ { version }) => h("code", "", version),
};

/** A deleted document is not listed, so it is opened by name. @param {string} container @param {string} folder */
export async function askDeletedName(container, folder) {
  const name = input({ value: folder, required: true });
  const isSubmitted = await ask({
    title: "Find a deleted document",
    content: field("Name", name, "Versions are retained for 20 minutes, or for the container's history period."),
    action: "Show versions",
  });
  if (isSubmitted) location.hash = documentRoute(container, name.value.trim());
}

export class HistoryView {
  /** Newest first. @type {DocumentVersion[]} */
  #versions = [];
  /** Positions in `#versions`. */
  #compared = { From: 1, To: 0 };
  #comparison = new Latest();
  #list = h("div", "versions", loading());
  #difference = h("section", { class: "padded stack tight", "aria-label": "Difference" });
  element = h("div", "pane-body", this.#list, this.#difference);

  /**
   * @param {{container: string, name: string}} address
   * @param {{hasUnsavedChanges: () => boolean, onRestored: (warnings: Violation[]) => unknown}} editor
   */
  constructor({ container, name }, editor) {
    this.container = container;
    this.name = name;
    this.editor = editor;
    this.#loadPage();
  }

  async #loadPage() {
    const before = this.#versions.at(-1)?.version;
    try {
      const target = path`/v1/containers/${this.container}/history/${this.name}`;
      const { versions, more } = await requestJson("GET", target, { parameters: { before, limit: PAGE_ITEMS } });
      this.#versions.push(...versions);
      if (this.#versions.length === 0) return fill(this.#list, h("p", "padded muted", "No versions are retained."));
      const present = DETAILS.filter(({ cell }) => this.#versions.some(cell));
      const details = present.length > 0 ? present : [VERSION];
      const columns = ["From", "To", "Modified", ...details.map(({ column }) => column), numeric("Size"), {
        title: "",
        class: "actions",
      }];
      fill(
        this.#list,
        table(columns, this.#versions.map((version, index) => this.#row(version, index, details))),
        more && h("div", "more", button("Show older versions", () => this.#loadPage())),
      );
      if (!before) this.#compare();
    } catch (error) {
      fill(this.#list, h("div", "padded", errorNotice(error, button("Retry", () => this.#loadPage()))));
    }
  }

  /** @param {DocumentVersion} version @param {number} index @param {typeof DETAILS} details */
  #row(version, index, details) {
    const choice = (/** @type {"From" | "To"} */ side) =>
      h("input", {
        type: "radio",
        name: side,
        "aria-label": `${side} version ${version.version}`,
        checked: this.#compared[side] === index,
        onchange: () => {
          this.#compared[side] = index;
          this.#compare();
        },
      });
    const modified = h("span", { title: `Version ${version.version}` }, time(version.modifiedMs));
    const cells = [choice("From"), choice("To"), modified, ...details.map(({ cell }) => cell(version))];
    if (version.type === "delete") return [...cells, "–", badge("deleted", "bad")];
    const action = index === 0
      ? badge("current", "good")
      : may("put", this.container, this.#versions[0].label ?? "") && button("Restore", () => this.#restore(version));
    return [...cells, size(version.bytes), action];
  }

  async #compare() {
    const signal = this.#comparison.next();
    const pair = [this.#compared.From, this.#compared.To].map((index) => this.#versions.at(index));
    const isComparable = pair.every((it) => !it || (it.bytes <= EDITOR_BYTES_MAX && isText(it)));
    fill(this.#difference, loading());
    try {
      const [from, to] = await Promise.all(pair.map((version) => this.#read(version, isComparable, signal)));
      if (signal.aborted) return;
      fill(
        this.#difference,
        h("h3", "", "Content"),
        !isComparable && h("p", "muted", `Only text of up to ${size(EDITOR_BYTES_MAX)} is compared line by line.`),
        difference(from.content, to.content),
        from.metadata !== to.metadata && [h("h3", "", "Metadata"), ...difference(from.metadata, to.metadata)],
      );
    } catch (error) {
      if (!signal.aborted) fill(this.#difference, errorNotice(error));
    }
  }

  /** @param {DocumentVersion | undefined} version @param {boolean} withContent @param {AbortSignal} signal */
  async #read(version, withContent, signal) {
    if (version?.type !== "put") return { content: "", metadata: "" };
    const entries = Object.entries(await metadataAt(this.container, version, signal));
    const metadata = entries.map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`).join("");
    if (!withContent) {
      const facts = [version.mediaType, size(version.bytes), `hash ${version.contentHash}`];
      return { content: facts.filter(Boolean).join(" · "), metadata };
    }
    const text = await (await contentAt(this.container, version, signal)).text();
    return { content: !version.mediaType && languageOf(text) === "json" ? indentJson(text) : text, metadata };
  }

  /** @param {DocumentVersion} version */
  async #restore(version) {
    /** @type {Violation[]} */
    let warnings = [];
    const { label } = this.#versions[0];
    const isRestored = await ask({
      title: "Restore this version?",
      content: [
        h("p", "", `The content and metadata of ${time(version.modifiedMs)} will be stored as a new version.`),
        label !== version.label &&
        (label
          ? h("p", "", "The document keeps its current label, ", h("strong", "", label), ".")
          : notice("warn", `This version has the label ${version.label}, but the document stays unlabeled`)),
        this.editor.hasUnsavedChanges() && h("p", "", "Your unsaved edits will be discarded."),
      ],
      action: "Restore version",
      submit: async () => warnings = (await restore(this.container, version, this.#versions[0])).warnings ?? [],
    });
    if (isRestored) await this.editor.onRestored(warnings);
  }
}
