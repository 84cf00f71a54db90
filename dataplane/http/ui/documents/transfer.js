// The dialog that moves or copies a document.

import { requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { checkbox, field, input } from "../shared/widgets.js";

/** @typedef {{name: string, isCopy: boolean, warnings?: import("../shared/types.js").Violation[]}} Destination */

/** The server would decode a percent sign, and find another document. @param {string} container @param {string} name */
function uriOf(container, name) {
  return `${container}/${name}`.replaceAll("%", "%25");
}

/**
 * @param {{container: string, name: string}} source
 * @returns {Promise<Destination | undefined>} The destination, or undefined if the user cancels.
 */
export async function askTransfer({ container, name }) {
  const newName = input({ value: name, required: true });
  const keep = h("input", { type: "checkbox" });
  const overwrite = h("input", { type: "checkbox" });
  /** @type {Destination | undefined} */
  let destination;
  await ask({
    title: "Move or copy this document",
    content: [
      field("New name", newName, "The stored version is used, with its metadata and label. A slash separates folders."),
      checkbox("Keep the original", keep),
      checkbox("Replace an existing document", overwrite),
    ],
    action: "Apply",
    submit: async () => {
      const wanted = { name: newName.value.trim().normalize(), isCopy: keep.checked };
      const query = "declare variable $from external; declare variable $to external; " +
        "declare variable $overwrite external; " +
        `dbxml:${wanted.isCopy ? "copy" : "move"}($from, $to, map { 'overwrite': $overwrite })`;
      const variables = {
        from: uriOf(container, name),
        to: uriOf(container, wanted.name),
        overwrite: overwrite.checked,
      };
      const json = { query, variables, isolation: "serializable" };
      const headers = { Accept: "application/json" };
      const { summary } = await requestJson("POST", "/v1/update", { json, headers });
      destination = { ...wanted, warnings: summary.warnings };
    },
  });
  return destination;
}
