// Reads a result item into the nodes that the tree and table views show.
// The input is the server's own well-formed output. DOMParser is ruled out by the content security policy.

import { jsonTokens } from "../shared/json.js";
import { CELL_MARKUP_CHARACTERS_MAX, OUTLINE_CHARACTERS_MAX } from "../shared/limits.js";
import { XML_TOKEN } from "../shared/xml.js";

/** @import { Item } from "../shared/types.js" */
/**
 * @typedef {object} Outline
 * @property {"element" | "attribute" | "text" | "comment" | "map" | "array" | "value"} kind
 * @property {string} name
 * @property {string} value The text of a leaf.
 * @property {Outline[]} children
 */

const XML_ATTRIBUTE = /\s([^\s=]+)=(?:"([^"]*)"|'([^']*)')/g;
const ENTITIES = new Map([["lt", "<"], ["gt", ">"], ["amp", "&"], ["quot", '"'], ["apos", "'"]]);

/** @param {Outline["kind"]} kind @returns {Outline} */
function node(kind, name = "", value = "") {
  return { kind, name, value, children: [] };
}

/** @param {string} text */
function unescapeXml(text) {
  return text.replace(
    /&(?:#(x[\da-f]+|\d+)|(\w+));/gi,
    (match, code, name) =>
      code && Number(`0${code}`) <= 0x10ffff ? String.fromCodePoint(Number(`0${code}`)) : ENTITIES.get(name) ?? match,
  );
}

/** @param {string} text */
function readXml(text) {
  const root = node("element", "document");
  const open = [root];
  for (const [token] of text.matchAll(XML_TOKEN)) {
    const { children } = open[open.length - 1];
    if (token.startsWith("</")) open.pop();
    else if (token.startsWith("<![CDATA[")) {
      children.push(node("text", "", token.slice("<![CDATA[".length, -"]]>".length)));
    } else if (/^<[!?]/.test(token)) children.push(node("comment", "", token));
    else if (token.startsWith("<")) {
      const element = node("element", token.match(/[^\s</>]+/)?.[0]);
      for (const [, name, double, single] of token.matchAll(XML_ATTRIBUTE)) {
        element.children.push(node("attribute", `@${name}`, unescapeXml(double ?? single)));
      }
      children.push(element);
      if (!token.endsWith("/>")) open.push(element);
    } else if (token.trim()) children.push(node("text", "", unescapeXml(token)));
  }
  return root.children.length === 1 ? root.children[0] : root;
}

/**
 * The text of an element that has been serialized into a string, as those in maps and arrays are.
 * Undefined for any other string, which can be arbitrary text.
 * @param {string} text @param {number} length
 */
export function elementText(text, length) {
  if (text.length > CELL_MARKUP_CHARACTERS_MAX || !/^<[^!?/]/.test(text)) return undefined;
  const tokens = text.match(XML_TOKEN) ?? [];
  /** @type {(string | undefined)[]} */
  const open = [];
  const isElement = tokens.join("") === text && tokens.every((token, index) => {
    if (token.startsWith("</") && open.pop() !== token.slice(2, -1)) return false;
    if (/^<[^!?/]/.test(token) && !token.endsWith("/>")) open.push(token.match(/[^\s<>]+/)?.[0]);
    return (open.length === 0) === (index === tokens.length - 1);
  });
  return isElement ? preview(readXml(text), length) : undefined;
}

/** @param {string} text */
function readJson(text) {
  const root = node("array");
  const open = [root];
  /** @type {string | undefined} */
  let key;
  for (const token of jsonTokens(text)) {
    if (token === "," || token === ":") continue;
    const parent = open[open.length - 1];
    if (token === "}" || token === "]") open.pop();
    else if (parent.kind === "map" && key === undefined) key = JSON.parse(token);
    else {
      const name = key ?? (parent === root ? "" : String(parent.children.length + 1));
      const kind = token === "{" ? "map" : token === "[" ? "array" : "value";
      const child = node(kind, name, kind !== "value" ? "" : token.startsWith('"') ? JSON.parse(token) : token);
      parent.children.push(child);
      if (kind !== "value") open.push(child);
      key = undefined;
    }
  }
  return root.children[0];
}

/** @param {Item} item @returns {import("../editor/editor.js").Language} */
export function languageOfItem({ kind }) {
  return ["element", "document-node"].includes(kind)
    ? "xml"
    : ["map", "array", "json"].includes(kind)
    ? "json"
    : "text";
}

/** @param {Item} item @returns {Outline} */
export function outline(item) {
  const language = item.text.length > OUTLINE_CHARACTERS_MAX ? "text" : languageOfItem(item);
  return language === "xml"
    ? readXml(item.text)
    : language === "json"
    ? readJson(item.text)
    : node("value", "", item.text);
}

/** The values below a node in document order, until they exceed `length`. @param {Outline} root @param {number} length */
export function preview(root, length) {
  const pending = [root];
  let text = "";
  for (let next = pending.pop(); next && text.length <= length; next = pending.pop()) {
    if (next.value) text += text ? ` ${next.value}` : next.value;
    // Each child usually adds a character or more, so later ones could not be seen.
    pending.push(...next.children.slice(0, length).filter(({ kind }) => kind !== "attribute").reverse());
  }
  return text;
}
