// What the lists of the Access screen share: sending a change, and the controls for roles.

import { requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { abbreviate } from "../shared/format.js";
import { button, checkbox, input, toast } from "../shared/widgets.js";

/** @import { Children } from "../shared/dom.js" */
/** @import { Role } from "../shared/types.js" */

export const ACTIONS = { title: "", class: "actions" };

/** @param {string} outcome @param {string} method @param {string} target @param {object} [json] */
export async function change(outcome, method, target, json) {
  const response = await requestJson(method, target, { json });
  const missing = abbreviate(response.missingNodes).join(", ");
  if (missing) toast(`${outcome}, but not yet on ${missing}`, "warn");
  else toast(outcome);
  return response;
}

/** @param {string} label @param {() => Promise<boolean>} edit @param {() => unknown} refresh */
export function editButton(label, edit, refresh) {
  return button(label, async () => await edit() && refresh(), { icon: "pencil", kind: "quiet icon-only" });
}

/** @param {string} label @param {() => Promise<boolean>} add @param {() => unknown} refresh */
export function addButton(label, add, refresh, kind = "primary") {
  return button(label, async () => await add() && refresh(), { icon: "plus", kind });
}

/** @param {{what: string, consequence: string, target: () => string, refresh: () => unknown}} removal */
export function removeButton({ what, consequence, target, refresh }) {
  const confirm = () =>
    ask({
      title: `Remove ${what}?`,
      content: h("p", "", consequence),
      action: "Remove",
      danger: true,
      submit: () => change(`Removed ${what}`, "DELETE", target()),
    });
  return button(`Remove ${what}`, async () => await confirm() && refresh(), { icon: "trash", kind: "quiet icon-only" });
}

/** A put would replace the entry without asking. @param {string} noun @param {string} name @param {string[]} existing */
export function checkIsNew(noun, name, existing) {
  if (existing.includes(name)) throw new Error(`the ${noun} "${name}" already exists`);
}

/** @param {string[]} texts @returns {Children} */
export function chips(texts) {
  return texts.length > 0 ? texts.map((text) => h("code", "chip", text)) : h("span", "muted", "None");
}

/** @param {string} text */
export function linesOf(text) {
  return text.split("\n").map((line) => line.trim()).filter(Boolean);
}

/** @param {string[]} lines @param {string} placeholder */
export function linesInput(lines, placeholder) {
  return h("textarea", { class: "lines", spellcheck: "false", placeholder }, lines.join("\n"));
}

/** @returns {Promise<Role[]>} */
export async function listRoles() {
  return (await requestJson("GET", "/v1/roles")).roles;
}

/** @param {string[]} selected */
export async function roleChoice(selected) {
  // That role belongs to callers without credentials.
  const names = (await listRoles()).map(({ name }) => name).filter((name) => name !== "anonymous");
  const boxes = names.map((value) => input({ type: "checkbox", value, checked: selected.includes(value) }));
  return {
    element: h("fieldset", "role-choice", h("legend", "", "Roles"), boxes.map((box) => checkbox(box.value, box))),
    read() {
      const roles = boxes.filter(({ checked }) => checked).map(({ value }) => value);
      if (roles.length === 0) throw new Error("choose at least one role");
      return roles;
    },
  };
}
