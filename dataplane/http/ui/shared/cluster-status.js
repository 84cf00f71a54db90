// Polls the status of the cluster for the header and the Cluster screen.

import { ApiError, requestJson, unreachable } from "./api.js";

/** @import { Cluster } from "./types.js" */
/** @import { Tone } from "./widgets.js" */

const LIVE_INTERVAL_MS = 1000;
const IDLE_INTERVAL_MS = 5000;
/** A frozen node accepts the connection and never answers. */
const TIMEOUT_MS = 8000;

/** The tone of a cluster, node, shard or replica state. @param {string} state @returns {Tone} */
export function toneOf(state) {
  if (["healthy", "ok"].includes(state)) return "good";
  if (["down", "unavailable", "inconsistent"].includes(state)) return "bad";
  return ["joining", "moving", "forming", "maintenance", "draining"].includes(state) ? "info" : "warn";
}

class ClusterStatus extends EventTarget {
  /** The last report, which stays available while the node is unreachable. @type {Cluster | undefined} */
  cluster;
  receivedMs = 0;
  /** @type {ApiError | undefined} */
  error;
  #intervalMs = IDLE_INTERVAL_MS;
  #isPolling = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** Repeating a denied request would only fill the audit log. */
  get isDenied() {
    return [401, 403].includes(this.error?.status ?? 0);
  }

  /** @param {boolean} isLive */
  setLive(isLive) {
    this.#intervalMs = isLive ? LIVE_INTERVAL_MS : IDLE_INTERVAL_MS;
    if (isLive) this.poll();
  }

  async poll() {
    if (this.#isPolling || document.hidden) return;
    clearTimeout(this.#timer);
    this.#isPolling = true;
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
      this.cluster = await requestJson("GET", "/v1/cluster", { signal });
      this.receivedMs = Date.now();
      this.error = undefined;
    } catch (error) {
      this.error = signal.aborted ? unreachable() : ApiError.from(error);
    }
    this.#isPolling = false;
    if (!this.isDenied) this.#timer = setTimeout(() => this.poll(), this.#intervalMs);
    this.dispatchEvent(new Event("change"));
  }
}

export const clusterStatus = new ClusterStatus();
document.addEventListener("visibilitychange", () => clusterStatus.isDenied || clusterStatus.poll());
