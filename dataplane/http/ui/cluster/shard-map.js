// Which node holds and leads which shard.

import { toneOf } from "../shared/cluster-status.js";
import { h } from "../shared/dom.js";
import { number, plural, size } from "../shared/format.js";
import { icon } from "../shared/icons.js";

/** @import { Cluster, ClusterNode, Replica, Shard } from "../shared/types.js" */

/**
 * States differ in their symbol too, not only in their color.
 * @type {Record<string, import("../shared/icons.js").IconName | undefined>}
 */
const SYMBOLS = {
  leader: "star",
  follower: undefined,
  learner: "plus",
  lagging: "history",
  unknown: "question",
  down: "close",
};

/** @param {string} kind @param {string} label */
function marker(kind, label) {
  const symbol = SYMBOLS[kind];
  return h(
    "span",
    { class: `replica ${kind}`, role: "img", "aria-label": label, title: label },
    symbol && icon(symbol),
  );
}

/** @param {Shard} shard @param {Replica} replica @param {ClusterNode | undefined} node */
export function kindOf(shard, replica, node) {
  if (node?.state === "down" || replica.state === "down") return "down";
  // The last known leader of a shard without a quorum leads nothing.
  if (shard.leader === replica.node && shard.state !== "unavailable") return "leader";
  if (replica.role === "learner") return "learner";
  return replica.state === "healthy" ? "follower" : replica.state === "lagging" ? "lagging" : "unknown";
}

/** @param {Shard} shard @param {ClusterNode} node */
function cell(shard, node) {
  const replica = shard.replicas.find((replica) => replica.node === node.name);
  if (!replica) return h("td", "", h("span", "replica absent"));
  const kind = kindOf(shard, replica, node);
  const lag = kind === "lagging" ? `, ${number(replica.lagEntries)} log entries behind` : "";
  return h("td", "", marker(kind, `Shard ${shard.id} on ${node.name}: ${kind}${lag}`));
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
      nodes.filter(({ data }) => data).map((node) =>
        h("tr", "", h("th", { scope: "row" }, node.name), shards.map((shard) => cell(shard, node)))
      ),
    ),
    h("tfoot", "", h("tr", "", h("th", { scope: "row" }, "Documents"), shards.map(documents))),
  );
}

export function legend() {
  return h(
    "div",
    { class: "legend", "aria-hidden": true },
    Object.keys(SYMBOLS).map((kind) => h("span", "", marker(kind, ""), kind)),
  );
}
