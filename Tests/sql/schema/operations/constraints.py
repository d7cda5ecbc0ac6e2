"""Constraints and indexes."""

from ..catalog import unqualified
from ..choices import REFERRING, Inapplicable, listed, on_earth
from .registry import Purpose, operation


def deferral(choose, probability=0.7):
    return choose.maybe(choose.one(" deferrable", " deferrable initially deferred", " deferrable initially deferred"), probability, "deferral")


def unique(choose, columns):
    return f"unique{choose.maybe(' nulls not distinct', 0.15)} ({listed(columns)}){deferral(choose, 0.4)}"


def actions(choose):
    options = ("cascade", "cascade", "set null", "set default", "restrict", "no action")
    return "".join(choose.maybe(f" on {event} {choose.pick(options)}") for event in ("delete", "update"))


def referring(choose, columns, referenced):
    """Returns the columns whose types can refer to a column. Occasionally those are all, so that PostgreSQL rejects the key."""
    family = choose.family(referenced.type)
    return columns if choose.chance(0.05) else choose.of_family(columns, family, *REFERRING.get(family, ()))


def foreign_key(choose, columns):
    """Returns a foreign key from some of the columns to any table, which can be their own."""
    target = choose.pick(table for table in choose.catalog.of_kind("rp") if table.keys())
    key = choose.pick(target.keys())
    own = []
    for referenced in key:
        own.append(choose.pick(column for column in referring(choose, columns, referenced) if column not in own))
    behavior = actions(choose)
    if choose.chance(0.3):
        behavior = behavior.replace("delete set null", f"delete set null ({own[-1].name})")
    # PostgreSQL would generate other names, because it also names a hidden constraint for each referenced partition.
    return (f"constraint {choose.constraint_name()} foreign key ({listed(own)}) references {target.name} ({listed(key)})"
            f"{choose.maybe(' match full', 0.5)}{behavior}{deferral(choose)}")


def add(choose, table, definition):
    name = choose.maybe(f"constraint {choose.constraint_name()} ")
    return f"alter table {choose.only(table)} add {name}{definition}"


@operation(Purpose.BUILD, 4, "foreign keys")
def add_foreign_key(choose):
    table = choose.relation()
    return f"alter table {choose.only(table)} add {foreign_key(choose, table.columns)}{choose.maybe(' not valid', 0.3)}"


@operation(Purpose.BUILD, 1.5, "foreign keys", "indexes")
def add_foreign_key_to_an_index(choose):
    target = choose.relation()
    table = choose.relation()
    column = choose.pick(target.columns)
    referenced, own = column.name, choose.pick(referring(choose, table.columns, column)).name
    key = f"constraint {choose.constraint_name()} foreign key ({own}) references {target.name} ({referenced}){actions(choose)}{deferral(choose)}"
    return [f"create unique index on {target.name} ({referenced})", f"alter table {table.name} add {key}"]


@operation(Purpose.BUILD, 2, "checks")
def add_check(choose):
    table = choose.relation()
    options = choose.maybe(" no inherit", 0.1) + choose.maybe(" not valid", 0.3)
    return add(choose, table, f"check ({choose.predicate(table.columns, mostly_true=True)}){options}")


@operation(Purpose.BUILD, 3, "unique")
def add_key(choose):
    table = choose.relation()
    columns = choose.some(table.columns, 3)
    if not table.keys("p") and choose.chance(0.5):
        return add(choose, table, f"primary key ({listed(columns)}){deferral(choose, 0.2)}")
    return add(choose, table, unique(choose, columns))


@operation(Purpose.BUILD, 1, "unique", "indexes")
def add_key_using_index(choose):
    table = choose.relation("r")
    index = choose.name("i")
    return [f"create unique index {index} on {table.name} ({listed(choose.some(table.columns))})",
            add(choose, table, f"{choose.one('unique', 'primary key')} using index {index}{deferral(choose, 0.3)}")]


@operation(Purpose.BUILD, 2, "exclusion")
def add_exclusion(choose):
    table = choose.relation("r")
    columns = choose.some(choose.of_family(table.columns, "integer", "text", "int4range"))
    elements = [f"{column.name} with {'&&' if choose.family(column.type) == 'int4range' else '='}" for column in columns]
    method = "gist" if "&&" in "".join(elements) else choose.one("btree", "gist", "hash")
    if method == "gist" and choose.chance(0.3):
        number = choose.pick(choose.of_family(table.columns, "integer")).name
        elements[0] = f"int4range({number}::int, {number}::int + 2) with &&"
    condition = choose.maybe(f" where ({choose.predicate(table.columns, mostly_true=True)})", 0.25)
    return add(choose, table, f"exclude using {method} ({', '.join(elements)}){condition}{deferral(choose)}")


