// API keys.

import { path, requestJson } from "../shared/api.js";
import { ask, openDialog } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { time } from "../shared/format.js";
import {
  badge,
  button,
  card,
  copyText,
  emptyState,
  field,
  input,
  secondary,
  select,
  table,
  toast,
} from "../shared/widgets.js";
import { ACTIONS, addButton, change, removeButton } from "./changes.js";
import { listUsers } from "./users.js";

const DAY_MS = 86_400_000;
const VALID_DAYS_MAX = 36_500;

/** @param {string} user @param {string} key */
function showKey(user, key) {
  const copy = button("Copy the key", () => copyText(key).then(() => toast("Copied")), { icon: "copy" });
  openDialog(
    `API key of ${user}`,
    "",
    h(
      "div",
      "stack",
      h("p", "", "Copy the key now. The cluster stores only its hash, and cannot show it again."),
      h("pre", "code code-box", key),
      h("div", "dialog-actions", copy),
    ),
  );
}

async function createKey() {
  const users = await listUsers();
  if (users.length === 0) throw new Error("add a user first");
  // Nobody is preselected, because the first user is often an administrator.
  const user = select(
    [["", "Choose…"], ...users.map(({ name }) => /** @type {[string, string]} */ ([name, name]))],
    "",
  );
  user.required = true;
  const days = input({ type: "number", min: 1, max: VALID_DAYS_MAX, placeholder: "No expiry" });
  let key = "";
  const isCreated = await ask({
    title: "New API key",
    action: "Create key",
    content: [field("User", user, "The key has the roles of this user."), field("Days of validity", days)],
    async submit() {
      const json = { user: user.value, validMs: days.value ? Number(days.value) * DAY_MS : undefined };
      ({ key } = await change("Created an API key", "POST", "/v1/keys", json));
    },
  });
  if (isCreated) showKey(user.value, key);
  return isCreated;
}

/** @param {number | undefined} endsMs */
function expiry(endsMs) {
  if (!endsMs) return h("span", "muted", "Never");
  return endsMs > Date.now() ? time(endsMs) : badge("expired", "bad");
}

/** @param {() => unknown} refresh */
export async function keysView(refresh) {
  /** @type {{keys: {id: string, user: string, sinceMs: number, endsMs?: number}[]}} */
  const { keys } = await requestJson("GET", "/v1/keys");
  const rows = keys.map(({ id, user, sinceMs, endsMs }) => [
    h("code", "", id),
    user,
    time(sinceMs),
    expiry(endsMs),
    removeButton({
      what: `key ${id}`,
      consequence: "Applications that use this key lose their access at once.",
      target: () => path`/v1/keys/${id}`,
      refresh,
    }),
  ]);
  return card(
    "API keys",
    addButton("New API key", createKey, refresh),
    keys.length > 0
      ? table(["ID", "User", secondary("Created"), "Expires", ACTIONS], rows)
      : emptyState("key", "No API keys", "An API key lets an application act as a user without a password."),
  );
}
