// Modal dialogs. The browser traps the focus in them and restores it afterwards.

import { fill, h } from "./dom.js";
import { button, errorNotice } from "./widgets.js";

/** @import { Children } from "./dom.js" */

/** @param {string} title @param {string} kind @param {Children[]} content */
export function openDialog(title, kind, ...content) {
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { class: kind, "aria-label": title, onclose: () => dialog.remove() });
  const close = button("Close", () => dialog.close(), { icon: "close", kind: "quiet icon-only dialog-close" });
  // The close button comes last, so that the first control of the content gets the focus.
  fill(dialog, h("h2", "", title), ...content, close);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * A form that stays open, showing the error, until `submit` succeeds or the user cancels. It also stays open if
 * `submit` returns false.
 * @param {{title: string, content: Children, action: string, danger?: boolean, kind?: string, submit?: () => unknown}} form
 * @returns {Promise<boolean>} Whether the form was submitted.
 */
export function ask({ title, content, action, danger = false, kind = "", submit }) {
  const failure = h("div");
  const confirm = h("button", `button ${danger ? "danger" : "primary"}`, action);
  const form = h(
    "form",
    "stack",
    content,
    failure,
    h("div", "dialog-actions", button("Cancel", () => dialog.close()), confirm),
  );
  const dialog = openDialog(title, kind, form);
  return new Promise((resolve) => {
    // A request that is under way takes effect even if the dialog is closed, so its outcome decides.
    dialog.addEventListener("close", () => confirm.ariaBusy || resolve(false));
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      if (confirm.ariaBusy) return;
      confirm.ariaBusy = "true";
      try {
        if (await submit?.() === false) return;
        resolve(true);
        dialog.close();
      } catch (error) {
        fill(failure, errorNotice(error));
        failure.scrollIntoView({ block: "nearest" });
        if (!dialog.open) resolve(false);
      } finally {
        confirm.ariaBusy = null;
      }
    });
  });
}

export function confirmDiscard() {
  return ask({
    title: "Discard unsaved changes?",
    content: h("p", "", "Your edits have not been saved."),
    action: "Discard",
    danger: true,
  });
}
