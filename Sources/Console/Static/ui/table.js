// A table that can be sorted and filtered, and shows long lists in pages.

import { h } from "../lib/dom.js";
import { integer, missing } from "../lib/format.js";

const collator = new Intl.Collator("en", { numeric: true });

function compare(a, b) {
  if (typeof a === "string" && typeof b === "string") return collator.compare(a, b);
  const [left, right] = [a ?? -Infinity, b ?? -Infinity];
  return left < right ? -1 : left > right ? 1 : 0;
}

export class Table {
  #filter = "";
  #page = 0;

  /**
   * Each column has a `title`, and `value(row)` for sorting and filtering. Its cells show `cell(row)`, `format(value)`
   * or the value. A column with `format` is numeric, and a `hint` explains the title. `key(row)` identifies a row, and
   * `sortBy` is a column's title.
   */
  constructor({ label, columns, key, empty, sortBy = null, descending = false, pageSize = 50 }) {
    Object.assign(this, { label, columns, key, empty, sortBy, descending, pageSize });
  }

  filterBox() {
    const oninput = (event) => ([this.#filter, this.#page] = [event.target.value, 0]);
    const label = `Filter ${this.label.toLowerCase()}`;
    return h("input.filter", { type: "search", placeholder: label, "aria-label": label, value: this.#filter, oninput });
  }

  view(allRows) {
    const rows = this.#sorted(this.#filtered(allRows));
    if (!rows.length) return h("p.no-rows", {}, allRows.length ? "Nothing matches the filter." : this.empty);
    this.#page = Math.min(this.#page, Math.ceil(rows.length / this.pageSize) - 1);
    const first = this.#page * this.pageSize;
    const table = h(
      "table",
      { "aria-label": this.label },
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          this.columns.map((column) => this.#heading(column)),
        ),
      ),
      h(
        "tbody",
        {},
        rows.slice(first, first + this.pageSize).map((row) => this.#row(row)),
      ),
    );
    return [h("div.table-scroll", {}, table), rows.length > this.pageSize && this.#pager(first, rows.length)];
  }

  #filtered(rows) {
    const wanted = this.#filter.trim().toLowerCase();
    const matches = (row, column) =>
      !column.format &&
      String(column.value?.(row) ?? "")
        .toLowerCase()
        .includes(wanted);
    return wanted ? rows.filter((row) => this.columns.some((column) => matches(row, column))) : rows;
  }

  #sorted(rows) {
    const value = this.columns.find((column) => column.title === this.sortBy)?.value;
    return value ? rows.toSorted((a, b) => compare(value(a), value(b)) * (this.descending ? -1 : 1)) : rows;
  }

  #heading(column) {
    const isSorted = column.title === this.sortBy;
    const onclick = () => {
      this.descending = isSorted ? !this.descending : Boolean(column.format);
      this.sortBy = column.title;
    };
    return h(
      "th",
      {
        scope: "col",
        title: column.hint,
        class: column.format && "numeric",
        "aria-sort": isSorted && (this.descending ? "descending" : "ascending"),
      },
      column.value ? h("button", { onclick }, column.title) : column.title,
    );
  }

  #row(row) {
    const cell = (column) => {
      const content = column.cell ? column.cell(row) : (column.format ?? ((value) => value))(column.value(row));
      return h("td", { class: column.format ? "numeric" : column.class }, content ?? missing);
    };
    return h("tr", { key: this.key?.(row) }, this.columns.map(cell));
  }

  #pager(first, count) {
    const last = Math.min(first + this.pageSize, count);
    // A disabled button would lose the focus.
    const button = (label, step, isEnabled) =>
      h(
        "button.button.small",
        { "aria-disabled": String(!isEnabled), onclick: () => isEnabled && (this.#page += step) },
        label,
      );
    const range = h("span", {}, `${integer(first + 1)}–${integer(last)} of ${integer(count)}`);
    return h("div.pager", {}, range, button("Previous", -1, first > 0), button("Next", 1, last < count));
  }
}
