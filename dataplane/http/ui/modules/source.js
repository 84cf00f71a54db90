// Edits the XQuery text of an endpoint or a library module.

import { ApiError, ifVersion, path, request, requestJson, versionOf } from "../shared/api.js";
import { saveFailure } from "../shared/conflict.js";
import { ask } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { Editor } from "../shared/editor.js";
import { icon } from "../shared/icons.js";
import { route } from "../shared/routes.js";
import { StaticCheck } from "../shared/static-check.js";
import { badge, button, errorNotice, input, MODIFIER_KEY, toast } from "../shared/widgets.js";
import { ENDPOINT } from "./kinds.js";

const MODULE_NAMESPACE = /\bmodule\s+namespace\s+[^\s=]+\s*=\s*(["'])(.+?)\1/;

export class SourcePane {
  /** @type {string | undefined} */
  #version;
  #savedText = "";
  #editor = new Editor({
    label: "Source editor",
    language: "xquery",
    keys: { S: () => this.#saveButton.click() },
    onChange: () => this.#edited(),
  });
  #check = new StaticCheck(this.#editor, () => ({ query: this.#editor.text }));
  #nameInput = input({ "aria-label": "Endpoint name", placeholder: "Name, such as by-customer" });
  #title = h("div", "grow title");
  #unsaved = badge("unsaved", "warn");
  #deleteButton = button("Delete", () => this.#delete(), { icon: "trash", kind: "quiet icon-only" });
  #saveButton = button("Save", () => this.#save({ overwrite: false }), { kind: "primary", title: `${MODIFIER_KEY}+S` });
  #failure = h("div", "padded failure");

  /** @param {import("./kinds.js").Kind} kind @param {string} name Empty for a new entry. @param {(name: string) => void} onSaved */
  constructor(kind, name, onSaved) {
    this.kind = kind;
    this.name = name;
    this.onSaved = onSaved;
    const back = h("a", {
      class: "button quiet icon-only narrow-only",
      href: route("modules"),
      "aria-label": "Back to the list",
    }, icon("back"));
    const header = h("header", "bar", back, this.#title, this.#unsaved, this.#deleteButton, this.#saveButton);
    this.element = h(
      "section",
      { class: "card pane", "aria-label": "Source" },
      header,
      this.#failure,
      this.#editor.element,
      this.#check.element,
    );
    this.#open(name ? "" : kind.template);
    if (name) this.#load();
    else queueMicrotask(() => (kind === ENDPOINT ? this.#nameInput : this.#editor).focus());
  }

  hasUnsavedChanges() {
    return this.#editor.text !== this.#savedText;
  }

  #path(name = this.name) {
    return path`/v1/${this.kind.resource}/${name}`;
  }

  /** @param {string} text */
  #open(text) {
    this.#editor.open({ text });
    this.#savedText = this.#editor.text;
    this.#renderHeader();
  }

  async #load() {
    fill(this.#failure);
    try {
      const response = await request("GET", this.#path());
      const text = await response.text();
      this.#version = versionOf(response);
      this.#open(text);
    } catch (error) {
      fill(this.#failure, errorNotice(error));
    }
  }

  #edited() {
    this.#unsaved.hidden = !this.hasUnsavedChanges();
    // A library module has no plan, so it is compiled only when it is saved.
    if (this.kind === ENDPOINT) this.#check.schedule();
  }

  #renderHeader() {
    fill(this.#title, !this.name && this.kind === ENDPOINT ? this.#nameInput : h("h2", "", this.name || "New module"));
    this.#deleteButton.hidden = !this.#version;
    this.#editor.element.hidden = this.#saveButton.hidden = Boolean(this.name) && !this.#version;
    this.#unsaved.hidden = !this.hasUnsavedChanges();
  }

  /** @param {{overwrite: boolean}} options */
  async #save({ overwrite }) {
    const text = this.#editor.text;
    const name = this.name ||
      (this.kind === ENDPOINT ? this.#nameInput.value.trim() : text.match(MODULE_NAMESPACE)?.[2]);
    this.#check.cancel();
    fill(this.#failure);
    try {
      if (!name) {
        throw new Error(
          this.kind === ENDPOINT
            ? "enter a name for the endpoint"
            : 'a module starts with: module namespace prefix = "URI";',
        );
      }
      const headers = { "Content-Type": "application/xquery", ...!overwrite && ifVersion(this.#version) };
      this.#version = (await requestJson("PUT", this.#path(name), { body: text, headers })).version;
    } catch (error) {
      fill(
        this.#failure,
        saveFailure(error, { reload: () => this.#load(), overwrite: () => this.#save({ overwrite: true }) }),
      );
      if (text === this.#editor.text) this.#editor.showError(ApiError.from(error), { inline: true });
      return;
    }
    this.name = name;
    this.#savedText = text;
    this.#renderHeader();
    toast("Saved");
    if (this.element.isConnected) this.onSaved(name);
  }

  async #delete() {
    const isDeleted = await ask({
      title: `Delete this ${this.kind.noun}?`,
      content: h("p", "", "Anything that uses ", h("strong", "", this.name), " will fail."),
      action: `Delete ${this.kind.noun}`,
      danger: true,
      submit: () => request("DELETE", this.#path(), { headers: ifVersion(this.#version) }),
    });
    if (!isDeleted) return;
    this.#savedText = this.#editor.text;
    toast("Deleted");
    location.hash = route("modules");
  }
}
