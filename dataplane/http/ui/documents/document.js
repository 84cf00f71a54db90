// Shows, edits and creates one document.

import {
  ApiError,
  ifVersion,
  path,
  readStart,
  request,
  requestJson,
  staleCause,
  strongOrStale,
  versionOf,
} from "../shared/api.js";
import { saveFailure } from "../shared/conflict.js";
import { ask, confirmDiscard } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { Editor, languageOf, viewableLines } from "../editor/editor.js";
import { size, time } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { asciiJson, indentJson } from "../shared/json.js";
import { EDITOR_BYTES_MAX, METADATA_HEADER_BYTES_MAX, VIEW_BYTES_MAX } from "../shared/limits.js";
import { callerAsAuthor, may } from "../shared/permissions.js";
import { route } from "../shared/routes.js";
import {
  badge,
  button,
  download,
  emptyState,
  errorNotice,
  input,
  loading,
  MODIFIER_KEY,
  staleNotice,
  TabList,
  toast,
  toasts,
  warningsNotice,
} from "../shared/widgets.js";
import { indentXml } from "../shared/xml.js";
import { preview } from "./binary.js";
import { HistoryView } from "./history.js";
import { authorName, LABEL_KEY, LabelChoice, labelHeader, withoutLabel, writableLabels } from "./labels.js";
import { MetadataForm } from "./metadata.js";
import { askTransfer } from "./transfer.js";
import { TransformView } from "./transform.js";

/** @import { DocumentInfo, Violation } from "../shared/types.js" */

/** The content decides between XML and JSON, and the charset overrides an encoding declaration in it. */
const TEXT_TYPE = "application/octet-stream; charset=utf-8";

/** @param {DocumentInfo} info @param {boolean} isComplete @returns {string} Why the content cannot be edited, if it cannot. */
function readOnlyReason({ bytes, mediaType }, isComplete) {
  if (!isComplete) return "Only the start is shown and searched. Download the document for all of it.";
  if (mediaType) return "Read-only: upload a file to replace a binary document.";
  return bytes > EDITOR_BYTES_MAX ? `Read-only: documents of up to ${size(EDITOR_BYTES_MAX)} can be edited here.` : "";
}

/** Indenting drops the whitespace between tokens, which would alter text that is not JSON. @param {string} text */
function formatJson(text) {
  JSON.parse(text);
  return indentJson(text);
}

