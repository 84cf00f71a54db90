// Requests to the node that served the page.

import { consoleAdvice, reword } from "./advice.js";

/** A failed request: the members of a problem document, or the console's own description of a failure. */
export class ApiError extends Error {
  /**
   * @param {{detail: string, code?: string, help?: string, status?: number, metadata?: Record<string, string>,
   *   violations?: import("./types.js").Violation[]}} problem
   */
  constructor(problem) {
    super(reword(problem.detail));
    this.code = problem.code ?? "";
    this.help = consoleAdvice(this.code, problem.help ?? "");
    this.status = problem.status ?? 0;
    this.metadata = problem.metadata ?? {};
    this.violations = problem.violations ?? [];
  }

  /** @param {unknown} error */
  static from(error) {
    // A bug in the console belongs in the browser's log, with its stack.
    if (error instanceof TypeError || error instanceof ReferenceError) reportError(error);
    return error instanceof ApiError
      ? error
      : new ApiError({ detail: error instanceof Error ? error.message : String(error) });
  }
}

/**
 * @typedef {object} Options
 * @property {Record<string, string | number | boolean | undefined> | URLSearchParams} [parameters]
 * @property {Record<string, string>} [headers]
 * @property {unknown} [json]
 * @property {BodyInit} [body]
 * @property {AbortSignal} [signal]
 * @property {RequestRedirect} [redirect]
 * @property {string} [authorization] Instead of the session's credentials; empty for none.
 */

/** Credentials live only in memory, so a reload signs the user out. */
export const session = {
  authorization: "",
  /** The credentials are the token of an identity provider. */
  hasToken: false,
  /** Runs before each request, to replace an expired token. @type {(() => unknown) | undefined} */
  prepare: undefined,
  /** @type {(reason?: ApiError) => void} */
  requestSignIn: () => {},
};

/**
 * A template tag that percent-encodes each value as one path segment.
 * @param {TemplateStringsArray} parts @param {string[]} names
 */
export function path(parts, ...names) {
  // The browser would resolve these, and send the request to another resource.
  const invalid = names.find((name) => ["", ".", ".."].includes(name));
  if (invalid !== undefined) throw new ApiError({ detail: `"${invalid}" is not a valid name` });
  return String.raw(parts, ...names.map(encodeURIComponent));
}

/** The path below which a proxy serves the node, such as `/db`; empty if there is none. */
export function pathPrefix() {
  return location.pathname.replace(/\/ui\/[^/]*$/, "");
}

/** The URL at which the browser reaches a path of the node. @param {string} target */
export function nodeUrl(target) {
  return location.origin + pathPrefix() + target;
}

/** Sends a request and returns the response, whatever its status. @param {string} method @param {string} target @param {Options} options */
export async function send(method, target, options = {}) {
  if (options.authorization === undefined) await session.prepare?.();
  const { parameters = {}, headers, json, body, signal, redirect, authorization = session.authorization } = options;
  const url = new URL(nodeUrl(target));
  for (const [name, value] of parameters instanceof URLSearchParams ? parameters : Object.entries(parameters)) {
    if (value !== undefined) url.searchParams.append(name, String(value));
  }
  const request = new Request(url, {
    method,
    headers: {
      ...authorization && { Authorization: authorization },
      ...json !== undefined && { "Content-Type": "application/json" },
      ...headers,
    },
    body: json === undefined ? body : JSON.stringify(json),
    signal,
    redirect,
    cache: "no-store",
    // Otherwise a 401 opens the browser's own login dialog.
    credentials: "omit",
  });
  try {
    return await fetch(request);
  } catch (error) {
    throw signal?.aborted ? error : unreachable();
  }
}

