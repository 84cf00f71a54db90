// Which node holds and leads which shard.

import { toneOf } from "../shared/cluster-status.js";
import { h } from "../shared/dom.js";
import { number, plural, size } from "../shared/format.js";
import { icon } from "../shared/icons.js";

/** @import { Cluster, Shard } from "../shared/types.js" */

/** Each state differs in its symbol too, not only in its color. @param {string} kind @param {string} label */
function marker(kind, label) {
  const symbol = kind === "leader"
    ? icon("star")
    : kind === "down"
    ? icon("close")
    : kind === "lagging"
    ? icon("history")
    : kind === "learner" && icon("plus");
  return h("span", { class: `replica ${kind}`, role: "img", "aria-label": label, title: label }, symbol);
}

/** @param {Shard} shard @param {string} node */
function cell(shard, node) {
  const replica = shard.replicas.find((replica) => replica.node === node);
  if (!replica) return h("td", "", h("span", "replica absent"));
  const isBehind = replica.state !== "healthy";
  const kind = replica.state === "down"
    ? "down"
    : shard.leader === node
    ? "leader"
    : replica.role === "learner"
    ? "learner"
    : isBehind
    ? "lagging"
    : "follower";
  const lag = replica.state === "lagging" ? `, ${number(replica.lagEntries)} log entries behind` : "";
  return h("td", "", marker(kind, `Shard ${shard.id} on ${node}: ${kind === "lagging" ? replica.state : kind}${lag}`));
}

/** @param {Cluster} cluster */
export function shardMap({ nodes, shards }) {
  const heading = (/** @type {Shard} */ shard) => {
    const title = `Shard ${shard.id}: ${shard.state}, ${plural(shard.documents, "document")}, ${
      size(shard.bytes)
    }, term ${shard.term}`;
    return h("th", { scope: "col", title, class: shard.state !== "ok" && `toned ${toneOf(shard.state)}` }, shard.id);
  };
  const documents = (/** @type {Shard} */ shard) =>
    h("td", "", shard.documents.toLocaleString("en-US", { notation: "compact" }));
  return h(
    "table",
    "shard-map",
    h("thead", "", h("tr", "", h("th", { scope: "row" }, "Shard"), shards.map(heading))),
    h(
      "tbody",
      "",
      nodes.filter(({ data }) => data).map(({ name }) =>
        h("tr", "", h("th", { scope: "row" }, name), shards.map((shard) => cell(shard, name)))
      ),
    ),
    h("tfoot", "", h("tr", "", h("th", { scope: "row" }, "Documents"), shards.map(documents))),
  );
}

export function legend() {
  return h(
    "div",
    { class: "legend", "aria-hidden": true },
    ["leader", "follower", "learner", "lagging", "down"].map((kind) => h("span", "", marker(kind, ""), kind)),
  );
}
