// The code editor and read-only highlighting. Only this file and folding.js use CodeMirror's API.

import { h } from "../shared/dom.js";
import { number } from "../shared/format.js";
import {
  EXPANSION_CHARACTERS,
  HIGHLIGHT_CHARACTERS_MAX,
  VIEW_LINE_CHARACTERS_MAX,
  VIEW_LINES_MAX,
} from "../shared/limits.js";
import { pathTrees } from "../shared/vocabulary.js";
import { button, MODIFIER_KEY } from "../shared/widgets.js";
import { completions } from "./completion.js";
import { enableFolding, FOLD_GUTTER, toggleFold } from "./folding.js";
import { countBelow } from "./matching.js";
import { SearchBar } from "./search-bar.js";
import { xqueryMode } from "./xquery-mode.js";

/** @import { ApiError } from "../shared/api.js" */
/** @typedef {{start: number, end: number}} Range Offsets in the text of an editor. */
/** @typedef {"xquery" | "xml" | "json" | "text"} Language */

const CodeMirror = /** @type {any} */ (globalThis).CodeMirror;
CodeMirror.defineMode("xquery", () => xqueryMode);

const MODES = { xquery: "xquery", xml: "xml", json: "application/json", text: "null" };

/** @type {WeakMap<Element, Editor>} */
const editors = new WeakMap();

/** The editor that the user sees, in the open dialog if there is one. */
export function visibleEditor() {
  const scope = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document;
  const element = scope.querySelector(".editor:not([hidden])");
  return element ? editors.get(element) : undefined;
}

/** As many lines as a read-only view can hold. @param {string} text */
export function viewableLines(text) {
  let lines = 0;
  for (const { index } of text.matchAll(/\r\n?|\n/g)) if (++lines === VIEW_LINES_MAX) return text.slice(0, index);
  return text;
}

/** Where to break long lines: before a tag or after a space or comma, if there is one nearby. @param {string} text */
function lineBreaks(text) {
  const breaks = [];
  for (let start = 0; start < text.length;) {
    const end = (text.indexOf("\n", start) + 1 || text.length + 1) - 1;
    while (end - start > VIEW_LINE_CHARACTERS_MAX) {
      const part = text.slice(start, start + VIEW_LINE_CHARACTERS_MAX);
      const boundaries = [part.lastIndexOf("<"), part.lastIndexOf(",") + 1, part.lastIndexOf(" ") + 1];
      const whole = part.isWellFormed() ? part.length : part.length - 1;
      start += boundaries.find((boundary) => boundary > part.length / 2) ?? whole;
      breaks.push(start);
    }
    start = end + 1;
  }
  return breaks;
}

