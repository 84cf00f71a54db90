// The parameters, body and responses of one operation.

import { nodeUrl } from "../shared/api.js";
import { fill, h } from "../shared/dom.js";
import { shellQuote } from "../shared/format.js";
import { badge, button, copyText, toast } from "../shared/widgets.js";

/** @import { Children } from "../shared/dom.js" */
/** @import { OpenApi, Operation, Schema } from "./openapi.js" */

/** @param {Children} term @param {Children[]} description */
function definition(term, ...description) {
  return h("div", "definition", h("div", "term", term), h("div", "", ...description));
}

/** @param {string} name @param {(string | false | undefined)[]} facts */
function term(name, ...facts) {
  return [h("code", "", name), h("small", "muted", facts.filter(Boolean).join(", "))];
}

/** The members of a schema, which are rendered on demand because schemas nest. @param {OpenApi} api @param {Schema} schema @returns {Children} */
function members(api, schema) {
  const objects = api.objects(schema);
  if (objects.length === 0) return undefined;
  const list = h("div", "stack tight");
  const describe = (/** @type {Schema} */ object) =>
    h(
      "div",
      "framed",
      Object.entries(object.properties).map(([name, member]) =>
        definition(
          term(name, api.typeName(member), object.required?.includes(name) && "required"),
          api.resolve(member).description,
          members(api, member),
        )
      ),
    );
  return h(
    "details",
    { class: "members", ontoggle: () => list.hasChildNodes() || fill(list, objects.map(describe)) },
    h("summary", "", "Members"),
    list,
  );
}

/** @param {OpenApi} api @param {Operation} operation @param {Schema[]} parameters */
function curlCommand(api, { method, path, requestBody }, parameters) {
  const example = (/** @type {Schema} */ parameter) => parameter.schema.examples?.[0] ?? parameter.name.toUpperCase();
  let target = path;
  for (const parameter of parameters.filter(({ required }) => required)) {
    const value = encodeURIComponent(example(parameter));
    if (parameter.in === "path") target = target.replace(`{${parameter.name}}`, value);
    else target += `${target.includes("?") ? "&" : "?"}${parameter.name}=${value}`;
  }
  const verb = method === "get" ? "" : method === "head" ? "--head " : `-X ${method.toUpperCase()} `;
  const lines = [`curl ${verb}${shellQuote(nodeUrl(target))}`];
  if (requestBody?.required) {
    const [type, { schema }] = Object.entries(requestBody.content)[0];
    const body = api.example(schema);
    lines.push(
      `-H 'Content-Type: ${type}'`,
      `--data-binary ${shellQuote(typeof body === "string" ? body : JSON.stringify(body))}`,
    );
  }
  return lines.join(" \\\n  ");
}

/** @param {OpenApi} api @param {Operation} operation */
export function operationDetails(api, operation) {
  const parameters = (operation.parameters ?? []).map((parameter) => api.resolve(parameter));
  const section = (/** @type {string} */ title, /** @type {HTMLElement[]} */ rows) =>
    rows.length > 0 && h("section", "", h("h3", "", title), h("div", "framed", rows));
  const command = curlCommand(api, operation, parameters);
  const copy = button("Copy the command", () => copyText(command).then(() => toast("Copied")), {
    icon: "copy",
    kind: "quiet icon-only",
  });
  return [
    operation.description && h("p", "", operation.description),
    h("div", "code-box row command", h("pre", "code grow", command), copy),
    section(
      "Parameters",
      parameters.map(({ name, schema, required, description, in: place }) =>
        definition(term(name, place, api.typeName(schema), required && "required"), description)
      ),
    ),
    section(
      "Request body",
      Object.entries(operation.requestBody?.content ?? {}).map(([type, { schema }]) =>
        definition(term(type, api.typeName(schema)), api.resolve(schema).description, members(api, schema))
      ),
    ),
    section(
      "Responses",
      Object.entries(operation.responses).map(([status, reference]) => {
        const { description, content = {} } = api.resolve(reference);
        const json = content["application/json"] ?? content["application/problem+json"];
        return definition(
          badge(status, status < "4" ? "good" : status < "5" ? "warn" : "bad"),
          description,
          json && members(api, json.schema),
        );
      }),
    ),
  ];
}
