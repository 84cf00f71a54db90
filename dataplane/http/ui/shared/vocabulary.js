// The element and attribute names of a container, from its description or from its first documents.

import { requestJson } from "./api.js";
import { VOCABULARY_CONTAINERS_MAX, VOCABULARY_DOCUMENTS, VOCABULARY_NAMES_MAX } from "./limits.js";
import { describe } from "./structure.js";

/** @typedef {{namespace: string, local: string, isAttribute: boolean}} NodeName */
/** @typedef {NodeName & {parent?: PathNode, children: PathNode[], values: string[]}} PathNode `local` is `*` for any name. */

const CACHED_MS = 60_000;

const SAMPLE = `declare variable $container as xs:string external;
distinct-values(
  for $node in subsequence(collection($container), 1, ${VOCABULARY_DOCUMENTS})//*/(., @*)
  return concat(if ($node instance of attribute()) then "@" else "", local-name($node), " ", namespace-uri($node))
)`;

/** @type {Map<string, Promise<NodeName[]>>} */
const cache = new Map();

/** @param {string} container @returns {Promise<NodeName[]>} */
async function sample(container) {
  /** @type {{items: import("./types.js").Item[]}} */
  const { items } = await requestJson("POST", "/v1/query", {
    json: { query: SAMPLE, variables: { container }, limit: VOCABULARY_NAMES_MAX },
    parameters: { timeout: "10s" },
  });
  return items.map(({ text }) => {
    const isAttribute = text.startsWith("@");
    const space = text.indexOf(" ");
    return { local: text.slice(Number(isAttribute), space), namespace: text.slice(space + 1), isAttribute };
  });
}

/** The names are only used for hints, so a container that cannot be read has none. @param {string} container */
function namesIn(container) {
  const names = cache.get(container) ?? sample(container).catch(() => []);
  if (!cache.has(container)) setTimeout(() => cache.delete(container), CACHED_MS);
  cache.set(container, names);
  return names;
}

/** @param {{query: string, container?: string}} request */
function containersOf({ query, container }) {
  const named = [...query.matchAll(/\b(?:collection|doc)\(\s*["']([\w.-]+)/g)].map((match) => match[1]);
  return [...new Set(container ? [...named, container] : named)].slice(0, VOCABULARY_CONTAINERS_MAX);
}

/** @param {string} container @returns {Promise<PathNode>} The document node. */
async function fetchTree(container) {
  /** @type {PathNode} */
  const root = { local: "", namespace: "", isAttribute: false, children: [], values: [] };
  const description = await describe(container, { parameters: { timeout: "3s" } }).catch(() => undefined);
  if (!description) {
    // A sample tells nothing about nesting, so any name may follow any other.
    root.children.push(...(await namesIn(container)).map((name) => ({ ...root, ...name })));
    return root;
  }
  const open = [root];
  for (const { name, namespace, attribute, depth, values, names } of description.paths) {
    const parent = open[depth - 1];
    const texts = values.map(({ value }) => value);
    /** @type {PathNode} */
    const node = { local: name, namespace, isAttribute: attribute, parent, children: [], values: texts };
    parent.children.push(node, ...names.map(({ value }) => ({ ...node, local: value })));
    open[depth] = node;
  }
  return root;
}

/** @type {Map<string, Promise<PathNode>>} */
const trees = new Map();

/** The paths in each container that a query reads. @param {{query: string, container?: string}} request */
export async function pathTrees(request) {
  /** @type {Map<string, PathNode>} */
  const roots = new Map();
  await Promise.all(
    containersOf(request).map(async (container) => {
      const tree = trees.get(container) ?? fetchTree(container);
      if (!trees.has(container)) setTimeout(() => trees.delete(container), CACHED_MS);
      trees.set(container, tree);
      roots.set(container, await tree);
    }),
  );
  return roots;
}