export class DocumentPane {
  /** The stored version that the edits are based on. Undefined for a new document. @type {DocumentInfo | undefined} */
  #info;
  /** A stale version is only shown: it cannot be edited, downloaded, moved or deleted. */
  #isStale = false;
  #saved = { text: "", metadata: "[]", label: "" };
  #editor = new Editor({
    label: "Document editor",
    language: "xml",
    keys: { S: () => this.#saveButton.click() },
    onChange: () => this.#edited(),
  });
  #metadata = new MetadataForm(() => this.#edited());
  #label = new LabelChoice(() => this.#edited());
  /** The editor, or what stands in for it. @type {HTMLElement} */
  #content = this.#editor.element;
  #nameInput = input({ "aria-label": "Document name", placeholder: "name.xml" });
  #title = h("div", "grow title");
  #unsaved = badge("unsaved", "warn");
  #saveButton = button("Save", () => this.#save({ overwrite: false }), { kind: "primary", title: `${MODIFIER_KEY}+S` });
  #transferButton = button("Move or copy", () => this.#transfer(), { icon: "copy", kind: "quiet icon-only" });
  #deleteButton = button("Delete", () => this.#delete(), { icon: "trash", kind: "quiet icon-only" });
  #storedTools = h(
    "div",
    "row tight",
    button("Download", () => this.#download(), { icon: "download", kind: "quiet icon-only" }),
    this.#transferButton,
    this.#deleteButton,
  );
  #formatButton = button("Format", () => this.#format(), { icon: "indent", kind: "quiet icon-only" });
  #editorTools = h("div", { class: "row tight", hidden: true }, this.#formatButton, this.#editor.searchButton);
  #readOnlyNote = h("p", "pane-note");
  #views = new TabList("Document view", ["Content", "Metadata", "History", "Transform"], () => this.#renderBody());
  /** @type {TransformView | undefined} */
  #transform;
  #facts = h("div", "result-status");
  #staleMark = h("div");
  #failure = h("div", "padded failure");
  #body = h("div", "pane grow", loading());

  /**
   * @param {{container: string, folder: string, name: string}} address An empty name creates a document.
   * @param {{onSaved: (name: string) => void, onDeleted: () => void}} listeners
   */
  constructor({ container, folder, name }, listeners) {
    this.container = container;
    this.name = name;
    this.listeners = listeners;
    this.mayWrite = may("put", container);
    this.#metadata.isReadOnly = !this.mayWrite;
    if (!name) this.#label.load("", { isReadOnly: !this.mayWrite });
    const back = h("a", {
      class: "button quiet icon-only narrow-only",
      href: route("documents", { container, folder }),
      "aria-label": "Back to the list",
    }, icon("back"));
    this.element = h(
      "section",
      { class: "card pane", "aria-label": "Document" },
      h("header", "bar", back, this.#title, this.#unsaved, this.#label.element, this.#storedTools, this.#saveButton),
      h("div", "bar thin", this.#views.element, this.#facts, this.#editorTools),
      this.#staleMark,
      this.#failure,
      this.#body,
    );
    this.#renderHeader();
    if (name) this.#load();
    else {
      this.#nameInput.value = folder;
      this.#renderBody();
      queueMicrotask(() => this.#nameInput.focus());
    }
  }

  hasUnsavedChanges() {
    const { text, metadata, label } = this.#edits();
    return text !== this.#saved.text || metadata !== this.#saved.metadata || label !== this.#saved.label;
  }

  /** @param {string[]} labels Those of the container. */
  offerLabels(labels) {
    const choices = writableLabels(this.container, labels);
    if (!this.name && choices.length > 0 && !choices.includes(this.#label.value)) {
      this.#saved.label = this.#label.value = choices[0];
    }
    this.#label.offer(choices);
  }

  #edits() {
    return { text: this.#editor.text, metadata: this.#metadata.fingerprint, label: this.#label.value };
  }

  /** @param {"documents" | "metadata"} resource */
  #path(resource, name = this.name) {
    return path`/v1/containers/${this.container}/${resource}/${name}`;
  }

  async #load() {
    fill(this.#failure);
    try {
      const response = await strongOrStale((consistency) =>
        request("GET", this.#path("documents"), { parameters: { consistency } })
      );
      const staleMs = response.headers.get("Phoenixml-Stale-Ms");
      const consistency = staleMs === null ? "strong" : "stale";
      /** @type {DocumentInfo} */
      const info = { name: this.name, ...JSON.parse(response.headers.get("Phoenixml-Document") ?? "") };
      const binaryView = await preview(info, response);
      const start = binaryView ? undefined : await readStart(response, VIEW_BYTES_MAX);
      const received = await start?.content.text() ?? "";
      const text = viewableLines(received);
      const at = response.headers.get("Phoenixml-Read-Timestamp") ?? undefined;
      this.#isStale = staleMs !== null;
      this.mayWrite = may("put", this.container, info.label ?? "");
      this.#metadata.isReadOnly = !this.mayWrite || this.#isStale;
      this.#metadata.load(withoutLabel(
        response.headers.has("Phoenixml-Metadata-Omitted")
          ? await requestJson("GET", this.#path("metadata"), { parameters: { at, consistency } })
          : JSON.parse(response.headers.get("Phoenixml-Metadata") ?? "{}"),
      ));
      this.#label.load(info.label ?? "", { isReadOnly: this.#metadata.isReadOnly });
      const reason = readOnlyReason(info, (start?.isComplete ?? true) && text.length === received.length);
      // The database does not keep the whitespace of JSON.
      const shown = !reason && languageOf(text) === "json" ? indentJson(text) : text;
      if (reason || !this.mayWrite || this.#isStale) this.#editor.view(shown, languageOf(text));
      else this.#editor.open({ text: shown });
      fill(this.#readOnlyNote, !binaryView && reason);
      const restriction = `${staleCause}, so the document is read-only.`;
      const reload = button("Reload", () => this.#load());
      fill(
        this.#staleMark,
        this.#isStale && h("div", "padded stack", staleNotice(Number(staleMs), restriction), h("div", "", reload)),
      );
      this.#transform?.clear();
      this.#info = info;
      this.#saved = this.#edits();
      this.#content = binaryView ?? this.#editor.element;
      this.#renderHeader();
      this.#renderBody();
    } catch (error) {
      fill(this.#failure, errorNotice(error));
      const mayBeDeleted = error instanceof ApiError && error.code === "DOCUMENT_NOT_FOUND";
      if (!this.#info) fill(this.#body, mayBeDeleted && this.#history());
    }
  }

  #edited() {
    if (!this.#editor.isReadOnly) this.#editor.setLanguage(languageOf(this.#editor.text));
    this.#unsaved.hidden = !this.hasUnsavedChanges();
  }

  #renderHeader() {
    const info = this.#info;
    fill(this.#title, this.name ? h("h2", { title: this.name }, this.name) : this.#nameInput);
    fill(
      this.#facts,
      info &&
        h(
          "span",
          { title: `Version ${info.version}` },
          `${info.mediaType ? `${info.mediaType} · ` : ""}${size(info.bytes)} · shard ${info.shard}`,
          h(
            "span",
            "wide-only",
            ` · modified ${time(info.modifiedMs)}`,
            info.author && [" by ", authorName(info.author)],
          ),
        ),
    );
    this.#transferButton.hidden = !this.mayWrite || !may("query", this.container, info?.label ?? "");
    this.#deleteButton.hidden = !may("delete", this.container, info?.label ?? "");
    this.#storedTools.hidden = !info || this.#isStale;
    this.#views.element.hidden = Boolean(this.name) && !info;
    this.#saveButton.hidden = this.#views.element.hidden || !this.mayWrite || this.#isStale;
    this.#edited();
  }

  #renderBody() {
    const view = this.#views.selected;
    this.#editorTools.hidden = view !== "Content" || this.#content !== this.#editor.element;
    this.#formatButton.hidden = this.#editor.isReadOnly;
    if (view === "History") fill(this.#body, this.#history());
    else if (view === "Transform") fill(this.#body, (this.#transform ??= new TransformView(this)).element);
    else fill(this.#body, view === "Content" ? [this.#content, this.#readOnlyNote] : this.#metadata.element);
  }

  #format() {
    const { text } = this.#editor;
    if (languageOf(text) === "text") throw new Error("only XML and JSON can be formatted");
    const formatted = languageOf(text) === "xml" ? indentXml(text) : formatJson(text);
    if (formatted === text) return;
    this.#editor.replace({ start: 0, end: text.length }, formatted);
    this.#editor.select({ start: 0, end: 0 });
  }

  #history() {
    if (!this.name) return emptyState("history", "No versions yet", "Each save creates a version.");
    const onRestored = async (/** @type {Violation[]} */ warnings) => {
      this.#views.select("Content");
      await this.#load();
      this.#report("Restored", warnings);
      if (this.element.isConnected) this.listeners.onSaved(this.name);
    };
    return new HistoryView(this, { hasUnsavedChanges: () => this.hasUnsavedChanges(), onRestored }).element;
  }

  /** @param {{overwrite: boolean}} options */
  async #save({ overwrite }) {
    if (this.#isStale) return;
    const name = this.name || this.#nameInput.value.trim();
    if (this.#info && !overwrite && !this.hasUnsavedChanges()) return toast("No changes to save");
    const saving = this.#edits();
    fill(this.#failure);
    try {
      if (!name) throw new Error("enter a name for the document");
      const condition = overwrite ? {} : ifVersion(this.#info?.version);
      this.#info = await this.#write(name, condition);
    } catch (error) {
      fill(
        this.#failure,
        saveFailure(error, { reload: () => this.#load(), overwrite: () => this.#save({ overwrite: true }) }),
      );
      if (saving.text === this.#editor.text) this.#editor.showError(ApiError.from(error), { inline: true });
      return;
    }
    this.#saved = { ...saving, label: this.#info.label ?? "" };
    // An overwritten version may have had a label, which the new one keeps.
    if (this.#label.value === saving.label) this.#label.load(this.#saved.label, { isReadOnly: false });
    this.#transform?.clear();
    // The server normalizes names.
    this.name = this.#info.name;
    this.#renderHeader();
    if (this.#views.selected === "History") this.#renderBody();
    this.#report("Saved", this.#info.warnings);
    if (this.element.isConnected) this.listeners.onSaved(this.name);
  }

  /** Warnings stay until the next write, because they are needed to correct the document. @param {string} outcome @param {Violation[]} warnings */
  #report(outcome, warnings = []) {
    if (warnings.length === 0) return toast(outcome);
    // The user may have opened another document meanwhile.
    if (!this.element.isConnected) return toast(`${outcome} ${this.name}, with schema warnings`, "warn");
    fill(toasts);
    fill(this.#failure, warningsNotice(outcome, warnings, { namesDocuments: false }));
  }

  /** @param {string} name @param {Record<string, string>} condition @returns {Promise<DocumentInfo>} */
  async #write(name, condition) {
    const metadata = this.#metadata.read();
    // Only the user's choice removes a label. Overwriting must not publish what another user has labeled meanwhile.
    const label = this.#label.value || (this.#saved.label ? "" : undefined);
    const isContentCurrent = "If-Match" in condition && this.#editor.text === this.#saved.text;
    if (this.#info && (this.#editor.isReadOnly || isContentCurrent)) {
      const labeled = label === undefined ? metadata : { ...metadata, [LABEL_KEY]: label };
      return await this.#writeMetadata({ ...this.#info, warnings: [] }, labeled, condition);
    }

    const header = this.#metadata.fingerprint === this.#saved.metadata ? "" : asciiJson(metadata);
    const fitsHeader = header.length <= METADATA_HEADER_BYTES_MAX;
    const headers = {
      "Content-Type": TEXT_TYPE,
      ...condition,
      ...labelHeader(label),
      ...header && fitsHeader && { "Phoenixml-Metadata": header },
    };
    const stored = await requestJson("PUT", this.#path("documents", name), { body: this.#editor.text, headers });
    // The response has neither the author nor a label that the put has kept.
    /** @type {DocumentInfo} */
    const info = { ...stored, author: callerAsAuthor() };
    if (label === undefined && Object.keys(condition).length === 0) {
      const response = await request("HEAD", this.#path("documents", info.name)).catch(() => undefined);
      info.label = response?.headers.get("Phoenixml-Label") ?? undefined;
    }
    if (fitsHeader) return info;
    // If the second write fails, the next save must build on the first.
    this.#info = info;
    return await this.#writeMetadata(info, metadata, ifVersion(info.version));
  }

  /** @param {DocumentInfo} info @param {Record<string, string>} metadata @param {Record<string, string>} condition */
  async #writeMetadata(info, metadata, condition) {
    const response = await request("PUT", this.#path("metadata", info.name), { json: metadata, headers: condition });
    const label = (await response.json())[LABEL_KEY];
    return { ...info, version: versionOf(response) ?? "", modifiedMs: Date.now(), label, author: callerAsAuthor() };
  }

  async #download() {
    const response = await request("GET", this.#path("documents"), { parameters: { consistency: "strong" } });
    download(this.name.slice(this.name.lastIndexOf("/") + 1), await response.blob());
  }

  async #transfer() {
    if (this.hasUnsavedChanges() && !await confirmDiscard()) return;
    const destination = await askTransfer({ container: this.container, name: this.name });
    if (!destination) return;
    this.name = destination.name;
    await this.#load();
    this.#report(destination.isCopy ? "Copied" : "Moved", destination.warnings);
    if (this.element.isConnected) this.listeners.onSaved(this.name);
  }

  async #delete() {
    const isDeleted = await ask({
      title: "Delete this document?",
      content: h("p", "", h("strong", "", this.name), " will be deleted from ", h("strong", "", this.container), "."),
      action: "Delete document",
      danger: true,
      submit: () => request("DELETE", this.#path("documents"), { headers: ifVersion(this.#info?.version) }),
    });
    if (!isDeleted) return;
    this.#saved = this.#edits();
    toast("Deleted");
    this.listeners.onDeleted();
  }
}
