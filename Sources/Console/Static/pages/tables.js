// The tables and views of each database, and the schema of one, from PostgreSQL's catalog.

import { byteString, get, query } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { describeShards } from "../lib/shards.js";
import { quoteName } from "../lib/sql-text.js";
import { Table } from "../ui/table.js";
import { card, dropdown, highlighted, link, loaded, muted, notice, sqlBlock } from "../ui/widgets.js";
import { databaseChoices, defaultDatabase, listDatabases, openInEditor } from "./editor.js";
import { shardTable } from "./shards.js";

const relations = `select c.oid, n.nspname as schema, c.relname as name, c.relkind::text as kind,
    nullif(c.reltuples, -1) as estimate, obj_description(c.oid, 'pg_class') as comment,
    (select count(*) from pg_attribute a where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped) as columns,
    (select count(*) from pg_index i where i.indrelid = c.oid) as indexes,
    case c.relkind when 'p' then (select count(*) from pg_inherits i where i.inhparent = c.oid) end as partitions
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
  where c.relkind in ('r', 'p', 'v', 'm') and n.nspname not in ('pg_catalog', 'information_schema')`;

const kindNames = { r: "Table", p: "Partitioned table", v: "View", m: "Materialized view" };

/** A table's size includes its indexes and its partitions, in one replica (Docs/Operating/Sizes.md). */
const sizes = `select table_relid as oid, sum(bytes)::bigint as bytes from fs_sizes group by 1`;

const parentOfPartition = `select n.nspname as schema, p.relname as name, pg_get_expr(c.relpartbound, c.oid) as bound
  from pg_class c join pg_inherits i on i.inhrelid = c.oid join pg_class p on p.oid = i.inhparent
    join pg_namespace n on n.oid = p.relnamespace
  where c.oid = $1 and c.relispartition`;

const partitionsOfRelation = `select c.oid, n.nspname as schema, c.relname as name, nullif(c.reltuples, -1) as estimate,
    pg_get_expr(c.relpartbound, c.oid) as bound
  from pg_inherits i join pg_class c on c.oid = i.inhrelid join pg_namespace n on n.oid = c.relnamespace
  where i.inhparent = $1`;

const sizesOfPartitions = `select i.inhrelid as oid, sum(pg_total_relation_size(t.relid))::bigint as bytes
  from pg_inherits i, pg_partition_tree(i.inhrelid) t where i.inhparent = $1 group by 1`;

const columnsOfRelation = `select a.attname as name, format_type(a.atttypid, a.atttypmod) as type,
    a.attnotnull as required, a.attidentity <> '' as is_identity, pg_get_expr(d.adbin, d.adrelid) as default,
    col_description(a.attrelid, a.attnum) as comment
  from pg_attribute a left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
  where a.attrelid = $1 and a.attnum > 0 and not a.attisdropped order by a.attnum`;

const definitionsOfRelation = `select 'Constraint' as kind, conname as name, pg_get_constraintdef(oid) as definition
    from pg_constraint where conrelid = $1
  union all select 'Index', c.relname, pg_get_indexdef(c.oid)
    from pg_index i join pg_class c on c.oid = i.indexrelid where i.indrelid = $1 and not i.indisprimary`;

/** Returns false if the relation does not exist. */
async function loadRelation(database, schema, name) {
  const [relation] = await query(`${relations} and n.nspname = $1 and c.relname = $2`, [schema, name], database);
  if (!relation) return false;
  const about = (statement) => query(statement, [relation.oid], database);
  const [columns, definitions, view, [parent], partitions] = await Promise.all([
    about(columnsOfRelation),
    about(definitionsOfRelation),
    "vm".includes(relation.kind) ? about("select pg_get_viewdef($1::oid) as text") : [],
    about(parentOfPartition),
    relation.kind === "p" ? about(partitionsOfRelation) : null,
  ]);
  return { ...relation, columns, definitions, viewText: view[0]?.text, parent, partitions };
}

/**
 * Returns the column "Size". The sizes come from the shards, which may be slow or unavailable, so the rows do not wait
 * for them. `resource()` has the result of `loadSizes`.
 */
function sizeColumn(resource) {
  return { title: "Size", value: (one) => resource().value?.get(one.oid), format: format.bytes };
}

async function loadSizes(statement, parameters, database) {
  return new Map((await query(statement, parameters, database)).map(({ oid, bytes }) => [oid, bytes]));
}

const sizeFailure = ({ error }) => error && notice("warning", `The sizes could not be measured. ${error.message}`);

const relationLink = (database, { schema, name }) => link(name, "tables", database, schema, name);

/** Returns the shard list, and the names of the table or its partitions in it. Returns false if the user may not see them. */
async function loadStorage(database, schema, name) {
  const headers = { "fs-database": byteString(database), "fs-schema": byteString(schema) };
  try {
    const own = await get(`/v1/shards?table=${encodeURIComponent(name)}`, { headers });
    const listed = new Set(own.shards.map((shard) => shard.table));
    const all = await get("/v1/shards");
    // With very many tables, the whole list names only one for each database.
    const named = new Set(all.shards.map((shard) => shard.table));
    return { listed, list: listed.isSubsetOf(named) ? all : own };
  } catch (error) {
    if (error.status >= 400 && error.status < 500) return false;
    throw error;
  }
}

