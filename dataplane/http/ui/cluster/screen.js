// The Cluster screen: a live view of nodes, shards, events and running queries.

import { clusterStatus } from "../shared/cluster-status.js";
import { h, patch } from "../shared/dom.js";
import { time } from "../shared/format.js";
import { DRAWN_NODES_MAX, DRAWN_SHARDS_MAX, LISTED_ENTRIES_MAX } from "../shared/limits.js";
import { card, errorNotice, loading, notice } from "../shared/widgets.js";
import {
  events,
  moves,
  nodeCard,
  problems,
  requestRate,
  SPARKLINE_POINTS,
  split,
  standby,
  tiles,
  trustedHosts,
} from "./overview.js";
import { RunningQueries } from "./running-queries.js";
import { legend, shardMap } from "./shard-map.js";
import { NodeTable, ShardTable } from "./tables.js";

/** @import { Cluster } from "../shared/types.js" */

/** The page can only connect to the node that served it, so it links to the others. @param {Cluster} cluster */
function lostNodeNotice(cluster) {
  const others = cluster.nodes.filter((node) => node.data && node.state !== "down" && node.name !== cluster.viewFrom);
  const links = others.slice(0, LISTED_ENTRIES_MAX).map((node) =>
    h("a", { class: "button", href: `${location.protocol}//${node.clientAddress}/ui/#cluster` }, `Open on ${node.name}`)
  );
  return notice(
    "bad",
    `${location.host} is not responding`,
    h(
      "p",
      "",
      `This is the state as of ${time(clusterStatus.receivedMs)}. The console reconnects when the node returns.`,
    ),
    links.length > 0 && h("div", "row", links),
  );
}

export class ClusterScreen {
  /** @type {number[]} */
  #rates = [];
  #queries = new RunningQueries();
  #showsAllProblems = false;
  #notices = h("div", { class: "stack", onclick: (/** @type {MouseEvent} */ event) => this.#toggle(event) }, loading());
  #tiles = h("div", "tiles");
  #nodes = h("section", { class: "nodes", "aria-label": "Nodes" });
  #shards = h("div", { class: "table-scroll padded", tabindex: 0 });
  #shardMap = card("Shard map", legend(), this.#shards);
  #nodeTable = new NodeTable();
  #shardTable = new ShardTable();
  #events = h("div", { class: "feed", tabindex: 0 });
  #trustedHosts = h("div", "stack padded");
  #report = h(
    "div",
    { class: "stack loose", hidden: true },
    this.#tiles,
    this.#nodes,
    this.#nodeTable.element,
    this.#shardMap,
    this.#shardTable.element,
    h(
      "div",
      "columns",
      card("Events", undefined, this.#events),
      card("Running queries", undefined, this.#queries.element),
    ),
    card("Trusted hosts", undefined, this.#trustedHosts),
  );
  element = h("div", "page stack loose", this.#notices, this.#report);
  #listener = () => this.#render();

  show() {
    this.#rates = [];
    clusterStatus.addEventListener("change", this.#listener);
    clusterStatus.setLive(true);
  }

  hide() {
    clusterStatus.removeEventListener("change", this.#listener);
    clusterStatus.setLive(false);
  }

  #render() {
    const { cluster, error, isDenied } = clusterStatus;
    this.#report.hidden = !cluster || isDenied;
    this.#report.classList.toggle("outdated", Boolean(error));
    if (error) {
      patch(this.#notices, cluster && error.code === "UNREACHABLE" ? lostNodeNotice(cluster) : errorNotice(error));
    }
    // The last report is drawn during a failure too, because it may have arrived while another screen was open.
    if (!cluster) return;
    if (!error || this.#rates.length === 0) {
      this.#rates = [...this.#rates, requestRate(cluster)].slice(-SPARKLINE_POINTS);
    }
    patch(this.#tiles, tiles(cluster, this.#rates));
    this.#renderNodes(cluster);
    this.#renderShards(cluster);
    patch(this.#events, events(cluster));
    patch(this.#trustedHosts, trustedHosts(cluster));
    if (error) return;
    this.#renderNotices(cluster);
    this.#queries.refresh();
  }

  /** @param {Cluster} cluster */
  #renderNodes(cluster) {
    const isDrawn = cluster.nodes.length <= DRAWN_NODES_MAX;
    this.#nodes.hidden = !isDrawn;
    this.#nodeTable.element.hidden = isDrawn;
    const drawn = isDrawn ? cluster.nodes.toSorted((a, b) => Number(b.data) - Number(a.data)) : [];
    patch(this.#nodes, drawn.map((node) => nodeCard(node, cluster)));
    if (!isDrawn) this.#nodeTable.show(cluster);
  }

  /** @param {Cluster} cluster */
  #renderShards(cluster) {
    const isDrawn = cluster.nodes.length <= DRAWN_NODES_MAX && cluster.shards.length <= DRAWN_SHARDS_MAX;
    this.#shardMap.hidden = !isDrawn;
    this.#shardTable.element.hidden = isDrawn;
    patch(this.#shards, isDrawn && shardMap(cluster));
    if (!isDrawn) this.#shardTable.show(cluster);
  }

  /** @param {Cluster} cluster */
  #renderNotices(cluster) {
    patch(this.#notices, standby(cluster), problems(cluster, this.#showsAllProblems), moves(cluster), split(cluster));
  }

  /** @param {MouseEvent} event */
  #toggle(event) {
    if (!clusterStatus.cluster || !/** @type {Element} */ (event.target).closest("[data-toggle]")) return;
    this.#showsAllProblems = !this.#showsAllProblems;
    this.#renderNotices(clusterStatus.cluster);
    /** @type {HTMLElement | null} */ (this.#notices.querySelector("[data-toggle]"))?.focus({ preventScroll: true });
  }
}
