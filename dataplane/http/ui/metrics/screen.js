// The Metrics screen: charts of the last hour, from the history that the node has recorded.

import { requestJson } from "../shared/api.js";
import { clusterStatus } from "../shared/cluster-status.js";
import { h, patch } from "../shared/dom.js";
import { duration, number, time, visible } from "../shared/format.js";
import { Poller } from "../shared/poller.js";
import { card, emptyState, errorNotice, loading, TabList } from "../shared/widgets.js";
import { chartCard } from "./chart.js";
import { findIncidents, incidentList } from "./incidents.js";

/** @import { MetricsHistory, MetricsSample } from "../shared/types.js" */
/** @import { Chart, Period } from "./chart.js" */

/** @type {Record<string, number>} */
const RANGES_MS = { "1 hour": 3_600_000, "15 minutes": 900_000, "5 minutes": 300_000 };
/** The axis of a node that has just started still has a label. */
const RANGE_MS_MIN = 60_000;

/** A node reports a latency of 0 for an interval without requests. @param {number} us */
const latencyMs = (us) => us / 1000 || undefined;

/** @param {string} node @returns {Chart[]} */
function charts(node) {
  return [{
    title: "Requests per second",
    format: number,
    summary: "highest",
    series: [
      { label: "Reads", tone: "info", value: ({ cluster }) => cluster?.readsPerS },
      { label: "Writes", tone: "accent", value: ({ cluster }) => cluster?.writesPerS },
      { label: "Queries", tone: "violet", value: ({ cluster }) => cluster?.queriesPerS },
    ],
  }, {
    title: "Latency, slowest node",
    format: duration,
    summary: "highest",
    series: [
      { label: "Read p99", tone: "info", value: ({ cluster }) => cluster?.readP99Ms || undefined },
      { label: "Write p99", tone: "accent", value: ({ cluster }) => cluster?.writeP99Ms || undefined },
    ],
  }, {
    title: "Healthy nodes",
    format: number,
    summary: "lowest",
    series: [{ label: "Nodes", tone: "good", value: ({ cluster }) => cluster?.healthyNodes }],
  }, {
    title: "Leader changes",
    format: number,
    summary: "total",
    series: [{ label: "Shards", tone: "warn", value: ({ cluster }) => cluster?.leaderChanges }],
  }, {
    title: `Errors on ${node}`,
    format: number,
    summary: "total",
    series: [
      { label: "Server errors", tone: "bad", value: ({ local }) => local.serverErrors },
      { label: "Client errors", tone: "neutral", value: ({ local }) => local.clientErrors },
    ],
  }, {
    title: `Latency on ${node}`,
    format: duration,
    summary: "highest",
    series: [
      { label: "Median", tone: "good", value: ({ local }) => latencyMs(local.p50Us) },
      { label: "p99", tone: "violet", value: ({ local }) => latencyMs(local.p99Us) },
      { label: "Maximum", tone: "neutral", value: ({ local }) => latencyMs(local.maxUs) },
    ],
  }];
}

/** The times are the node's, because the browser's clock may differ. @param {MetricsHistory} history @param {number} rangeMs @returns {Period} */
function periodOf(history, rangeMs) {
  const endMs = history.samples[history.samples.length - 1].timeMs;
  const startMs = endMs - Math.min(rangeMs, Math.max(endMs - history.samples[0].timeMs, RANGE_MS_MIN));
  return {
    startMs,
    endMs,
    intervalMs: history.intervalMs,
    samples: history.samples.filter(({ timeMs }) => timeMs >= startMs),
    incidents: findIncidents(history).filter((incident) => incident.endMs >= startMs),
  };
}

/** A restart erases the history of a node, so the failure that caused it is only in those of the others. @param {MetricsHistory} history */
function olderHistory({ node, samples, intervalMs }) {
  const recordedMs = samples.length * intervalMs;
  const nodes = clusterStatus.cluster?.nodes.filter(({ data, state }) => data && state === "healthy") ?? [];
  const ownUptimeS = nodes.find(({ name }) => name === node)?.uptimeS ?? Infinity;
  const [oldest] = nodes.toSorted((a, b) => b.uptimeS - a.uptimeS);
  if (recordedMs >= RANGES_MS["1 hour"] || !oldest || oldest.uptimeS <= ownUptimeS + 3 * intervalMs / 1000) {
    return undefined;
  }
  const href = `${location.protocol}//${oldest.clientAddress}/ui/#metrics`;
  return h("a", { class: "link", href }, `Open the longer history of ${oldest.name}`);
}

