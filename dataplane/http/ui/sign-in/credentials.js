// Puts credentials into the session, and refreshes a provider's token before it expires.

import { requestJson, session } from "../shared/api.js";
import { refresh, Refusal } from "./code-flow.js";

/** @import { Caller } from "../shared/types.js" */
/** @import { Tokens } from "./code-flow.js" */

/** The rest of the lifetime leaves room for further attempts while the provider is down. */
const REFRESH_AFTER_FRACTION = 0.75;
const RETRY_MS = 10_000;
const DELAY_MS_MIN = 1000;
/** A timer with a longer delay fires at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** @type {Renewal | undefined} */
let renewal;

class Renewal {
  #tokens;
  #expiresMs = 0;
  #isStopped = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /** A provider may accept each refresh token only once. @type {Promise<void> | undefined} */
  #attempt;

  /** @param {Tokens} tokens */
  constructor(tokens) {
    this.#tokens = tokens;
    this.#use(tokens);
  }

  /** A timer does not fire while the computer sleeps. */
  async catchUp() {
    if (Date.now() >= this.#expiresMs) await this.#renew();
  }

  stop() {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** @param {Tokens} tokens */
  #use(tokens) {
    this.#tokens = tokens;
    this.#expiresMs = Date.now() + tokens.lifetimeMs;
    session.authorization = `Bearer ${tokens.bearer}`;
    this.#schedule(tokens.lifetimeMs * REFRESH_AFTER_FRACTION);
  }

  /** @param {number} delayMs */
  #schedule(delayMs) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#renew(), Math.min(Math.max(delayMs, DELAY_MS_MIN), DELAY_MS_MAX));
  }

  /** After a failure the old token stays in use, until the node rejects it and the user is asked to sign in. */
  async #renew() {
    const { provider, refresh: token } = this.#tokens;
    if (this.#isStopped || !token) return;
    this.#attempt ??= refresh(provider, token).then(
      (tokens) => this.#isStopped ? undefined : this.#use(tokens),
      (error) => error instanceof Refusal ? this.stop() : this.#schedule(RETRY_MS),
    ).finally(() => this.#attempt = undefined);
    await this.#attempt;
  }
}

/** Replaces the session's credentials, if the node accepts them. @param {string} authorization @returns {Promise<Caller>} */
export async function useCredentials(authorization) {
  const caller = await requestJson("GET", "/v1/whoami", { authorization });
  renewal?.stop();
  Object.assign(session, { authorization, hasToken: false, prepare: undefined });
  return caller;
}

/** @param {Tokens} tokens */
export async function useTokens(tokens) {
  const caller = await useCredentials(`Bearer ${tokens.bearer}`);
  renewal = new Renewal(tokens);
  Object.assign(session, { hasToken: true, prepare: () => renewal?.catchUp() });
  return caller;
}
