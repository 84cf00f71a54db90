// The queries that are running on any node, with a button to cancel each.

import { ApiError, path, request, requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h, patch } from "../shared/dom.js";
import { highlighted } from "../editor/editor.js";
import { abbreviate, duration, plural } from "../shared/format.js";
import { errorNotice, toast } from "../shared/widgets.js";

/** @import { RunningQuery } from "../shared/types.js" */

export class RunningQueries {
  /** @type {RunningQuery[]} */
  #queries = [];
  #isLoading = false;
  #isDenied = false;
  element = h("div", { class: "feed", onclick: (/** @type {MouseEvent} */ event) => this.#kill(event) });

  async refresh() {
    if (this.#isLoading || this.#isDenied) return;
    this.#isLoading = true;
    try {
      const { queries, missingNodes } = await requestJson("GET", "/v1/queries", { parameters: { timeout: "5s" } });
      this.#queries = queries;
      const remarks = [
        queries.length === 0 && "No queries are running.",
        missingNodes.length > 0 && `No answer from ${abbreviate(missingNodes).join(", ")}.`,
      ];
      patch(
        this.element,
        this.#queries.map(entry),
        remarks.some(Boolean) && h("p", "padded muted", remarks.filter(Boolean).join(" ")),
      );
    } catch (error) {
      const { status, code } = ApiError.from(error);
      this.#isDenied = status === 403;
      // The screen reports the loss of the node once, at its top.
      if (code !== "UNREACHABLE") patch(this.element, h("div", "padded", errorNotice(error)));
    }
    this.#isLoading = false;
  }

  /** @param {MouseEvent} event */
  async #kill(event) {
    const id = /** @type {Element} */ (event.target).closest("button")?.dataset.query;
    const query = this.#queries.find((query) => query.id === id);
    if (!query) return;
    const isKilled = await ask({
      title: "Kill this query?",
      content: [
        h("p", "", `The client at ${query.peerAddress} will receive an error.`),
        h("div", "code-box", highlighted(query.text, "xquery")),
      ],
      action: "Kill query",
      danger: true,
      submit: () => request("DELETE", path`/v1/queries/${query.id}`),
    });
    if (isKilled) toast("Query killed");
  }
}

/** @param {RunningQuery} query */
function entry({ id, node, ageMs, items, peerAddress, text }) {
  return h(
    "div",
    "event",
    h(
      "div",
      "grow",
      h("code", "one-line", text),
      h("small", "muted", `${duration(ageMs)} · ${plural(items, "item")} · on ${node} · from ${peerAddress}`),
    ),
    h("button", { type: "button", class: "button", "data-query": id }, "Kill"),
  );
}
