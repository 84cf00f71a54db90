// One run of a query: sends it, and collects the items as they arrive.

import { ApiError, jsonLines, request, requestJson, staleMsOf, strongOrStale, unreachable } from "../shared/api.js";
import { RESULT_CHARACTERS_MAX } from "../shared/limits.js";

/** @import { Item, Plan, QueryRequest, Summary } from "../shared/types.js" */

/** Each report of progress redraws the result. */
const PROGRESS_INTERVAL_MS = 250;

export class Execution {
  /** @type {Item[]} */
  items = [];
  /** @type {Summary | undefined} */
  summary;
  /** @type {ApiError | undefined} */
  error;
  /** @type {"idle" | "running" | "confirming" | "updating" | "done" | "cancelled" | "oversized"} */
  state = "idle";
  /** @type {Promise<Plan> | undefined} */
  #plan;
  #wasReadStale = false;
  #controller = new AbortController();

  /** @param {QueryRequest} query @param {number} timeoutS 0 for the server's default. @param {() => void} onProgress */
  constructor(query, timeoutS, onProgress) {
    this.query = query;
    this.parameters = { timeout: timeoutS ? `${timeoutS}s` : undefined };
    this.onProgress = onProgress;
  }

  get isActive() {
    return ["running", "confirming", "updating"].includes(this.state);
  }

  /** A result that is incomplete has no summary to tell. */
  get isStale() {
    return this.summary ? staleMsOf(this.summary.read) !== undefined : this.#wasReadStale && this.items.length > 0;
  }

  /** Whether the result is stale although the user has not asked for that. */
  get hasFallenBack() {
    return this.isStale && this.query.consistency !== "stale";
  }

  /** The query is first sent as read-only, so nothing changes until the user agrees. @param {() => Promise<boolean>} confirmUpdate */
  async run(confirmUpdate) {
    const read = (/** @type {string} */ consistency) => this.#stream("running", "/v1/query", consistency);
    try {
      await (this.query.consistency ? read(this.query.consistency) : strongOrStale(read)).catch(async (error) => {
        if (!(error instanceof ApiError) || error.metadata.needs !== "update") throw error;
        this.state = "confirming";
        this.onProgress();
        // An update reads in its own transaction, and takes no consistency level.
        if (await confirmUpdate()) await this.#stream("updating", "/v1/update", undefined);
        else this.state = "cancelled";
      });
    } catch (error) {
      if (this.isActive) this.error = ApiError.from(error);
    }
    if (this.error?.code === "DEADLINE_EXCEEDED") this.error.help = "raise the timeout under Options";
    if (this.isActive) this.state = "done";
    this.onProgress();
  }

  /** Closing the connection cancels a query. An update might commit all the same, so it is left to finish. */
  cancel() {
    if (this.state !== "running") return;
    this.state = "cancelled";
    this.#controller.abort();
  }

  /** Runs the query again, because only the server knows the values behind the serialized items. */
  async csv() {
    const response = await request("POST", "/v1/query", {
      // The limit applies only to what is displayed.
      json: {
        ...this.query,
        limit: undefined,
        maxResults: Number.MAX_SAFE_INTEGER,
        consistency: this.query.consistency ?? "strong",
      },
      parameters: this.parameters,
      headers: { Accept: "text/csv" },
    });
    if (!response.headers.get("Content-Type")?.endsWith("utf-8")) return response.blob();
    // Without a byte order mark, Excel does not recognize UTF-8.
    return new Blob(["\uFEFF", await response.text()]);
  }

  plan() {
    return this.#plan ??= requestJson("POST", "/v1/explain", { json: this.query });
  }

  /** @param {"running" | "updating"} state @param {string} target @param {string | undefined} consistency */
  async #stream(state, target, consistency) {
    this.state = state;
    this.items = [];
    this.onProgress();
    const isolation = state === "updating" ? "serializable" : undefined;
    const response = await request("POST", target, {
      json: { ...this.query, consistency, isolation, hints: true },
      parameters: this.parameters,
      headers: { Accept: "application/x-ndjson" },
      signal: this.#controller.signal,
    });
    this.#wasReadStale = consistency === "stale";
    let characters = 0;
    let reportedMs = performance.now();
    for await (const lines of jsonLines(response)) {
      for (const line of lines) {
        if (line.error) throw new ApiError(line.error);
        if (line.summary) this.summary = line.summary;
        else this.items.push(line);
        characters += line.text?.length ?? 0;
      }
      if (!this.summary && characters > RESULT_CHARACTERS_MAX) {
        this.state = "oversized";
        return this.#controller.abort();
      }
      if (performance.now() - reportedMs < PROGRESS_INTERVAL_MS) continue;
      this.onProgress();
      reportedMs = performance.now();
    }
    if (!this.summary) throw unreachable();
  }
}
