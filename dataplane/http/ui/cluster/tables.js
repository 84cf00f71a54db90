// The nodes and shards of a large cluster: counts by state, then a table with the problems first.

import { toneOf } from "../shared/cluster-status.js";
import { h } from "../shared/dom.js";
import { abbreviate, number, size } from "../shared/format.js";
import { badge, numeric, secondary } from "../shared/widgets.js";
import { LiveTable } from "./live-table.js";
import { nodeFigures, nodeRemark } from "./overview.js";
import { kindOf } from "./shard-map.js";

/** @import { Cluster, ClusterNode, Shard } from "../shared/types.js" */

const TONES_BY_URGENCY = ["bad", "warn", "info", "good"];

/** Keeps the order of entries that are equally urgent. @template {{state: string}} T @param {T[]} entries */
function problemsFirst(entries) {
  const byTone = Map.groupBy(entries, ({ state }) => /** @type {string} */ (toneOf(state)));
  return TONES_BY_URGENCY.flatMap((tone) => byTone.get(tone) ?? []);
}

/** @param {{state: string}[]} entries */
function countsByState(entries) {
  const groups = [...Map.groupBy(entries, ({ state }) => state)];
  return groups.map(([state, members]) => badge(`${number(members.length)} ${state}`, toneOf(state)));
}

/** @param {ClusterNode[]} nodes */
function affectedZones(nodes) {
  const zones = [...Map.groupBy(nodes, ({ zone }) => zone)].flatMap(([zone, members]) => {
    const healthy = members.filter(({ state }) => state === "healthy").length;
    return zone && healthy < members.length ? [`Zone ${zone}: ${healthy} of ${members.length} healthy`] : [];
  });
  return h("small", "muted", abbreviate(zones).join(" · "));
}

export class NodeTable extends LiveTable {
  constructor() {
    const figures = ["Leaders", "Replicas", "Write p99", "CPU", "Memory", "Disk"].map(numeric);
    super("Nodes", "Filter by node, zone or state", ["Node", "State", "Zone", ...figures, secondary("Details")]);
  }

  /** @param {Cluster} cluster */
  show(cluster) {
    const byName = new Intl.Collator("en", { numeric: true });
    const nodes = problemsFirst(cluster.nodes.toSorted((a, b) => byName.compare(a.name, b.name)));
    const cells = (/** @type {ClusterNode} */ node) => {
      const { writeP99, cpu, memory, disk } = nodeFigures(node);
      const leads = cluster.quorum && node.controlRole === "leader";
      const details = [!node.data && "Controller", leads && "Control leader", nodeRemark(node)];
      const shards = node.data ? [node.shardLeaders, node.shardCopies] : ["–", "–"];
      return [
        h("strong", { title: node.clientAddress }, node.name),
        badge(node.state, toneOf(node.state)),
        ...[node.zone || undefined, ...shards, writeP99, cpu, memory, disk].map((value) => value ?? "–"),
        h("span", "muted", details.filter(Boolean).join(" · ")),
      ];
    };
    this.update(
      [...countsByState(nodes), affectedZones(nodes)],
      nodes.map((node) => ({
        terms: () => [node.name, node.zone, node.state, node.clientAddress],
        cells: () => cells(node),
      })),
    );
  }
}

export class ShardTable extends LiveTable {
  constructor() {
    const figures = ["Documents", "Size", "Requests per second"].map(numeric);
    super("Shards", "Filter by shard, node or state", ["Shard", "State", "Replicas", ...figures]);
  }

  /** @param {Cluster} cluster */
  show(cluster) {
    const nodes = new Map(cluster.nodes.map((node) => [node.name, node]));
    const shards = problemsFirst(cluster.shards.toSorted((a, b) => a.id - b.id));
    const replicas = (/** @type {Shard} */ shard) =>
      shard.replicas.map((replica) => {
        const kind = kindOf(shard, replica, nodes.get(replica.node));
        if (kind === "follower") return badge(replica.node);
        return badge(
          `${replica.node}: ${kind}`,
          kind === "leader" ? "good" : kind === "learner" ? "info" : toneOf(kind),
        );
      });
    this.update(
      countsByState(shards),
      shards.map((shard) => ({
        terms: () => [String(shard.id), shard.state, ...shard.replicas.map(({ node }) => node)],
        cells: () => [
          h("strong", "", shard.id),
          badge(shard.state, toneOf(shard.state)),
          h("div", "row tight wrapping", replicas(shard)),
          number(shard.documents),
          size(shard.bytes),
          number(shard.requestsPerS),
        ],
      })),
    );
  }
}
