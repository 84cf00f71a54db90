// Reads and restores earlier versions of a document.

import { ifVersion, path, request, requestJson } from "../shared/api.js";
import { asciiJson } from "../shared/json.js";
import { METADATA_HEADER_BYTES_MAX } from "../shared/limits.js";
import { base64Of } from "./binary.js";
import { labelHeader, withoutLabel } from "./labels.js";

/** @import { DocumentVersion } from "../shared/types.js" */

/** @param {string} container @param {DocumentVersion} version @param {AbortSignal} [signal] */
export function contentAt(container, { name, version }, signal) {
  return request("GET", path`/v1/containers/${container}/documents/${name}`, { parameters: { at: version }, signal });
}

/** @param {string} container @param {DocumentVersion} version @param {AbortSignal} [signal] @returns {Promise<Record<string, string>>} */
export async function metadataAt(container, { name, version }, signal) {
  const target = path`/v1/containers/${container}/metadata/${name}`;
  return withoutLabel(await requestJson("GET", target, { parameters: { at: version }, signal }));
}

/**
 * Stores `wanted` as a new version, unless the document has changed since `newest`. It gets the label of `newest`,
 * so that restoring never publishes a document.
 * @param {string} container @param {DocumentVersion} wanted @param {DocumentVersion} newest
 * @returns {Promise<{warnings?: import("../shared/types.js").Violation[]}>}
 */
export async function restore(container, wanted, newest) {
  const { name, mediaType } = wanted;
  const { label } = newest;
  const current = newest.type === "put" ? newest.version : undefined;
  const metadata = await metadataAt(container, wanted);
  const response = await contentAt(container, wanted);
  const header = asciiJson(metadata);
  if (header.length > METADATA_HEADER_BYTES_MAX) {
    const content = mediaType ? { contentBase64: await base64Of(response) } : { content: await response.text() };
    const put = { op: "put", container, name, ...content, mediaType, metadata, label, ifVersion: current ?? "0" };
    return await requestJson("POST", "/v1/batch", { json: { operations: [put] } });
  }
  return await requestJson("PUT", path`/v1/containers/${container}/documents/${name}`, {
    parameters: { binary: Boolean(mediaType) },
    body: await response.blob(),
    headers: {
      "Content-Type": mediaType ?? "application/octet-stream; charset=utf-8",
      "Phoenixml-Metadata": header,
      ...labelHeader(label),
      ...ifVersion(current),
    },
  });
}
