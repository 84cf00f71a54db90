// What an editor shows when a save fails.

import { ApiError } from "./api.js";
import { h } from "./dom.js";
import { button, errorNotice, notice } from "./widgets.js";

/** @param {unknown} error @param {{reload: () => unknown, overwrite: () => unknown}} choices */
export function saveFailure(error, { reload, overwrite }) {
  if (ApiError.from(error).code !== "VERSION_CONFLICT") return errorNotice(error);
  return notice(
    "bad",
    "Changed or deleted since you opened it",
    h("p", "", "Your edits have not been saved."),
    h("div", "row", button("Discard my edits", reload), button("Overwrite", overwrite)),
  );
}