const code = (text) => text && h("code", {}, highlighted(text));

/** `loading` is the promise of `loadRelation`. */
function partitionCard(load, database, loading) {
  const measured = load(async () => {
    const relation = await loading;
    return relation.partitions ? loadSizes(sizesOfPartitions, [relation.oid], database) : null;
  });
  const table = new Table({
    label: "Partitions",
    key: (one) => one.oid,
    sortBy: "Name",
    empty: "This table has no partitions yet.",
    columns: [
      { title: "Name", value: (one) => one.name, cell: (one) => relationLink(database, one) },
      { title: "Bound", value: (one) => one.bound, cell: (one) => code(one.bound), class: "wrap" },
      { title: "Estimated rows", value: (one) => one.estimate, format: format.integer },
      sizeColumn(() => measured),
    ],
  });
  return (partitions) => [
    sizeFailure(measured),
    card({ title: "Partitions", flush: true, actions: table.filterBox() }, table.view(partitions)),
  ];
}

function relationPage({ monitor, load }, database, schema, name) {
  const loading = loadRelation(database, schema, name);
  const relation = load(() => loading);
  const storage = load(() => loadStorage(database, schema, name));
  const columns = new Table({
    label: "Columns",
    empty: "There are no columns.",
    columns: [
      { title: "Name", value: (column) => column.name, class: "strong" },
      { title: "Type", value: (column) => column.type, cell: (column) => h("code", {}, column.type) },
      { title: "Nullable", value: (column) => (column.required ? "No" : "Yes") },
      { title: "Default", cell: (column) => (column.is_identity ? "Identity" : code(column.default)), class: "wrap" },
      { title: "Comment", value: (column) => column.comment, class: "wrap" },
    ],
  });
  const definitions = new Table({
    label: "Constraints and indexes",
    empty: "There are no constraints or indexes.",
    columns: [
      { title: "Name", value: (one) => one.name, class: "strong" },
      { title: "Kind", value: (one) => one.kind },
      { title: "Definition", cell: (one) => code(one.definition), class: "wrap wide" },
    ],
  });
  const shards = shardTable();
  const shardCard = ({ listed, list }, nodes) =>
    card(
      { title: "Shards", flush: true },
      shards.view(describeShards(list, nodes).filter((shard) => shard.tables.some((table) => listed.has(table)))),
    );
  const partitions = partitionCard(load, database, loading);
  const browse = () => openInEditor(`select * from ${quoteName(schema)}.${quoteName(name)} limit 100;`, database);
  const content = (found) => [
    h(
      "div.toolbar",
      {},
      h("button.button", { onclick: browse }, "Query in the editor"),
      muted(`Database ${database}`),
      found.parent && muted(["Partition of ", relationLink(database, found.parent), " ", code(found.parent.bound)]),
      found.comment && muted(found.comment),
    ),
    card({ title: "Columns", flush: true }, columns.view(found.columns)),
    found.viewText && card({ title: "Definition" }, sqlBlock(found.viewText)),
    found.kind !== "v" && card({ title: "Constraints and indexes", flush: true }, definitions.view(found.definitions)),
    found.partitions && partitions(found.partitions),
    found.kind !== "v" &&
      storage.value !== false &&
      !monitor.nodes.error &&
      loaded([storage, monitor.nodes], shardCard),
  ];
  const view = () =>
    loaded([relation], (found) => (found ? content(found) : notice("warning", "This table does not exist.")));
  return { title: `${schema}.${name}`, view };
}

/** The selection lasts while the user looks at single tables. */
let selectedDatabase = defaultDatabase;

function listPage({ load }) {
  const databases = load(listDatabases);
  let list, measured;
  const select = (database) => {
    selectedDatabase = database;
    list = load(() => query(`${relations} and not c.relispartition`, [], database));
    measured = load(() => loadSizes(sizes, [], database));
  };
  select(selectedDatabase);
  const table = new Table({
    label: "Tables",
    key: (one) => one.oid,
    sortBy: "Name",
    empty: "This database has no tables.",
    columns: [
      { title: "Name", value: (one) => one.name, cell: (one) => relationLink(selectedDatabase, one) },
      { title: "Schema", value: (one) => one.schema },
      { title: "Kind", value: (one) => kindNames[one.kind] },
      { title: "Comment", value: (one) => one.comment, class: "wrap" },
      { title: "Columns", value: (one) => one.columns, format: format.integer },
      { title: "Indexes", value: (one) => one.indexes, format: format.integer },
      { title: "Partitions", value: (one) => one.partitions, format: format.integer },
      { title: "Estimated rows", value: (one) => one.estimate, format: format.integer },
      sizeColumn(() => measured),
    ],
  });
  const view = () => [
    h("div.toolbar", {}, dropdown("Database", databaseChoices(databases, selectedDatabase), selectedDatabase, select)),
    loaded([list], (rows) => [
      sizeFailure(measured),
      card({ title: "Tables and views", flush: true, actions: table.filterBox() }, table.view(rows)),
    ]),
  ];
  return { view };
}

export function tablesPage(context) {
  return context.parameters.length === 3 ? relationPage(context, ...context.parameters) : listPage(context);
}
