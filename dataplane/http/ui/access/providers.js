// Identity providers, the roles of their groups, and checking a token.

import { consoleAdvice } from "../shared/advice.js";
import { path, requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { capitalize, number, visible } from "../shared/format.js";
import { button, card, emptyState, factList, field, input, notice, table } from "../shared/widgets.js";
import { ACTIONS, addButton, change, checkIsNew, chips, editButton, removeButton, roleChoice } from "./changes.js";
import { editProvider } from "./provider-form.js";

/** @import { Caller, Provider } from "../shared/types.js" */

/** @param {{accepted: boolean, reason: string, help: string, caller?: Caller}} check */
function verdict({ accepted, reason, help, caller }) {
  if (!accepted || !caller) {
    const advice = capitalize(visible(consoleAdvice("", help)));
    return notice("bad", `Rejected: ${visible(reason)}`, h("p", "", advice));
  }
  return notice(
    "good",
    "Accepted",
    factList([
      ["User", visible(caller.user)],
      ["Name", visible(caller.name || "–")],
      ["Groups with roles", chips(caller.groups?.map(visible) ?? [])],
      ["Roles", chips(caller.roles)],
      ["Grants", chips(caller.grants)],
    ]),
  );
}

function checkToken() {
  const token = h("textarea", { class: "lines", required: true, spellcheck: "false", autocomplete: "off" });
  const outcome = h("div");
  return ask({
    title: "Check a token",
    kind: "wide",
    action: "Check",
    content: [field("Token", token, "The node says whom it identifies, or why it is rejected."), outcome],
    async submit() {
      fill(outcome);
      const json = { token: token.value.trim().replace(/^Bearer\s+/i, "") };
      fill(outcome, verdict(await requestJson("POST", "/v1/token-check", { json })));
      return false;
    },
  });
}

/** @param {Provider} provider @param {Provider["mappings"][number]} [mapping] Absent for a new one. */
async function mapGroup({ name, mappings }, mapping) {
  const group = input({ required: true, value: mapping?.group });
  const roles = await roleChoice(mapping?.roles ?? []);
  return await ask({
    title: mapping ? `Group ${visible(mapping.group)}` : `Map a group of ${name}`,
    action: "Save group",
    content: [
      !mapping && field("Group", group, "Exactly as in the roles claim, or * for every user of the provider."),
      roles.element,
    ],
    submit() {
      const wanted = mapping?.group ?? group.value.trim();
      if (!mapping) checkIsNew("group", wanted, mappings.map(({ group }) => group));
      const target = path`/v1/providers/${name}/groups/${wanted}`;
      return change(`Saved group ${visible(wanted)}`, "PUT", target, { roles: roles.read() });
    },
  });
}

/** @param {Provider} provider @param {Provider[]} all @param {() => unknown} refresh */
function providerCard(provider, all, refresh) {
  const { name, settings, mappings, keyIds } = provider;
  const rows = mappings.map((mapping) => [
    [h("code", "", visible(mapping.group)), mapping.group === "*" && h("span", "muted", " (every user)")],
    chips(mapping.roles),
    [
      editButton(`Edit group ${visible(mapping.group)}`, () => mapGroup(provider, mapping), refresh),
      removeButton({
        what: `group ${visible(mapping.group)}`,
        consequence: "Its members lose these roles at once.",
        target: () => path`/v1/providers/${name}/groups/${mapping.group}`,
        refresh,
      }),
    ],
  ]);
  const tools = [
    addButton("Map a group", () => mapGroup(provider), refresh, "collapsing"),
    editButton(`Edit provider ${name}`, () => editProvider(provider, all), refresh),
    removeButton({
      what: `provider ${name}`,
      consequence: "Its tokens are rejected at once, and the mappings of its groups are deleted.",
      target: () => path`/v1/providers/${name}`,
      refresh,
    }),
  ];
  const facts = factList([
    ["Issuer", visible(settings.issuer)],
    ["Audience", visible(settings.audience ?? "")],
    ["Client ID", visible(settings.clientId || "None")],
    ["Roles claim", visible(settings.rolesClaim ?? "")],
    ["Accepts", settings.idTokens ? "ID tokens" : "Access tokens"],
    ["Signing keys", number(keyIds.length)],
  ]);
  return card(
    name,
    tools,
    h("div", "padded", facts),
    mappings.length > 0
      ? table(["Group", "Roles", ACTIONS], rows)
      : h("div", "padded", notice("warn", "No group has a role, so all tokens of this provider are rejected")),
  );
}

/** @param {() => unknown} refresh */
export async function providersView(refresh) {
  /** @type {{providers: Provider[]}} */
  const { providers } = await requestJson("GET", "/v1/providers");
  const add = addButton("New provider", () => editProvider(undefined, providers), refresh);
  if (providers.length === 0) {
    const text = "With an OpenID Connect provider, people sign in with their company accounts.";
    return card("Providers", add, emptyState("user", "No providers", text));
  }
  return h(
    "div",
    "stack loose",
    h("div", "row access-tools", button("Check a token", checkToken), add),
    providers.map((provider) => providerCard(provider, providers, refresh)),
  );
}
