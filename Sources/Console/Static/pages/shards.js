// The map and the list of shards, and the details of one.

import { get, query } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { describeShards, shardState } from "../lib/shards.js";
import { seriesColor } from "../ui/chart.js";
import { Table } from "../ui/table.js";
import { Treemap } from "../ui/treemap.js";
import { badge, card, figures, link, loaded, muted, notice, route, segmented } from "../ui/widgets.js";

const tilesMax = 400;

/** For a shard or a replica. */
const entriesColumn = {
  title: "Stored entries",
  hint: "Rows, index entries and chunks of large values, including those of dropped or replaced tables that are still retained",
  value: (one) => one.rows,
  format: format.integer,
};

export function shardTable() {
  const replicas = (shard) =>
    shard.replicas.map(({ node, role }) => h("span.chip", { class: role === "down" && "bad", title: role }, node));
  return new Table({
    label: "Shards",
    key: (shard) => shard.id,
    sortBy: "Size",
    descending: true,
    empty: "There are no shards.",
    columns: [
      { title: "Shard", value: (shard) => shard.id, cell: (shard) => link(shard.id, "shards", shard.id) },
      { title: "Name", value: (shard) => shard.title },
      { title: "Tables", value: (shard) => shard.names.join(" "), cell: (shard) => shard.contents },
      { title: "State", value: (shard) => shardState(shard).label, cell: (shard) => badge(shardState(shard)) },
      { title: "Leader", value: (shard) => shard.leader },
      { title: "Replicas", cell: replicas },
      entriesColumn,
      { title: "Size", value: (shard) => shard.bytes, format: format.bytes },
      { title: "Load", value: (shard) => shard.load, format: format.rate },
    ],
  });
}

/** Each coloring returns the color of a shard, and the legend. */
const colorings = {
  load(shards) {
    // On an idle cluster, no shard should look hot.
    const highest = Math.max(20, ...shards.map((shard) => shard.load ?? 0));
    const color = (shard) =>
      `color-mix(in oklab, var(--hot) ${100 * Math.sqrt((shard.load ?? 0) / highest)}%, var(--cold))`;
    return { color, legend: h("li", {}, "Idle", h("span.heat-scale", {}), `${format.compact(highest)} requests/s`) };
  },
  leader(_, nodes) {
    const nodeColor = (id) => seriesColor(nodes.findIndex((node) => node.id === id));
    const color = ({ leader }) =>
      leader ? `color-mix(in oklab, ${nodeColor(leader)} 38%, var(--surface))` : "var(--cold)";
    return {
      color,
      legend: nodes.map(({ id }) => h("li", {}, h("span.swatch", { style: { color: nodeColor(id) } }), id)),
    };
  },
};

function tile(shard, weight, color) {
  const state = shardState(shard);
  const lines = [
    ...(shard.contents === shard.title ? [] : [shard.contents]),
    `${format.bytes(shard.bytes)} · ${format.rate(shard.load)}`,
    `Shard ${shard.id} · ${shard.leader ?? "no leader"}`,
  ];
  const description = [shard.title, ...lines, state.label].join("\n");
  return {
    key: shard.id,
    weight,
    color,
    lines,
    description,
    title: shard.title,
    class: state.tone,
    href: route("shards", shard.id),
  };
}

function shardMap() {
  const map = new Treemap();
  let [area, coloring] = ["bytes", "load"];
  return (shards, nodes) => {
    const weight = (shard) => Number(shard[area] ?? 0);
    const shown = shards.toSorted((a, b) => weight(b) - weight(a)).slice(0, tilesMax);
    const { color, legend } = colorings[coloring](shards, nodes);
    const actions = [
      muted("Area"),
      segmented(
        "Area",
        [
          ["bytes", "Size"],
          ["load", "Load"],
        ],
        area,
        (value) => (area = value),
      ),
      muted("Color"),
      segmented(
        "Color",
        [
          ["load", "Load"],
          ["leader", "Leader"],
        ],
        coloring,
        (value) => (coloring = value),
      ),
    ];
    const hasProblems = shown.some((shard) => shardState(shard).tone !== "good");
    return card(
      { title: "Shard map", actions },
      map.view(
        "Shard map",
        shown.map((shard) => tile(shard, weight(shard), color(shard))),
      ),
      h(
        "ul.legend",
        {},
        legend,
        hasProblems && h("li", {}, "Striped shards lack a replica or a leader."),
        shown.length < shards.length &&
          h("li", {}, `The map shows the largest ${tilesMax} of ${format.integer(shards.length)} shards.`),
      ),
    );
  };
}

