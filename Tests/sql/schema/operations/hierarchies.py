"""Partitions and inheritance."""

import re

from ..catalog import Column
from . import tables
from .registry import Purpose, operation


def bound(choose, parent):
    strategy, key = re.fullmatch(r"(\w+) \((.*)\)", parent.partition_key).groups()
    if strategy == "HASH":
        modulus = choose.one(1, 2, 2, 2, 4)
        return f"for values with (modulus {modulus}, remainder {choose.random.randrange(modulus)})"
    if choose.chance(0.3):
        return "default"
    values = [choose.values(next((column.type for column in parent.named([name])), "int")) for name in key.split(", ")]
    if strategy == "LIST":
        return f"for values in ({', '.join(choose.some([*values[0], 'null'], 4))})"
    points = ["minvalue", *values[0][1:], "maxvalue"]
    ends = [points[place] for place in sorted(choose.random.sample(range(len(points)), 2))]
    lower, upper = (", ".join([end, *(end if end.endswith("value") else choose.pick(more) for more in values[1:])]) for end in ends)
    return f"for values from ({lower}) to ({upper})"


def subpartitioning(choose, parent):
    return tables.partition_key(choose, choose.pick(parent.keys() or [parent.columns]))[0] if choose.chance(0.2) else ""


def is_childless(choose, table):
    return table.kind == "p" and not any(table.name in other.parents for other in choose.catalog.relations)


@operation(Purpose.BUILD, 5, "partitions")
def create_partition(choose):
    needs_child = any(is_childless(choose, table) for table in choose.catalog.relations)
    parent = choose.relation("p", lambda table: is_childless(choose, table) or not needs_child)
    start = tables.new_table(choose, parent.is_temporary)
    column = choose.pick(parent.columns)
    own = choose.maybe(f" ({column.name} {choose.one('not null', f'default {choose.constant(column)}', 'unique')})", 0.15)
    placement = choose.maybe(tables.table_options(choose, start), 0.4)
    return f"{start} partition of {parent.name}{own} {bound(choose, parent)}{subpartitioning(choose, parent)}{placement}"


@operation(Purpose.BUILD, 2, "partitions")
def attach_new_table(choose):
    """Attaches a table whose columns have other numbers than those of the parent."""
    parent = choose.relation("p")
    start = tables.new_table(choose, parent.is_temporary)
    name = start.split()[-1]
    like = f"like {parent.name} including constraints including generated{choose.maybe(' including all', 0.3)}"
    steps = [f"{start} (extra int, {like}){subpartitioning(choose, parent)}", f"alter table {name} drop column extra"]
    if choose.chance(0.5):
        column = choose.pick(parent.columns)
        steps += [f"alter table {name} drop column {column.name}",
                  f"alter table {name} add column {column.name} {column.type}{' not null' * column.is_required}"]
    return [*steps, f"alter table {parent.name} attach partition {name} {bound(choose, parent)}"]


def has_columns_of(table, parent):
    return table is not parent and len(table.named(column.name for column in parent.columns)) == len(parent.columns)


@operation(Purpose.CHANGE, 4, "partitions")
def attach_partition(choose):
    parent = choose.relation("p")
    table = choose.relation(where=lambda table: not table.parents and has_columns_of(table, parent) and has_columns_of(parent, table))
    return f"alter table {parent.name} attach partition {table.name} {bound(choose, parent)}"


@operation(Purpose.CHANGE, 3, "partitions")
def detach_partition(choose):
    partition = choose.relation(where=lambda table: table.is_partition)
    return f"alter table {partition.parents[0]} detach partition {partition.name}{choose.maybe(' concurrently', 0.1)}"


def can_inherit(table):
    return not table.is_partition


@operation(Purpose.BUILD, 3, "inheritance")
def create_child(choose):
    parents = [choose.relation("r", can_inherit) for _ in range(choose.one(1, 1, 2))]
    start = tables.new_table(choose, parents[0].is_temporary)
    merged = choose.pick(parents[0].columns)
    own = Column(tables.unused_column_name(choose, parents[0]), choose.type())
    parts = [choose.maybe(tables.column_definition(choose, Column(merged.name, merged.type), []), 0.3),
             choose.maybe(tables.column_definition(choose, own, parents[0].columns)),
             choose.maybe(f"primary key ({parents[0].columns[0].name})")]
    names = ", ".join(dict.fromkeys(parent.name for parent in parents))
    return f"{start} ({', '.join(filter(None, parts))}) inherits ({names}){tables.table_options(choose, start)}"


@operation(Purpose.CHANGE, 3, "inheritance")
def change_parent(choose):
    table = choose.relation("r", can_inherit)
    if table.parents and choose.chance(0.6):
        return f"alter table {table.name} no inherit {choose.pick(table.parents)}"
    return f"alter table {table.name} inherit {choose.relation('r', lambda parent: has_columns_of(table, parent)).name}"
