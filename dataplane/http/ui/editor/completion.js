// The names that Ctrl+Space offers in XQuery.

import { contextNodes } from "./context-path.js";
import { KEYWORDS } from "./xquery-mode.js";

/** @import { NodeName, PathNode } from "../shared/vocabulary.js" */

const COMMON_FUNCTIONS = `avg collection concat contains count current-date current-dateTime data dbxml:author
  dbxml:binary-doc dbxml:containers dbxml:copy dbxml:delete dbxml:json-append dbxml:json-merge dbxml:json-remove
  dbxml:json-set dbxml:label dbxml:metadata dbxml:move dbxml:put dbxml:remove-metadata dbxml:set-label
  dbxml:set-metadata dbxml:similarity dbxml:user dbxml:uuid dbxml:vector distinct-values doc document-uri empty
  ends-with exists fn:hash format-date format-number ft:contains ft:mark ft:score ft:snippets ft:words hash head last
  local-name lower-case map:keys map:merge matches max min name normalize-space not number parse-json position replace
  request:cookie request:cookie-names request:header request:header-names request:method request:parameter
  request:parameter-names request:path request:query rest:base-uri rest:uri reverse round serialize sort starts-with
  string string-join string-length subsequence substring substring-after substring-before sum tail tokenize upper-case
  web:cookie web:create-url web:decode-url web:encode-url web:error web:redirect web:response-header xs:date xs:dateTime
  xs:decimal xs:integer`.split(/\s+/);

const ANNOTATIONS = `dbxml:public dbxml:role output:media-type output:method private rest:DELETE rest:GET rest:HEAD
  rest:OPTIONS rest:PATCH rest:POST rest:PUT rest:consumes rest:cookie-param rest:error rest:error-param rest:form-param
  rest:header-param rest:method rest:path rest:produces rest:query-param updating`.split(/\s+/);

const NAMESPACE = /\bdeclare\s+(?:namespace\s+([^\s=]+)\s*=|default\s+element\s+namespace)\s*(["'])(.*?)\2/g;
const WORD = /\$?[\p{L}\p{N}_:.-]*$/u;

/** Matching a word at the end of a line takes time in the square of the text that is examined. */
const CONTEXT_CHARACTERS = 200;

/** How a query with these declarations refers to a node. @param {NodeName} name @param {string} query */
function nameTest({ namespace, local, isAttribute }, query) {
  const prefixes = new Map([["xml", "http://www.w3.org/XML/1998/namespace"], ["", ""]]);
  for (const [, prefix, , uri] of query.matchAll(NAMESPACE)) {
    if (prefix || !isAttribute) prefixes.set(prefix ?? "", uri);
  }
  if (local === "*" || prefixes.get("") === namespace) return local;
  return `${[...prefixes].find(([, uri]) => uri === namespace)?.[0] ?? "*"}:${local}`;
}

/**
 * @param {string} line The line up to the cursor.
 * @param {{query: string, containers: string[], pathTrees: () => Promise<Map<string, PathNode>>}} context
 * @returns {Promise<{word: string, names: string[]}>} The names that can take the place of the word before the cursor.
 */
export async function completions(line, { query, containers, pathTrees }) {
  const before = line.slice(-CONTEXT_CHARACTERS);
  const word = before.match(WORD)?.[0] ?? "";
  const lead = before.slice(0, before.length - word.length);
  const begins = (/** @type {string} */ name) => name.startsWith(word) && name !== word;
  const offer = (/** @type {string[]} */ names) => ({ word, names: [...new Set(names)] });
  if (/(collection|doc)\(\s*["']$/.test(lead)) return offer(containers.filter(begins).sort());
  if (lead.endsWith("%")) return offer(ANNOTATIONS.filter(begins));
  const comparison = lead.match(/\s*(?:!?=|\s(?:eq|ne))\s*(["'])$/);
  if (comparison) {
    const [ending, quote] = comparison;
    const { selected } = contextNodes(lead.slice(0, -ending.length), query, await pathTrees());
    const values = selected.flatMap(({ values }) => values).filter((value) => !/\p{C}/u.test(value));
    return offer(values.map((value) => value.replaceAll("&", "&amp;").replaceAll(quote, quote + quote)).filter(begins));
  }
  const general = [...query.match(/\$[\w:-]+/g) ?? [], ...KEYWORDS, ...COMMON_FUNCTIONS].filter(begins).sort();
  if (!/[/[@]$/.test(lead)) return offer(general);
  const isAttribute = lead.endsWith("@");
  const { parents } = contextNodes(lead, query, await pathTrees());
  const steps = [...new Set(parents.flatMap(({ children }) => children))]
    .filter((name) => name.isAttribute === isAttribute)
    .map((name) => ({ local: name.local, test: nameTest(name, query) }))
    .filter(({ local, test }) => begins(test) || (local.startsWith(word) && test !== word))
    .map(({ test }) => test)
    .sort();
  return offer(isAttribute || (steps.length > 0 && lead.endsWith("/")) ? steps : [...steps, ...general]);
}
