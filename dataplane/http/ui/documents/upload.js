// Stores files from the user's computer as documents.

import { ApiError, ifVersion, path, requestJson } from "../shared/api.js";
import { openDialog } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { number, plural, size } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { SCHEMA_WARNINGS_MAX } from "../shared/limits.js";
import { violationList } from "../shared/violations.js";
import { appendPaged, button, checkbox, field, input, notice, select } from "../shared/widgets.js";
import { binaryTypeOf, parsedTypeOf } from "./binary.js";
import { labelHeader, writableLabels } from "./labels.js";

/** Browsers open six connections to a host. The rest stay free for the page. */
const CONCURRENT_UPLOADS = 4;

/** @param {HTMLElement} target @param {(files: File[]) => unknown} onDrop */
export function acceptDrops(target, onDrop) {
  target.addEventListener("dragover", (event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    target.classList.add("dropping");
  });
  target.addEventListener("dragleave", () => target.classList.remove("dropping"));
  target.addEventListener("drop", (event) => {
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    target.classList.remove("dropping");
    onDrop([...event.dataTransfer.files]);
  });
}

/** @param {{container: string, folder: string, labels: string[], files: File[], onStored: () => void}} upload */
export function showUpload({ container, folder, labels, files, onStored }) {
  const replace = input({ type: "checkbox" });
  const choices = writableLabels(container, labels);
  const label = select(choices.map((label) => [label, label || "No label"]), choices[0]);
  const selection = h("p", { role: "status" });
  const outcome = h("div", "stack");
  const chooser = (/** @type {string} */ label, /** @type {boolean} */ isFolder) => {
    const picker = input({
      type: "file",
      multiple: true,
      webkitdirectory: isFolder,
      hidden: true,
      onchange: () => choose([...picker.files ?? []]),
    });
    return [picker, button(label, () => picker.click())];
  };
  const zone = h(
    "div",
    "drop-zone",
    icon("upload"),
    selection,
    h("div", "row", chooser("Choose files", false), chooser("Choose a folder", true)),
  );
  const start = button("Upload", uploadAll, { kind: "primary" });
  const destination = h(
    "p",
    "",
    "Files are stored under their names in ",
    h("strong", "", `${container}/${folder}`),
    ".",
  );
  const dialog = openDialog(
    "Upload documents",
    "",
    h(
      "div",
      "stack",
      destination,
      zone,
      choices.some(Boolean) && field("Label", label, "Without a label, a document that is replaced keeps its own."),
      checkbox("Replace existing documents", replace),
      outcome,
      h("div", "dialog-actions", start),
    ),
  );
  acceptDrops(zone, choose);
  choose(files);

  /** @param {File[]} chosen */
  function choose(chosen) {
    files = chosen;
    start.disabled = files.length === 0;
    const bytes = files.reduce((sum, file) => sum + file.size, 0);
    fill(
      selection,
      files.length > 0 ? `${plural(files.length, "file")}, ${size(bytes)}` : "Drop files here",
    );
    fill(outcome);
  }

  async function uploadAll() {
    const pending = files.toReversed();
    const progress = h("progress", { max: files.length, value: 0, "aria-label": "Upload progress" });
    const headers = { ...!replace.checked && ifVersion(undefined), ...labelHeader(label.value || undefined) };
    /** @type {{name: string, message: string}[]} */
    const failures = [];
    /** @type {import("../shared/types.js").Violation[]} */
    const warnings = [];
    let warnedDocuments = 0;
    fill(outcome, progress);
    // Closing the dialog stops the upload after the files in progress.
    const worker = async () => {
      for (let file = pending.pop(); file && dialog.open; file = pending.pop()) {
        const name = folder + (file.webkitRelativePath || file.name);
        try {
          const mediaType = await binaryTypeOf(file);
          // The raw bytes are sent, so that the server detects their encoding.
          const info = await requestJson("PUT", path`/v1/containers/${container}/documents/${name}`, {
            body: file,
            headers: { "Content-Type": mediaType ?? parsedTypeOf(file), ...headers },
            parameters: { binary: mediaType ? true : undefined },
          });
          if (!info.warnings) continue;
          warnedDocuments += 1;
          warnings.push(...info.warnings.slice(0, SCHEMA_WARNINGS_MAX - warnings.length));
        } catch (error) {
          failures.push({ name, message: ApiError.from(error).message });
        } finally {
          progress.value += 1;
        }
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_UPLOADS }, worker));
    const stored = `${plural(progress.value - failures.length, "document")} stored`;
    const list = h("div", "rejections");
    appendPaged(list, failures, ({ name, message }) => h("p", "", h("strong", "", name), `: ${message}`));
    fill(
      outcome,
      failures.length > 0 && notice("bad", `${stored}, ${failures.length} rejected`, list),
      warnings.length > 0 &&
        notice(
          "warn",
          `${stored}, ${number(warnedDocuments)} with schema warnings`,
          violationList(warnings, { namesDocuments: true }),
        ),
      failures.length + warnings.length === 0 && notice("good", stored),
    );
    onStored();
  }
}