/** Returns a function that shows the busiest tenants of a shard, if the user may see any. */
function tenantCard(load) {
  // The rest of the page does not need SQL.
  const tenants = load(() => query("select * from pg_catalog.fs_busiest_tenants").catch(() => []), 5000);
  const table = new Table({
    label: "Busiest tenants",
    key: (one) => one.tenant,
    sortBy: "Calls",
    descending: true,
    columns: [
      { title: "Tenant", value: (one) => one.tenant },
      { title: "Calls", value: (one) => one.calls_per_second, format: format.rate },
      { title: "Share", value: (one) => one.share, format: format.percent },
      { title: "Busiest table", value: (one) => one.table_name },
    ],
  });
  return (shard) => {
    const isInShard = (one) =>
      one.colocation_group ? one.colocation_group === shard.group : shard.tables.includes(one.partition_name);
    const rows = (tenants.value ?? []).filter(isInShard);
    return rows.length > 0 && card({ title: "Busiest tenants", flush: true }, table.view(rows));
  };
}

function shardDetails(id, load) {
  const tenants = tenantCard(load);
  const replicas = new Table({
    label: "Replicas",
    key: (replica) => replica.node,
    empty: "No replica is responding.",
    columns: [
      { title: "Node", value: (one) => one.node, cell: (one) => link(one.node, "nodes", one.node) },
      {
        title: "Role",
        value: (one) => one.role,
        cell: ({ role }) =>
          badge({ tone: { leader: "info", down: "bad" }[role] ?? "neutral", label: format.capitalized(role) }),
      },
      { title: "Term", value: (one) => one.term, format: format.integer },
      { title: "Last index", value: (one) => one.last_index, format: format.integer },
      { title: "Committed", value: (one) => one.commit_index, format: format.integer },
      { title: "Applied", value: (one) => one.applied_index, format: format.integer },
      entriesColumn,
    ],
  });
  return (shards) => {
    const shard = shards.find((one) => String(one.id) === id);
    if (!shard) return notice("warning", "This shard does not exist. It may have been merged or dropped.");
    return [
      shard.note && notice("info", shard.note),
      figures([
        ["Name", shard.title],
        ["State", shardState(shard).label],
        ["Leader", shard.leader ?? format.missing],
        ["Size", format.bytes(shard.bytes)],
        ["Load", format.rate(shard.load)],
      ]),
      card({ title: "Replicas", flush: true }, replicas.view(shard.replicas)),
      tenants(shard),
      card(
        { title: shard.group ? `Tables and indexes of the group ${shard.group}` : "Tables and indexes" },
        shard.names.map((name, index) => h("span.chip", { title: shard.tables[index] }, name)),
      ),
    ];
  };
}

function shardList() {
  const [map, table] = [shardMap(), shardTable()];
  return (shards, nodes) => [
    map(shards, nodes),
    card({ title: "All shards", flush: true, actions: table.filterBox() }, table.view(shards)),
  ];
}

export function shardsPage({ monitor, load, parameters: [id] }) {
  const list = load(() => get("/v1/shards"), 4000);
  const content = id ? shardDetails(id, load) : shardList();
  const view = () => loaded([list, monitor.nodes], (shards, nodes) => content(describeShards(shards, nodes), nodes));
  return { title: id ? `Shard ${id}` : undefined, view };
}
