// The difference between two texts, line by line.

import { h } from "../shared/dom.js";
import { plural } from "../shared/format.js";
import { DIFFERENCE_EDITS_MAX, DIFFERENCE_LINE_CHARACTERS_MAX, DIFFERENCE_STEPS_MAX } from "../shared/limits.js";
import { appendPaged, notice } from "../shared/widgets.js";
import { diffArrays } from "../vendor/jsdiff/diff/array.js";

/** @typedef {{kind: "same" | "removed" | "added" | "skipped", text: string}} Row */

const CONTEXT_LINES = 3;

/** Also breaks between adjacent tags, because much XML is a single line. No character is dropped. @param {string} text */
function linesOf(text) {
  const piece = new RegExp(`.{1,${DIFFERENCE_LINE_CHARACTERS_MAX}}`, "gsu");
  const lines = text ? text.split(/(?<=\n)|(?<=> ?)(?=<)/) : [];
  return lines.flatMap((line) => line.length > DIFFERENCE_LINE_CHARACTERS_MAX ? line.match(piece) ?? [] : line);
}

/** @param {Row["kind"]} kind @param {string[]} lines @returns {Row[]} */
function rowsOf(kind, lines) {
  return lines.map((text) => ({ kind, text }));
}

/**
 * The shortest edit script; undefined if finding it would exceed the limits.
 * @param {string[]} before @param {string[]} after @returns {Row[] | undefined}
 */
function shortestEdit(before, after) {
  let steps = 0;
  const changes = diffArrays(before, after, {
    maxEditLength: DIFFERENCE_EDITS_MAX,
    // Once the steps are used up, no lines match, so the search soon reaches the limit of edits.
    comparator: (left, right) => left === right && (steps += 1) <= DIFFERENCE_STEPS_MAX,
  });
  return changes?.flatMap(({ added, removed, value }) => rowsOf(added ? "added" : removed ? "removed" : "same", value));
}

/** Replaces everything between the first and the last changed line. @param {string[]} before @param {string[]} after */
function coarseEdit(before, after) {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && before[head] === after[head]) head += 1;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;
  return [
    rowsOf("same", before.slice(0, head)),
    rowsOf("removed", before.slice(head, before.length - tail)),
    rowsOf("added", after.slice(head, after.length - tail)),
    rowsOf("same", before.slice(before.length - tail)),
  ].flat();
}

/** Folds the unchanged lines that are not near a change. @param {Row[]} rows */
function fold(rows) {
  const isShown = new Uint8Array(rows.length);
  rows.forEach(({ kind }, index) => {
    if (kind !== "same") isShown.fill(1, Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
  });
  let lastShown = -1;
  return rows.flatMap((row, index) => {
    if (isShown[index]) lastShown = index;
    else if (isShown[index + 1] === 0) return [];
    return isShown[index] ? row : rowsOf("skipped", [plural(index - lastShown, "unchanged line")]);
  });
}

/** @param {string} beforeText @param {string} afterText */
export function difference(beforeText, afterText) {
  if (beforeText === afterText) return [h("p", "muted", "No difference.")];
  const [before, after] = [beforeText, afterText].map(linesOf);
  const shortest = shortestEdit(before, after);
  const lines = h("div", "difference");
  appendPaged(
    lines,
    fold(shortest ?? coarseEdit(before, after)),
    ({ kind, text }) => h(kind === "added" ? "ins" : kind === "removed" ? "del" : "div", `line ${kind}`, text),
  );
  if (shortest || !beforeText || !afterText) return [lines];
  return [notice("info", "Too many changes to align: the whole changed part is shown as replaced"), lines];
}
