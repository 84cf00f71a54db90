// The editable key-value list of a document's metadata.

import { fill, h } from "../shared/dom.js";
import { button, input } from "../shared/widgets.js";
import { LABEL_KEY } from "./labels.js";

export class MetadataForm {
  /** @type {[key: string, value: string][]} */
  #entries = [];
  isReadOnly = false;
  #rows = h("div", "stack tight");
  #adding = h("div", "", button("Add key", () => this.#add(), { icon: "plus" }));
  element = h(
    "div",
    "pane-body padded stack",
    h(
      "p",
      "muted",
      "Metadata is versioned with the document. Queries read it with ",
      h("code", "", "dbxml:metadata()"),
      ".",
    ),
    this.#rows,
    this.#adding,
  );

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.onChange = onChange;
  }

  /** @param {Record<string, string>} metadata */
  load(metadata) {
    this.#entries = Object.entries(metadata);
    this.#render();
  }

  /** Equal for equal entries. */
  get fingerprint() {
    return JSON.stringify(this.#filled());
  }

  /** @returns {Record<string, string>} */
  read() {
    const keys = this.#filled().map(([key]) => key);
    if (keys.includes(LABEL_KEY)) {
      throw new Error(`the metadata key "${LABEL_KEY}" is reserved; choose a label instead`);
    }
    const repeated = keys.find((key, index) => keys.indexOf(key) !== index);
    if (repeated !== undefined) throw new Error(`the metadata key "${repeated}" occurs twice`);
    return Object.fromEntries(this.#filled());
  }

  #filled() {
    return this.#entries.filter(([key, value]) => key || value);
  }

  #add() {
    this.#entries.push(["", ""]);
    this.#render();
    this.#rows.lastElementChild?.querySelector("input")?.focus();
  }

  #render() {
    const row = (/** @type {[string, string]} */ entry) => {
      // A value can contain line breaks, which an input element would drop.
      const controls = [
        input({ value: entry[0], placeholder: "Key", "aria-label": "Key" }),
        h("textarea", { rows: 1, placeholder: "Value", "aria-label": "Value" }, entry[1]),
      ];
      for (const control of controls) control.readOnly = this.isReadOnly;
      controls.forEach((control, index) =>
        control.addEventListener("input", () => {
          entry[index] = control.value;
          this.onChange();
        })
      );
      const remove = () => {
        this.#entries = this.#entries.filter((other) => other !== entry);
        this.#render();
        this.element.querySelector("button")?.focus();
        this.onChange();
      };
      return h(
        "div",
        "metadata-row",
        controls,
        !this.isReadOnly && button("Remove key", remove, { icon: "close", kind: "quiet icon-only" }),
      );
    };
    this.#adding.hidden = this.isReadOnly;
    fill(this.#rows, this.#entries.map(row));
  }
}
