// Draws queue histories as SVG.

/** @import { Content, Counter, Handler, Metric, Sample } from "./types.js" */
import { muted } from "./components.js";
import { h, patch } from "./dom.js";
import { MINUTE_MS, compact, duration, fieldLabel, number } from "./format.js";
import { COUNTERS, ratePerMinute, valueAt } from "./history.js";
import { sum } from "./states.js";

/** @typedef {{ time: number, x: number }} Point */
/** @typedef {{ span: number, points: Point[] }} Axis */
/** @typedef {{ label: string, style: string, values: number[] }} Series */

// Charts use the shortest of these spans that fits their history.
const CHART_SPANS_MS = [1, 2, 4, 10].map((minutes) => minutes * MINUTE_MS);
const DAY_SPANS_MS = [...CHART_SPANS_MS, ...[1, 2, 6, 12, 24].map((hours) => hours * 60 * MINUTE_MS)];
const CHART_STEPS = 60;
// One step for each of the store's samples in a day, so that a short spike is drawn.
const DAY_STEPS = 288;

/**
 * Evenly spaced times that end at the newest sample, with their x positions in percent.
 * @type {(queueHistories: Sample[][], spans?: number[], steps?: number) => Axis}
 */
function timeAxis(queueHistories, spans = CHART_SPANS_MS, steps = CHART_STEPS) {
  const end = Math.max(...queueHistories.map((history) => history[history.length - 1].time));
  const start = Math.min(...queueHistories.map((history) => history[0].time));
  const span = spans.find((span) => span >= end - start) ?? Math.max(...spans);
  const step = span / steps;
  const points = Array.from({ length: steps + 1 }, (_, index) => ({
    time: end - span + index * step,
    x: (100 * index) / steps,
  }));
  return { span, points: points.filter(({ time }) => time > start - step) };
}

/**
 * Whole, round ticks from 0 to at least `max`.
 * @type {(max: number) => number[]}
 */
function valueTicks(max) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(max / 4, 1)));
  const step = magnitude * ([1, 2, 5].find((factor) => factor * magnitude * 4 >= max) ?? 10);
  return Array.from({ length: Math.max(1, Math.ceil(max / step)) + 1 }, (_, index) => index * step);
}

/**
 * Stretches to fill its parent.
 * @type {(points: Point[], series: Series[], top: number) => Content}
 */
function plot(points, series, top) {
  const shapes = series.map(({ style, values }) => {
    const line = values.map(
      (value, index) => `${points[index].x.toFixed(1)},${(100 - (100 * value) / top).toFixed(1)}`,
    );
    const area = [`${points[0].x},100`, ...line, "100,100"];
    return [
      h("polygon", { class: style, points: area.join(" ") }),
      h("polyline", { class: style, points: line.join(" ") }),
    ];
  });
  return h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" }, shapes);
}

/** @type {(series: Series) => string} */
function describeSeries({ label, values }) {
  const [min, max, now] = [Math.min(...values), Math.max(...values), values[values.length - 1]]
    .map(Math.round)
    .map(number);
  return `${label}: ${min} to ${max}, now ${now}`;
}

/**
 * The pointer's x position in percent, by chart title. It outlives a refresh.
 * @type {Map<string, number | undefined>}
 */
const cursors = new Map();
addEventListener("hashchange", () => cursors.clear());

