// Roles and their grants.

import { path } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { card, field, input, table } from "../shared/widgets.js";
import {
  ACTIONS,
  addButton,
  change,
  checkIsNew,
  chips,
  editButton,
  linesInput,
  linesOf,
  listRoles,
  removeButton,
} from "./changes.js";

/** @import { Role } from "../shared/types.js" */

const GRANTS_HINT = "One on each line. get,query:articles covers the unlabeled documents of a container, " +
  "get,query:articles@embargo those with that label, and get,query:articles@* all of them.";

/** @param {Role | undefined} role Undefined for a new one. @param {Role[]} all */
function editRole(role, all) {
  const name = input({ required: true, value: role?.name });
  const grants = linesInput(role?.grants ?? [], "get,query:articles");
  return ask({
    title: role ? `Role ${role.name}` : "New role",
    action: "Save role",
    content: [!role && field("Name", name), field("Grants", grants, GRANTS_HINT)],
    submit() {
      const wanted = name.value.trim();
      if (!role) checkIsNew("role", wanted.toLowerCase(), all.map(({ name }) => name));
      return change(`Saved role ${wanted}`, "PUT", path`/v1/roles/${wanted}`, { grants: linesOf(grants.value) });
    },
  });
}

/** @param {() => unknown} refresh */
export async function rolesView(refresh) {
  const roles = await listRoles();
  const rows = roles.map((role) => [
    [role.name, role.builtIn && h("span", "muted", " (built in)")],
    chips(role.grants),
    [
      (!role.builtIn || role.name === "anonymous") &&
      editButton(`Edit role ${role.name}`, () => editRole(role, roles), refresh),
      !role.builtIn && role.name !== "anonymous" && removeButton({
        what: `role ${role.name}`,
        consequence: "A role can be removed only if no user or group has it.",
        target: () => path`/v1/roles/${role.name}`,
        refresh,
      }),
    ],
  ]);
  return card(
    "Roles",
    addButton("New role", () => editRole(undefined, roles), refresh),
    table(["Name", "Grants", ACTIONS], rows),
  );
}
