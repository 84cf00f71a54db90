// The summary tiles, problems, nodes and events of a status report.

import { toneOf } from "../shared/cluster-status.js";
import { h, svg } from "../shared/dom.js";
import { abbreviate, capitalize, duration, number, plural, size, time } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { LISTED_ENTRIES_MAX } from "../shared/limits.js";
import { badge, notice } from "../shared/widgets.js";

/** @import { Children } from "../shared/dom.js" */
/** @import { Cluster, ClusterNode } from "../shared/types.js" */

/** One minute of reports. */
export const SPARKLINE_POINTS = 60;
const EVENTS_SHOWN = 50;

/** @template T @param {T[]} entries @param {(entry: T) => number} value */
function sum(entries, value) {
  return entries.reduce((total, entry) => total + value(entry), 0);
}

/** The figures of a node that is down are those of its last heartbeat. @param {ClusterNode} node */
function currentLoad(node) {
  return node.state === "down" ? null : node.load;
}

/** @param {Cluster} cluster */
export function requestRate(cluster) {
  return sum(cluster.nodes.map(currentLoad), (load) => load ? load.readsPerS + load.writesPerS + load.queriesPerS : 0);
}

/** @param {number[]} rates */
function sparkline(rates) {
  const peak = Math.max(...rates, 1);
  const points = rates.map((rate, index) =>
    `${SPARKLINE_POINTS - rates.length + index},${(19 - 18 * rate / peak).toFixed(1)}`
  );
  const frame = {
    class: "sparkline",
    viewBox: `0 0 ${SPARKLINE_POINTS - 1} 20`,
    preserveAspectRatio: "none",
    "aria-hidden": true,
  };
  return svg(
    "svg",
    frame,
    svg("path", { d: `M0 19H${SPARKLINE_POINTS}` }),
    svg("polyline", { points: points.join(" ") }),
  );
}

/** @param {Cluster} cluster @param {number[]} rates */
export function tiles(cluster, rates) {
  const { nodes, shards } = cluster;
  const tile = (/** @type {string} */ label, /** @type {Children} */ value, /** @type {Children} */ detail) =>
    h("div", "card tile", h("h3", "", label), h("strong", "", value), h("div", "muted", detail));
  const replication = cluster.settings ? `Replication factor ${cluster.settings.replicationFactor}` : "";
  return [
    tile(
      "Health",
      h("span", `toned ${toneOf(cluster.health)}`, capitalize(cluster.health)),
      `As seen by ${cluster.viewFrom}`,
    ),
    tile("Healthy nodes", `${nodes.filter(({ state }) => state === "healthy").length} of ${nodes.length}`, replication),
    tile("Shards", number(shards.length), capitalize(cluster.shardsState)),
    tile("Documents", number(sum(shards, (shard) => shard.documents)), size(sum(shards, (shard) => shard.bytes))),
    tile("Requests per second", number(requestRate(cluster)), sparkline(rates)),
  ];
}

/** The critical ones come first. @param {Cluster} cluster @param {boolean} showsAll */
export function problems(cluster, showsAll) {
  const isCritical = (/** @type {{severity: string}} */ { severity }) => Number(severity === "critical");
  const all = (cluster.attention ?? []).toSorted((a, b) => isCritical(b) - isCritical(a));
  const toggle = showsAll ? "Show fewer problems" : `Show all ${plural(all.length, "problem")}`;
  const explanation = "Shards without a majority reject writes and strong reads. This view may be out of date.";
  return [
    !cluster.quorum &&
    notice("bad", `${cluster.viewFrom} cannot reach a majority of the cluster`, h("p", "", explanation)),
    ...all.slice(0, showsAll ? undefined : LISTED_ENTRIES_MAX).map(({ severity, what, next }) =>
      notice(severity === "critical" ? "bad" : "warn", what, h("p", "", `Next: ${next}`))
    ),
    all.length > LISTED_ENTRIES_MAX &&
    h("div", "", h("button", { type: "button", class: "button", "data-toggle": "problems" }, toggle)),
  ];
}

/** @param {ClusterNode} node */
export function nodeFigures(node) {
  const load = currentLoad(node);
  return {
    writeP99: load?.writesPerS ? duration(load.writeP99Ms) : undefined,
    cpu: load && `${Math.round(load.cpuPercent)}%`,
    memory: load && size(load.memoryBytes),
    disk: load?.diskTotalBytes ? `${Math.round(100 * load.diskUsedBytes / load.diskTotalBytes)}%` : undefined,
  };
}

/** @param {ClusterNode} node */
export function nodeRemark(node) {
  return node.state === "healthy"
    ? `Version ${node.version} · up ${duration(node.uptimeS * 1000)}`
    : capitalize([node.reason, node.cause].filter(Boolean).join("; "));
}

