// Reads an OpenAPI 3.1 document.

/**
 * @typedef {Record<string, any>} Schema
 * @typedef {{method: string, path: string, summary: string, description?: string, tags: string[], parameters?: Schema[],
 *   requestBody?: Schema, responses: Record<string, Schema>}} Operation
 */

const METHODS = ["get", "head", "put", "post", "patch", "delete"];

export class OpenApi {
  /** @param {Schema} document */
  constructor(document) {
    this.document = document;
  }

  /** @returns {Operation[]} */
  operations() {
    return Object.entries(this.document.paths).flatMap(([path, item]) =>
      METHODS.filter((method) => item[method]).map((method) => ({ method, path, ...item[method] }))
    );
  }

  /** Follows `$ref`. Members beside it, such as a description, take precedence. @param {Schema} value @returns {Schema} */
  resolve({ $ref, ...members }) {
    if (!$ref) return members;
    const target = $ref.split("/").slice(1).reduce(
      (/** @type {Schema} */ parent, /** @type {string} */ key) => parent[key],
      this.document,
    );
    return { ...this.resolve(target), ...members };
  }

  /** @param {Schema} schema @returns {string} */
  typeName(schema) {
    if (schema.$ref) return schema.$ref.split("/").at(-1);
    if ("const" in schema) return JSON.stringify(schema.const);
    if (schema.enum) return schema.enum.join(" | ");
    if (schema.items) return `${this.typeName(schema.items)}[]`;
    const alternatives = (schema.oneOf ?? schema.anyOf)?.map((/** @type {Schema} */ option) => this.typeName(option)) ??
      [schema.type ?? "any"].flat();
    return [...new Set(alternatives)].join(" | ");
  }

  /** The object schemas that a value, or each of its items, can have. @param {Schema} schema @returns {Schema[]} */
  objects(schema) {
    const resolved = this.resolve(schema);
    if (resolved.items) return this.objects(resolved.items);
    if (resolved.properties) return [resolved];
    return (resolved.oneOf ?? resolved.anyOf ?? []).flatMap((/** @type {Schema} */ option) => this.objects(option));
  }

  /** A value with only the required members. @param {Schema} schema @returns {unknown} */
  example(schema) {
    const resolved = this.resolve(schema);
    if (resolved.examples || "const" in resolved) return resolved.const ?? resolved.examples[0];
    if (resolved.oneOf) return this.example(resolved.oneOf[0]);
    if (resolved.items) return [this.example(resolved.items)];
    if (resolved.type !== "object") return "…";
    return Object.fromEntries(
      (resolved.required ?? []).map((/** @type {string} */ name) => [name, this.example(resolved.properties[name])]),
    );
  }
}
