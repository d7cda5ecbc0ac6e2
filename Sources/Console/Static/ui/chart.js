// A line chart of a history. The pointer and the arrow keys select a time, whose values the legend shows.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { measuresOf } from "../lib/metrics.js";
import { card } from "./widgets.js";

const [width, height] = [1000, 100];

export const seriesColor = (index) => `var(--series-${index % 6})`;

/** Returns a round upper limit for an axis with four steps. */
function axisLimit(highest, isBytes) {
  if (isBytes) return 2 ** Math.ceil(Math.log2(highest));
  const magnitude = 10 ** Math.floor(Math.log10(highest));
  return magnitude * [1, 1.2, 1.6, 2, 4, 6, 8, 10].find((factor) => factor * magnitude >= highest * 0.999);
}

/** Divides the points into runs without a missing value or a long pause. */
function runs(points, gapMs) {
  const result = [];
  points.forEach((point, index) => {
    const previous = points[index - 1];
    if (point.value === null) return;
    if (!previous || previous.value === null || point.time - previous.time > gapMs) result.push([]);
    result.at(-1).push(point);
  });
  return result;
}

export class Chart {
  #cursorTime = null;

  /**
   * `series` lists `[label, measure]`, optionally with the number of a color. With `perNode`, a measure, there is one
   * line for each node instead. `unit` formats a value, and the axis reaches at least `floor`.
   */
  constructor({ title, series, perNode, unit, floor }) {
    Object.assign(this, { title, series, perNode, unit, floor });
  }

  /**
   * Shows the whole cluster, or one node. The history is that of metrics.js or traffic.js. A sample may have a `note`
   * for the reader, and is shaded if it `isIncomplete`.
   */
  view({ samples, spanMs: span, gapMs }, node = null) {
    const lines = this.#lines(samples, node);
    const end = samples.at(-1).time;
    const highest = Math.max(this.floor, ...lines.flatMap((line) => line.points.map((point) => point.value ?? 0)));
    const limit = axisLimit(highest, this.unit === format.bytes);
    const scale = { x: (time) => width * (1 - (end - time) / span), y: (value) => height * (1 - value / limit) };
    const times = samples.map((sample) => sample.time).filter((time) => time >= end - span);
    const cursor = times.includes(this.#cursorTime) ? this.#cursorTime : null;
    const yLabels = [1, 0.75, 0.5, 0.25].map((step) => this.unit(limit * step)).concat("0");
    const clock = (time) => (span > 30 * 60_000 ? format.clock(time).slice(0, 5) : format.clock(time));
    const xLabels = [1, 2 / 3, 1 / 3, 0].map((step) => clock(end - span * step));
    const note = samples.find((sample) => sample.time === cursor)?.note;
    const caption = cursor && [`${clock(cursor)} UTC`, note && `, ${note}`];
    const shapes = [this.#shading(samples, scale, gapMs), this.#curves(lines, scale, times[0], gapMs)];
    const axis = (name, labels) =>
      h(
        `div.${name}`,
        { "aria-hidden": "true" },
        labels.map((text) => h("span", {}, text)),
      );
    return card(
      { title: this.title, actions: h("span.muted.chart-time", {}, caption) },
      h("div.chart", {}, axis("y-axis", yLabels), this.#plot(shapes, scale, times, cursor), axis("x-axis", xLabels)),
      this.#legend(lines, cursor ?? end, cursor !== null),
    );
  }

  #lines(samples, node) {
    const line = (label, measure, id, color) => ({
      label,
      style: { color: seriesColor(color) },
      points: samples.map((sample) => ({ time: sample.time, value: measuresOf(sample, id)[measure] ?? null })),
    });
    if (!this.perNode) {
      return this.series.map(([label, measure, color], index) => line(label, measure, node, color ?? index));
    }
    const nodes = node ? [node] : [...new Set(samples.flatMap((sample) => [...sample.nodes.keys()]))].sort();
    return nodes.map((id, index) => line(id, this.perNode, id, index));
  }

  #curves(lines, { x, y }, start, gapMs) {
    return lines.map(({ points, style }) => {
      const visible = points.filter((point) => point.time >= start);
      return runs(visible, gapMs).map((run) => {
        const d = `M${run.map((point) => `${x(point.time).toFixed(1)} ${y(point.value).toFixed(2)}`).join("L")}h0`;
        return [h("path.area", { style, d: `${d}V${height}H${x(run[0].time)}Z` }), h("path.line", { style, d })];
      });
    });
  }

  #shading(samples, { x }, bandMs) {
    const edge = (time) => Math.min(width, Math.max(0, x(time))).toFixed(1);
    const band = ({ time }) => `M${edge(time - bandMs / 2)} 0V${height}H${edge(time + bandMs / 2)}V0Z`;
    const incomplete = samples.filter((sample) => sample.isIncomplete);
    return incomplete.length > 0 && h("path.incomplete", { d: incomplete.map(band).join("") });
  }

  #plot(shapes, { x }, times, cursor) {
    const grid = [0, 1, 2, 3, 4].map((step) => `M0 ${(height * step) / 4}H${width}`).join("");
    const onpointermove = (event) => {
      const box = event.currentTarget.getBoundingClientRect();
      const distance = (time) => Math.abs(x(time) / width - (event.clientX - box.left) / box.width);
      this.#cursorTime = times.reduce((best, time) => (distance(time) < distance(best) ? time : best));
    };
    const onkeydown = (event) => {
      const index = cursor === null ? times.length : times.indexOf(this.#cursorTime);
      const next = { ArrowLeft: Math.max(0, index - 1), ArrowRight: index + 1, Home: 0, End: times.length }[event.key];
      if (next === undefined) return;
      event.preventDefault();
      this.#cursorTime = times[next] ?? null;
    };
    const reset = () => (this.#cursorTime = null);
    const label = `${this.title}. Use the arrow keys to read earlier values.`;
    return h(
      "div.plot",
      { tabindex: 0, role: "img", "aria-label": label, onpointermove, onkeydown, onpointerleave: reset, onblur: reset },
      h(
        "svg",
        { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none" },
        h("path.grid", { d: grid }),
        shapes,
        cursor && h("line.cursor", { x1: x(cursor), x2: x(cursor), y1: 0, y2: height }),
      ),
    );
  }

  #legend(lines, time, isAnnounced) {
    const entry = ({ label, points, style }) => {
      const value = this.unit(points.find((point) => point.time === time).value);
      return h("li", {}, h("span.swatch", { style }), label, h("strong", {}, value));
    };
    return h("ul.legend", { "aria-live": isAnnounced ? "polite" : "off" }, lines.map(entry));
  }
}
