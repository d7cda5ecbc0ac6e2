// Shows the result of a statement as a grid or as a plan.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { planView } from "./plan.js";

const cellsMax = 20_000;
const charactersMax = 2000;

const isNumeric = (column) => /^(smallint|integer|bigint|real|double precision|numeric)(\(.*\))?$/.test(column.type);

function cell(value, column) {
  const className = isNumeric(column) && "numeric";
  if (value === null) return h("td", { class: className }, h("span.null", {}, "NULL"));
  const text = typeof value === "string" && !/^jsonb?$/.test(column.type) ? value : JSON.stringify(value);
  const rest =
    text.length > charactersMax &&
    h("span.null", {}, ` … ${format.integer(text.length - charactersMax)} more characters`);
  return h("td", { class: className }, text.slice(0, charactersMax), rest);
}

function grid(columns, rows) {
  const heading = (column) =>
    h("th", { scope: "col", class: isNumeric(column) && "numeric" }, column.name, h("small", {}, column.type));
  const body = rows.map((row) =>
    h(
      "tr",
      {},
      row.map((value, index) => cell(value, columns[index])),
    ),
  );
  const table = h("table", {}, h("thead", {}, h("tr", {}, columns.map(heading))), h("tbody", {}, body));
  return h("div.table-scroll.grid", { tabindex: 0, role: "region", "aria-label": "Result" }, table);
}

function describe({ columns, rows, affected }) {
  if (
    columns.length === 1 &&
    columns[0].name === "QUERY PLAN" &&
    rows.length &&
    rows.every(([line]) => typeof line === "string")
  ) {
    return planView(rows.map(([line]) => line));
  }
  if (!columns.length)
    return h("p.row-count", { role: "status" }, affected ? `${format.plural(affected, "row")} affected.` : "Done.");
  const shown = rows.slice(0, Math.floor(cellsMax / columns.length));
  const total = Math.max(affected, rows.length);
  const count =
    shown.length < total
      ? `The first ${format.integer(shown.length)} of ${format.plural(total, "row")}`
      : format.plural(total, "row");
  return h("div", {}, grid(columns, shown), h("p.row-count", { role: "status" }, count));
}

/** A result never changes, so its view is built once and is not compared again after each keystroke. */
const views = new WeakMap();

export function resultView(result) {
  if (!views.has(result)) views.set(result, describe(result));
  return views.get(result);
}