/** Like `send`, but throws an `ApiError` for a failure. @param {string} method @param {string} target @param {Options} [options] */
export async function request(method, target, options) {
  // With a key, a write is applied once even if a proxy repeats it.
  const isWrite = !["GET", "HEAD"].includes(method) &&
    !["/v1/query", "/v1/explain", "/v1/token-check"].includes(target);
  const headers = { ...isWrite && { "Idempotency-Key": randomId() }, ...options?.headers };
  const response = await send(method, target, { ...options, headers });
  if (response.ok) return response;
  const problem = await response.json().catch(() => null);
  // A proxy in front of the node answers in a format of its own.
  const error = new ApiError(
    problem?.detail
      ? problem
      : { detail: `the server answered with status ${response.status}`, status: response.status },
  );
  if (response.status === 401 && options?.authorization === undefined) {
    session.requestSignIn(session.hasToken ? error : undefined);
  }
  throw error;
}

/** @param {string} method @param {string} target @param {Options} [options] @returns {Promise<any>} */
export async function requestJson(method, target, options) {
  return (await request(method, target, options)).json();
}

/** Why the last read fell back to a stale one. */
export let staleCause = "";

/**
 * Reads strongly, or else stale if the node has no quorum or belongs to a standby. The caller must show the mark of a
 * stale result, and must not let it feed a write or an export.
 * @template T @param {(consistency: "strong" | "stale") => Promise<T>} read @returns {Promise<T>}
 */
export async function strongOrStale(read) {
  try {
    return await read("strong");
  } catch (error) {
    if (error instanceof ApiError && error.code === "STANDBY") {
      staleCause = `This cluster is a standby of the primary at ${error.metadata.primary_address}`;
      return await read("stale");
    }
    if (!(error instanceof ApiError) || !["NO_QUORUM", "CLOCK_UNAVAILABLE"].includes(error.code)) throw error;
    staleCause = "This node has no quorum";
    // An error has no place for the mark: a document that this node lacks may well exist.
    return await read("stale").catch(() => Promise.reject(error));
  }
}

/** The age of the data, if the read was stale. @param {{consistency: string, staleMs?: number}} [read] */
export function staleMsOf(read) {
  return read?.consistency === "stale" ? read.staleMs ?? 0 : undefined;
}

export function unreachable() {
  return new ApiError({
    code: "UNREACHABLE",
    detail: `the connection to ${location.host} failed`,
    help:
      "Check that the node is running. If you were making a change, check whether it was applied before you repeat it.",
  });
}

/** Yields the complete lines of each chunk of an NDJSON response, parsed. @param {Response} response @returns {AsyncGenerator<any[]>} */
export async function* jsonLines(response) {
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (;;) {
    const { done, value } = await reader.read().catch(() => Promise.reject(unreachable()));
    if (done) return;
    const lines = value.split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop() ?? "";
    yield lines.filter(Boolean).map((line) => JSON.parse(line));
  }
}

/** Reads only as much of a response as can be shown. @param {Response} response @param {number} bytesMax */
export async function readStart(response, bytesMax) {
  const reader = response.body?.getReader();
  const chunks = [];
  for (let bytes = 0; bytes <= bytesMax;) {
    const chunk = await reader?.read().catch(() => Promise.reject(unreachable()));
    if (!chunk || chunk.done) return { content: new Blob(chunks), isComplete: true };
    chunks.push(chunk.value);
    bytes += chunk.value.length;
  }
  await reader?.cancel();
  return { content: new Blob(chunks).slice(0, bytesMax), isComplete: false };
}

/** `crypto.randomUUID` is missing on pages served over plain HTTP. */
export function randomId() {
  return [...crypto.getRandomValues(new Uint32Array(4))].map((part) => part.toString(16).padStart(8, "0")).join("");
}

/** The headers of a write that replaces exactly this version, or only creates. @param {string | undefined} version @returns {Record<string, string>} */
export function ifVersion(version) {
  return version ? { "If-Match": `"${version}"` } : { "If-None-Match": "*" };
}

/** The version in an entity tag, without the suffix of its representation. @param {Response} response */
export function versionOf(response) {
  return response.headers.get("ETag")?.match(/\d+/)?.[0];
}

/** The containers of the user, without those that hold applications. @param {Options} [options] */
export async function listContainers(options) {
  /** @type {{containers: import("./types.js").Container[]}} */
  const { containers } = await requestJson("GET", "/v1/containers", options);
  return containers.filter(({ name }) => !["xquery-modules", "xquery-endpoints", "xquery-static"].includes(name));
}
