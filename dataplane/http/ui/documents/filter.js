// Finds and sorts the documents of a folder by their content, with a read-only query.

import { ApiError, requestJson, staleMsOf } from "../shared/api.js";
import { PAGE_ITEMS } from "../shared/limits.js";

/**
 * @typedef {object} Filter
 * @property {string} container
 * @property {string} folder
 * @property {"name" | "words" | "xpath"} mode
 * @property {string} text
 * @property {"name" | "modified" | "size"} order
 * @typedef {{name: string, bytes: number, version: string, label?: string}} Hit
 */

const PROLOG = /^(?:\s*declare\s+(?:namespace\s[^=]*=|default\s+element\s+namespace)\s*(?:"[^"]*"|'[^']*')\s*;)*/;

const ORDER_KEYS = {
  name: "",
  modified: 'xs:dateTime(dbxml:metadata($document, "dbxml:modified")) descending, ',
  size: 'xs:integer(dbxml:metadata($document, "dbxml:size")) descending, ',
};

/** A listing selects only by name, and has only the order of names. @param {Filter} filter */
export function needsQuery({ mode, text, order }) {
  return order !== "name" || (mode !== "name" && text.trim() !== "");
}

/** The server decodes percent signs in a URI. @param {{container: string, folder: string}} address */
export function folderUri({ container, folder }) {
  return folder ? `${container}/${folder.replaceAll("%", "%25")}` : container;
}

/**
 * Words and names are bound as a variable. Only a condition, which is the user's own code, becomes part of the query.
 * @param {Filter} filter @param {(documents: string) => string} body
 */
function queryRequest({ container, folder, mode, text }, body) {
  const prolog = mode === "xpath" ? text.match(PROLOG)?.[0] ?? "" : "";
  const predicate = {
    name: '[starts-with(dbxml:metadata(., "dbxml:name"), $text)]',
    words: "[. contains text { $text } all words]",
    xpath: `[${text.slice(prolog.length)}]`,
  }[mode];
  return {
    query: `${prolog}
declare variable $folder as xs:string external;
declare variable $text as xs:string external;
${body(`collection($folder)${text.trim() && predicate}`)}`,
    // Gives a condition the default namespaces of the container.
    container,
    variables: {
      folder: folderUri({ container, folder }),
      text: mode === "name" ? folder + text.normalize() : text,
    },
  };
}

/** @param {object} json @param {AbortSignal} signal */
async function run(json, signal) {
  try {
    return await requestJson("POST", "/v1/query", { json, signal });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // A position would refer to the generated query, which the user does not see.
    delete error.metadata.line;
    if (error.code === "DEADLINE_EXCEEDED") error.help = "filter a smaller folder, or use the Query screen";
    throw error;
  }
}

/**
 * Why a condition may have matched nothing.
 * @param {Filter} filter @returns {Promise<import("../shared/types.js").Hint | undefined>}
 */
export async function firstHint(filter) {
  const json = { ...queryRequest(filter, (documents) => `if (false()) then ${documents} else ()`), hints: true };
  const answer = await requestJson("POST", "/v1/query", { json }).catch(() => undefined);
  return answer?.summary.hints?.[0];
}

/**
 * @param {Filter} filter @param {string} consistency @param {AbortSignal} signal
 * @returns {Promise<{count: number, at?: string, staleMs?: number}>} With its snapshot.
 */
export async function countHits(filter, consistency, signal) {
  const request = queryRequest(filter, (documents) => `count(${documents})`);
  const { items, summary } = await run({ ...request, consistency }, signal);
  return { count: Number(items[0].text), at: summary.read?.timestamp, staleMs: staleMsOf(summary.read) };
}

/** @param {Filter} filter @param {{offset: number, at?: string, consistency: string, signal: AbortSignal}} page @returns {Promise<Hit[]>} */
export async function findHits(filter, { offset, at, consistency, signal }) {
  const request = queryRequest(filter, (documents) =>
    `for $document in ${documents}
let $name := dbxml:metadata($document, "dbxml:name")
order by ${ORDER_KEYS[filter.order]}$name
return concat(dbxml:metadata($document, "dbxml:size"), " ", dbxml:metadata($document, "dbxml:version"), " ",
  dbxml:metadata($document, "dbxml:label"), " ", $name)`);
  const { items } = await run({ ...request, offset, at, consistency, limit: PAGE_ITEMS }, signal);
  return items.map((/** @type {{text: string}} */ { text }) => {
    const [bytes, version, label, ...name] = text.split(" ");
    return { name: name.join(" "), bytes: Number(bytes), version, label };
  });
}