export class MetricsScreen {
  /** @type {Poller<MetricsHistory>} */
  #history = new Poller((signal) => requestJson("GET", "/v1/metrics-history", { signal }), () => this.#render());
  /** @type {Period | undefined} */
  #period;
  /** The time of the sample whose values the legends show. @type {number | undefined} */
  #selectedMs;
  #ranges = new TabList("Period", Object.keys(RANGES_MS), () => this.#render());
  #notices = h("div", "stack", loading());
  #source = h("small", "muted");
  #incidents = h("div", { class: "feed", tabindex: 0 });
  #charts = h("div", {
    class: "charts",
    onpointermove: (/** @type {PointerEvent} */ event) => this.#point(event),
    onpointerleave: () => this.#select(undefined),
    onfocusout: () => this.#select(undefined),
    onkeydown: (/** @type {KeyboardEvent} */ event) => this.#step(event),
  });
  #report = h(
    "div",
    { class: "stack loose", hidden: true },
    h("div", "row wrapping", h("div", "grow period", this.#ranges.element), this.#source),
    this.#charts,
    card("Incidents", undefined, this.#incidents),
  );
  element = h("div", "page stack loose", this.#notices, this.#report);

  show() {
    this.#history.start();
  }

  hide() {
    this.#history.stop();
  }

  #render() {
    const { value: history, error } = this.#history;
    const hasSamples = history !== undefined && history.samples.length > 0;
    const waiting = emptyState(
      "chart",
      "No samples yet",
      "The node has just started. Its first sample is due in a few seconds.",
    );
    patch(this.#notices, error ? errorNotice(error) : !hasSamples && waiting);
    this.#report.hidden = !hasSamples;
    this.#report.classList.toggle("outdated", Boolean(error));
    if (!hasSamples) return;
    this.#period = periodOf(history, RANGES_MS[this.#ranges.selected]);
    patch(
      this.#source,
      `Recorded by ${visible(history.node)} since ${time(history.samples[0].timeMs)}. `,
      olderHistory(history),
    );
    patch(this.#incidents, incidentList(this.#period));
    this.#renderCharts();
  }

  #renderCharts() {
    const period = this.#period;
    if (!period) return;
    const selected = period.samples.find(({ timeMs }) => timeMs === this.#selectedMs);
    const node = visible(this.#history.value?.node ?? "");
    patch(this.#charts, charts(node).map((chart) => chartCard(chart, period, selected)));
  }

  /** @param {MetricsSample | undefined} sample */
  #select(sample) {
    if (sample?.timeMs === this.#selectedMs) return;
    this.#selectedMs = sample?.timeMs;
    this.#renderCharts();
  }

  /** @param {PointerEvent} event */
  #point({ target, clientX }) {
    const frame = /** @type {Element} */ (target).closest(".plot-frame")?.getBoundingClientRect();
    if (!frame || !this.#period) return this.#select(undefined);
    const { startMs, endMs, samples } = this.#period;
    const pointedMs = startMs + (endMs - startMs) * (clientX - frame.left) / frame.width;
    const distance = (/** @type {MetricsSample} */ { timeMs }) => Math.abs(timeMs - pointedMs);
    this.#select(samples.reduce((nearest, sample) => distance(sample) < distance(nearest) ? sample : nearest));
  }

  /** @param {KeyboardEvent} event */
  #step(event) {
    const samples = this.#period?.samples ?? [];
    const last = samples.length - 1;
    const index = samples.findIndex(({ timeMs }) => timeMs === this.#selectedMs);
    const target = { ArrowLeft: index < 0 ? last : index - 1, ArrowRight: index + 1, Home: 0, End: last }[event.key];
    if (target === undefined) return;
    event.preventDefault();
    this.#select(samples[Math.max(0, Math.min(target, last))]);
  }
}