/** The language of a document, which its content decides. @param {string} text @returns {Language} */
export function languageOf(text) {
  return /^\s*[[{]/.test(text) ? "json" : /^\s*</.test(text) ? "xml" : "text";
}

/** @param {string} text @param {Language} language */
export function highlighted(text, language) {
  const block = h("pre", "code");
  CodeMirror.runMode(
    text.slice(0, HIGHLIGHT_CHARACTERS_MAX),
    MODES[language],
    (/** @type {string} */ token, /** @type {string?} */ style) => {
      block.append(style ? h("span", style.replace(/\S+/g, "cm-$&"), token) : token);
    },
  );
  if (text.length > HIGHLIGHT_CHARACTERS_MAX) block.append(remainder(text.slice(HIGHLIGHT_CHARACTERS_MAX)));
  return block;
}

/** A button that reveals more of a long text, without highlighting. @param {string} text */
function remainder(text) {
  const onclick = () => {
    const rest = text.slice(EXPANSION_CHARACTERS);
    more.replaceWith(text.slice(0, EXPANSION_CHARACTERS), rest && remainder(rest));
  };
  /** @type {HTMLButtonElement} */
  const more = h("button", { type: "button", class: "chip", onclick }, `… ${number(text.length)} more characters`);
  return more;
}

export class Editor {
  element = h("div", "editor");
  /** Offered as completions inside `collection("`. @type {string[]} */
  containerNames = [];
  /** Its element names are offered as completions, beside those of the containers that the text names. */
  defaultContainer = "";
  #search = new SearchBar(this);
  searchButton = button("Find", () => this.search(), {
    icon: "search",
    kind: "quiet icon-only",
    title: `Find and replace (${MODIFIER_KEY}+F)`,
  });
  /** Joining the lines of a long document takes time, so the text is kept until it changes. @type {string | undefined} */
  #text;
  /** The line breaks that `view` has added, as offsets in the text and in what CodeMirror holds. */
  #breaks = { inText: /** @type {number[]} */ ([]), shown: /** @type {number[]} */ ([]) };
  /** @type {{clear: () => void}[]} */
  #matchMarks = [];
  #markedMatches = "";
  /** @type {any} */
  #view;
  /** @type {{clear: () => void}[]} */
  #errorMarks = [];
  /** The text and undo history of each buffer that was opened. @type {WeakMap<object, unknown>} */
  #buffers = new WeakMap();

  /** @param {{label: string, language: Language, keys?: Record<string, () => unknown>, onChange?: () => void}} options */
  constructor({ label, language, keys = {}, onChange }) {
    /** @type {Record<string, () => unknown>} */
    const extraKeys = {
      "Tab": () => this.#indent(),
      "Shift-Tab": () => this.#view.execCommand("indentLess"),
      "Ctrl-Space": () => this.#complete(),
      "Esc": () => this.#escape(),
    };
    const common = {
      "/": () => this.isReadOnly || this.#view.toggleComment(),
      ".": () => toggleFold(this.#view, this.#view.getCursor().line),
    };
    for (const [key, action] of Object.entries({ ...common, ...keys })) {
      extraKeys[`Ctrl-${key}`] = extraKeys[`Cmd-${key}`] = action;
    }
    const frame = h("div", "editor-text");
    this.element.append(this.#search.element, frame);
    editors.set(this.element, this);
    this.#view = CodeMirror(frame, {
      gutters: ["CodeMirror-linenumbers", FOLD_GUTTER],
      mode: MODES[language],
      theme: "console",
      lineNumbers: true,
      lineWrapping: true,
      matchBrackets: true,
      autoCloseBrackets: true,
      screenReaderLabel: label,
      extraKeys: CodeMirror.normalizeKeyMap(extraKeys),
    });
    // The bindings for Tab would trap a keyboard user, so Escape suspends them for one key.
    let tabLeaves = false;
    frame.addEventListener("keydown", (event) => {
      if (event.key === "Tab" && (tabLeaves || this.isReadOnly)) event.stopPropagation();
      if (event.key !== "Shift") tabLeaves = event.key === "Escape";
    }, { capture: true });
    this.#view.on("changes", () => {
      this.#text = undefined;
      this.#markedMatches = "";
      this.clearError();
      onChange?.();
    });
    for (const event of ["changes", "cursorActivity", "viewportChange", "swapDoc"]) {
      this.#view.on(event, this.#search.update);
    }
    enableFolding(this.#view);
    new ResizeObserver(() => this.#view.refresh()).observe(frame);
  }

  /** @returns {string} */
  get text() {
    return this.#text ??= /** @type {string} */ (this.#view.getValue());
  }

  /** @returns {boolean} */
  get isReadOnly() {
    return this.#view.getOption("readOnly");
  }

  /** Shows a buffer, with the cursor and undo history that it had when it was last shown. @param {{text: string}} buffer */
  open(buffer) {
    this.clearError();
    this.markMatches([]);
    this.#text = undefined;
    this.#breaks = { inText: [], shown: [] };
    this.#view.setOption("readOnly", false);
    if (!this.#buffers.has(buffer)) {
      this.#buffers.set(buffer, CodeMirror.Doc(buffer.text, this.#view.getOption("mode")));
    }
    if (this.#view.getDoc() !== this.#buffers.get(buffer)) this.#view.swapDoc(this.#buffers.get(buffer));
  }

  /** Shows a text of any shape read-only. Long lines are broken, but searched whole. @param {string} source @param {Language} language */
  view(source, language) {
    const text = source.replace(/\r\n?/g, "\n");
    const breaks = lineBreaks(text);
    // A break within a string would derail the highlighting of all JSON after it.
    this.setLanguage(language === "json" && breaks.length > 0 ? "text" : language);
    this.open({ text: [0, ...breaks].map((start, index) => text.slice(start, breaks[index])).join("\n") });
    this.#view.setOption("readOnly", true);
    this.#text = text;
    this.#breaks = { inText: breaks, shown: breaks.map((offset, index) => offset + index) };
  }

  /** Opens the search bar. @returns {boolean} False if the user is already typing in it. */
  search() {
    if (this.#search.hasFocus) return false;
    this.#search.open();
    return true;
  }

  /** @returns {Range} */
  get selection() {
    return { start: this.#offsetOf(this.#view.getCursor("from")), end: this.#offsetOf(this.#view.getCursor("to")) };
  }

  /** The lines that are rendered. @returns {Range} */
  get visibleRange() {
    const { from, to } = this.#view.getViewport();
    return { start: this.#offsetOf({ line: from, ch: 0 }), end: this.#offsetOf({ line: to, ch: 0 }) };
  }

  /** @param {Range} range */
  select(range) {
    const [from, to] = this.#shown(range).map((index) => this.#view.posFromIndex(index));
    this.#view.operation(() => {
      for (const mark of this.#view.findMarks(from, to)) if (mark.collapsed) mark.clear();
      this.#view.setSelection(from, to, { scroll: false });
      this.#view.scrollIntoView({ from, to }, 40);
    });
  }

  /** Makes one change that the user can undo, and puts the cursor after it. @param {Range} range @param {string} text */
  replace({ start, end }, text) {
    this.#view.operation(() => {
      this.#view.replaceRange(text, this.#view.posFromIndex(start), this.#view.posFromIndex(end));
      this.#view.setCursor(this.#view.posFromIndex(start + text.length), undefined, { scroll: false });
    });
  }

  /** @param {(Range & {isCurrent: boolean})[]} matches In ascending order. */
  markMatches(matches) {
    // Marking lays a line out again, which takes long for a very long one.
    if (JSON.stringify(matches) === this.#markedMatches) return;
    this.#markedMatches = JSON.stringify(matches);
    // CodeMirror would count the lines from the start of the document for each position.
    let { line, ch } = this.#view.posFromIndex(matches[0]?.start ?? 0);
    let lineStart = this.#view.indexFromPos({ line, ch }) - ch;
    const advanceTo = (/** @type {number} */ index) => {
      for (; index > lineStart + this.#view.getLine(line).length; line += 1) {
        lineStart += this.#view.getLine(line).length + 1;
      }
      ch = index - lineStart;
      return { line, ch };
    };
    this.#view.operation(() => {
      for (const mark of this.#matchMarks) mark.clear();
      this.#matchMarks = matches.map((match) =>
        this.#view.markText(...this.#shown(match).map(advanceTo), {
          className: match.isCurrent ? "search-match search-current" : "search-match",
        })
      );
    });
  }

  /** @param {{line: number, ch: number}} position */
  #offsetOf(position) {
    const index = this.#view.indexFromPos(position);
    return index - countBelow(this.#breaks.shown, index);
  }

  /** The start and end of a range in what CodeMirror holds. @param {Range} range */
  #shown({ start, end }) {
    const from = start + countBelow(this.#breaks.inText, start + 1);
    return [from, Math.max(from, end + countBelow(this.#breaks.inText, end))];
  }

  /** @param {Language} language */
  setLanguage(language) {
    if (this.#view.getOption("mode") !== MODES[language]) this.#view.setOption("mode", MODES[language]);
  }

  focus() {
    this.#view.focus();
  }

  /**
   * Underlines the position of an error, if it has one.
   * @param {ApiError} error @param {{inline: boolean}} options `inline` also prints the message below the line.
   */
  showError(error, { inline }) {
    this.clearError();
    if (!error.metadata.line || error.metadata.module) return;
    const line = Math.min(Number(error.metadata.line), this.#view.lineCount()) - 1;
    /** @type {string} */
    const text = this.#view.getLine(line) ?? "";
    // The server counts code points, and JavaScript counts UTF-16 units.
    const offset = [...text].slice(0, Number(error.metadata.column) - 1).join("").length;
    const start = Math.max(0, Math.min(offset, text.length - 1));
    const length = text.slice(start).match(/^(?:[$@]?[\p{L}\p{N}_:.-]+|.)/u)?.[0].length ?? 0;
    const handle = this.#view.addLineClass(line, "gutter", "error-gutter");
    this.#errorMarks = [
      this.#view.markText({ line, ch: start }, { line, ch: start + length }, {
        className: "error-underline",
        attributes: { title: error.message },
      }),
      { clear: () => this.#view.removeLineClass(handle, "gutter", "error-gutter") },
    ];
    if (!inline) return;
    this.#errorMarks.push(this.#view.addLineWidget(line, h("div", "error-inline", error.message)));
    this.#view.scrollIntoView({ line, ch: start }, 60);
  }

  clearError() {
    for (const mark of this.#errorMarks.splice(0)) mark.clear();
  }

  /** CodeMirror consumes the key, so a dialog would never see it. */
  #escape() {
    const dialog = this.element.closest("dialog");
    if (!this.#search.element.hidden) this.#search.close();
    else if (dialog) dialog.close();
    else return CodeMirror.Pass;
  }

  #indent() {
    this.#view.execCommand(this.#view.somethingSelected() ? "indentMore" : "insertSoftTab");
  }

  #complete() {
    if (this.#view.getMode().name !== "xquery" || this.isReadOnly) return;
    const hint = async () => {
      const to = this.#view.getCursor();
      const query = this.text;
      const { word, names } = await completions(this.#view.getLine(to.line).slice(0, to.ch), {
        query,
        containers: this.containerNames,
        pathTrees: () => pathTrees({ query, container: this.defaultContainer }),
      });
      // The user may have typed on while the names were fetched.
      return { list: query === this.text ? names : [], from: { line: to.line, ch: to.ch - word.length }, to };
    };
    this.#view.showHint({ hint });
  }
}
