// The difference between two texts, line by line.

import { h } from "../shared/dom.js";
import { plural } from "../shared/format.js";
import { DIFFERENCE_EDITS_MAX, DIFFERENCE_LINE_CHARACTERS_MAX, DIFFERENCE_STEPS_MAX } from "../shared/limits.js";
import { appendPaged, notice } from "../shared/widgets.js";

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
 * The shortest edit script, by Myers' algorithm; undefined if finding it would exceed the limits.
 * @param {string[]} before @param {string[]} after @returns {Row[] | undefined}
 */
function shortestEdit(before, after) {
  /** How many lines of `before` a script can cover, by the number of its edits and of its removals. @type {number[][]} */
  const reach = [];
  const endsWithAddition = (/** @type {number} */ edits, /** @type {number} */ removals) =>
    removals === 0 || (removals < edits && reach[edits - 1][removals - 1] < reach[edits - 1][removals]);
  const afterLastEdit = (/** @type {number} */ edits, /** @type {number} */ removals) =>
    endsWithAddition(edits, removals) ? reach[edits - 1]?.[removals] ?? 0 : reach[edits - 1][removals - 1] + 1;

  /** @param {number} edits @param {number} removals */
  function script(edits, removals) {
    const parts = [];
    for (; edits > 0; edits -= 1) {
      const start = afterLastEdit(edits, removals);
      parts.push(rowsOf("same", before.slice(start, reach[edits][removals])));
      if (endsWithAddition(edits, removals)) parts.push(rowsOf("added", [after[start + edits - 2 * removals - 1]]));
      else {
        parts.push(rowsOf("removed", [before[start - 1]]));
        removals -= 1;
      }
    }
    return [rowsOf("same", before.slice(0, reach[0][0])), ...parts.reverse()].flat();
  }

  let steps = 0;
  for (let edits = 0; edits <= DIFFERENCE_EDITS_MAX; edits += 1) {
    reach.push([]);
    for (let removals = 0; removals <= edits; removals += 1) {
      const shift = edits - 2 * removals;
      let line = afterLastEdit(edits, removals);
      for (; line < before.length && before[line] === after[line + shift]; line += 1) steps += 1;
      reach[edits].push(line);
      if (line >= before.length && line + shift >= after.length) return script(edits, removals);
      if (steps > DIFFERENCE_STEPS_MAX) return undefined;
    }
  }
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
