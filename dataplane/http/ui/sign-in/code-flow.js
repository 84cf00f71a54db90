// The authorization code flow of OpenID Connect, for a public client with PKCE (RFC 7636).

import { ApiError, nodeUrl, randomId } from "../shared/api.js";
import { clip } from "../shared/format.js";
import { PROVIDER_TEXT_CHARACTERS_MAX, PROVIDER_TIMEOUT_MS } from "../shared/limits.js";

/** @import { SignInProvider } from "../shared/types.js" */
/** @typedef {{provider: SignInProvider, state: string, nonce: string, verifier: string, hash: string}} Flow */
/** @typedef {{provider: SignInProvider, bearer: string, refresh?: string, lifetimeMs: number}} Tokens `bearer` is the token that the cluster accepts. */

/** Holds the flow while the page is at the provider. */
const STORAGE_KEY = "phoenixmldb.sign-in";
/** Begins the `state` of a flow that runs in a second window. */
const WINDOW_STATE = "window-";

/** Unlike `opener`, a channel survives a provider that isolates its pages. */
const responses = new BroadcastChannel("phoenixmldb.sign-in");

/** The provider has answered, so the same request would fail again. */
export class Refusal extends ApiError {
  /** @param {SignInProvider} provider @param {unknown} error @param {unknown} description */
  constructor({ name }, error, description) {
    const reason = clip([error, description].filter(Boolean).join(": "), PROVIDER_TEXT_CHARACTERS_MAX);
    super({ detail: `provider ${name} refused the sign-in: ${reason}` });
  }
}

/** @param {SignInProvider} provider @param {string} statePrefix @returns {Flow} */
function newFlow(provider, statePrefix) {
  const verifier = randomId() + randomId();
  return { provider, state: statePrefix + randomId(), nonce: randomId(), verifier, hash: location.hash };
}

/** @param {Flow} flow */
async function authorizationUrl({ provider, state, nonce, verifier }) {
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier)));
  const challenge = btoa(String.fromCharCode(...digest)).replaceAll("+", "-").replaceAll("/", "_").replace("=", "");
  const url = new URL(provider.authorizationEndpoint);
  const parameters = {
    ...provider.loginParameters,
    "response_type": "code",
    "client_id": provider.clientId,
    "redirect_uri": nodeUrl("/ui/"),
    "scope": provider.scopes.join(" "),
    "state": state,
    "nonce": nonce,
    "code_challenge": challenge,
    "code_challenge_method": "S256",
  };
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  return url.href;
}

/** Leaves the page for the provider. `takeResponse` continues after the return. @param {SignInProvider} provider */
export async function beginHere(provider) {
  const flow = newFlow(provider, "");
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify(flow));
  location.assign(await authorizationUrl(flow));
}

/**
 * Signs in in a second window, so that this page keeps its edits. Only the latest such flow can finish.
 * @param {SignInProvider} provider @param {(tokens: Promise<Tokens>) => unknown} onResponse
 */
export async function beginInWindow(provider, onResponse) {
  // A browser allows this only directly after the click.
  const popup = open("", "_blank", "popup,width=560,height=720");
  if (!popup) throw new Error("the browser has blocked the sign-in window; allow pop-ups for this page");
  // Otherwise the provider's pages could navigate the console.
  popup.opener = null;
  const flow = newFlow(provider, WINDOW_STATE);
  responses.onmessage = ({ data }) => {
    const response = new URLSearchParams(data);
    if (response.get("state") !== flow.state) return;
    abandonWindow();
    onResponse(redeem(flow, response));
  };
  popup.location.href = await authorizationUrl(flow);
}

export function abandonWindow() {
  responses.onmessage = null;
}

/** @returns {Flow | undefined} */
function takeFlow() {
  try {
    const text = sessionStorage.getItem(STORAGE_KEY);
    sessionStorage.removeItem(STORAGE_KEY);
    return text ? JSON.parse(text) : undefined;
  } catch {
    // Storage is disabled, so no flow has begun.
    return undefined;
  }
}

