// Repeats a request while a screen is shown.

import { ApiError, unreachable } from "./api.js";
import { Latest } from "./dom.js";

const INTERVAL_MS = 5000;
/** A frozen node accepts the connection and never answers. */
const TIMEOUT_MS = 15_000;

/** @template T */
export class Poller {
  /** The last response, which stays available during a failure. @type {T | undefined} */
  value;
  /** @type {ApiError | undefined} */
  error;
  #requests = new Latest();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #load;
  #onChange;

  /** @param {(signal: AbortSignal) => Promise<T>} load @param {() => void} onChange */
  constructor(load, onChange) {
    this.#load = load;
    this.#onChange = onChange;
  }

  /** Polls at once, in place of a request that is under way. */
  async start() {
    this.stop();
    const stopped = this.#requests.next();
    const timeout = AbortSignal.timeout(TIMEOUT_MS);
    try {
      const value = await this.#load(AbortSignal.any([stopped, timeout]));
      if (stopped.aborted) return;
      this.value = value;
      this.error = undefined;
    } catch (error) {
      if (stopped.aborted) return;
      this.error = timeout.aborted ? unreachable() : ApiError.from(error);
    }
    // Repeating a denied request would only fill the audit log.
    if ([401, 403].includes(this.error?.status ?? 0)) this.value = undefined;
    else this.#schedule();
    this.#onChange();
  }

  stop() {
    clearTimeout(this.#timer);
    this.#requests.abort();
  }

  #schedule() {
    this.#timer = setTimeout(() => document.hidden ? this.#schedule() : this.start(), INTERVAL_MS);
  }
}
