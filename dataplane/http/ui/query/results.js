// The pane below the editor: the items of a result, its plan and its profile.

import { searchText } from "../editor/viewer.js";
import { staleCause } from "../shared/api.js";
import { fill, h } from "../shared/dom.js";
import { duration, number, plural, size } from "../shared/format.js";
import {
  badge,
  button,
  copyText,
  download,
  emptyState,
  errorNotice,
  isFindKey,
  loading,
  notice,
  numeric,
  staleNotice,
  table,
  TabList,
  toast,
  warningsNotice,
} from "../shared/widgets.js";
import { tableView, textView, treeView } from "./item-views.js";
import { languageOfItem } from "./outline.js";

/** @import { Execution } from "./execution.js" */
/** @import { Summary } from "../shared/types.js" */

/** @type {Record<string, (items: import("../shared/types.js").Item[]) => HTMLElement>} */
const ITEM_VIEWS = { Text: textView, Tree: treeView, Table: tableView };

/** @param {Execution} execution */
function statusLine({ state, items, summary }) {
  if (state === "running" || state === "updating") {
    return [h("span", "spinner"), items.length > 0 ? plural(items.length, "item") : "Running"];
  }
  if (state === "confirming") return ["Waiting for confirmation"];
  if (state === "cancelled") return [badge("cancelled")];
  if (!summary) return [];
  const facts = [
    summary.commitTimestamp ? "Committed" : plural(summary.items, "item"),
    duration(summary.elapsedUs / 1000),
    summary.shardsQueried > 0 && `${summary.shardsQueried} of ${plural(summary.shardsTotal, "shard")}`,
  ];
  return [summary.truncated && badge("truncated", "warn"), facts.filter(Boolean).join(" · ")];
}

/** @param {Execution} execution @param {(namespace: string) => void} declareNamespace */
function notices({ state, error, summary, items, isStale, hasFallenBack }, declareNamespace) {
  const restriction = `${staleCause}. To export the result anyway, choose the consistency Stale.`;
  const changed = `${plural(summary?.documentsChanged ?? 0, "document")} changed`;
  return [
    error && errorNotice(error),
    ...(summary?.hints ?? []).map(({ message, help, line, namespace }) =>
      notice(
        "warn",
        `Line ${line}: ${message}`,
        h("p", "", help),
        namespace && h("div", "row", button("Declare the namespace", () => declareNamespace(namespace))),
      )
    ),
    state === "oversized" &&
    notice(
      "warn",
      "The result is too large for the console",
      h("p", "", "Only its first items were loaded. For all of it, run the code that Copy as offers."),
    ),
    summary?.truncated &&
    notice(
      "warn",
      `Only the first ${plural(items.length, "item")} were fetched`,
      h("p", "", "Raise the limit under Options."),
    ),
    isStale && staleNotice(summary?.read?.staleMs, hasFallenBack ? restriction : ""),
    summary?.commitTimestamp &&
    (summary.warnings ? warningsNotice(changed, summary.warnings, { namesDocuments: true }) : notice("good", changed)),
  ].filter((entry) => entry instanceof HTMLElement);
}

/** @param {Execution} execution */
function planView(execution) {
  const view = h("div", "padded stack", loading());
  const section = (/** @type {string} */ title, /** @type {string} */ text) =>
    h("section", "", h("h3", "", title), h("pre", "code plan", text));
  execution.plan().then(
    ({ plan, tree }) => fill(view, tree && section("Operators", tree), section("Execution plan", plan)),
    (error) => fill(view, errorNotice(error)),
  );
  return view;
}

/** @param {Summary | undefined} summary */
function profileView(summary) {
  if (!summary?.shards.length) {
    return emptyState(
      "cluster",
      "No shard profile",
      "Run a query that reads a container to see the work of each shard. This needs all labels of the container.",
    );
  }
  const slowestUs = Math.max(...summary.shards.map((shard) => shard.elapsedUs), 1);
  return table(
    [
      "Shard",
      "Node",
      "Access path",
      numeric("Scanned"),
      numeric("Read"),
      numeric("Items"),
      numeric("Time"),
      "Relative time",
    ],
    summary.shards.toSorted((a, b) => a.shard - b.shard).map((shard) => [
      shard.shard,
      shard.node,
      shard.foundBy,
      number(shard.documents),
      size(shard.bytes),
      number(shard.items),
      duration(shard.elapsedUs / 1000),
      h("progress", { max: slowestUs, value: shard.elapsedUs, "aria-label": "Relative time" }),
    ]),
  );
}

