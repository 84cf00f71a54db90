// The dialogs of the Query screen.

import { ask, openDialog } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { highlighted } from "../editor/editor.js";
import { clip, number, time } from "../shared/format.js";
import { button, checkbox, copyText, emptyState, field, input, select, TabList, toast } from "../shared/widgets.js";
import { SNIPPETS } from "./snippets.js";
import { clearHistory, loadHistory } from "./workspace.js";

/** @import { HistoryEntry, Tab } from "./workspace.js" */

const LIMITS = [100, 1000, 10_000, 100_000];
/** In seconds. The server accepts at most ten minutes. @type {[string, string][]} */
const TIMEOUTS = [["0", "Default"], ["1", "1 second"], ["10", "10 seconds"], ["60", "1 minute"], ["120", "2 minutes"], [
  "300",
  "5 minutes",
], ["600", "10 minutes"]];
const HISTORY_PREVIEW_CHARACTERS = 400;

/** @param {string} text */
export function confirmUpdate(text) {
  return ask({
    title: "Run this update?",
    content: [
      h("p", "", "This query changes documents. It runs in one transaction and cannot be undone."),
      h("div", "code-box", highlighted(text, "xquery")),
    ],
    action: "Run update",
  });
}

/** @param {Tab} tab @param {string[]} containers */
export function editOptions(tab, containers) {
  const { options } = tab;
  const title = input({ value: tab.title, required: true, maxlength: 40 });
  const container = select(
    [["", "None"], ...containers.map((name) => /** @type {[string, string]} */ ([name, name]))],
    options.container,
  );
  const consistency = select(
    [["", "Strong if available, otherwise stale"], ["strong", "Strong"], ["stale", "Stale"]],
    options.consistency,
  );
  const limit = select(LIMITS.map((count) => [String(count), `${number(count)} items`]), String(options.limit));
  const indent = input({ type: "checkbox", checked: options.indent });
  const timeout = select(TIMEOUTS, String(options.timeoutS));
  const xmlView = input({ type: "checkbox", checked: !options.jsonNodes });
  return ask({
    title: "Query options",
    action: "Apply",
    content: [
      field("Tab name", title),
      field("Default container", container, "Used by collection() without an argument."),
      field("Consistency", consistency),
      field("Result limit", limit),
      field("Timeout", timeout, "The default is 30 seconds, unless the node is configured otherwise."),
      checkbox("Indent XML and JSON", indent),
      checkbox("Show stored JSON in its XML view", xmlView),
    ],
    submit() {
      tab.title = title.value;
      tab.options = {
        container: container.value,
        consistency: consistency.value,
        limit: Number(limit.value),
        indent: indent.checked,
        jsonNodes: !xmlView.checked,
        timeoutS: Number(timeout.value),
      };
    },
  });
}

/** @param {(entry: HistoryEntry) => void} onChoose */
export function showHistory(onChoose) {
  const search = input({ type: "search", placeholder: "Search", "aria-label": "Search the history", oninput: render });
  const list = h("div", "history");
  const clear = () => {
    clearHistory();
    render();
  };
  const dialog = openDialog(
    "History",
    "wide",
    h("div", "stack", h("div", "row", h("div", "grow", search), button("Clear history", clear)), list),
  );
  render();

  /** @param {HistoryEntry} entry */
  function choice(entry) {
    const onclick = () => {
      dialog.close();
      onChoose(entry);
    };
    return h(
      "button",
      { type: "button", onclick },
      h("small", "muted", time(entry.timeMs)),
      highlighted(clip(entry.text, HISTORY_PREVIEW_CHARACTERS), "xquery"),
    );
  }

  function render() {
    const entries = loadHistory().filter(({ text }) => text.toLowerCase().includes(search.value.toLowerCase()));
    fill(
      list,
      entries.length > 0
        ? entries.map(choice)
        : emptyState("history", "No queries", "Queries that you run or close are kept in this browser."),
    );
  }
}

/** @param {import("./snippets.js").SnippetRequest} request @param {boolean} isUpdating */
export function showSnippets(request, isUpdating) {
  const code = h("pre", { class: "code code-box", tabindex: 0 });
  const render = () => fill(code, SNIPPETS[languages.selected](request, isUpdating));
  /** @type {TabList} */
  const languages = new TabList("Language", Object.keys(SNIPPETS), render);
  const copy = async () => {
    await copyText(code.textContent ?? "");
    dialog.close();
    toast("Copied");
  };
  const actions = h("div", "dialog-actions", button("Copy", copy, { icon: "copy", kind: "primary" }));
  const dialog = openDialog("Use this query in a program", "wide", h("div", "stack", languages.element, code, actions));
  render();
}