def constraint(choose, kinds):
    table = choose.relation(where=lambda table: any(one.kind in kinds for one in table.constraints))
    return table, choose.pick(one for one in table.constraints if one.kind in kinds).name


@operation(Purpose.CHANGE, 2, "drops")
def drop_constraint(choose):
    table, name = constraint(choose, "cfpux")
    return f"alter table {choose.only(table)} drop constraint {name}{choose.maybe(' cascade', 0.4)}"


@operation(Purpose.CHANGE, 1)
def validate_constraint(choose):
    table, name = constraint(choose, "cf")
    return f"alter table {choose.only(table)} validate constraint {name}"


@operation(Purpose.CHANGE, 1, "renames")
def rename_constraint(choose):
    table, name = constraint(choose, "cfpuxt")
    return f"alter table {choose.only(table)} rename constraint {name} to {choose.constraint_name()}"


@operation(Purpose.CHANGE, 1, "deferral")
def alter_constraint(choose):
    table, name = constraint(choose, "f")
    return f"alter table {choose.only(table)} alter constraint {name}{deferral(choose, 0.7) or ' not deferrable'}"


@operation(Purpose.SESSION, 3, "deferral")
def set_constraints(choose):
    if not choose.in_transaction:
        raise Inapplicable
    names = [one.name for table in choose.catalog.relations for one in table.constraints if one.is_deferrable]
    return f"set constraints {choose.one('all', choose.pick(names))} {choose.one('deferred', 'immediate')}"


@operation(Purpose.BUILD, 4, "indexes")
def create_index(choose):
    table = choose.relation("rpm")
    keys = [choose.expression(table.columns) if choose.chance(0.25) else column for column in choose.some(table.columns, 3)]
    methods = {"integer[]": ("gin",), "jsonb": ("gin",), "int4range": ("gist", "spgist"), "text": ("hash", "spgist", "brin"),
               "cube": ("gist",), "point": ("hash",), "polygon": ("hash",)}
    is_unique = choose.chance(0.3)
    if not is_unique and choose.chance(0.4, "geometry"):
        column = choose.pick(choose.of_family(table.columns, "integer", "cube"))
        definition = f"using gist ({column.name if choose.family(column.type) == 'cube' else on_earth(column.name)})"
    elif not is_unique and choose.chance(0.4):
        definition = f"using {choose.pick(methods.get(choose.family(keys[0].type), ('hash', 'brin', 'gist')))} ({keys[0].name})"
    else:
        definition = f"({', '.join(key.name + choose.one('', '', '', ' desc', ' nulls first') for key in keys)})"
        definition += choose.maybe(f" include ({choose.pick(table.columns).name})", 0.2)
    definition += choose.maybe(f" where {choose.predicate(table.columns, mostly_true=True)}", 0.25)
    # A concurrent build that fails leaves an invalid index only in PostgreSQL, so it is never unique.
    start = "create unique index" if is_unique else "create index" + choose.maybe(" concurrently", 0.15)
    return f"{start} {choose.maybe(choose.name('i') + ' ', 0.7)}on {choose.only(table)} {definition}"


def index(choose):
    return choose.pick(choose.relation("rpm").indexes)


@operation(Purpose.CHANGE, 2, "indexes")
def change_index(choose):
    name = index(choose)
    concurrently = choose.maybe(" concurrently", 0.2)
    return choose.one(f"drop index{concurrently} {name}", f"drop index {name} cascade", f"reindex index{concurrently} {name}",
                      f"alter index {name} rename to {choose.name('i')}")


@operation(Purpose.CHANGE, 1, "indexes", "partitions")
def attach_index(choose):
    partition = choose.relation(where=lambda table: table.is_partition)
    parent_index = choose.name("i")
    columns = listed(choose.some(partition.columns))
    start = f"create {choose.maybe('unique ', 0.3)}index"
    return [f"{start} {parent_index} on only {partition.parents[0]} ({columns})", f"{start} {parent_index}_part on {partition.name} ({columns})",
            f"alter index {parent_index} attach partition {parent_index}_part"]


@operation(Purpose.CHANGE, 1.5, "publications")
def set_replica_identity(choose):
    table = choose.relation()
    identity = f"using index {unqualified(choose.pick(table.indexes))}" if choose.chance(0.3) else choose.one("full", "full", "default", "nothing")
    return f"alter table {table.name} replica identity {identity}"
