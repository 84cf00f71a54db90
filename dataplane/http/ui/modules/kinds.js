// What differs between endpoints and library modules.

/**
 * @typedef {object} Kind
 * @property {"endpoint" | "module"} noun
 * @property {"endpoints" | "modules"} resource
 * @property {"name" | "namespace"} key The member that identifies an entry.
 * @property {string} heading
 * @property {import("../shared/icons.js").IconName} icon
 * @property {string} template
 */

/** @type {Kind} */
export const ENDPOINT = {
  noun: "endpoint",
  resource: "endpoints",
  key: "name",
  heading: "Endpoints",
  icon: "route",
  template: `(: Each external variable is a parameter of the endpoint. :)
declare variable $name as xs:string external := "world";

<greeting>Hello, {$name}</greeting>
`,
};

/** @type {Kind} */
export const MODULE = {
  noun: "module",
  resource: "modules",
  key: "namespace",
  heading: "Library modules",
  icon: "module",
  template: `module namespace shop = "urn:shop";

declare function shop:with-tax($amount as xs:decimal) as xs:decimal {
  $amount * 1.2
};
`,
};
