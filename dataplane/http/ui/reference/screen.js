// The API screen: a reference rendered from the node's OpenAPI document.

import { nodeUrl, requestJson } from "../shared/api.js";
import { fill, h } from "../shared/dom.js";
import { button, card, emptyState, errorNotice, input, loading } from "../shared/widgets.js";
import { OpenApi } from "./openapi.js";
import { operationDetails } from "./operation.js";

const DOCUMENT_PATH = "/v1/openapi.json";

/** @param {OpenApi} api @param {import("./openapi.js").Operation} operation */
function entry(api, operation) {
  const { method, path, summary } = operation;
  const body = h("div", "operation-body stack");
  return h(
    "details",
    { class: "operation", ontoggle: () => body.hasChildNodes() || fill(body, operationDetails(api, operation)) },
    h(
      "summary",
      "",
      h("span", `method ${method}`, method.toUpperCase()),
      h("code", "", path),
      h("span", "muted", summary),
    ),
    body,
  );
}

export class ReferenceScreen {
  element = h("div", "page reference stack loose", loading());
  #isLoaded = false;

  async show() {
    if (this.#isLoaded) return;
    try {
      this.#render(new OpenApi(await requestJson("GET", DOCUMENT_PATH)));
      this.#isLoaded = true;
    } catch (error) {
      fill(this.element, errorNotice(error, button("Retry", () => this.show())));
    }
  }

  /** @param {OpenApi} api */
  #render(api) {
    const { info, tags } = api.document;
    const groups = h("div", "stack loose");
    const search = input({
      type: "search",
      placeholder: "Search operations",
      "aria-label": "Search operations",
      oninput: renderGroups,
    });
    fill(
      this.element,
      h(
        "div",
        "stack tight",
        h("h2", "headline", info.title, " ", h("span", "chip", info.version)),
        h("p", "muted", info.description),
      ),
      h(
        "div",
        "row",
        h("div", "grow", search),
        h("a", { class: "button", href: nodeUrl(DOCUMENT_PATH), target: "_blank" }, "openapi.json"),
      ),
      groups,
    );
    renderGroups();

    function renderGroups() {
      const words = search.value.toLowerCase().split(/\s+/);
      const matches = api.operations().filter(({ method, path, summary }) =>
        words.every((word) => `${method} ${path} ${summary}`.toLowerCase().includes(word))
      );
      const cards = tags.map((/** @type {{name: string}} */ { name }) => {
        const members = matches.filter((operation) => operation.tags.includes(name));
        return members.length > 0 && card(name, undefined, members.map((operation) => entry(api, operation)));
      });
      fill(
        groups,
        matches.length > 0
          ? cards
          : emptyState("book", "No match", "No operation has these words in its path or summary."),
      );
    }
  }
}
