// The Top queries screen: what each query shape and endpoint has cost, summed over all nodes.

import { highlighted } from "../editor/editor.js";
import { requestJson } from "../shared/api.js";
import { openDialog } from "../shared/dialogs.js";
import { h, patch } from "../shared/dom.js";
import { abbreviate, capitalize, duration, number, plural, size, visible } from "../shared/format.js";
import { PAGE_ITEMS } from "../shared/limits.js";
import { Poller } from "../shared/poller.js";
import { documentRoute, route } from "../shared/routes.js";
import {
  badge,
  button,
  card,
  emptyState,
  errorNotice,
  loading,
  notice,
  numeric,
  select,
  table,
} from "../shared/widgets.js";

/** @import { QueryStatistics, ShapeStatistics } from "../shared/types.js" */

/**
 * @typedef {object} Figure
 * @property {string} title
 * @property {(shape: ShapeStatistics) => string} text
 * @property {string} [order] The name by which the server sorts.
 * @property {"always" | "roomy"} [column] When it has a column, besides when the table is sorted by it.
 */

/** @type {Figure[]} */
const FIGURES = [
  { title: "Total time", order: "time", column: "always", text: (shape) => duration(shape.totalTimeUs / 1000) },
  { title: "Calls", order: "calls", column: "always", text: (shape) => number(shape.calls) },
  {
    title: "Mean",
    column: "always",
    text: ({ totalTimeUs, calls }) => calls ? duration(totalTimeUs / calls / 1000) : "–",
  },
  { title: "Maximum", column: "roomy", text: (shape) => duration(shape.maxTimeUs / 1000) },
  { title: "Documents", order: "documents", column: "roomy", text: (shape) => number(shape.documentsRead) },
  {
    title: "Memory",
    order: "memory",
    column: "roomy",
    text: (shape) => shape.peakMemoryBytes ? size(shape.peakMemoryBytes) : "–",
  },
  { title: "Errors", order: "errors", column: "roomy", text: (shape) => number(shape.errors) },
  { title: "Conflicts", order: "conflicts", text: (shape) => number(shape.conflicts) },
  { title: "Overloaded", order: "overloaded", text: (shape) => number(shape.overloaded) },
  {
    title: "Shards per call",
    // Retried executions have visited shards too.
    text: ({ shardsVisited, calls, conflicts }) => number(shardsVisited / Math.max(calls + conflicts, 1)),
  },
  {
    title: "Shards per commit",
    column: "roomy",
    text: ({ committedShards, commits }) => commits ? number(committedShards / commits) : "–",
  },
  { title: "Last seen", text: (shape) => `${duration(shape.idleMs)} ago` },
];

/** A prolog is much the same in every query, and would hide what sets them apart. @param {string} shape */
function bodyFirst(shape) {
  const end = shape.lastIndexOf(";") + 1;
  return end > 0 && end < shape.length ? `${shape.slice(end).trimStart()} (: ${shape.slice(0, end)} :)` : shape;
}

/** @param {ShapeStatistics} statistics */
function showDetails(statistics) {
  const { shape, endpoint, advice, contentionAdvice } = statistics;
  const edit = () => {
    dialog.close();
    location.hash = route("query", { text: shape });
  };
  const dialog = openDialog(
    endpoint ? `Endpoint ${visible(endpoint)}` : "Query shape",
    "wide",
    h(
      "div",
      "stack",
      shape && h("div", "code-box", highlighted(visible(shape), "xquery")),
      advice && notice("info", "This query could ask fewer shards", h("p", "", capitalize(visible(advice)))),
      contentionAdvice &&
        notice("info", "These transactions could conflict less", h("p", "", capitalize(contentionAdvice))),
      h(
        "dl",
        "facts",
        FIGURES.map(({ title, text }) => h("div", "", h("dt", "", title), h("dd", "", text(statistics)))),
      ),
      !endpoint && h(
        "div",
        "dialog-actions row",
        h("small", "grow muted", "Values are not recorded. Replace each ? before you run the query."),
        button("Open in the editor", edit, { icon: "terminal" }),
      ),
    ),
  );
}

