// The controls that several screens share.

import { ApiError } from "./api.js";
import { fill, h } from "./dom.js";
import { capitalize, duration, visible } from "./format.js";
import { icon } from "./icons.js";
import { PAGE_ITEMS } from "./limits.js";
import { countWarnings, violationList } from "./violations.js";

/** @import { Attributes, Children } from "./dom.js" */
/** @import { IconName } from "./icons.js" */
/** @typedef {"good" | "warn" | "bad" | "info" | "neutral"} Tone */

const TOAST_MS = 4000;

export const MODIFIER_KEY = /Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘" : "Ctrl";

/** On a Mac, Ctrl+F moves the cursor. @param {KeyboardEvent} event */
export function isFindKey({ key, code, ctrlKey, metaKey, altKey, shiftKey }) {
  const isF = /^[a-z]$/i.test(key) ? key.toLowerCase() === "f" : code === "KeyF";
  return isF && (MODIFIER_KEY === "Ctrl" ? ctrlKey : metaKey) && !altKey && !shiftKey;
}

/**
 * A button whose action cannot be started twice, and whose failure is reported.
 * @param {string} label @param {() => unknown} action
 * @param {{icon?: IconName, kind?: string, title?: string}} options `kind` takes primary, danger, quiet, icon-only and collapsing.
 */
export function button(label, action, { icon: iconName, kind = "", title } = {}) {
  const element = h(
    "button",
    { type: "button", class: `button ${kind}`, title: title ?? (/icon-only|collapsing/.test(kind) && label) },
    iconName && icon(iconName),
    h("span", "label", label),
  );
  element.addEventListener("click", async () => {
    // A disabled button would lose the keyboard focus.
    if (element.ariaBusy) return;
    element.ariaBusy = "true";
    try {
      await action();
    } catch (error) {
      toast(capitalize(ApiError.from(error).message), "bad");
    } finally {
      element.ariaBusy = null;
    }
  });
  return element;
}

/** @param {string} text @param {Tone} tone */
export function badge(text, tone = "neutral") {
  return h("span", `badge ${tone}`, text);
}

/** @param {number | undefined} staleMs The age, if it is known. @param {string} restriction What cannot be done with the data. */
export function staleNotice(staleMs, restriction) {
  const age = staleMs === undefined ? "an earlier time" : `${duration(staleMs)} ago`;
  return notice("warn", "Stale read", h("p", "", `This is the data as of ${age}. ${restriction}`));
}

/** @param {Tone} tone @param {Children} title @param {Children[]} details */
export function notice(tone, title, ...details) {
  return h(
    "div",
    { class: `notice ${tone}`, role: tone === "bad" ? "alert" : "status" },
    icon(tone === "good" ? "check" : tone === "info" ? "info" : "alert"),
    h("div", "", h("p", "notice-title", title), ...details),
  );
}

/** Shows what failed and what to do next. @param {unknown} failure @param {Children[]} actions */
export function errorNotice(failure, ...actions) {
  const error = ApiError.from(failure);
  const { line, column, xquery_code: xqueryCode } = error.metadata;
  const facts = [xqueryCode ?? error.code, line && `line ${line}, column ${column}`].filter(Boolean);
  return notice(
    "bad",
    visible(error.message),
    // The message describes the first violation.
    error.violations.length > 1 && violationList(error.violations, { namesDocuments: true }),
    error.help && h("p", "", capitalize(visible(error.help))),
    facts.length > 0 && h("p", "notice-code", facts.join(" · ")),
    actions.length > 0 && h("div", "row", ...actions),
  );
}

/**
 * Reports a write that has succeeded despite its schema.
 * @param {string} outcome @param {import("./types.js").Violation[]} warnings @param {{namesDocuments: boolean}} options
 */
export function warningsNotice(outcome, warnings, options) {
  return notice("warn", `${outcome}, with ${countWarnings(warnings)}`, violationList(warnings, options));
}

/** @param {IconName} iconName @param {string} title @param {string} text @param {Children[]} actions */
export function emptyState(iconName, title, text, ...actions) {
  return h(
    "div",
    "empty",
    h("div", "empty-icon", icon(iconName)),
    h("h2", "", title),
    h("p", "", text),
    h("div", "row", ...actions),
  );
}

export function loading() {
  return h("div", { class: "loading", role: "status", "aria-label": "Loading" });
}

/** @param {string} title @param {Children} tools @param {Children[]} content */
export function card(title, tools, ...content) {
  return h(
    "section",
    { class: "card", "aria-label": title },
    h("header", "bar", h("h2", "grow", title), tools),
    ...content,
  );
}

/** @param {[term: string, value: Children][]} facts */
export function factList(facts) {
  return h("dl", "facts", facts.map(([term, value]) => h("div", "", h("dt", "", term), h("dd", "", value))));
}

/** @param {string} label @param {HTMLElement} control @param {string} [hint] */
export function field(label, control, hint) {
  return h("div", "field", h("label", "", h("span", "", label), control), hint && h("small", "", hint));
}

