// The labels and the authors of documents.

import { listContainers } from "../shared/api.js";
import { fill, h } from "../shared/dom.js";
import { visible } from "../shared/format.js";
import { may } from "../shared/permissions.js";
import { select } from "../shared/widgets.js";

/** The server returns the label among the metadata. A write without this key keeps it, and an empty value removes it. */
export const LABEL_KEY = "dbxml:label";

/** The list is available without a quorum, unlike the description of one container. @param {string} container */
export async function labelsOf(container) {
  return (await listContainers()).find(({ name }) => name === container)?.labels ?? [];
}

/** The labels that the caller may give a document; the empty one stands for none. @param {string} container @param {string[]} labels */
export function writableLabels(container, labels) {
  return ["", ...labels].filter((label) => may("put", container, label));
}

/** @param {Record<string, string>} metadata */
export function withoutLabel(metadata) {
  return Object.fromEntries(Object.entries(metadata).filter(([key]) => key !== LABEL_KEY));
}

/** @param {string | undefined} label Empty to remove the label, and undefined to keep it. @returns {Record<string, string>} */
export function labelHeader(label) {
  return label === undefined ? {} : { "Phoenixml-Label": label || "-" };
}

/** @param {string | undefined} label */
export function labelBadge(label) {
  return label && h("span", { class: "badge info label-badge", title: label }, label);
}

/** @param {import("../shared/types.js").Author | undefined} author */
export function authorName(author) {
  return author && h("bdi", { title: visible(author.id) }, visible(author.name || author.id));
}

/** Shows the label of an open document, and lets a caller who may change it choose another. */
export class LabelChoice {
  /** Empty for none. */
  value = "";
  /** @type {string[]} */
  #choices = [];
  #isReadOnly = true;
  element = h("div", "row label-choice");

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.onChange = onChange;
  }

  /** @param {string[]} choices */
  offer(choices) {
    this.#choices = choices;
    this.#render();
  }

  /** @param {string} value @param {{isReadOnly: boolean}} options */
  load(value, { isReadOnly }) {
    this.value = value;
    this.#isReadOnly = isReadOnly;
    this.#render();
  }

  #render() {
    const choices = [...new Set([...this.#choices, this.value])];
    if (this.#isReadOnly || choices.length === 1) return fill(this.element, labelBadge(this.value));
    const control = select(choices.map((label) => [label, label || "No label"]), this.value);
    control.ariaLabel = "Label";
    control.addEventListener("change", () => {
      this.value = control.value;
      this.onChange();
    });
    fill(this.element, control);
  }
}
