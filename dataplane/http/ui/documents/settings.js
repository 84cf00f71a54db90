// Shows and changes the settings of a container.

import { ApiError, path, request, requestJson } from "../shared/api.js";
import { ask, openDialog } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { abbreviate, time, visible } from "../shared/format.js";
import { mayOnAllLabels } from "../shared/permissions.js";
import { factList, toast } from "../shared/widgets.js";
import { SettingsForm } from "./settings-form.js";

/** @import { Container, ContainerSettings } from "../shared/types.js" */

/** What was fixed when the container was created. @param {Container} container */
function fixedOptions({ shardKeyPath, compact, colocated, preserveWhitespace, createdMs }) {
  const companions = colocated ? `, with ${abbreviate(colocated).join(", ")}` : "";
  return factList([
    ["Shard key", visible(shardKeyPath ?? "Document name")],
    ["Placement", `${compact ? "Compact" : "Spread"}${companions}`],
    ["Whitespace", preserveWhitespace ? "Preserved" : "Stripped"],
    ["Created", time(createdMs)],
  ]);
}

/**
 * The server refuses changes that delete existing data, and says what they would delete.
 * @param {string} name @param {string} target @param {ContainerSettings} json @returns {Promise<boolean>} False if the user declines.
 */
async function save(name, target, json) {
  try {
    await request("PATCH", target, { json });
    return true;
  } catch (error) {
    if (!(error instanceof ApiError) || error.metadata.error_class !== "CONFIRMATION_REQUIRED") throw error;
    return await ask({
      title: `Delete data from ${name}?`,
      content: h("p", "", `This change ${error.metadata.consequence}.`),
      action: "Save and delete",
      danger: true,
      submit: () => request("PATCH", target, { json, parameters: { confirm: true } }),
    });
  }
}

/** @param {string} name @returns {Promise<boolean>} Whether the form was saved. */
export async function showSettings(name) {
  const target = path`/v1/containers/${name}`;
  /** @type {Container} */
  const container = await requestJson("GET", target);
  const form = new SettingsForm(container);
  const title = `Settings of ${name}`;
  if (!mayOnAllLabels("container", container)) {
    form.element.disabled = true;
    const grant = `container:${name}${container.labels ? "@*" : ""}`;
    const reason = h("small", "muted", `Changing the settings needs the grant ${grant}.`);
    openDialog(title, "wide", h("div", "stack", fixedOptions(container), form.element, reason));
    return false;
  }
  return await ask({
    title,
    kind: "wide tall",
    content: [fixedOptions(container), form.element],
    action: "Save settings",
    async submit() {
      const changes = form.changes();
      if (Object.keys(changes).length === 0) return toast("No changes to save");
      if (!await save(name, target, changes)) return false;
      toast("Settings saved");
    },
  });
}
