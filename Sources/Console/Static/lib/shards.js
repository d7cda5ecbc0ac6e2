// Combines the shard list with the replicas that the nodes report.

import * as format from "./format.js";

const catalog = /(^|\.)pg_catalog\.catalog$/;
const services = new Map([
  ["pg_catalog.access", "Roles and privileges"],
  ["pg_catalog.audit", "Audit log"],
  ["pg_catalog.leases", "Leases"],
  ["pg_catalog.rewrites", "Online rewrites"],
]);
const isInternal = (table) => /(^|\.)pg_catalog\.\w+$| \(not in use\)$/.test(table);
const displayName = (table) => (catalog.test(table) ? "SQL catalog" : (services.get(table) ?? table));

/** Names the first of the user's tables, and counts the others. `tables` has those first. */
function summarize(tables) {
  const own = tables.filter((table) => !isInternal(table));
  const listed = own.length ? own : tables;
  return displayName(listed[0]) + (listed.length > 1 ? ` +${listed.length - 1}` : "");
}

/**
 * Names a shard after its database or its group, or returns null if it has only one table. The part that tells
 * shards apart comes first, because a tile cuts off the end: `shop (hash 0 of 12)` is `Hash 0 of 12, shop`.
 */
function groupTitle(group, tables) {
  if (!group) return null;
  if (tables.some((table) => catalog.test(table))) return `${group} (main shard)`;
  const [, database, part] = group.match(/^(.+?) \((.+)\)$/) ?? [];
  return part ? `${format.capitalized(part)}, ${database}` : `${group} (group)`;
}

/**
 * Returns one `{ id, title, contents, group, tables, names, leader, bytes, load, rows, note, replicas }` for each shard.
 * `list` is the result of `GET /v1/shards`. Only a shard's leader knows `bytes` and `load`, so they are undefined
 * without one.
 */
export function describeShards(list, nodes) {
  const reported = Map.groupBy(
    nodes.flatMap((node) => node.replicas.map((replica) => ({ ...replica, node: node.id }))),
    (replica) => replica.shard,
  );
  const members = nodes.filter((node) => node.member).map((node) => ({ node: node.id }));
  const system = { id: 1, table: "System tables", replicas: members };
  return [...Map.groupBy([system, ...list.shards], (entry) => entry.id)].map(([id, entries]) => {
    const live = reported.get(id) ?? [];
    const leader = live.filter((replica) => replica.role === "leader").sort((a, b) => b.term - a.term)[0];
    const tables = entries.map((entry) => entry.table).sort((a, b) => isInternal(a) - isInternal(b));
    const [group, contents] = [entries[0].colocation, summarize(tables)];
    return {
      id,
      title: groupTitle(group, tables) ?? contents,
      contents,
      group,
      tables,
      names: tables.map(displayName),
      leader: leader?.node,
      bytes: leader?.bytes,
      load: leader?.requests_per_second,
      rows: leader?.rows,
      note: leader?.note,
      replicas: (entries[0].replicas ?? live).map(
        ({ node }) => live.find((replica) => replica.node === node) ?? { node, role: "down" },
      ),
    };
  });
}

export function shardState(shard) {
  if (!shard.leader) return { tone: "bad", label: "No leader" };
  if (shard.replicas.some((replica) => replica.role === "down")) return { tone: "warning", label: "Under-replicated" };
  return { tone: "good", label: "Healthy" };
}
