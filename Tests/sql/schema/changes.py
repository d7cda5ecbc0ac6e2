"""Interprets the texts that `state.Slot` returns for changes, and compares them with the rows of a table."""

import ast
import collections
import re


def table_of(change):
    """Returns the name of the table, which only test_decoding qualifies."""
    return change.partition(": ")[0].removeprefix("table ")


def by_table(changes, transaction):
    """Groups a transaction's changes by the unqualified name of their table. All names that its renames connect form one group."""
    aliases = collections.defaultdict(set)
    for old, new in re.findall(r"^alter table (?:only )?(?:\w+\.)?(\w+) rename to (\w+)", "\n".join(transaction), re.MULTILINE):
        names = aliases[old] | aliases[new] | {old, new}
        aliases.update(dict.fromkeys(names, names))
    groups = collections.defaultdict(list)
    for change in changes:
        name = table_of(change).split(".")[-1]
        groups[min(aliases[name], default=name)].append(change)
    return groups


def is_insertion(change):
    return re.match(r"table \S+ (INSERT|I): ", change) is not None


def deletes_inserted_row(deletion, insertion):
    """Returns whether the old row of one of pgoutput's deletions matches an insertion. Its columns outside the replica identity are null."""
    old = ast.literal_eval(deletion.partition(": D: ")[2])[-1]
    new = ast.literal_eval(insertion.partition(": I: ")[2])[-1]
    return all(key in (None, value) for key, value in zip(old, new))


def inserts_all_rows(insertions, table, is_test_decoding, ask):
    """Returns whether these changes insert exactly the rows that the plugin shows of a table. `ask` runs a query on PostgreSQL."""
    if is_test_decoding:
        inserted = [_decoded_row(change) for change in insertions]
        candidates = _decoded_tables(table, ask)
    else:
        inserted = [ast.literal_eval(change.partition(": I: ")[2])[-1] for change in insertions]
        candidates = _published_tables(table, ask)
    return collections.Counter(inserted) in [collections.Counter(map(tuple, rows)) for rows in candidates]


def _decoded_row(change):
    words = {"null": None, "true": "t", "false": "f"}
    values = re.findall(r" \w+\[[^:]+\]:('(?:[^']|'')*'|\S+)", change)
    return tuple(value[1:-1].replace("''", "'") if value.startswith("'") else words.get(value, value) for value in values)


def _decoded_tables(table, ask):
    exists = ask(f"select from pg_class where oid = to_regclass('{table}')")
    return [ask(f"select * from only {table}")] if exists else []


def _published_tables(table, ask):
    """Returns the published rows and columns of each table with this name, because pgoutput's changes are read without their schemas."""
    query = f"""
        select case relkind when 'p' then '' else 'only ' end || c.oid::regclass,
          min((select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
               where attrelid = c.oid and attname = any(attnames) and attgenerated = '')),
          string_agg(case when pubinsert then coalesce(rowfilter, 'true') else 'false' end, ' or ')
        from pg_publication_tables join pg_publication using (pubname) join pg_class c on c.oid = format('%I.%I', schemaname, tablename)::regclass
        where tablename = '{table}' group by c.oid, relkind"""
    return [ask(f"select {columns or ''} from {source} where {condition}") for source, columns, condition in ask(query)]
