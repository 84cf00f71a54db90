// A query as a curl command, and as a program for the Python, Java and C# clients.

import { nodeUrl, pathPrefix, session } from "../shared/api.js";
import { shellQuote } from "../shared/format.js";
import { jsonTokens } from "../shared/json.js";

/** @import { QueryRequest, TypedValue } from "../shared/types.js" */
/** @typedef {QueryRequest & {timeoutS: number}} SnippetRequest */
/** @typedef {Record<string, (text: string) => string>} Literals How a language writes a value of each XQuery type. */

/** A JSON string is also a valid Python, Java and C# literal, once the line separators of Unicode are escaped. @param {string} text */
function quote(text) {
  return JSON.stringify(text).replace(
    /[\u0085\u2028\u2029]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** @param {string} text */
function isTrue(text) {
  return ["true", "1"].includes(text.trim());
}

/** @param {string} text */
function isShortInteger(text) {
  return /^(0|-?[1-9]\d{0,17})$/.test(text);
}

/** @type {Literals} */
const PYTHON_LITERALS = {
  "xs:boolean": (text) => isTrue(text) ? "True" : "False",
  "xs:integer": (text) => isShortInteger(text) ? text : `int(${quote(text)})`,
  "xs:decimal": (text) => `decimal.Decimal(${quote(text)})`,
  "xs:double": (text) => `float(${quote(text)})`,
  "xs:date": (text) => `datetime.date.fromisoformat(${quote(text)})`,
  "xs:dateTime": (text) => `datetime.datetime.fromisoformat(${quote(text)})`,
  "json": (text) => `json.loads(${quote(text)}, parse_float=decimal.Decimal)`,
  "element()": (text) => `xml.etree.ElementTree.XML(${quote(text)})`,
  "document-node()": (text) => `xml.etree.ElementTree.ElementTree(xml.etree.ElementTree.XML(${quote(text)}))`,
};

/** @param {string} text */
function parseInJava(text) {
  return `javax.xml.parsers.DocumentBuilderFactory.newDefaultNSInstance().newDocumentBuilder()
                .parse(new org.xml.sax.InputSource(new java.io.StringReader(${quote(text)})))`;
}

/** The client takes a JSON object as a map. @param {string[]} tokens Consumed from their end. @returns {string} */
function javaJson(tokens) {
  const token = tokens.pop() ?? "null";
  if (token.startsWith('"')) return quote(JSON.parse(token));
  if (/^[-\d]/.test(token)) return `new java.math.BigDecimal(${quote(token)})`;
  if (token !== "{" && token !== "[") return token;
  const members = [];
  while (tokens.length > 0 && !["}", "]"].includes(tokens[tokens.length - 1])) members.push(javaJson(tokens));
  tokens.pop();
  if (token === "[") return `java.util.Arrays.asList(new Object[] {${members.join(", ")}})`;
  // Unlike Map.of, this keeps the order and allows null.
  const puts = members.map((member, index) => index % 2 === 0 ? ` put(${member},` : ` ${member});`);
  return `new java.util.LinkedHashMap<String, Object>() {{${puts.join("")} }}`;
}

/** @param {string} text */
function jsonInJava(text) {
  try {
    JSON.parse(text);
  } catch {
    return `/* not valid JSON */ ${quote(text)}`;
  }
  const literal = javaJson(jsonTokens(text).filter((token) => token !== "," && token !== ":").reverse());
  return text.trimStart().startsWith("[") ? `/* arrives as a sequence, not as an array */ ${literal}` : literal;
}

/** @type {Literals} */
const JAVA_LITERALS = {
  "xs:boolean": (text) => String(isTrue(text)),
  "xs:integer": (text) => isShortInteger(text) ? `${text}L` : `new java.math.BigInteger(${quote(text)})`,
  "xs:decimal": (text) => `new java.math.BigDecimal(${quote(text)})`,
  "xs:double": (text) => `Double.valueOf(${quote(text.replace("INF", "Infinity"))})`,
  "xs:date": (text) => `java.time.LocalDate.parse(${quote(text)})`,
  "xs:dateTime": (text) =>
    `java.time.${/(Z|[+-]\d\d:\d\d)$/.test(text) ? "Offset" : "Local"}DateTime.parse(${quote(text)})`,
  "json": jsonInJava,
  "element()": (text) => `${parseInJava(text)}.getDocumentElement()`,
  "document-node()": parseInJava,
};

/** @type {Literals} */
const CSHARP_LITERALS = {
  "xs:boolean": (text) => String(isTrue(text)),
  "xs:integer": (text) => isShortInteger(text) ? text : `System.Numerics.BigInteger.Parse(${quote(text)})`,
  "xs:decimal": (text) => `System.Xml.XmlConvert.ToDecimal(${quote(text)})`,
  "xs:double": (text) => `System.Xml.XmlConvert.ToDouble(${quote(text)})`,
  "xs:date": (text) => `DateOnly.ParseExact(${quote(text)}, "O")`,
  "xs:dateTime": (text) => `DateTime.Parse(${quote(text)}, null, System.Globalization.DateTimeStyles.RoundtripKind)`,
  "json": (text) => `System.Text.Json.Nodes.JsonNode.Parse(${quote(text)})`,
  "element()": (text) => `System.Xml.Linq.XElement.Parse(${quote(text)})`,
  "document-node()": (text) => `System.Xml.Linq.XDocument.Parse(${quote(text)})`,
};

/**
 * Each variable as a quoted name and a literal.
 * @param {QueryRequest} request @param {Literals} literals @param {(items: string[]) => string} sequence
 */
function variableLiterals({ variables = {} }, literals, sequence) {
  const literal = (/** @type {TypedValue} */ { type, value }) => (literals[type] ?? quote)(value);
  return Object.entries(variables).map((
    [name, value],
  ) => [quote(name), Array.isArray(value) ? sequence(value.map(literal)) : literal(value)]);
}

/** Credentials appear as placeholders, because snippets end up in files and chats. */
function connectionString() {
  const address = `${location.hostname}:${location.port || (location.protocol === "https:" ? 443 : 80)}`;
  const settings = [`Host=${pathPrefix() ? nodeUrl("") : address}`];
  if (location.protocol === "https:") settings.push("TlsCa=ca.crt");
  if (session.authorization) settings.push("Username=USER", "Password=PASSWORD");
  return settings.join(";");
}

/** @param {SnippetRequest} request @param {boolean} isUpdating */
function curl({ query, variables, container, consistency, jsonNodes, timeoutS }, isUpdating) {
  const url = new URL(nodeUrl(isUpdating ? "/v1/update" : "/v1/query"));
  if (container) url.searchParams.set("container", container);
  if (consistency && !isUpdating) url.searchParams.set("consistency", consistency);
  if (timeoutS) url.searchParams.set("timeout", `${timeoutS}s`);
  if (jsonNodes && !isUpdating) url.searchParams.set("jsonNodes", "true");
  url.searchParams.set("method", "auto");
  return [
    `curl ${shellQuote(url.href)}`,
    location.protocol === "https:" && "--cacert ca.crt",
    session.authorization && (session.hasToken ? '-H "Authorization: Bearer $TOKEN"' : "--user USER"),
    `-H 'Content-Type: application/${variables ? "json" : "xquery"}'`,
    variables && "-H 'Accept: text/plain'",
    `--data-raw ${shellQuote(variables ? JSON.stringify({ query, variables }, null, 2) : query)}`,
  ].filter(Boolean).join(" \\\n  ");
}

/** @param {SnippetRequest} request @param {boolean} isUpdating */
function python(request, isUpdating) {
  const { query, container, consistency, jsonNodes, timeoutS } = request;
  const variables = variableLiterals(
    request,
    PYTHON_LITERALS,
    (items) => `(${items.join(", ")}${items.length === 1 ? "," : ""})`,
  );
  const dictionary = variables.map(([name, value]) => `${name}: ${value}`).join(", ");
  const modules = ["datetime", "decimal", "json", "xml.etree.ElementTree"].filter((module) =>
    dictionary.includes(`${module}.`)
  );
  const call = [
    "query",
    dictionary && `{${dictionary}}`,
    container && `container=${quote(container)}`,
    consistency && !isUpdating && `consistency=${quote(consistency)}`,
    timeoutS && `timeout=${timeoutS}`,
    jsonNodes && !isUpdating && "json_nodes=True",
  ]
    .filter(Boolean).join(", ");
  return [
    ...[...modules, "phoenixmldb"].map((module) => `import ${module}`),
    "",
    `query = """\n${query.replaceAll("\\", "\\\\").replaceAll('"""', '\\"\\"\\"')}\n"""`,
    "",
    `with phoenixmldb.Client(${quote(connectionString())}) as db:`,
    isUpdating ? `    db.update(${call})` : `    for text in db.query(${call}).texts():\n        print(text)`,
  ].join("\n");
}

/** @param {SnippetRequest} request @param {boolean} isUpdating */
function java(request, isUpdating) {
  const { query, container, consistency, jsonNodes, timeoutS } = request;
  const variables = variableLiterals(request, JAVA_LITERALS, (items) => `java.util.List.of(${items.join(", ")})`);
  const options = [
    ...variables.map(([name, value]) => `bind(${name}, ${value})`),
    container && `container(${quote(container)})`,
    consistency && !isUpdating && `read(ReadOptions.${consistency === "stale" ? "stale" : "strong"}())`,
    timeoutS && `timeout(java.time.Duration.ofSeconds(${timeoutS}))`,
    jsonNodes && !isUpdating && "jsonNodes()",
  ].filter(Boolean);
  // A text block drops the whitespace at the end of its lines.
  const block = query.replaceAll("\\", "\\\\").replaceAll('"""', '\\"\\"\\"').replace(/ (?=\n|$)/g, "\\s")
    .replace(/\t(?=\n|$)/g, "\\t");
  return [
    "import io.phoenixmldb.client.*;",
    "",
    "public class Main {",
    "    public static void main(String[] args) throws Exception {",
    '        Query query = Query.of("""',
    ...[...block.split("\n"), '""")'].map((line) => `            ${line}`),
  ].join("\n") + [
    options.map((option) => `\n            .${option}`).join("") + ";",
    `        try (var db = PhoenixmlClient.create(${quote(connectionString())})) {`,
    isUpdating ? "            db.update(query);" : "            db.query(query).forEach(System.out::println);",
    "        }",
    "    }",
    "}",
  ].join("\n");
}

/** @param {SnippetRequest} request @param {boolean} isUpdating */
function csharp(request, isUpdating) {
  const { query, container, consistency, jsonNodes, timeoutS } = request;
  const variables = variableLiterals(request, CSHARP_LITERALS, (items) => `new object[] { ${items.join(", ")} }`);
  const options = [
    variables.length > 0 && `Parameters = { ${variables.map(([name, value]) => `[${name}] = ${value}`).join(", ")} }`,
    container && `DefaultContainer = ${quote(container)}`,
    consistency && !isUpdating && `Consistency = ReadConsistency.${consistency === "stale" ? "Stale" : "Strong"}`,
    timeoutS && `Timeout = TimeSpan.FromSeconds(${timeoutS})`,
    jsonNodes && !isUpdating && "JsonNodes = true",
  ].filter(Boolean);
  // The delimiter of a raw string is longer than any run of quotes in it.
  const delimiter = (query.match(/"{3,}/g) ?? []).reduce(
    (longest, run) => run.length < longest.length ? longest : `${run}"`,
    '"""',
  );
  const call = options.length > 0 ? "query, options" : "query";
  return [
    "using PhoenixmlDb.Cluster;",
    "",
    `var query = ${delimiter}\n${query}\n${delimiter};`,
    ...options.length > 0 ? [`var options = new QueryOptions { ${options.join(", ")} };`] : [],
    "",
    `await using var client = new PhoenixmlClusterClient(${quote(connectionString())});`,
    isUpdating
      ? `await client.ExecuteAsync(${call});`
      : `foreach (var item in await client.QueryAsync(${call}))\n    Console.WriteLine(item);`,
  ].join("\n");
}

/** @type {Record<string, (request: SnippetRequest, isUpdating: boolean) => string>} */
export const SNIPPETS = { "curl": curl, "Python": python, "Java": java, "C#": csharp };
