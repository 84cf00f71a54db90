// The dialog that adds an identity provider, or changes its settings.

import { nodeUrl, path } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { h } from "../shared/dom.js";
import { checkbox, field, input } from "../shared/widgets.js";
import { change, checkIsNew, linesInput, linesOf } from "./changes.js";

/** @import { Provider } from "../shared/types.js" */

/** @param {string} text */
function parseParameters(text) {
  return Object.fromEntries(
    linesOf(text).map((line) => {
      const [name, ...value] = line.split("=");
      if (!name || value.length === 0) throw new Error(`the login parameter "${line}" must have the form NAME=VALUE`);
      return [name.trim(), value.join("=").trim()];
    }),
  );
}

/** @param {Provider | undefined} provider Undefined for a new one. @param {Provider[]} all */
export function editProvider(provider, all) {
  const settings = provider?.settings;
  const name = input({ required: true, placeholder: "corp", value: provider?.name, readonly: Boolean(provider) });
  const texts = {
    issuer: input({ required: true, type: "url", value: settings?.issuer, readonly: Boolean(provider) }),
    audience: input({ value: settings?.audience }),
    clientId: input({ value: settings?.clientId }),
    rolesClaim: input({ placeholder: "groups", value: settings?.rolesClaim }),
    subjectClaim: input({ placeholder: "sub", value: settings?.subjectClaim }),
    nameClaim: input({ placeholder: "name", value: settings?.nameClaim }),
  };
  const scopes = input({ placeholder: "openid profile", value: settings?.scopes?.join(" ") });
  const parameters = Object.entries(settings?.loginParameters ?? {}).map((entry) => entry.join("="));
  const loginParameters = linesInput(parameters, "NAME=VALUE");
  const ca = linesInput([settings?.ca ?? ""], "-----BEGIN CERTIFICATE-----");
  const idTokens = input({ type: "checkbox", checked: settings?.idTokens });
  return ask({
    title: provider ? `Provider ${provider.name}` : "New provider",
    kind: "wide tall",
    action: "Save provider",
    content: h(
      "div",
      "stack settings",
      h(
        "div",
        "pairs",
        field("Name", name, "Its users are called NAME:SUBJECT."),
        field("Issuer", texts.issuer, "Exactly as in its tokens. It cannot be changed later."),
        field("Audience", texts.audience, "Tokens must be issued for it. Optional with ID tokens."),
        field("Client ID", texts.clientId, `For signing in: a public client with the redirect URI ${nodeUrl("/ui/")}`),
        field("Roles claim", texts.rolesClaim, "The claim with the groups: a name or a JSON pointer."),
        field("Scopes", scopes, "Requested when signing in, separated by spaces."),
        field("Subject claim", texts.subjectClaim),
        field("Name claim", texts.nameClaim),
        field("Login parameters", loginParameters, "Added to authorization requests, one on each line."),
        field("CA certificates", ca, "For a provider with a private certificate authority."),
      ),
      checkbox("Accept ID tokens instead of access tokens", idTokens),
    ),
    submit() {
      const wanted = name.value.trim();
      if (!provider) checkIsNew("provider", wanted.toLowerCase(), all.map(({ name }) => name));
      return change(`Saved provider ${wanted}`, "PUT", path`/v1/providers/${wanted}`, {
        ...Object.fromEntries(Object.entries(texts).map(([member, { value }]) => [member, value.trim()])),
        scopes: scopes.value.split(/\s+/).filter(Boolean),
        loginParameters: parseParameters(loginParameters.value),
        idTokens: idTokens.checked,
        ca: ca.value,
      });
    },
  });
}
