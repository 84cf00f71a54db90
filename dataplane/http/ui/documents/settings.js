// Shows and changes the settings of a container.

import { path, request, requestJson } from "../shared/api.js";
import { ask, openDialog } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { abbreviate, period, time, visible } from "../shared/format.js";
import { may } from "../shared/permissions.js";
import { toast } from "../shared/widgets.js";
import { SettingsForm } from "./settings-form.js";

/** @import { Container, ContainerSettings } from "../shared/types.js" */

/** What was fixed when the container was created. @param {Container} container */
function fixedOptions({ shardKeyPath, compact, colocated, preserveWhitespace, createdMs }) {
  const companions = colocated ? `, with ${abbreviate(colocated).join(", ")}` : "";
  const facts = [
    ["Shard key", visible(shardKeyPath ?? "Document name")],
    ["Placement", `${compact ? "Compact" : "Spread"}${companions}`],
    ["Whitespace", preserveWhitespace ? "Preserved" : "Stripped"],
    ["Created", time(createdMs)],
  ];
  return h("dl", "facts", facts.map(([term, value]) => h("div", "", h("dt", "", term), h("dd", "", value))));
}

/** Resolves to true at once if the changes delete nothing. @param {Container} container @param {ContainerSettings} changes */
async function confirmLoss(container, { historyMs, expireAfterMs }) {
  const losses = [
    expireAfterMs && expireAfterMs < (container.expireAfterMs ?? Infinity) &&
    `Every document that has not changed for ${period(expireAfterMs)} will be deleted, including existing ones.`,
    historyMs !== undefined && historyMs < (container.historyMs ?? 0) &&
    `Earlier versions ${historyMs ? `beyond ${period(historyMs)} ` : ""}will be removed.`,
  ].filter(Boolean);
  return losses.length === 0 || await ask({
    title: `Delete data from ${container.name}?`,
    content: losses.map((loss) => h("p", "", loss)),
    action: "Save and delete",
    danger: true,
  });
}

/** @param {string} name @returns {Promise<boolean>} Whether the form was saved. */
export async function showSettings(name) {
  const target = path`/v1/containers/${name}`;
  /** @type {Container} */
  const container = await requestJson("GET", target);
  const form = new SettingsForm(container);
  const title = `Settings of ${name}`;
  if (!may("container", name)) {
    form.element.disabled = true;
    const reason = h("small", "muted", `Changing the settings needs the grant container:${name}.`);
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
      if (!await confirmLoss(container, changes)) return false;
      await request("PATCH", target, { json: changes });
      toast("Settings saved");
    },
  });
}
