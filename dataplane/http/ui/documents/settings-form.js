// The fields for the settings of a container that can be changed.

import { h } from "../shared/dom.js";
import { PERIOD_UNITS } from "../shared/format.js";
import { button, checkbox, field, input, select } from "../shared/widgets.js";
import { labelBadge } from "./labels.js";

/** @import { Container, ContainerSettings } from "../shared/types.js" */

const CHECKS = {
  "missing-id": "References to missing IDs",
  "duplicate-id": "Duplicate IDs",
  "embedded-rules": "Embedded Schematron rules",
};

const SCHEMAS = /** @type {const} */ (["xmlSchema", "jsonSchema", "schematron"]);

/** A number with a unit. Empty means off. @param {string} label @param {number | undefined} ms @param {string} hint */
function periodField(label, ms, hint) {
  const [unitMs] = PERIOD_UNITS.find(([unitMs]) => (ms ?? 0) % unitMs === 0) ?? [1000];
  const amount = input({ type: "number", min: 0, step: "any", placeholder: "Off", value: ms && ms / unitMs });
  const unit = select(PERIOD_UNITS.map(([unitMs, noun]) => [String(unitMs), `${noun}s`]), String(unitMs));
  unit.ariaLabel = `Unit of ${label.toLowerCase()}`;
  return {
    element: h("div", "field period-field", h("label", "", h("span", "", label), amount), unit, h("small", "", hint)),
    // The limit keeps the number an integer in JSON, so that the server explains what is wrong with it.
    read: () => Math.min(Math.round(Number(amount.value) * Number(unit.value)), Number.MAX_SAFE_INTEGER),
  };
}

class NamespaceRows {
  #rows = h("div", "stack tight");
  #addButton = button("Add a namespace", () => this.#add("", "").focus(), { icon: "plus" });
  element = h("div", "stack tight", this.#rows, h("div", "", this.#addButton));

  /** @param {Record<string, string>} namespaces */
  constructor(namespaces) {
    for (const [prefix, uri] of Object.entries(namespaces)) this.#add(prefix, uri);
  }

  /** @param {string} prefix @param {string} uri */
  #add(prefix, uri) {
    const prefixInput = input({ "aria-label": "Prefix", placeholder: "No prefix", value: prefix });
    const uriInput = input({ "aria-label": "Namespace URI", placeholder: "Namespace URI", value: uri, required: true });
    const remove = () => {
      row.remove();
      this.#addButton.focus();
    };
    /** @type {HTMLElement} */
    const row = h(
      "div",
      "metadata-row",
      prefixInput,
      uriInput,
      button("Remove the namespace", remove, { icon: "trash", kind: "quiet icon-only" }),
    );
    this.#rows.append(row);
    return prefixInput;
  }

  read() {
    /** @type {Map<string, string>} */
    const namespaces = new Map();
    for (const row of this.#rows.children) {
      const [prefix, uri] = [...row.querySelectorAll("input")].map(({ value }) => value.trim());
      if (namespaces.has(prefix)) {
        throw new Error(`two namespaces have ${prefix ? `the prefix "${prefix}"` : "no prefix"}; remove one of them`);
      }
      namespaces.set(prefix, uri);
    }
    return namespaces;
  }
}

/** @param {string} title @param {import("../shared/dom.js").Children[]} content */
function group(title, ...content) {
  return h("section", { class: "stack tight", "aria-label": title }, h("h3", "", title), ...content);
}

export class SettingsForm {
  #periods;
  #names;
  #mode;
  #ignored;
  #reload = input({ type: "checkbox" });
  #newLabels = input({ placeholder: "embargo" });
  #namespaces;
  #initial;