/** @param {ClusterNode} node @param {Cluster} cluster */
export function nodeCard(node, cluster) {
  const { writeP99, cpu, memory, disk } = nodeFigures(node);
  const figure = (/** @type {string} */ label, /** @type {Children} */ value) =>
    h("div", "", h("dt", "", label), h("dd", "", value ?? "–"));
  const facts = [
    node.clientAddress,
    !node.data && "controller",
    cluster.quorum && node.controlRole === "leader" && "control leader",
    node.zone && `zone ${node.zone}`,
  ];
  return h(
    "article",
    { class: `card node ${toneOf(node.state)}`, "aria-label": node.name },
    h("header", "row", icon("server"), h("h3", "grow", node.name), badge(node.state, toneOf(node.state))),
    h("p", "muted", facts.filter(Boolean).join(" · ")),
    h(
      "dl",
      "",
      node.data && [
        figure("Leaders", node.shardLeaders),
        figure("Replicas", node.shardCopies),
        figure("Write p99", writeP99),
      ],
      figure("CPU", cpu),
      figure("Memory", memory),
      figure("Disk", disk),
    ),
    h("p", "muted", nodeRemark(node)),
  );
}

/** @param {Cluster} cluster */
export function events(cluster) {
  const newest = cluster.events.toSorted((a, b) => b.id - a.id).slice(0, EVENTS_SHOWN);
  if (newest.length === 0) return h("p", "padded muted", "No events yet.");
  return newest.map(({ level, timeMs, subject, text }) =>
    h(
      "div",
      `event ${level === "error" ? "bad" : level === "warn" ? "warn" : "neutral"}`,
      icon(level === "info" ? "info" : "alert"),
      h("span", "grow", h("strong", "", subject), " ", text),
      h("time", "muted", time(timeMs)),
    )
  );
}

/** Who is served without credentials. @param {Cluster} cluster */
export function trustedHosts({ security, securityDetails: details }) {
  if (!details) return h("p", "muted", "Unknown.");
  if (security?.includes("login;")) return h("p", "muted", "None. Every client must sign in.");
  const until = details.adoptingHosts
    ? "the first document is stored"
    : !details.hostsEnforced && "the upgrade is finalized";
  return [
    h("p", "", ["Loopback", "members", ...abbreviate(details.trustedHosts ?? [])].join(", ")),
    until && h("p", "", `Any private host is also served until ${until}.`),
    h(
      "p",
      "muted",
      "These hosts need no credentials. To add one, run on a node: ",
      h("code", "", "phoenixmldb-cluster allow ADDRESS"),
    ),
  ];
}

/** Replication to or from another cluster. @param {Cluster} cluster */
export function standby({ standby: view }) {
  if (!view) return undefined;
  const other = `cluster ${view.otherCluster} at ${view.otherAddress}`;
  const title = view.role === "standby"
    ? `Read-only standby. The primary is ${other}`
    : view.state === "deposed"
    ? `Former primary, replaced by ${other}`
    : `Primary. The standby is ${other}`;
  const lag = typeof view.lagMs === "number" ? `, ${duration(view.lagMs)} behind` : "";
  const needsOperator = ["stopped", "diverged", "deposed"].includes(view.state);
  return notice(
    needsOperator || view.reason ? "warn" : "info",
    title,
    h("p", "", `Replication: ${view.state}${lag}`),
    view.reason && h("p", "", capitalize(view.reason)),
  );
}

/** @param {Cluster} cluster */
export function moves(cluster) {
  if (cluster.moves.length === 0) return undefined;
  const move = (/** @type {Cluster["moves"][number]} */ { shard, from, to, percent }) =>
    `Shard ${shard}: ${[from && `from ${from}`, to && `to ${to}`].filter(Boolean).join(" ")}, ${Math.round(percent)}%`;
  const lines = abbreviate(cluster.moves.map(move));
  return notice(
    "info",
    `Moving ${plural(cluster.moves.length, "replica")}`,
    lines.map((line) => h("p", "", capitalize(line))),
  );
}

/** @param {Cluster} cluster */
export function split(cluster) {
  const operation = cluster.operations?.find(({ kind }) => kind === "split");
  if (!operation) return undefined;
  const { done, all, waitsFor, estimatedMs, steps } = operation;
  const lines = steps.filter(({ to }) => to).map(({ group, to, percent }) => `${group} into ${to}, ${percent}%`);
  const outlook = waitsFor || (estimatedMs ? `about ${duration(estimatedMs)} left` : "");
  return notice(
    "info",
    `Splitting: ${done} of ${plural(all, "shard")} added`,
    [...abbreviate(lines), outlook].filter(Boolean).map((line) => h("p", "", capitalize(line))),
  );
}
