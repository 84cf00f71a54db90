// The Structure tab: the paths or element names of a container with their counts and values, which link to queries.

import { debounce, fill, h, Latest } from "../shared/dom.js";
import { clip, number, plural, visible } from "../shared/format.js";
import { STRUCTURE_ROWS } from "../shared/limits.js";
import { route } from "../shared/routes.js";
import { describe } from "../shared/structure.js";
import {
  badge,
  button,
  emptyState,
  errorNotice,
  input,
  loading,
  numeric,
  secondary,
  select,
  table,
} from "../shared/widgets.js";

/** @import { Bucket, Description, PathDescription } from "../shared/structure.js" */

const COLUMNS = [
  "Path",
  numeric("Count"),
  { title: "Documents", class: "numeric wide-only" },
  { title: "Per parent", class: "numeric wide-only" },
  secondary("Types"),
  "Values",
];
const VALUE_CHARACTERS = 28;
const PARENTS_SHOWN = 3;
const FILTER_DELAY_MS = 150;

/** An XQuery string literal. @param {string} text */
function literal(text) {
  return `"${text.replace(/[&"\r\n\t]/g, (character) => `&#${character.charCodeAt(0)};`)}"`;
}

/** @param {PathDescription} path @param {string} field @param {number} value */
function figure({ estimated }, field, value) {
  return `${estimated.includes(field) ? "~" : ""}${number(value)}`;
}

/** Writes the queries that the cells of one path link to. */
class Links {
  /** @param {Description} description @param {PathDescription} path */
  constructor({ container, namespaces }, { path, attribute, types }) {
    const needed = Object.entries(namespaces).filter(([prefix]) => prefix && path.includes(`${prefix}:`));
    this.prolog = needed.map(([prefix, uri]) => `declare namespace ${prefix} = ${literal(uri)};\n`).join("");
    this.collection = `collection(${literal(container)})`;
    this.path = path;
    /** The same from the context of a document. */
    this.relative = path.startsWith("//") ? `.${path}` : path.slice(1);
    this.isAttribute = attribute;
    /** A predicate that leaves out the objects and arrays at this path. */
    this.scalars = types.object || types.array ? "[text()]" : "";
  }

  /** @param {string} expression */
  #first(expression) {
    return route("query", { text: `${this.prolog}subsequence(${expression}, 1, 10)` });
  }

  nodes(predicate = "") {
    return this.#first(`${this.collection}${this.path}${predicate}${this.isAttribute ? "/string()" : ""}`);
  }

  /** @param {string} condition It follows the path. */
  documents(condition) {
    return this.#first(`${this.collection}[${this.relative}${condition}]`);
  }

  /** @param {string} type @param {Bucket} bucket */
  bucket(type, { from, to }) {
    if (type === "number") return this.documents(`${this.scalars}[number() >= ${from} and number() < ${to}]`);
    const [first, last] = [from, Math.min(to - 1, 9999)].map((year) => literal(String(year).padStart(4, "0")));
    return this.documents(
      `${this.scalars}[substring(string(), 1, 4) >= ${first} and substring(string(), 1, 4) <= ${last}]`,
    );
  }
}

/** @param {NonNullable<PathDescription["range"]>} range @param {Links} links */
function histogram({ type, histogram: buckets }, links) {
  const most = Math.max(...buckets.map(({ count }) => count));
  const bars = buckets.map((bucket) => {
    const title = `${bucket.from} to below ${bucket.to}: ${plural(bucket.count, "value")}`;
    const bar = h("span", bucket.count ? "" : "none");
    bar.style.height = `${100 * bucket.count / most}%`;
    return h("a", { href: bucket.count > 0 && links.bucket(type, bucket), title, "aria-label": title }, bar);
  });
  return h("span", { class: "histogram", role: "group", "aria-label": "Histogram" }, bars);
}

/** @param {PathDescription} path @param {Links} links */
function valuesCell(path, links) {
  const { range, types, longValues, distinctValues, distinctNames } = path;
  const short = (/** @type {string} */ text) => visible(clip(text, VALUE_CHARACTERS));
  const chip = (/** @type {string} */ value, /** @type {string} */ count, /** @type {string} */ href) =>
    h("a", { class: "chip", href, title: visible(value) }, short(value), h("small", "", count));
  // A JSON number or Boolean does not compare with a string, an object has no value, and an array has several.
  const equals = (/** @type {string} */ value) =>
    ["integer", "number", "boolean", "object", "array"].some((type) => types[type])
      ? `${links.scalars}/string() = ${literal(value)}`
      : ` = ${literal(value)}`;
  const isRanged = range && range.type !== "string" && range.min !== range.max;
  const values = path.values.filter(({ count }, place) => isRanged ? count > 1 && place < 3 : count > 1 || place < 3);
  const facts = [
    distinctNames > 0 && `${figure(path, "distinctNames", distinctNames)} names`,
    distinctValues > 1 && `${figure(path, "distinctValues", distinctValues)} distinct`,
    longValues > 0 && `${number(longValues)} long`,
    path.truncated && "deeper paths omitted",
  ];
  return h(
    "div",
    "path-values",
    isRanged && range.histogram.length > 0 && histogram(range, links),
    isRanged && h("span", "", `${short(range.min)} to ${short(range.max)}`),
    path.names.slice(0, 3).map(({ value, count }) =>
      chip(value, figure(path, "names", count), links.nodes(`[local-name() = ${literal(value)}]`))
    ),
    values.map(({ value, count }) => chip(value, figure(path, "values", count), links.documents(equals(value)))),
    h("small", "", facts.filter(Boolean).join(", ")),
  );
}

