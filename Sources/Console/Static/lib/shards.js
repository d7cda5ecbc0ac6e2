// Combines the shard list with the replicas that the nodes report.

const catalog = /(^|\.)pg_catalog\.catalog$/;
const services = new Map([["pg_catalog.access", "Roles and privileges"], ["pg_catalog.audit", "Audit log"]]);
const isInternal = (table) => catalog.test(table) || services.has(table);
const displayName = (table) => (catalog.test(table) ? "SQL catalog" : services.get(table) ?? table);

/**
 * Returns one `{ id, label, group, tables, names, leader, bytes, load, rows, note, replicas }` for each shard. `list` is
 * the result of `GET /v1/shards`. Only a shard's leader knows `bytes` and `load`, so they are undefined without one.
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
    const names = tables.map(displayName);
    return {
      id,
      group: entries[0].colocation,
      tables,
      names,
      label: names.length > 1 ? `${names[0]} +${names.length - 1}` : names[0],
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
