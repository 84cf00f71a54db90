// The Modules screen: stored endpoints and library modules.

import { requestJson } from "../shared/api.js";
import { fill, h } from "../shared/dom.js";
import { icon } from "../shared/icons.js";
import { route } from "../shared/routes.js";
import { badge, button, emptyState, errorNotice } from "../shared/widgets.js";
import { callForm } from "./call.js";
import { ENDPOINT, MODULE } from "./kinds.js";
import { SourcePane } from "./source.js";

/** @import { Kind } from "./kinds.js" */

const KINDS = [ENDPOINT, MODULE];

/** @param {Kind} kind */
function create(kind) {
  location.hash = route("modules", { new: kind.noun });
}

export class ModulesScreen {
  #lists = h("div", "pane-body entries");
  #detail = h("div", "detail");
  #call = h("div", "call");
  /** @type {SourcePane | undefined} */
  #source;
  #refreshes = 0;
  element = h(
    "div",
    "page filling",
    h(
      "div",
      "master-detail",
      h("section", { class: "card pane master", "aria-label": "Modules" }, this.#lists),
      this.#detail,
    ),
  );

  /** @param {URLSearchParams} parameters */
  show(parameters) {
    const kind = KINDS.find(({ noun }) => parameters.get(noun) || parameters.get("new") === noun);
    this.#source = kind && new SourcePane(kind, parameters.get(kind.noun) ?? "", (name) => {
      history.replaceState(null, "", route("modules", { [kind.noun]: name }));
      this.#refresh();
    });
    const placeholder = emptyState(
      "module",
      "Store XQuery in the database",
      "An endpoint is a query that programs call over HTTP. A library module holds functions that queries import.",
      button("Create an endpoint", () => create(ENDPOINT), { kind: "primary" }),
      button("Create a module", () => create(MODULE)),
    );
    fill(this.#call);
    fill(
      this.#detail,
      this.#source ? [this.#source.element, this.#call] : h("div", "card pane placeholder", placeholder),
    );
    this.#refresh();
  }

  hasUnsavedChanges() {
    return this.#source?.hasUnsavedChanges() ?? false;
  }

  async #refresh() {
    const refresh = ++this.#refreshes;
    const listings = await Promise.allSettled(
      KINDS.map(async ({ resource }) => (await requestJson("GET", `/v1/${resource}`))[resource]),
    );
    if (refresh !== this.#refreshes) return;
    const hadFocus = this.#lists.contains(document.activeElement);
    fill(this.#lists, ...KINDS.map((kind, index) => this.#group(kind, listings[index])));
    if (hadFocus) /** @type {HTMLElement | null} */ (this.#lists.querySelector("[aria-current=true]"))?.focus();

    const listing = listings[KINDS.indexOf(ENDPOINT)];
    const endpoint = listing.status === "fulfilled" &&
      listing.value.find((/** @type {any} */ entry) => this.#isOpen(ENDPOINT, entry));
    fill(this.#call, endpoint && callForm(endpoint));
  }

  /** @param {Kind} kind @param {Record<string, any>} entry */
  #isOpen(kind, entry) {
    return this.#source?.kind === kind && this.#source.name === entry[kind.key];
  }

  /** @param {Kind} kind @param {PromiseSettledResult<Record<string, any>[]>} listing */
  #group(kind, listing) {
    const link = (/** @type {Record<string, any>} */ entry) =>
      h(
        "a",
        {
          class: "entry",
          href: route("modules", { [kind.noun]: entry[kind.key] }),
          "aria-current": this.#isOpen(kind, entry),
        },
        icon(kind.icon),
        h("span", { class: "grow", title: entry[kind.key] }, entry[kind.key]),
        entry.error ? badge("error", "bad") : entry.methods && h("small", "muted", entry.methods[0]),
      );
    const heading = h(
      "div",
      "row group-head",
      h("h3", "grow", kind.heading),
      button(`New ${kind.noun}`, () => create(kind), { icon: "plus", kind: "quiet icon-only" }),
    );
    if (listing.status === "rejected") return [heading, errorNotice(listing.reason)];
    return [heading, ...listing.value.length > 0 ? listing.value.map(link) : [h("p", "entry muted", "None yet")]];
  }
}
