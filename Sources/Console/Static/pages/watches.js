// The open watches and change feeds of all nodes (Docs/API/Watches.md).

import { getFromNodes } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { sum } from "../lib/metrics.js";
import { Table } from "../ui/table.js";
import { card, emptyState, loaded, notice } from "../ui/widgets.js";

function subject({ database, schema, table, bookmark }) {
  if (bookmark) return `Bookmark ${bookmark}`;
  return table ? [database, schema, table].filter(Boolean).join(".") : `All tables${database ? ` of ${database}` : ""}`;
}

function noWatches() {
  const advice = h("p", {}, "A client opens a watch to follow some keys, or a change feed to follow whole tables.");
  return card({}, emptyState("watches", "There are no open watches", advice));
}

export function watchesPage({ monitor, load }) {
  const reports = load(async () => getFromNodes(await monitor.respondingNodes(), "watches"), 4000);
  const table = new Table({
    label: "Watches",
    sortBy: "Open",
    descending: true,
    columns: [
      { title: "Watching", value: subject, class: "wrap" },
      { title: "Kind", value: (group) => (group.kind === "feed" ? "Change feed" : "Watch") },
      { title: "User", value: (group) => group.user },
      { title: "Client", value: (group) => group.address },
      { title: "Node", value: (group) => group.node },
      { title: "Open", value: (group) => group.count, format: format.integer },
      { title: "Not being read", value: (group) => group.blocked, format: format.integer },
      { title: "Oldest", value: (group) => group.age_ms, format: format.milliseconds },
    ],
  });
  const content = ({ answers, failures }) => {
    const groups = answers.flatMap(({ node, value }) => value.watches.map((group) => ({ ...group, node })));
    const omitted = sum(answers.map(({ value }) => value.omitted));
    return [
      failures.map(({ node, error }) => notice("warning", `The watches of ${node} are not listed. ${error.message}`)),
      omitted > 0 && notice("info", `Only the largest groups are listed, without ${format.integer(omitted)} others.`),
      groups.length
        ? card({ title: "Watches and change feeds", flush: true, actions: table.filterBox() }, table.view(groups))
        : noWatches(),
    ];
  };
  return { view: () => loaded([reports], content) };
}
