// A squarified treemap: Bruls, Huizing and van Wijk, "Squarified Treemaps" (2000).

import { h } from "../lib/dom.js";
import { sum } from "../lib/metrics.js";

/** The map's proportions, which the style sheet repeats. */
const [width, height] = [270, 100];

/** Returns a rectangle `{ x, y, w, h }` for each weight. The weights are positive, and should descend. */
function squarify(weights) {
  const scale = (width * height) / sum(weights);
  const areas = weights.map((weight) => weight * scale);
  const free = { x: 0, y: 0, w: width, h: height };
  const rectangles = [];
  while (areas.length) {
    const isColumn = free.w >= free.h;
    const side = Math.min(free.w, free.h);
    const worstRatio = (row) => {
      const square = (sum(row) / side) ** 2;
      return Math.max(Math.max(...row) / square, square / Math.min(...row));
    };
    const row = [areas.shift()];
    while (areas.length && worstRatio([...row, areas[0]]) <= worstRatio(row)) row.push(areas.shift());
    const thickness = sum(row) / side;
    let offset = 0;
    for (const area of row) {
      const length = area / thickness;
      rectangles.push(
        isColumn
          ? { x: free.x, y: free.y + offset, w: thickness, h: length }
          : { x: free.x + offset, y: free.y, w: length, h: thickness },
      );
      offset += length;
    }
    Object.assign(
      free,
      isColumn ? { x: free.x + thickness, w: free.w - thickness } : { y: free.y + thickness, h: free.h - thickness },
    );
  }
  return rectangles;
}

/** Moves the focus to the nearest tile in the direction of an arrow key. */
function moveFocus(event) {
  const direction = { ArrowLeft: "left", ArrowRight: "right", ArrowUp: "top", ArrowDown: "bottom" }[event.key];
  if (!direction) return;
  event.preventDefault();
  const from = event.target.getBoundingClientRect();
  const distance = (tile) => {
    const to = tile.getBoundingClientRect();
    const gaps = {
      left: from.left - to.right,
      right: to.left - from.right,
      top: from.top - to.bottom,
      bottom: to.top - from.bottom,
    };
    return gaps[direction] < -1 ? Infinity : sum(Object.values(gaps).map((gap) => Math.max(0, gap)));
  };
  const nearest = [...event.currentTarget.children].reduce((best, tile) =>
    distance(tile) < distance(best) ? tile : best,
  );
  if (distance(nearest) < Infinity) nearest.focus();
}

export class Treemap {
  #focusedKey = null;

  /** Each tile is `{ key, weight, title, lines, description, color, class, href }`. The map is one tab stop. */
  view(label, tiles) {
    // Every tile stays large enough to be seen and selected.
    const least = sum(tiles.map((tile) => tile.weight)) / Math.max(150, tiles.length * 4) || 1;
    const sorted = tiles.toSorted((a, b) => b.weight - a.weight);
    const rectangles = squarify(sorted.map((tile) => Math.max(tile.weight, least)));
    const tabStop = sorted.find((tile) => tile.key === this.#focusedKey) ?? sorted[0];
    const views = sorted.map((tile, index) => this.#tile(tile, rectangles[index], tile === tabStop));
    return h("div.treemap", { role: "group", "aria-label": label, onkeydown: moveFocus }, views);
  }

  #tile({ key, title, lines, description, color, href, class: className }, box, isTabStop) {
    const share = (length, whole) => `${(100 * length) / whole}%`;
    const style = {
      left: share(box.x, width),
      top: share(box.y, height),
      width: share(box.w, width),
      height: share(box.h, height),
      "--fill": color,
    };
    const onfocus = () => (this.#focusedKey = key);
    return h(
      "a.tile",
      {
        key,
        href,
        style,
        class: className,
        title: description,
        "aria-label": description,
        tabindex: isTabStop ? 0 : -1,
        onfocus,
      },
      h("strong", {}, title),
      lines.map((line) => h("span", {}, line)),
    );
  }
}
