// The Documents screen: the list of containers, or one container.

import { fill, h } from "../shared/dom.js";
import { ContainerPage } from "./container.js";
import { containerList } from "./containers.js";

export class DocumentsScreen {
  element = h("div", "screen");
  /** @type {ContainerPage | undefined} */
  #page;

  /** @param {URLSearchParams} parameters */
  show(parameters) {
    const name = parameters.get("container");
    if (name !== this.#page?.name) {
      this.#page?.close();
      this.#page = name ? new ContainerPage(name) : undefined;
      fill(this.element, this.#page?.element ?? containerList());
    }
    this.#page?.show(parameters);
  }

  hide() {
    this.#page?.close();
    this.#page = undefined;
  }

  hasUnsavedChanges() {
    return this.#page?.hasUnsavedChanges() ?? false;
  }
}
