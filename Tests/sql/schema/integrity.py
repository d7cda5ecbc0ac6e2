"""Checks through SQL that the rows of a database obey its catalog. It needs no reference, and works on any release."""

import contextlib
import re


def problems(session, objects):
    """Returns pairs of the name of a broken invariant and its evidence. `objects` is a `state.Objects`."""
    checks = [*_constraints(session, objects), *_columns(session, objects), *_bounds(session, objects)]
    with _without_indexes(session):
        found = [(name, f"{rows[:3]} from: {query}") for name, query in checks if (rows := session.rows(query))]
    return found + index_problems(session, objects)


def index_problems(session, objects):
    with _without_indexes(session):
        return list(_indexes(session, objects))


def without_intended(found, history):
    """Omits the orphans of a program that has turned foreign keys off."""
    if not any(re.search("session_replication_role = replica|disable trigger all", step) for step in history):
        return found
    return [(name, evidence) for name, evidence in found if name not in ("orphan", "foreign-key")]


@contextlib.contextmanager
def _without_indexes(session):
    session.require("set enable_indexscan = off; set enable_result_cache = off")
    try:
        yield
    finally:
        session.require("reset all")


def _whole(tables, name):
    """A constraint covers the partitions of a table, but not its inheritance children."""
    return name if tables[name] == "p" else f"only {name}"


def _constraints(session, objects):
    tables = objects.stored
    query = f"select oid, conrelid::regclass, contype, pg_get_constraintdef(oid) from pg_constraint where convalidated and conrelid in ({objects.relations})"
    for oid, table, kind, definition in session.rows(f"{query} and conparentid = 0"):
        rows = _whole(tables, table)
        if kind == "c":
            yield "violated check", f"select * from {rows} where not {definition.removeprefix('CHECK').removesuffix('NO INHERIT')}"
        elif kind == "f":
            own, parent, referenced = re.match(r"FOREIGN KEY \((.*?)\) REFERENCES (\S+?)\((.*?)\)", definition).groups()
            pairs = list(zip(own.split(", "), referenced.split(", ")))
            present = (" or " if "MATCH FULL" in definition else " and ").join(f"c.{column} is not null" for column, _ in pairs)
            equal = " and ".join(f"p.{other} = c.{column}{cast}" for (column, other), cast in zip(pairs, _casts(session, oid)))
            yield "orphan", f"select * from {rows} c where ({present}) and not exists (select from {_whole(tables, parent)} p where {equal})"
        elif kind == "x":
            elements, condition = re.match(r"EXCLUDE USING \w+ \((.*? WITH [=&]+)\)(?: WHERE (\(.*\)))?", definition).groups()
            keys = re.findall(r"(?:^|, )(.*?) WITH ([=&]+)", elements)
            outputs = ", ".join(f"{key} as k{place}" for place, (key, _) in enumerate(keys))
            conflict = " and ".join(f"x.k{place} {operator} y.k{place}" for place, (_, operator) in enumerate(keys))
            entries = f"select row_number() over () as n, {outputs} from {rows} where {condition or 'true'}"
            yield "violated exclusion", f"with e as materialized ({entries}) select * from e x, e y where x.n < y.n and {conflict}"


def _casts(session, key):
    """Returns for each referencing column of a foreign key the cast without which `=` would choose another operator than the key's."""
    query = f"""
        select (select oprright::regtype::text from pg_operator o where o.oid = u.operator)
        from pg_constraint k, unnest(conpfeqop) with ordinality u (operator, n) where k.oid = {key} order by n"""
    return [{"character": "::bpchar", "real": "::real", "name": "::name"}.get(operand, "") for (operand,) in session.rows(query)]


def _columns(session, objects):
    query = f"""
        select attrelid::regclass, string_agg(case attgenerated when 's'
            then format('%I is distinct from (%s)::%s', attname, pg_get_expr(adbin, adrelid), format_type(atttypid, atttypmod))
            else format('%I::text is null', attname) end, ' or ')
        from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
        where attrelid in ({objects.relations}) and attnum > 0 and not attisdropped and (attnotnull or attgenerated = 's') group by attrelid"""
    for table, condition in session.rows(query):
        yield "null or wrong generated value", f"select * from only {table} where {condition}"


def _bounds(session, objects):
    query = f"select oid::regclass, pg_get_partition_constraintdef(oid) from pg_class where oid in ({objects.relations}) and relispartition and relkind = 'r'"
    for table, condition in session.rows(query):
        if condition:
            yield "row outside its partition", f"select * from {table} where not ({condition})"


def _indexes(session, objects):
    tables = objects.stored
    query = f"""
        select indrelid::regclass, indexrelid::regclass, indisunique, indnullsnotdistinct, coalesce(pg_get_expr(indpred, indrelid), 'true'),
          (select string_agg(pg_get_indexdef(indexrelid, n, false), '|' order by n) from generate_series(1, indnkeyatts) n), amname
        from pg_index join pg_class c on c.oid = indexrelid join pg_am am on am.oid = relam where indisvalid and indrelid in ({objects.relations})"""
    for table, index, is_unique, nulls_are_equal, predicate, key_list, method in session.rows(query):
        if table not in tables:
            continue
        keys = key_list.split("|")
        source = f"from {_whole(tables, table)} t where {predicate}"
        if is_unique == "t":
            present = "" if nulls_are_equal == "t" else "".join(f" and ({key})::text is not null" for key in keys)
            if rows := session.rows(f"select {', '.join(keys)} {source}{present} group by {', '.join(keys)} having count(*) > 1"):
                yield "duplicate key", f"{rows[:3]} in {index}"
        if tables[table] != "p":
            yield from _index_against_table(session, index, method, keys[0], source)


def _index_against_table(session, index, method, key, source):
    """Reads the rows that have a first key without the index, and then with it."""
    stored = session.rows(f"select quote_literal({key}), pg_typeof({key}), (t.*)::text {source} and ({key})::text is not null")
    if not stored:
        return
    values = sorted({value for value, _, _ in stored})
    type_name = stored[0][1]
    if method == "btree":
        # A range also finds the entries that a deleted or updated row has left behind.
        condition = f"({key} <= {values[0]}::{type_name} or {key} > {values[0]}::{type_name})"
    else:
        operator = "@>" if method == "gin" else "="
        condition = "(" + " or ".join(f"{key} {operator} {value}::{type_name}" for value in values) + ")"
    session.require("set enable_indexscan = on; set enable_seqscan = off")
    result = session.run(f"select (t.*)::text {source} and {condition}")
    session.require("set enable_indexscan = off; set enable_seqscan = on")
    # A stored value can violate a check of its domain that is NOT VALID, and then cannot be written as a constant.
    # So can a composite value that got one field while it was null: as in PostgreSQL, the other fields become null unchecked.
    if result.state == "23514" or (result.state == "23502" and result.message.startswith("domain ")):
        return
    if result.state:
        raise RuntimeError(f"{result.state} {result.message}, in a scan of {index}")
    indexed = result.rows
    if sorted(row for (row,) in indexed) != sorted(row for _, _, row in stored):
        yield "index differs from its table", f"{index} gives {indexed}, but the table has {[row for _, _, row in stored]}"
