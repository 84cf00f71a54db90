// A chart of a few series over time. Positions are percentages, so it needs no redrawing when its width changes.

import { h, svg } from "../shared/dom.js";

/** @import { MetricsSample } from "../shared/types.js" */
/** @import { Incident } from "./incidents.js" */
/**
 * @typedef {object} Series
 * @property {string} label
 * @property {string} tone
 * @property {(sample: MetricsSample) => number | undefined} value Undefined leaves a gap.
 *
 * @typedef {object} Chart
 * @property {string} title
 * @property {Series[]} series
 * @property {(value: number) => string} format
 * @property {"highest" | "lowest" | "total"} summary What the legend shows. Totals are drawn as stacked bars.
 *
 * @typedef {object} Period
 * @property {number} startMs
 * @property {number} endMs
 * @property {number} intervalMs
 * @property {MetricsSample[]} samples
 * @property {Incident[]} incidents
 */

const TICK_MINUTES = [1, 2, 5, 10, 15];
const TICKS_MAX = 5;
/** A single sample must remain visible in an hour. */
const BAR_PERCENT_MIN = 0.5;

/** @param {number} timeMs @param {Period} period */
function percentOf(timeMs, { startMs, endMs }) {
  return Math.round(10_000 * Math.max(0, timeMs - startMs) / (endMs - startMs)) / 100;
}

/** The top of the axis: a round number whose half is an integer. @param {number} peak */
function axisEnd(peak) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(peak - 1, 1)));
  return magnitude * ([2, 4, 6, 8, 10].find((factor) => factor * magnitude >= peak) ?? 20);
}

/** @param {Period} period */
function timeAxis(period) {
  const { startMs, endMs } = period;
  const stepMs = 60_000 * (TICK_MINUTES.find((step) => endMs - startMs <= TICKS_MAX * step * 60_000) ?? 60);
  const labels = [];
  for (let timeMs = Math.ceil(startMs / stepMs) * stepMs; timeMs <= endMs; timeMs += stepMs) {
    const x = `${percentOf(timeMs, period)}%`;
    labels.push(
      svg("line", { class: "grid", x1: x, x2: x, y1: 0, y2: "100%" }),
      svg(
        "text",
        { class: "time", x, y: "100%", dy: 17 },
        new Date(timeMs).toLocaleTimeString([], { timeStyle: "short", hourCycle: "h23" }),
      ),
    );
  }
  return labels;
}

/** @param {Series} series @param {Period} period @param {number} top */
function line({ tone, value }, period, top) {
  let previousMs = -Infinity;
  const steps = period.samples.map((sample) => {
    const figure = value(sample);
    if (figure === undefined) return "";
    const point = `${percentOf(sample.timeMs, period)} ${(100 - 100 * figure / top).toFixed(1)}`;
    const continues = sample.timeMs - previousMs < 1.5 * period.intervalMs;
    previousMs = sample.timeMs;
    // A segment without a length draws an isolated sample as a dot.
    return continues ? `L${point}` : `M${point}h0`;
  });
  return svg("path", { class: `line ${tone}`, d: steps.join("") });
}

/** @param {Series[]} series @param {MetricsSample} sample */
function stacked(series, sample) {
  return series.reduce((sum, { value }) => sum + (value(sample) ?? 0), 0);
}

/** The first series is at the bottom. @param {Series[]} series @param {Period} period @param {number} top */
function bars(series, period, top) {
  const width = Math.max(percentOf(period.startMs + 0.8 * period.intervalMs, period), BAR_PERCENT_MIN);
  return series.map(({ tone, value }, index) => {
    const steps = period.samples.filter(value).map((sample) => {
      const base = 100 - 100 * stacked(series.slice(0, index), sample) / top;
      const height = Math.max(100 * (value(sample) ?? 0) / top, 1.5);
      return `M${percentOf(sample.timeMs, period)} ${base.toFixed(1)}v-${height.toFixed(1)}h-${width}V${
        base.toFixed(1)
      }z`;
    });
    return svg("path", { class: `bars ${tone}`, d: steps.join("") });
  });
}

/** @param {Period} period */
function incidentBands(period) {
  const steps = period.incidents.filter(({ tone }) => tone !== "info").map(({ startMs, endMs }) =>
    `M${percentOf(startMs, period)} 0H${percentOf(endMs, period)}V100H${percentOf(startMs, period)}z`
  );
  return svg("path", { class: "band", d: steps.join("") });
}

/** @param {Chart} chart @param {Series} series @param {Period} period @param {MetricsSample | undefined} selected */
function legendEntry({ format, summary }, { label, tone, value }, period, selected) {
  const figures = (selected ? [selected] : period.samples).map(value).filter((figure) => figure !== undefined);
  const combine = {
    highest: Math.max,
    lowest: Math.min,
    total: (/** @type {number} */ a, /** @type {number} */ b) => a + b,
  }[summary];
  const figure = figures.length > 0 ? format(figures.reduce((a, b) => combine(a, b))) : "–";
  return h("li", tone, `${label} `, h("strong", "", figure));
}

/** @param {Chart} chart @param {Period} period @param {MetricsSample | undefined} selected */
export function chartCard(chart, period, selected) {
  const { title, series, format, summary } = chart;
  const height = (/** @type {MetricsSample} */ sample) =>
    summary === "total" ? stacked(series, sample) : Math.max(...series.map(({ value }) => value(sample) ?? 0));
  const top = axisEnd(Math.max(...period.samples.map(height)));
  const valueAxis = [0, 50, 100].flatMap((percent) => [
    svg("line", { class: "grid", x1: 0, x2: "100%", y1: `${percent}%`, y2: `${percent}%` }),
    svg(
      "text",
      { class: "value", x: -8, y: `${percent}%`, dy: 4 },
      percent === 100 ? "0" : format(top * (100 - percent) / 100),
    ),
  ]);
  const cursorX = selected && `${percentOf(selected.timeMs, period)}%`;
  const plot = svg(
    "svg",
    { class: "plot", "aria-hidden": true },
    valueAxis,
    timeAxis(period),
    svg(
      "svg",
      { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
      incidentBands(period),
      summary === "total" ? bars(series, period, top) : series.map((one) => line(one, period, top)).reverse(),
    ),
    cursorX && svg("line", { class: "cursor", x1: cursorX, x2: cursorX, y1: 0, y2: "100%" }),
  );
  const caption = selected ? `at ${new Date(selected.timeMs).toLocaleTimeString()}` : summary;
  return h(
    "section",
    { class: "card chart", "aria-label": title, tabindex: 0 },
    h("header", "row", h("h2", "grow", title), h("small", "muted", caption)),
    h("ul", "series", series.map((one) => legendEntry(chart, one, period, selected))),
    h("div", "plot-frame", plot),
  );
}
