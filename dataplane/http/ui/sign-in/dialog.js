// Signing in with an identity provider, a password or an API key.

import { requestJson } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { button, errorNotice, field, input, notice, TabList } from "../shared/widgets.js";
import { abandonWindow, beginHere, beginInWindow } from "./code-flow.js";
import { useCredentials, useTokens } from "./credentials.js";

/** @import { Caller, SignInProvider } from "../shared/types.js" */

/** A frozen node accepts the connection and never answers. */
const TIMEOUT_MS = 8000;

/** @param {string} user @param {string} password */
function basic(user, password) {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

/** A password works without this list. @returns {Promise<SignInProvider[]>} */
async function listProviders() {
  /** @type {{providers: SignInProvider[]}} */
  const { providers } = await requestJson("GET", "/v1/sign-in", {
    authorization: "",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => ({ providers: [] }));
  return providers.filter((provider) => provider.authorizationEndpoint && provider.tokenEndpoint);
}

/** @param {boolean} hasProviders */
function insecureNotice(hasProviders) {
  return notice(
    "warn",
    "This connection is not encrypted",
    h("p", "", "Others on the network can read your credentials."),
    // A browser computes the PKCE challenge only in a secure context.
    hasProviders && h("p", "", "To sign in with an identity provider, open the console over HTTPS or on localhost."),
  );
}

/**
 * @param {{reason?: unknown, keepsPage: boolean}} options `reason` is the failure of the previous credentials. With
 *   `keepsPage`, a provider is opened in a second window.
 * @returns {Promise<Caller | undefined>} Undefined if the user cancels.
 */
export async function signIn({ reason, keepsPage }) {
  const providers = await listProviders();
  const offered = isSecureContext ? providers : [];
  const status = h("div", "", Boolean(reason) && errorNotice(reason));
  const user = input({ required: true, autofocus: offered.length === 0, autocomplete: "username" });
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
  /** A sign-in that is under way takes effect even if the dialog is closed. @type {Promise<unknown> | undefined} */
  let finishing;
  const showFailure = (/** @type {unknown} */ error) => fill(status, errorNotice(error));
  /** @param {Promise<import("./code-flow.js").Tokens>} tokens */
  const finish = async (tokens) => {
    caller = await useTokens(await tokens);
    status.closest("dialog")?.close();
  };
  /** @param {SignInProvider} provider */
  const begin = async (provider) => {
    if (!keepsPage) return await beginHere(provider);
    await beginInWindow(provider, (tokens) => finishing = finish(tokens).catch(showFailure));
    fill(status, notice("info", "Continue in the other window", h("p", "", "This page keeps your edits.")));
  };
  const buttons = offered.map((provider) =>
    button(`Sign in with ${provider.name}`, () => begin(provider).catch(showFailure), { kind: "primary" })
  );
  await ask({
    title: "Sign in",
    action: "Sign in",
    content: [
      !isSecureContext && insecureNotice(providers.length > 0),
      status,
      h("div", "stack tight", buttons),
      method.element,
      fields,
    ],
    async submit() {
      fill(status);
      const isPassword = method.selected === "Password";
      caller = await useCredentials(isPassword ? basic(user.value, password.value) : `Bearer ${key.value.trim()}`);
    },
  });
  abandonWindow();
  await finishing;
  return caller;
}
