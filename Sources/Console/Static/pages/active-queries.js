// The SQL sessions of all nodes, and their running statements.

import { query } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, loaded, segmented, sqlBlock } from "../ui/widgets.js";
import { originColumns, statementColumn } from "./statements.js";

const sessions = `select pid, node, datname as database, usename as user_name, application_name, state,
    coalesce(query, '') as query, query_start, extract(epoch from clock_timestamp() - query_start)::float8 as seconds
  from pg_stat_activity where pid <> pg_backend_pid() and ($1 or state <> 'idle') order by query_start limit 1000`;

/** The session may have moved on to another statement while the user was confirming. */
async function cancelStatement({ pid, query_start: started }) {
  const statement = `select pg_cancel_backend(pid) as cancelled from pg_stat_activity
    where pid = $1 and query_start = $2 and state = 'active'`;
  const [row] = await query(statement, [pid, started]);
  if (!row?.cancelled) throw new Error("The statement has already finished.");
}

function stateBadge({ state }) {
  return badge({
    tone: { active: "info", idle: "neutral" }[state] ?? "warning",
    label: format.capitalized(state ?? "unknown"),
  });
}

export function activeQueriesPage({ load }) {
  let showsIdle = false;
  const list = load(() => query(sessions, [showsIdle]), 2000);
  const cancel = (row) =>
    confirmAndPerform("Cancel this statement?", sqlBlock(row.query), "Cancel statement", () =>
      cancelStatement(row).then(() => list.refresh()),
    );
  const cancelButton = (row) =>
    row.state === "active" &&
    h(
      "button.button.small",
      { "aria-label": `Cancel the statement of session ${row.pid}`, onclick: () => cancel(row) },
      "Cancel",
    );
  const table = new Table({
    label: "Sessions",
    key: (row) => `${row.node} ${row.pid}`,
    sortBy: "Age",
    descending: true,
    empty: "No other statements are running.",
    columns: [
      statementColumn((row) => [
        ["Session", row.pid],
        ["Application", row.application_name || format.missing],
      ]),
      { title: "State", value: (row) => row.state, cell: stateBadge },
      ...originColumns,
      { title: "Node", value: (row) => row.node },
      { title: "Age", value: (row) => row.seconds && Math.max(0, row.seconds), format: format.seconds },
      { title: "Action", cell: cancelButton },
    ],
  });
  const select = (value) => {
    showsIdle = value;
    list.refresh();
  };
  const actions = () => [
    segmented(
      "Sessions",
      [
        [false, "Busy"],
        [true, "All"],
      ],
      showsIdle,
      select,
    ),
    table.filterBox(),
  ];
  return {
    view: () =>
      loaded([list], (rows) =>
        card({ title: "Sessions of all nodes", flush: true, actions: actions() }, table.view(rows)),
      ),
  };
}
