// Schema violations: those that reject a write, and the warnings of one that has succeeded.

import { h } from "./dom.js";
import { clip, plural, visible } from "./format.js";
import { SCHEMA_WARNINGS_MAX, VIOLATION_CHARACTERS_MAX } from "./limits.js";

/** @import { Violation } from "./types.js" */

/** @param {Violation[]} violations @param {{namesDocuments: boolean}} options */
export function violationList(violations, { namesDocuments }) {
  const text = (/** @type {string} */ value) => visible(clip(value, VIOLATION_CHARACTERS_MAX));
  const entry = (/** @type {Violation} */ { document, path, line, reason }) => {
    const location = [namesDocuments && document, path, line && `line ${line}`].filter(Boolean).join(" · ");
    return h("li", "", location && h("code", "muted", text(location)), text(reason));
  };
  return h("ul", { class: "violations", tabindex: 0, "aria-label": "Schema violations" }, violations.map(entry));
}

/** The server omits the warnings beyond its limit. @param {Violation[]} warnings */
export function countWarnings({ length }) {
  return `${length >= SCHEMA_WARNINGS_MAX ? "at least " : ""}${plural(length, "schema warning")}`;
}
