// Numbers, sizes and times, in the units that the command-line client uses.

import { LISTED_ENTRIES_MAX } from "./limits.js";

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Largest first. @type {[milliseconds: number, noun: string][]} */
export const PERIOD_UNITS = [[86_400_000, "day"], [3_600_000, "hour"], [60_000, "minute"], [1000, "second"]];

/** @param {number} value */
export function number(value) {
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 10 ? 1 : 0 });
}

/** @param {number} count @param {string} noun */
export function plural(count, noun) {
  return `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} bytes */
export function size(bytes) {
  const exponent = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), SIZE_UNITS.length - 1);
  return `${number(bytes / 1024 ** exponent)} ${SIZE_UNITS[exponent]}`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms > 0 && ms < 0.05) return "<0.1 ms";
  if (ms < 1000) return `${number(ms)} ms`;
  if (ms < 120_000) return `${number(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.floor(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h`;
  return `${Math.floor(ms / 86_400_000)} days`;
}

/** A period that a user has set, without rounding. @param {number} ms */
export function period(ms) {
  const [unitMs, noun] = PERIOD_UNITS.find(([unitMs]) => ms % unitMs === 0) ?? [1, "millisecond"];
  return plural(ms / unitMs, noun);
}

/** The local time, with the date unless it is today. @param {number} epochMs */
export function time(epochMs) {
  const date = new Date(epochMs);
  const isToday = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(
    undefined,
    isToday ? { timeStyle: "medium" } : { dateStyle: "medium", timeStyle: "short" },
  );
}

/** @param {string} text @param {number} length */
export function clip(text, length) {
  return text.length > length ? `${text.slice(0, length)}…` : text;
}

/** Spells out the characters that would be invisible, or would reorder the text around them. @param {string} text */
export function visible(text) {
  return text.replace(
    /(?![\t\n])[\p{Cc}\p{Bidi_Control}]/gu,
    (character) => `\\u{${character.charCodeAt(0).toString(16)}}`,
  );
}

/** The first entries, followed by the number of the others. @param {string[]} entries */
export function abbreviate(entries) {
  const omitted = entries.length - LISTED_ENTRIES_MAX;
  return omitted > 1 ? [...entries.slice(0, LISTED_ENTRIES_MAX), `and ${number(omitted)} more`] : entries;
}

/** @param {string} text */
export function capitalize(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Quotes one word for a POSIX shell. Line breaks and tabs stay, because queries have them. Other invisible characters
 * become escapes, because a terminal would obey them.
 * @param {string} text
 */
export function shellQuote(text) {
  if (/^\w[\w./@-]*$/.test(text)) return text;
  const octal = (/** @type {number} */ byte) => `\\${byte.toString(8).padStart(3, "0")}`;
  const escaped = (/** @type {string} */ run) => `'$'${Array.from(new TextEncoder().encode(run), octal).join("")}''`;
  return `'${text.replaceAll("'", "'\\''").replace(/(?:(?![\n\t])[\p{Cc}\p{Cf}])+/gu, escaped)}'`;
}
