// The three views of a result: text, tree and table.

import { h } from "../shared/dom.js";
import { highlighted } from "../editor/editor.js";
import { clip, plural } from "../shared/format.js";
import { HIGHLIGHT_CHARACTERS_MAX, TABLE_COLUMNS_MAX } from "../shared/limits.js";
import { documentRoute } from "../shared/routes.js";
import { appendPaged, button, focusWithoutTabStop, numeric, pageEnd, table } from "../shared/widgets.js";
import { elementText, languageOfItem, outline, preview } from "./outline.js";

/** @import { Item } from "../shared/types.js" */
/** @import { Outline } from "./outline.js" */

const CELL_CHARACTERS = 200;
const LEAF_CHARACTERS = 2000;

/** A page highlights about 40,000 characters. @param {Item} item */
function textWeight({ text }) {
  return Math.min(text.length, HIGHLIGHT_CHARACTERS_MAX) / 400;
}

/** A page parses about a million characters. @param {Item} item */
function outlineWeight({ text }) {
  return text.length / 10_000;
}

/** @param {Item} item @param {number} index @param {HTMLElement} content */
function itemRow(item, index, content) {
  const [container, ...name] = item.document?.split("/") ?? [];
  const origin = container
    ? h("a", { href: documentRoute(container, name.join("/")), title: "Open the document" }, item.document)
    : item.kind;
  return h("div", "item", h("span", "item-number", index + 1), content, h("span", "item-origin wide-only", origin));
}

/** @param {Item[]} items */
export function textView(items) {
  const list = h("div");
  appendPaged(
    list,
    items,
    (item, index) => itemRow(item, index, highlighted(item.text, languageOfItem(item))),
    textWeight,
  );
  return list;
}

/** Children are rendered when a node is first opened. @param {Outline} node @param {boolean} isOpen @returns {HTMLElement} */
function treeNode(node, isOpen) {
  const style = node.kind === "element" ? "cm-tag" : node.kind === "attribute" ? "cm-attribute" : "cm-property";
  const name = node.name && h("span", style, node.name);
  const holdsOnlyText = node.children.length === 1 && node.children[0].kind === "text";
  if (holdsOnlyText || node.children.length === 0) {
    const value = node.kind === "map"
      ? "{}"
      : node.kind === "array"
      ? "[]"
      : clip(preview(node, LEAF_CHARACTERS), LEAF_CHARACTERS);
    return h("div", "tree-leaf", name, h("span", node.kind === "comment" ? "cm-comment" : "", value));
  }
  const extent = node.kind !== "element" && `${node.kind}, ${plural(node.children.length, "member")}`;
  const children = h("div", "tree-children");
  const summary = h(
    "summary",
    "",
    name,
    h("span", "muted", extent || clip(preview(node, CELL_CHARACTERS), CELL_CHARACTERS)),
  );
  const expand = () =>
    children.hasChildNodes() || appendPaged(children, node.children, (child) => treeNode(child, false));
  if (isOpen) expand();
  return h("details", { class: node.kind, open: isOpen, ontoggle: expand }, summary, children);
}

/** @param {Item[]} items */
export function treeView(items) {
  const list = h("div");
  const row = (/** @type {Item} */ item, /** @type {number} */ index) =>
    itemRow(item, index, h("div", "tree code", treeNode(outline(item), index === 0)));
  appendPaged(list, items, row, outlineWeight);
  return list;
}

/** Namespace declarations are not data. @param {Outline} node @returns {Outline[]} */
function members(node) {
  const children = node.children.filter(({ kind, name }) => kind !== "attribute" || !/^@xmlns(:|$)/.test(name));
  return children.length > 0 ? children : [node];
}

/** Attributes, children and members become columns. Repeated children share a cell. @param {Item} item */
function record(item) {
  const node = outline(item);
  /** @type {Map<string, string>} */
  const cells = new Map();
  /** For the cells that hold only serialized elements, their text. @type {Map<string, string>} */
  const texts = new Map();
  for (const child of members(node)) {
    if (child.kind === "comment") continue;
    const column = child.name || (child.kind === "text" ? node.name : "value");
    const earlier = cells.has(column) ? `${cells.get(column)}, ` : "";
    cells.set(column, clip(earlier + preview(child, CELL_CHARACTERS), CELL_CHARACTERS));
    // Stored JSON has another kind, and cannot contain elements.
    if (!["map", "array"].includes(item.kind)) continue;
    const values = members(child).slice(0, CELL_CHARACTERS).map(({ value }) => elementText(value, CELL_CHARACTERS));
    if (!values.includes(undefined)) texts.set(column, clip(values.filter(Boolean).join(", "), CELL_CHARACTERS));
  }
  return { cells, texts };
}

/**
 * A later page can bring new columns, so the whole table is drawn again.
 * @param {Item[]} items @param {ReturnType<typeof record>[]} earlier @returns {HTMLElement}
 */
export function tableView(items, earlier = [], showsMarkup = false) {
  const rowCount = pageEnd(items, earlier.length, outlineWeight);
  const records = [...earlier, ...items.slice(earlier.length, rowCount).map(record)];
  const names = [...new Set(records.flatMap(({ cells }) => [...cells.keys()]))];
  const shown = names.slice(0, TABLE_COLUMNS_MAX);
  // Elements that are all empty say more through their attributes.
  const unwrapped = showsMarkup ? [] : shown.filter((name) => records.some(({ texts }) => texts.get(name)));
  const rows = records.map(({ cells, texts }) =>
    shown.map((name) => (unwrapped.includes(name) ? texts.get(name) : undefined) ?? cells.get(name))
  );
  const isNumeric = (/** @type {number} */ column) =>
    rows.every((row) => /^(-?[\d.]+(e[+-]?\d+)?)?$/i.test(row[column] ?? ""));
  const showMore = () => {
    const longer = tableView(items, records, showsMarkup);
    view.replaceWith(longer);
    focusWithoutTabStop(longer.querySelectorAll("tr")[rowCount + 1]);
  };
  // A string that looks like an element cannot be told from one.
  const showMarkup = () => {
    const verbatim = tableView(items, [], true);
    view.replaceWith(verbatim);
    focusWithoutTabStop(verbatim);
  };
  const view = h(
    "div",
    "result-table",
    unwrapped.length > 0 &&
      h(
        "div",
        "bar thin",
        h("small", "grow muted", "Elements are shown by their text."),
        button("Show the markup", showMarkup, { kind: "quiet" }),
      ),
    table(
      [{ title: "#", class: "item-number" }, ...shown.map((name, column) => isNumeric(column) ? numeric(name) : name)],
      rows.map((row, index) => [index + 1, ...row]),
    ),
    names.length > shown.length &&
      h("p", "more muted", `The first ${shown.length} of ${names.length} columns are shown.`),
    items.length > rowCount && h("div", "more", button("Show more", showMore)),
  );
  return view;
}
