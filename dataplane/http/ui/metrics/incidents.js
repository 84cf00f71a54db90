// The periods in which something was wrong, as the samples of the metrics history show them.

import { toneOf } from "../shared/cluster-status.js";
import { h } from "../shared/dom.js";
import { duration, plural, time, visible } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { INCIDENTS_MAX } from "../shared/limits.js";

/** @import { MetricsHistory, MetricsSample } from "../shared/types.js" */
/** @import { Tone } from "../shared/widgets.js" */
/** @typedef {{text: string, tone: Tone}} Finding */
/** @typedef {Finding & {startMs: number, endMs: number}} Incident */

/** @param {MetricsSample} sample @param {string} node @returns {Finding[]} */
function findings({ cluster }, node) {
  if (!cluster) return [{ text: `${node} could not reach the control leader`, tone: "warn" }];
  const found = cluster.unhealthyNodes.map(({ name, state }) => ({
    text: `${name} was ${state === "maintenance" ? "in " : ""}${state}`,
    tone: toneOf(state),
  }));
  if (cluster.nodes - cluster.healthyNodes > found.length) {
    found.push({ text: "Further nodes were unhealthy", tone: "warn" });
  }
  if (cluster.unavailableShards > 0) found.push({ text: "Shards were unavailable", tone: "bad" });
  return found;
}

/** Oldest first. @param {MetricsHistory} history */
export function findIncidents({ node, intervalMs, samples }) {
  /** @type {Incident[]} */
  const incidents = [];
  /** @type {Map<string, Incident>} */
  let open = new Map();
  // A node can take its first sample before it has found the control leader.
  for (const sample of samples.slice(samples[0]?.cluster ? 0 : 1)) {
    const current = findings(sample, node).map((finding) => {
      const incident = open.get(finding.text) ?? { ...finding, startMs: sample.timeMs - intervalMs, endMs: 0 };
      if (!open.has(finding.text)) incidents.push(incident);
      incident.endMs = sample.timeMs;
      return /** @type {const} */ ([finding.text, incident]);
    });
    open = new Map(current);
  }
  return incidents;
}

/** @param {import("./chart.js").Period} period */
export function incidentList({ incidents, endMs: nowMs }) {
  if (incidents.length === 0) {
    return h("div", "event good", icon("check"), "No incidents in this period.");
  }
  const rows = incidents.slice(-INCIDENTS_MAX).reverse().map(({ text, tone, startMs, endMs }) =>
    h(
      "div",
      `event ${tone}`,
      icon(tone === "info" ? "info" : "alert"),
      h("span", "grow", h("strong", "", visible(text)), ` for about ${duration(endMs - startMs)}`),
      h("time", "muted", `${time(startMs)} – ${endMs === nowMs ? "now" : time(endMs)}`),
    )
  );
  const omitted = incidents.length - rows.length;
  return [...rows, omitted > 0 && h("p", "padded muted", `${plural(omitted, "earlier incident")} omitted.`)];
}
