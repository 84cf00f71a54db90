// The paths of a container, as the server describes them.

import { path, requestJson } from "./api.js";

/**
 * @typedef {{value: string, count: number}} ValueCount
 * @typedef {{from: number, to: number, count: number}} Bucket
 * @typedef {{path: string, name: string, namespace: string, attribute: boolean, depth: number, count: number,
 *   documents: number, minPerParent: number, maxPerParent: number, types: Record<string, number>, longValues: number,
 *   distinctValues: number, values: ValueCount[], distinctNames: number, names: ValueCount[], truncated: boolean,
 *   range?: {type: string, min: string, max: string, histogram: Bucket[]}, estimated: string[],
 *   parents?: ValueCount[], children?: ValueCount[]}} PathDescription
 * @typedef {{container: string, documents: number, namespaces: Record<string, string>, paths: PathDescription[],
 *   view: "paths" | "names", pathCount: number}} Description
 */

/** @param {string} container @param {Parameters<typeof requestJson>[2]} options @returns {Promise<Description>} */
export function describe(container, options) {
  return requestJson("GET", path`/v1/containers/${container}/structure`, options);
}