export class Results {
  /** @type {Execution | undefined} */
  #execution;
  #showsItems = false;
  /** @type {TabList} */
  #views = new TabList("Result view", [...Object.keys(ITEM_VIEWS), "Plan", "Profile"], () => this.#render());
  #status = h("div", { class: "result-status", role: "status" });
  #body = h("div", { class: "pane-body", role: "tabpanel", tabindex: 0, "aria-label": "Result" });
  #csv = button("CSV", async () => this.#execution && download("result.csv", await this.#execution.csv()), {
    icon: "download",
    kind: "quiet",
    title: "Run the query again and download its whole result as CSV",
  });
  #exports = h(
    "div",
    "row tight",
    button("Copy the result", () => copyText(this.#text()).then(() => toast("Copied")), {
      icon: "copy",
      kind: "quiet icon-only",
    }),
    button("Download the result", () => download("result.txt", this.#text()), {
      icon: "download",
      kind: "quiet icon-only",
    }),
    this.#csv,
  );
  #tools = h(
    "div",
    "row tight",
    button("Search the result", () => this.#search(), { icon: "search", kind: "quiet icon-only" }),
    this.#exports,
  );
  element = h(
    "section",
    { class: "card pane results", "aria-label": "Results" },
    h("header", "bar", this.#views.element, this.#status, this.#tools),
    this.#body,
  );

  /** @param {HTMLElement} placeholder Shown until a query has run. @param {(namespace: string) => void} declareNamespace */
  constructor(placeholder, declareNamespace) {
    this.placeholder = placeholder;
    this.declareNamespace = declareNamespace;
    this.element.addEventListener("keydown", (event) => {
      if (!isFindKey(event) || this.#tools.hidden) return;
      event.preventDefault();
      this.#search();
    });
  }

  /** Called again whenever the execution makes progress. @param {Execution | undefined} execution */
  show(execution) {
    const continues = execution === this.#execution && this.#showsItems;
    this.#execution = execution;
    fill(this.#status, execution && statusLine(execution));
    this.#tools.hidden = !execution?.items.length;
    this.#exports.hidden = Boolean(execution?.hasFallenBack);
    this.#csv.hidden = !execution?.summary || Boolean(execution.summary.commitTimestamp);
    // The server sends the first page in one piece, so only the counter changes until the query ends.
    if (continues && execution?.isActive) return;
    const { scrollTop } = this.#body;
    this.#render();
    this.#body.scrollTop = continues && execution?.summary ? scrollTop : 0;
  }

  selectPlan() {
    this.#views.select("Plan");
  }

  leavePlan() {
    if (this.#views.selected === "Plan") this.#views.select("Text");
  }

  /** The views are paged and abbreviate long items, so the search opens the whole text. */
  #search() {
    const languages = new Set(this.#execution?.items.map(languageOfItem));
    searchText("Result", this.#text(), languages.size === 1 ? [...languages][0] : "text");
  }

  #text() {
    return this.#execution?.items.map(({ text }) => `${text}\n`).join("") ?? "";
  }

  #render() {
    const execution = this.#execution;
    const view = this.#views.selected;
    this.#showsItems = Boolean(execution?.items.length);
    if (!execution) return fill(this.#body, this.placeholder);
    if (view === "Plan") return fill(this.#body, planView(execution));
    const messages = notices(execution, this.declareNamespace);
    const header = messages.length > 0 && h("div", "padded stack", messages);
    if (view === "Profile") {
      return fill(this.#body, header, execution.isActive ? loading() : profileView(execution.summary));
    }
    if (execution.items.length > 0) return fill(this.#body, header, ITEM_VIEWS[view](execution.items));
    if (execution.isActive) return fill(this.#body, loading());
    fill(
      this.#body,
      header ||
        (execution.summary ? emptyState("info", "Empty result", "The query returned no items.") : this.placeholder),
    );
  }
}