/** @type {(title: string, axis: Axis, series: Series[]) => Element} */
function chart(title, { span, points }, series) {
  const ticks = valueTicks(Math.max(...series.flatMap(({ values }) => values)));
  const top = Math.max(...ticks);
  const cursor = cursors.get(title);
  const distances = points.map(({ x }) => Math.abs(x - (cursor ?? 100)));
  const selected = distances.indexOf(Math.min(...distances));
  const grid = ticks.map((tick) => {
    const y = `${100 - (100 * tick) / top}%`;
    return [h("line", { x2: "100%", y1: y, y2: y }), h("text", { class: "y", x: "-8", y }, compact(tick))];
  });
  const labels = [
    ["start", `${duration(span)} ago`],
    ["middle", `${duration(span / 2)} ago`],
    ["end", "now"],
  ];
  const times = labels.map(([anchor, text], index) =>
    h("text", { x: `${50 * index}%`, y: "100%", dy: "18", "text-anchor": anchor }, text),
  );
  const x = `${points[selected].x}%`;
  /** @type {Handler} */
  const moveCursor = (event) => {
    const { type, clientX, currentTarget } = /** @type {PointerEvent & { currentTarget: Element }} */ (event);
    const { left, width } = currentTarget.getBoundingClientRect();
    cursors.set(title, type === "pointerleave" ? undefined : (100 * (clientX - left)) / width);
    patch(/** @type {Element} */ (currentTarget.parentElement), chart(title, { span, points }, series));
  };
  const attributes = { role: "img", "aria-label": series.map(describeSeries).join("; ") };
  const graph = h(
    "svg",
    { ...attributes, class: "graph", onpointermove: moveCursor, onpointerleave: moveCursor },
    grid,
    times,
    plot(points, series, top),
    cursor !== undefined && h("line", { class: "cursor", x1: x, x2: x, y2: "100%" }),
  );
  const legend = series.map(({ label, style, values }) => [
    " ",
    h("span", { class: `legend ${style}` }, `${label} `, h("b", {}, number(Math.round(values[selected])))),
  ]);
  const when = cursor !== undefined && muted(" ", new Date(points[selected].time).toLocaleTimeString());
  return h("figure", { class: "card" }, h("figcaption", {}, h("strong", {}, title, when), legend), graph);
}

/** @type {(queueHistories: Sample[][], points: Point[]) => Series[]} */
function backlogSeries(queueHistories, points) {
  /** @type {(metric: Metric) => number[]} */
  const totals = (metric) => points.map(({ time }) => sum(queueHistories, (history) => valueAt(history, metric, time)));
  return [
    { label: "Available", style: "available", values: totals("available") },
    { label: "Retrying", style: "retrying", values: totals("retryable") },
  ];
}

/** @type {(queueHistories: Sample[][], axis: Axis, rateOf: (counter: Counter, time: number) => number) => Content} */
function backlogAndRates(queueHistories, axis, rateOf) {
  const rates = COUNTERS.map((counter) => {
    const name = counter.replace("_total", "");
    return { label: fieldLabel(name), style: name, values: axis.points.map(({ time }) => rateOf(counter, time)) };
  });
  return [chart("Backlog", axis, backlogSeries(queueHistories, axis.points)), chart("Tasks per minute", axis, rates)];
}

/**
 * Backlog and throughput, summed over the given queues.
 * @type {(queueHistories: Sample[][]) => Content}
 */
export const recentCharts = (queueHistories) =>
  backlogAndRates(queueHistories, timeAxis(queueHistories), (counter, time) =>
    sum(queueHistories, (history) => ratePerMinute(history, counter, time) ?? 0),
  );

/**
 * The same for up to a day, and the mean run time of the attempts that ended in each step.
 * @type {(queueHistories: Sample[][]) => Content}
 */
export function dayCharts(queueHistories) {
  const axis = timeAxis(queueHistories, DAY_SPANS_MS, DAY_STEPS);
  const window = Math.max(MINUTE_MS, axis.span / DAY_STEPS);
  /** @type {(metric: Metric, time: number) => number} */
  const increase = (metric, time) =>
    sum(queueHistories, (history) => valueAt(history, metric, time) - valueAt(history, metric, time - window));
  const means = axis.points.map(({ time }) => increase("run_ms_total", time) / (increase("runs_total", time) || 1));
  return [
    backlogAndRates(queueHistories, axis, (counter, time) => (increase(counter, time) * MINUTE_MS) / window),
    chart("Run time in ms", axis, [{ label: "Mean", style: "created", values: means }]),
  ];
}

/** @type {(history: Sample[]) => Content} */
export function sparkline(history) {
  const { points } = timeAxis([history]);
  const series = backlogSeries([history], points).filter(({ values }, index) => index === 0 || values.some(Boolean));
  const attributes = { class: "sparkline", role: "img", "aria-label": series.map(describeSeries).join("; ") };
  return h("svg", attributes, plot(points, series, Math.max(1, ...series.flatMap(({ values }) => values))));
}
