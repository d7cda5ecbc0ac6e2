// The recent events of all nodes.

import { query } from "../lib/api.js";
import * as format from "../lib/format.js";
import { Table } from "../ui/table.js";
import { badge, card, loaded, segmented } from "../ui/widgets.js";

const tones = { info: "neutral", notice: "info", warning: "warning" };

const severityBadge = ({ severity }) => badge({ tone: tones[severity] ?? "bad", label: format.capitalized(severity) });

export function eventsPage({ load }) {
  let onlyProblems = false;
  const statement = `select time, node, severity, kind, message from fs_events
    where not $1 or severity not in ('info', 'notice') order by time desc limit 1000`;
  const events = load(() => query(statement, [onlyProblems]), 5000);
  const table = new Table({
    label: "Events",
    empty: "There are no events.",
    sortBy: "Time (UTC)",
    descending: true,
    columns: [
      { title: "Time (UTC)", value: (event) => Date.parse(event.time), cell: (event) => format.dateTime(event.time) },
      { title: "Severity", value: (event) => event.severity, cell: severityBadge },
      { title: "Node", value: (event) => event.node },
      { title: "Kind", value: (event) => event.kind },
      { title: "Message", value: (event) => event.message, class: "wrap wide" },
    ],
  });
  const select = (value) => {
    onlyProblems = value;
    events.refresh();
  };
  const actions = () => [
    segmented(
      "Severity",
      [
        [false, "All"],
        [true, "Warnings and errors"],
      ],
      onlyProblems,
      select,
    ),
    table.filterBox(),
  ];
  return {
    view: () =>
      loaded([events], (rows) => card({ title: "Recent events", flush: true, actions: actions() }, table.view(rows))),
  };
}