/** @param {ShapeStatistics[]} shapes @param {string} order */
function shapeTable(shapes, order) {
  const figures = FIGURES.filter((figure) => figure.column || figure.order === order);
  const columns = figures.map((figure) => ({
    title: figure.title,
    class: `numeric ${figure.order === order ? "sorted" : figure.column === "roomy" ? "roomy-only" : ""}`,
  }));
  /** @type {(statistics: ShapeStatistics, index: number) => HTMLElement} */
  const label = ({ shape, endpoint, advice, contentionAdvice }, index) =>
    h(
      "button",
      { type: "button", "data-shape": index },
      endpoint && badge("endpoint"),
      h("code", "", visible(endpoint || bodyFirst(shape))),
      (advice || contentionAdvice) && badge("advice", "info"),
    );
  return table(
    [{ title: "Query", class: "shape" }, ...columns],
    shapes.map((shape, index) => [label(shape, index), ...figures.map(({ text }) => text(shape))]),
  );
}

/** @param {QueryStatistics["contendedDocuments"]} documents */
function contentionCard(documents) {
  const rows = documents.map(({ container, name, conflicts }) => [
    name
      ? h("a", { class: "link", href: documentRoute(container, name) }, visible(`${container}/${name}`))
      : `A document of ${visible(container)}`,
    number(conflicts),
  ]);
  return card("Contended documents", undefined, table(["Document", numeric("Failed commits")], rows));
}

export class StatisticsScreen {
  #order = select(
    FIGURES.flatMap(({ order, title }) => order ? [/** @type {[string, string]} */ ([order, title])] : []),
    "time",
  );
  /** @type {Poller<QueryStatistics>} */
  #statistics = new Poller((signal) => {
    const parameters = { sort: this.#order.value, limit: PAGE_ITEMS };
    return requestJson("GET", "/v1/query-statistics", { parameters, signal });
  }, () => this.#render());
  #notices = h("div", "stack", loading());
  #shapes = h("div", { class: "shapes", onclick: (/** @type {MouseEvent} */ event) => this.#open(event) });
  #contention = h("div");
  #report = h(
    "div",
    { class: "stack loose", hidden: true },
    card("Query shapes", h("label", "row sorting", "Sort by", this.#order), this.#shapes),
    this.#contention,
  );
  element = h("div", "page stack loose", this.#notices, this.#report);

  constructor() {
    this.#order.addEventListener("change", () => this.#statistics.start());
  }

  show() {
    this.#statistics.start();
  }

  hide() {
    this.#statistics.stop();
  }

  #render() {
    const { value: statistics, error } = this.#statistics;
    const missing = statistics?.missingNodes ?? [];
    const incomplete = missing.length > 0 && notice(
      "warn",
      `No statistics from ${visible(abbreviate(missing).join(", "))}`,
      h("p", "", "The queries of a node that does not respond are not counted."),
    );
    patch(this.#notices, error ? errorNotice(error) : incomplete);
    this.#report.hidden = !statistics;
    this.#report.classList.toggle("outdated", Boolean(error));
    if (!statistics) return;
    const { shapes, totalShapes, evictedShapes, contendedDocuments } = statistics;
    const remarks = [
      `${shapes.length < totalShapes ? `The first ${shapes.length} of ` : ""}${
        plural(totalShapes, "shape")
      } since the nodes started.`,
      "Queries that differ only in their values share a row.",
      evictedShapes > 0 && "Some rarely used shapes have been evicted.",
    ];
    patch(
      this.#shapes,
      shapes.length > 0
        ? [shapeTable(shapes, this.#order.value), h("footer", "padded muted", remarks.filter(Boolean).join(" "))]
        : emptyState("gauge", "No queries yet", "A query appears here once it has ended."),
    );
    patch(this.#contention, contendedDocuments.length > 0 && contentionCard(contendedDocuments));
  }

  /** @param {MouseEvent} event */
  #open(event) {
    const index = /** @type {Element} */ (event.target).closest("tr")?.querySelector("button")?.dataset.shape;
    const shape = index && this.#statistics.value?.shapes[Number(index)];
    if (shape) showDetails(shape);
  }
}