  /** @param {Container} container */
  constructor(container) {
    this.#periods = {
      historyMs: periodField("History", container.historyMs, "How long earlier versions stay readable."),
      expireAfterMs: periodField(
        "Expiry",
        container.expireAfterMs,
        "Deletes documents that are unchanged for this long.",
      ),
    };
    this.#names = {
      xmlSchema: input({ value: container.xmlSchema, placeholder: "container/name" }),
      jsonSchema: input({ value: container.jsonSchema, placeholder: "container/name" }),
      schematron: input({ value: container.schematron, placeholder: "container/name" }),
      schematronPhase: input({ value: container.schematronPhase, placeholder: "Default" }),
    };
    this.#mode = select(
      [["strict", "Reject them"], ["warn", "Store them with warnings"]],
      container.validationMode ?? "strict",
    );
    this.#ignored = Object.keys(CHECKS).map((value) =>
      input({ type: "checkbox", value, checked: container.ignoredChecks?.includes(value) })
    );
    this.#namespaces = new NamespaceRows(container.namespaces ?? {});
    const checks = Object.values(CHECKS).map((label, index) => checkbox(label, this.#ignored[index]));
    this.element = h(
      "fieldset",
      "stack settings",
      group("Retention", h("div", "pairs", Object.values(this.#periods).map(({ element }) => element))),
      group(
        "Validation",
        h(
          "div",
          "pairs",
          field("XML Schema, RELAX NG or DTD", this.#names.xmlSchema),
          field("JSON Schema", this.#names.jsonSchema),
          field("Schematron", this.#names.schematron),
          field("Schematron phase", this.#names.schematronPhase),
          field("Invalid documents", this.#mode, "Documents that are already stored are not checked."),
          h("div", { class: "stack choices", role: "group", "aria-label": "Ignore" }, h("span", "", "Ignore"), checks),
        ),
        SCHEMAS.some((member) => container[member]) &&
          checkbox("Read the schemas again, to apply edits of their documents", this.#reload),
      ),
      group("Default namespaces of queries", this.#namespaces.element),
      group(
        "Labels",
        h("div", "row tight wrapping", container.labels?.map(labelBadge)),
        field(
          "Add labels",
          this.#newLabels,
          "Separated by commas. Only roles with a grant on a label see its documents. A label cannot be removed.",
        ),
      ),
    );
    this.#initial = { values: this.#values(), namespaces: this.#namespaces.read() };
  }

  /** @returns {ContainerSettings} */
  #values() {
    return {
      ...Object.fromEntries(Object.entries(this.#periods).map(([member, { read }]) => [member, read()])),
      ...Object.fromEntries(Object.entries(this.#names).map(([member, { value }]) => [member, value.trim() || null])),
      validationMode: this.#mode.value,
      ignoredChecks: this.#ignored.filter(({ checked }) => checked).map(({ value }) => value),
    };
  }

  /**
   * A merge patch with only what the user has changed. Naming a schema again would replace its frozen text, and sending
   * other settings would undo concurrent changes.
   * @returns {ContainerSettings}
   */
  changes() {
    const initial = new Map(Object.entries(this.#initial.values));
    const isReloaded = (/** @type {string} */ member) => this.#reload.checked && Object.hasOwn(this.#names, member);
    const changed = Object.entries(this.#values()).filter(([member, value]) =>
      JSON.stringify(value) !== JSON.stringify(initial.get(member)) || (value && isReloaded(member))
    );
    const before = this.#initial.namespaces;
    const after = this.#namespaces.read();
    const prefixes = [...before.keys(), ...after.keys()].filter((prefix) => before.get(prefix) !== after.get(prefix));
    const namespaces = Object.fromEntries(prefixes.map((prefix) => [prefix, after.get(prefix) ?? null]));
    /** @type {ContainerSettings} */
    const changes = { ...Object.fromEntries(changed), ...prefixes.length > 0 && { namespaces } };
    // A new Schematron schema would otherwise start with its default phase, although the form shows another.
    if (changes.schematron) changes.schematronPhase = this.#values().schematronPhase;
    const addLabels = this.#newLabels.value.split(",").map((label) => label.trim()).filter(Boolean);
    return addLabels.length > 0 ? { ...changes, addLabels } : changes;
  }
}