/** In the view by name, a row is listed below only one of its parents. @param {PathDescription} path */
function parentsNote({ parents = [] }) {
  if (parents.length < 2) return undefined;
  const names = parents.map(({ value }) => visible(value));
  const rest = names.length - PARENTS_SHOWN;
  const text = `in ${names.slice(0, PARENTS_SHOWN).join(", ")}${rest > 0 ? ` and ${number(rest)} more` : ""}`;
  return h("small", { class: "path-parents", title: names.join(", ") }, text);
}

/** @param {Description} description @param {PathDescription} path @param {boolean} isIndented */
function row(description, path, isIndented) {
  const links = new Links(description, path);
  const label = isIndented ? path.path.slice(path.path.lastIndexOf("/") + 1) : path.path;
  const step = h("a", { class: "path-step", href: links.nodes(), title: visible(path.path) }, visible(label));
  if (isIndented) step.style.marginLeft = `${(path.depth - 1) * 0.9}em`;
  const { minPerParent: least, maxPerParent: most } = path;
  const types = Object.entries(path.types);
  const typeBadges = types.map(([type, count]) =>
    badge(types.length > 1 ? `${type} ${number(count)}` : type, type === "empty" ? "warn" : "neutral")
  );
  return [
    h("span", "", step, parentsNote(path)),
    figure(path, "count", path.count),
    figure(path, "documents", path.documents),
    least === most ? number(least) : `${number(least)}–${number(most)}`,
    h("div", "path-values", typeBadges),
    valuesCell(path, links),
  ];
}

export class StructurePane {
  #filter = input({
    type: "search",
    placeholder: "Filter paths",
    "aria-label": "Filter paths",
    oninput: debounce(FILTER_DELAY_MS, () => this.#render(STRUCTURE_ROWS)),
  });
  #below = input({
    type: "search",
    placeholder: "Below, such as /a/b",
    "aria-label": "Below the path",
    onchange: () => this.#load(),
  });
  #view = select([["paths", "By path"], ["names", "By name"]], "paths");
  /** Until the user chooses a view, the server does. */
  #hasChosenView = false;
  #summary = h("small");
  #body = h("div", "structure-body");
  #latest = new Latest();
  /** @type {Description | undefined} */
  #description;

  /** @param {string} container @param {string} folder */
  constructor(container, folder) {
    this.container = container;
    this.folder = folder;
    const refresh = button("Refresh", () => this.#load(), { icon: "refresh", kind: "quiet icon-only" });
    this.element = h(
      "section",
      { class: "card structure", "aria-label": "Structure" },
      h("div", "row structure-head", h("div", "grow", this.#filter), this.#below, this.#view, this.#summary, refresh),
      this.#body,
    );
    this.#view.ariaLabel = "Rows";
    this.#view.addEventListener("change", () => {
      this.#hasChosenView = true;
      this.#load();
    });
    this.#load();
  }

  /** Cancels the request, which may be reading every document. */
  close() {
    this.#latest.abort();
  }

  async #load() {
    const signal = this.#latest.next();
    this.#description = undefined;
    fill(this.#summary);
    fill(this.#body, loading());
    try {
      this.#description = await describe(this.container, {
        parameters: {
          prefix: this.folder,
          path: this.#below.value.trim() || undefined,
          view: this.#hasChosenView ? this.#view.value : "auto",
          timeout: "5m",
        },
        signal,
      });
      this.#view.value = this.#description.view;
      this.#render(STRUCTURE_ROWS);
    } catch (error) {
      if (!signal.aborted) fill(this.#body, errorNotice(error, button("Try again", () => this.#load())));
    }
  }

  /** @param {number} rows */
  #render(rows) {
    const description = this.#description;
    if (!description) return;
    const { documents, paths, namespaces, view, pathCount } = description;
    const hasEstimates = paths.some(({ estimated }) => estimated.length > 0);
    const note = hasEstimates ? "; ~ marks an estimate" : "";
    const names = view === "names" ? `${plural(paths.filter(({ attribute }) => !attribute).length, "name")} on ` : "";
    fill(this.#summary, `${names}${plural(pathCount, "path")} in ${plural(documents, "document")}${note}`);
    const wanted = this.#filter.value.trim().toLowerCase();
    const found = paths.filter(({ path }) => path.toLowerCase().includes(wanted));
    if (found.length === 0) {
      const advice = paths.length > 0
        ? "No path contains this text."
        : this.#below.value.trim()
        ? "No document has an element on this path."
        : "There are no XML or JSON documents here.";
      return fill(this.#body, emptyState("search", "No paths", advice));
    }
    const prefixes = Object.entries(namespaces).map(([prefix, uri]) =>
      h("code", "chip", visible(`${prefix || "default"} = ${uri}`))
    );
    fill(
      this.#body,
      prefixes.length > 0 && h("div", "path-values structure-head", prefixes),
      table(COLUMNS, found.slice(0, rows).map((path) => row(description, path, !wanted))),
      found.length > rows && h("div", "structure-head", button("Show more", () => this.#render(2 * rows))),
    );
  }
}