/** @param {Attributes} attributes */
export function input(attributes = {}) {
  return h("input", { type: "text", autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
}

/** @param {[value: string, label: string][]} options @param {string} selected */
export function select(options, selected) {
  return h("select", "", options.map(([value, label]) => h("option", { value, selected: value === selected }, label)));
}

/** @param {string} label @param {HTMLInputElement} control */
export function checkbox(label, control) {
  return h("label", "checkbox", control, label);
}

/** @param {(string | {title: string, class: string})[]} columns @param {Children[][]} rows */
export function table(columns, rows) {
  const heads = columns.map((column) => typeof column === "string" ? { title: column, class: "" } : column);
  return h(
    "div",
    "table-scroll",
    h(
      "table",
      "table",
      h("thead", "", h("tr", "", heads.map((head) => h("th", { scope: "col", class: head.class }, head.title)))),
      h("tbody", "", rows.map((cells) => h("tr", "", cells.map((cell, index) => h("td", heads[index].class, cell))))),
    ),
  );
}

/** A right-aligned column. @param {string} title */
export function numeric(title) {
  return { title, class: "numeric" };
}

/** A column that narrow screens omit. @param {string} title */
export function secondary(title) {
  return { title, class: "wide-only" };
}

/** A column that screens of medium width omit too. @param {string} title */
export function roomy(title) {
  return { title, class: "roomy-only" };
}

/** Lets the arrow keys move through a tab list. @param {KeyboardEvent} event */
export function moveAmongTabs(event) {
  const tabs = [.../** @type {HTMLElement} */ (event.currentTarget).querySelectorAll("button[role=tab]")];
  const index = tabs.findIndex((tab) => tab === event.target);
  const target = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: -1 }[event.key];
  if (index < 0 || target === undefined) return;
  event.preventDefault();
  /** @type {HTMLElement} */ (tabs.at(target % tabs.length)).click();
}

export class TabList {
  /** @param {string} label @param {string[]} names @param {(name: string) => unknown} onSelect */
  constructor(label, names, onSelect) {
    this.selected = names[0];
    this.tabs = names.map((name) => {
      const tab = h("button", { type: "button", role: "tab" }, name);
      tab.addEventListener("click", () => {
        this.select(name);
        tab.focus();
        onSelect(name);
      });
      return tab;
    });
    this.element = h(
      "div",
      { class: "tabs", role: "tablist", "aria-label": label, onkeydown: moveAmongTabs },
      this.tabs,
    );
    this.select(this.selected);
  }

  /** @param {string} name */
  select(name) {
    this.selected = name;
    for (const tab of this.tabs) {
      tab.ariaSelected = String(tab.textContent === name);
      tab.tabIndex = tab.textContent === name ? 0 : -1;
    }
  }
}

/**
 * The end of the page that begins at `start`. An entry with a large weight counts as several.
 * @template T
 * @param {T[]} entries @param {number} start @param {(entry: T) => number} weight
 */
export function pageEnd(entries, start, weight) {
  let end = start;
  for (let room = PAGE_ITEMS; room > 0 && end < entries.length; end += 1) room -= Math.max(1, weight(entries[end]));
  return end;
}

/**
 * Appends one page of entries, and a button for the next.
 * @template T
 * @param {HTMLElement} parent @param {T[]} entries @param {(entry: T, index: number) => HTMLElement} render
 * @param {(entry: T) => number} weight
 */
export function appendPaged(parent, entries, render, weight = () => 1, start = 0) {
  const end = pageEnd(entries, start, weight);
  const page = entries.slice(start, end).map((entry, index) => render(entry, start + index));
  parent.append(...page);
  const showMore = () => {
    more.remove();
    focusWithoutTabStop(appendPaged(parent, entries, render, weight, end)[0]);
  };
  /** @type {HTMLElement} */
  const more = h("div", "more", button("Show more", showMore));
  if (end < entries.length) parent.append(more);
  return page;
}

/** @param {HTMLElement} element */
export function focusWithoutTabStop(element) {
  if (element.tabIndex < 0) element.tabIndex = -1;
  element.focus({ preventScroll: true });
}

export const toasts = h("div", { class: "toasts", "aria-live": "polite" });
/** @type {ReturnType<typeof setTimeout> | undefined} */
let toastTimer;

/** @param {string} text @param {Tone} tone */
export function toast(text, tone = "good") {
  fill(toasts, h("div", `toast ${tone}`, icon(tone === "good" ? "check" : "alert"), text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => fill(toasts), tone === "good" ? TOAST_MS : 3 * TOAST_MS);
}

/** @param {string} text */
export async function copyText(text) {
  if (navigator.clipboard) return await navigator.clipboard.writeText(text);
  // The clipboard API is missing on pages served over plain HTTP.
  const listener = (/** @type {ClipboardEvent} */ event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", listener, { once: true });
  if (!document.execCommand("copy")) throw new Error("the browser denied access to the clipboard");
}

/** @param {string} name @param {BlobPart} content */
export function download(name, content) {
  // With its real media type, a stored document could run as a page of this origin.
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href));
}
