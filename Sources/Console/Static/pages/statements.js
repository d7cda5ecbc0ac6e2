// Statement statistics and the slow query log, for all nodes.

import { query } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { sum } from "../lib/metrics.js";
import { showDialog } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, facts, highlighted, loaded, meter, sqlBlock } from "../ui/widgets.js";
import { openInEditor } from "./editor.js";

/** The column with a row's `query`. Selecting it shows the whole text, and the facts that `details(row)` returns. */
export function statementColumn(details) {
  const show = (row) => {
    const edit = (event) => {
      event.target.closest("dialog").close();
      openInEditor(row.query, row.database);
    };
    const all = [["Database", row.database], ["User", row.user_name], ...details(row)];
    showDialog("Statement", [
      sqlBlock(row.query),
      facts(all),
      h("p", {}, h("button.button", { onclick: edit }, "Open in the editor")),
    ]);
  };
  const cell = (row) =>
    h("button.statement", { onclick: () => show(row) }, h("code", {}, highlighted(row.query.slice(0, 200))));
  return { title: "Statement", value: (row) => row.query, cell, class: "statement-cell" };
}

export const originColumns = [
  { title: "Database", value: (row) => row.database },
  { title: "User", value: (row) => row.user_name },
];

const statistics = `select database, user_name, fingerprint, min(query) as query, sum(calls) as calls,
    sum(errors) as errors, sum(retries) as retries, sum(rows) as rows, sum(total_ms) as total_ms,
    max(p99_ms) as p99_ms, max(max_ms) as max_ms, sum(cache_hits) as cache_hits, max(last_call) as last_call,
    sum(cross_group_calls) as cross_group_calls
  from fs_statement_statistics group by database, user_name, fingerprint order by sum(total_ms) desc limit 500`;

export function statementsPage({ load }) {
  const list = load(async () => {
    const rows = await query(statistics);
    const total = sum(rows.map((row) => row.total_ms));
    return rows.map((row) => ({ ...row, share: row.total_ms / total, mean_ms: row.total_ms / Number(row.calls) }));
  }, 5000);
  const details = (row) => [
    ["Calls", format.integer(row.calls)],
    ["Retries", format.integer(row.retries)],
    ["Result cache hits", format.integer(row.cache_hits)],
    ["Longest call", format.milliseconds(row.max_ms)],
    ["Last call", `${format.dateTime(row.last_call)} UTC`],
    ["Fingerprint", h("code", {}, row.fingerprint)],
  ];
  const totalTime = (row) => meter(row.share, format.milliseconds(row.total_ms));
  const table = new Table({
    label: "Statements",
    key: (row) => `${row.fingerprint} ${row.database} ${row.user_name}`,
    sortBy: "Total time",
    descending: true,
    empty: "No statements have run yet.",
    columns: [
      statementColumn(details),
      ...originColumns,
      { title: "Calls", value: (row) => row.calls, format: format.integer },
      { title: "Across groups", value: (row) => row.cross_group_calls, format: format.integer },
      { title: "Errors", value: (row) => row.errors, format: format.integer },
      { title: "Rows", value: (row) => row.rows, format: format.integer },
      { title: "Mean", value: (row) => row.mean_ms, format: format.milliseconds },
      { title: "Worst p99", value: (row) => row.p99_ms, format: format.milliseconds },
      { title: "Total time", value: (row) => row.total_ms, format: format.milliseconds, cell: totalTime },
    ],
  });
  const content = (rows) =>
    card({ title: "Top statements of all nodes", flush: true, actions: table.filterBox() }, table.view(rows));
  return { view: () => loaded([list], content) };
}

export function slowStatementsPage({ load }) {
  const statement = `select node, started_at, duration_ms, database, user_name, query, rows, sqlstate
    from fs_slow_statements order by started_at desc limit 500`;
  const list = load(() => query(statement), 5000);
  const outcome = ({ sqlstate }) =>
    badge(sqlstate && sqlstate !== "00000" ? { tone: "bad", label: sqlstate } : { tone: "good", label: "OK" });
  const table = new Table({
    label: "Slow statements",
    key: (row) => `${row.node} ${row.started_at}`,
    sortBy: "Started (UTC)",
    descending: true,
    empty: "No statement has been slow.",
    columns: [
      {
        title: "Started (UTC)",
        value: (row) => Date.parse(row.started_at),
        cell: (row) => format.dateTime(row.started_at),
      },
      statementColumn((row) => [
        ["Node", row.node],
        ["Duration", format.milliseconds(row.duration_ms)],
      ]),
      ...originColumns,
      { title: "Node", value: (row) => row.node },
      { title: "Outcome", value: (row) => row.sqlstate, cell: outcome },
      { title: "Rows", value: (row) => row.rows, format: format.integer },
      { title: "Duration", value: (row) => row.duration_ms, format: format.milliseconds },
    ],
  });
  const content = (rows) =>
    card({ title: "Slow query log", flush: true, actions: table.filterBox() }, table.view(rows));
  return { view: () => loaded([list], content) };
}
