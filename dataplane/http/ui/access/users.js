// The users that the cluster itself stores.

import { path, requestJson, session } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { number, time } from "../shared/format.js";
import { card, emptyState, field, input, numeric, secondary, table } from "../shared/widgets.js";
import { ACTIONS, addButton, change, chips, editButton, removeButton, roleChoice } from "./changes.js";

/** @import { User } from "../shared/types.js" */

function passwordInput() {
  return input({ type: "password", autocomplete: "new-password" });
}

/** @returns {Promise<User[]>} */
export async function listUsers() {
  return (await requestJson("GET", "/v1/users")).users;
}

/** @param {boolean} isFirst */
async function addUser(isFirst) {
  const name = input({ required: true });
  const password = passwordInput();
  // Without one, nobody could sign in to create an API key.
  password.required = isFirst;
  const roles = await roleChoice(isFirst ? ["admin"] : []);
  const isAdded = await ask({
    title: "New user",
    action: "Add user",
    content: [
      isFirst && h("p", "", "The first user must be an administrator. Managing access then requires signing in."),
      field("Name", name),
      field("Password", password, `At least 12 bytes.${isFirst ? "" : " Without one, the user needs an API key."}`),
      roles.element,
    ],
    submit() {
      const json = { name: name.value.trim(), password: password.value || undefined, roles: roles.read() };
      return change(`Added user ${json.name}`, "POST", "/v1/users", json);
    },
  });
  if (isAdded && isFirst) session.requestSignIn();
  return isAdded;
}

/** @param {User} user */
async function editUser(user) {
  const password = passwordInput();
  const roles = await roleChoice(user.roles);
  return await ask({
    title: `User ${user.name}`,
    action: "Save user",
    content: [field("New password", password, "Leave it empty to keep the password."), roles.element],
    submit() {
      const json = { password: password.value || undefined, roles: roles.read() };
      return change(`Saved user ${user.name}`, "PATCH", path`/v1/users/${user.name}`, json);
    },
  });
}

/** @param {() => unknown} refresh */
export async function usersView(refresh) {
  const users = await listUsers();
  const rows = users.map((user) => [
    user.name,
    chips(user.roles),
    user.hasPassword ? "Set" : h("span", "muted", "None"),
    number(user.keys),
    time(user.sinceMs),
    [
      editButton(`Edit user ${user.name}`, () => editUser(user), refresh),
      removeButton({
        what: `user ${user.name}`,
        consequence: users.length > 1
          ? "The user's API keys stop working too."
          : "This is the last user. Without users, everyone who can connect has all permissions.",
        target: () => path`/v1/users/${user.name}`,
        refresh,
      }),
    ],
  ]);
  return card(
    "Users",
    addButton("New user", () => addUser(users.length === 0), refresh),
    users.length > 0
      ? table(["Name", "Roles", secondary("Password"), numeric("API keys"), secondary("Added"), ACTIONS], rows)
      : emptyState("user", "No users", "Everyone who can connect has all permissions."),
  );
}