/**
 * If a provider has redirected to this page, replaces its response in the address by the screen that the user wanted.
 * @returns {Promise<Tokens> | "forwarded" | undefined} A second window forwards the response to the page that opened it.
 */
export function takeResponse() {
  const response = new URLSearchParams(location.search);
  const state = response.get("state");
  if (state === null) return undefined;
  const flow = takeFlow();
  history.replaceState(null, "", location.pathname + (flow?.hash ?? ""));
  if (state.startsWith(WINDOW_STATE)) {
    responses.postMessage(response.toString());
    return "forwarded";
  }
  if (flow?.state === state) return redeem(flow, response);
  const detail = "the provider's response does not belong to a sign-in that was started in this tab";
  return Promise.reject(new ApiError({ detail, help: "sign in again" }));
}

/** The node verifies the token. Empty if it is not a JSON Web Token. @param {string} token @returns {Record<string, any>} */
function claimsOf(token) {
  try {
    return { ...JSON.parse(atob(token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"))) };
  } catch {
    return {};
  }
}

/** @param {SignInProvider} provider @param {Record<string, string>} form @returns {Promise<Tokens>} */
async function requestTokens(provider, form) {
  const response = await fetch(provider.tokenEndpoint, {
    method: "POST",
    body: new URLSearchParams({ "client_id": provider.clientId, ...form }),
    credentials: "omit",
    redirect: "error",
    signal: AbortSignal.timeout(PROVIDER_TIMEOUT_MS),
  }).catch(() => {
    throw new ApiError({
      detail: `the request to ${provider.tokenEndpoint} failed`,
      help:
        `check that the provider is running and allows requests from ${location.origin} (CORS), and reload the page`,
    });
  });
  const body = await response.json().catch(() => null);
  if (response.status >= 500 || response.status === 429) {
    throw new ApiError({ detail: `provider ${provider.name} answered with status ${response.status}` });
  }
  if (!response.ok) throw new Refusal(provider, body?.error ?? `status ${response.status}`, body?.error_description);
  const member = provider.idTokens ? "id_token" : "access_token";
  const bearer = body?.[member];
  if (typeof bearer !== "string" || !/^[!-~]+$/.test(bearer)) {
    throw new Refusal(provider, `its response has no ${member}`, "");
  }
  // A difference of the provider's times does not depend on the clock of this computer.
  const { exp, iat = Date.now() / 1000 } = claimsOf(bearer);
  const lifetimeS = !provider.idTokens && Number(body.expires_in) || exp - iat || Infinity;
  return { provider, bearer, refresh: body.refresh_token, lifetimeMs: lifetimeS * 1000 };
}

/** @param {Flow} flow @param {URLSearchParams} response */
async function redeem({ provider, nonce, verifier }, response) {
  // With several providers, one could pass off the response of another (RFC 9207).
  if ((response.get("iss") ?? provider.issuer) !== provider.issuer) {
    throw new ApiError({ detail: `the response is from another issuer than provider ${provider.name}` });
  }
  const code = response.get("code");
  if (!code) throw new Refusal(provider, response.get("error") ?? "no code", response.get("error_description"));
  const tokens = await requestTokens(provider, {
    "grant_type": "authorization_code",
    "code": code,
    "redirect_uri": nodeUrl("/ui/"),
    "code_verifier": verifier,
  });
  if (provider.idTokens && claimsOf(tokens.bearer).nonce !== nonce) {
    throw new ApiError({ detail: "the ID token was issued for another sign-in", help: "sign in again" });
  }
  return tokens;
}

/** @param {SignInProvider} provider @param {string} token @returns {Promise<Tokens>} */
export async function refresh(provider, token) {
  const tokens = await requestTokens(provider, { "grant_type": "refresh_token", "refresh_token": token });
  return { ...tokens, refresh: tokens.refresh ?? token };
}
