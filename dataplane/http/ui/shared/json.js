// Works on the tokens of well-formed JSON text, because JSON.parse would round large numbers and reorder keys.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:]+/g;

/** Without a limit, the indented text would grow with the square of its depth. */
const INDENT_LEVELS_MAX = 20;

/** @param {string} text @returns {string[]} */
export function jsonTokens(text) {
  return text.match(TOKEN) ?? [];
}

/** @param {string} text */
export function indentJson(text) {
  let depth = 0;
  const lineBreak = () => `\n${"  ".repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
  return jsonTokens(text).map((token, index, tokens) => {
    if (token === "{" || token === "[") {
      depth += 1;
      return ["}", "]"].includes(tokens[index + 1]) ? token : token + lineBreak();
    }
    if (token === "}" || token === "]") {
      depth -= 1;
      return ["{", "["].includes(tokens[index - 1]) ? token : lineBreak() + token;
    }
    return token === "," ? token + lineBreak() : token === ":" ? ": " : token;
  }).join("");
}

/** JSON that is valid in a header. @param {unknown} value */
export function asciiJson(value) {
  return JSON.stringify(value).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
