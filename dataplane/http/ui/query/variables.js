// Finds the external variables of a query, and converts what the user typed for them.

/** @import { TypedValue } from "../shared/types.js" */
/** @typedef {{name: string, expandedName: string, type: string, hasDefault: boolean}} Variable */

const STRING_OR_COMMENT = /"[^"]*"|'[^']*'|\(:[^]*?:\)/g;
const DECLARATION = /\bdeclare\s+variable\s+\$([^\s;]+)\s+(?:as\s+([^;]*?)\s*)?\bexternal\s*(:=)?/g;
const NAMESPACE = /\bdeclare\s+namespace\s+([^\s=]+)\s*=\s*(["'])(.*?)\2/g;

/** @param {string} query @returns {Variable[]} */
export function externalVariables(query) {
  const code = query.replace(STRING_OR_COMMENT, (match) => match.startsWith("(") ? " " : match);
  const namespaces = new Map([...code.matchAll(NAMESPACE)].map((match) => [match[1], match[3]]));
  return [...code.replace(STRING_OR_COMMENT, " ").matchAll(DECLARATION)].map(([, name, type = "", assignment]) => {
    const [prefix, local] = name.split(":");
    const expandedName = local && namespaces.has(prefix) ? `Q{${namespaces.get(prefix)}}${local}` : name;
    return { name, expandedName, type, hasDefault: Boolean(assignment) };
  });
}

/** The type under which the API accepts a value for this declared type. @param {string} declared */
function wireType(declared) {
  if (/^(map|array)\b/.test(declared)) return "json";
  if (declared.startsWith("document-node")) return "document-node()";
  if (/^(element|node)\b/.test(declared)) return "element()";
  return declared.match(/^xs:(?!anyAtomicType|numeric)\w+/)?.[0] ?? "xs:untypedAtomic";
}

/** @param {Variable} variable */
export function isList({ type }) {
  return /[*+]$/.test(type) && wireType(type).startsWith("xs:");
}

/**
 * An empty field leaves a default value in effect, and otherwise is the empty sequence where the type allows one.
 * @param {Variable[]} variables @param {Record<string, string>} values
 */
export function bindings(variables, values) {
  /** @type {[string, TypedValue | TypedValue[]][]} */
  const entries = [];
  for (const variable of variables) {
    const text = Object.hasOwn(values, variable.name) ? values[variable.name] : "";
    const type = wireType(variable.type);
    if (!text && variable.hasDefault) continue;
    if (!text && /[?*]$/.test(variable.type)) entries.push([variable.expandedName, []]);
    else if (isList(variable)) {
      entries.push([variable.expandedName, text.split(",").map((value) => ({ type, value: value.trim() }))]);
    } else entries.push([variable.expandedName, { type, value: text }]);
  }
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}
