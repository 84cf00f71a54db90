// Finds the nodes that the path before the cursor leads to. It reads the text loosely, because the query is incomplete.

/** @import { PathNode } from "../shared/vocabulary.js" */

const TRAILING_PATH = /[\p{L}\p{N}_:.*@/-]*$/u;

/** Variables can be bound to each other in a circle. */
const HOPS_MAX = 8;

/** Drops complete predicates, and all but the container name from string literals. @param {string} text */
function simplified(text) {
  let result = text.replace(/"[^"]*"|'[^']*'/g, (literal) => `"${literal.slice(1).match(/^[\w.-]*/)}"`);
  for (let before; before !== result;) [before, result] = [result, result.replace(/\[[^[\]]*\]/g, "")];
  return result;
}

/** The expression that a `for` or `let` clause binds to a variable. @param {string} name @param {string} query */
function binding(name, query) {
  for (const { 0: start, 1: bound, index } of query.matchAll(/\$([\p{L}\p{N}_-]+)\s*(?:\bin\b|:=)\s*/gu)) {
    const rest = bound === name ? query.slice(index + start.length, index + start.length + 200) : undefined;
    if (rest) return simplified(rest).match(/^[^\s,]*/)?.[0];
  }
}

/**
 * The path that ends a simplified text, from the document node on.
 * @param {string} text @param {string} query @returns {{container?: string, path: string}}
 */
function absolute(text, query, hops = 0) {
  const path = text.match(TRAILING_PATH)?.[0] ?? "";
  const head = text.slice(0, text.length - path.length);
  const behind = (/** @type {string | undefined} */ start, /** @type {string} */ rest) => {
    const known = start && hops < HOPS_MAX ? absolute(start, query, hops + 1) : { path: "//." };
    return { ...known, path: known.path + rest };
  };
  const source = head.match(/\b(?:collection|doc)\(\s*(?:"([^"]*)")?\s*\)$/);
  if (source) return { container: source[1], path };
  if (head.endsWith("$")) {
    const [name] = path.split("/");
    return behind(binding(name, query), path.slice(name.length));
  }
  if (path.startsWith("/")) return behind(undefined, path);
  return behind(head.slice(0, Math.max(head.lastIndexOf("["), 0)), `/${path}`);
}

/** @param {PathNode[]} nodes */
function withDescendants(nodes) {
  const all = new Set(nodes);
  for (const node of all) node.children.forEach((child) => all.add(child));
  return [...all];
}

/** @param {PathNode[]} nodes @param {string} step */
function follow(nodes, step) {
  if (step === "") return withDescendants(nodes);
  if (step === ".") return nodes;
  if (step === "..") return [...new Set(nodes.flatMap(({ parent }) => parent ?? []))];
  const name = step.replace(/^@|.*:/g, "");
  const children = new Set(nodes.flatMap(({ children }) => children));
  return [...children].filter(({ local, isAttribute }) =>
    isAttribute === step.startsWith("@") && (name === local || name === "*" || local === "*")
  );
}

/**
 * @param {string} text It ends with a path, or where a step begins.
 * @param {string} query @param {Map<string, PathNode>} roots The document node of each container.
 * @returns {{selected: PathNode[], parents: PathNode[]}} What the path selects, and what its last step starts from. If the
 *   path is not understood, that step may start anywhere.
 */
export function contextNodes(text, query, roots) {
  const { container = "", path } = absolute(simplified(text), query);
  const root = roots.get(container);
  const starts = root ? [root] : [...roots.values()];
  const steps = path.split("/").slice(1);
  const last = steps.pop() ?? "";
  const parents = steps.reduce(follow, starts);
  return {
    selected: last ? follow(parents, last) : [],
    parents: parents.length > 0 ? parents : withDescendants(starts),
  };
}
