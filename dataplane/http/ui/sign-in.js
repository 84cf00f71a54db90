// Signing in with a password or an API key.

import { requestJson, session } from "./shared/api.js";
import { ask } from "./shared/dialogs.js";
import { fill, h } from "./shared/dom.js";
import { field, input, notice, TabList } from "./shared/widgets.js";

/** @import { Caller } from "./shared/types.js" */

/** @param {string} user @param {string} password */
function basic(user, password) {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

/** @returns {Promise<Caller | undefined>} Undefined if the user cancels. */
export async function signIn() {
  const user = input({ required: true, autofocus: true, autocomplete: "username" });
  const password = input({ required: true, type: "password", autocomplete: "current-password" });
  const key = input({ required: true, type: "password", placeholder: "pxk_…", pattern: "\\s*[!-~]+\\s*" });
  const fields = h("div", "stack");
  const showFields = () =>
    fill(
      fields,
      method.selected === "Password" ? [field("User", user), field("Password", password)] : field("API key", key),
    );
  /** @type {TabList} */
  const method = new TabList("Sign-in method", ["Password", "API key"], showFields);
  showFields();

  /** @type {Caller | undefined} */
  let caller;
  await ask({
    title: "Sign in",
    action: "Sign in",
    content: [
      !isSecureContext &&
      notice(
        "warn",
        "This connection is not encrypted",
        h("p", "", "Others on the network can read your credentials."),
      ),
      method.element,
      fields,
    ],
    async submit() {
      const authorization = method.selected === "Password"
        ? basic(user.value, password.value)
        : `Bearer ${key.value.trim()}`;
      caller = await requestJson("GET", "/v1/whoami", { headers: { Authorization: authorization } });
      session.authorization = authorization;
    },
  });
  return caller;
}
